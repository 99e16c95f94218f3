# Cases for `promtool test rules`, which tests/packages/monitoring runs. Time begins at 0, and each job is a cluster.
rule_files: [../../packaging/monitoring/alerts.yml]
evaluation_interval: 10m
tests:
  - interval: 1h
    input_series:
      # Node b missed the backup at hour 24, and node a has been down since hour 26.
      - {series: 'ringlet_last_backup_timestamp_seconds{job="missed", instance="a"}', values: '1x23 86400x2'}
      - {series: 'ringlet_last_backup_timestamp_seconds{job="missed", instance="b"}', values: '1x30'}
      # Node b joined after the backup at hour 24.
      - {series: 'ringlet_last_backup_timestamp_seconds{job="grown", instance="a"}', values: '1x23 86400x6'}
      - {series: 'ringlet_last_backup_timestamp_seconds{job="grown", instance="b"}', values: '_x25 0x5'}
      - {series: 'ringlet_last_backup_timestamp_seconds{job="old", instance="a"}', values: '3600x30'}
      - {series: 'ringlet_last_backup_timestamp_seconds{job="old", instance="b"}', values: '0x30'}
      # Node c has recorded a time from a clock that was ahead.
      - {series: 'ringlet_last_backup_timestamp_seconds{job="old", instance="c"}', values: '9000000x30'}
      - {series: 'ringlet_last_backup_timestamp_seconds{job="never", instance="a"}', values: '0x30'}
    alert_rule_test:
      - {eval_time: 25h, alertname: RingletBackupOld, exp_alerts: []}
      - {eval_time: 25h, alertname: RingletNeverBackedUp, exp_alerts: []}
      - eval_time: 30h
        alertname: RingletBackupOld
        exp_alerts:
          - exp_labels: {job: old, severity: warning}
            exp_annotations:
              summary: "old: the last backup is 1d 5h 0m 0s old"
              description: Run ringlet backup create to see why it fails (backup.md, Monitoring).
      - eval_time: 30h
        alertname: RingletNeverBackedUp
        exp_alerts:
          - exp_labels: {job: never, severity: info}
            exp_annotations:
              summary: never has never been backed up
              description: Schedule ringlet backup create, or remove this rule if the cluster needs no backups (backup.md, Monitoring).
