# Prometheus alert rules for a Ringlet cluster. Load them with rule_files: [alerts.yml]
groups:
  - name: ringlet
    rules:
      - alert: RingletClusterDown
        expr: max by (job) (up{job=~"ringlet.*"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: no node answers"
          description: Start the nodes, or check the network and the TLS settings of the scrape job.
      - alert: RingletNotScraped
        expr: absent(up{job=~"ringlet.*"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus knows no Ringlet node"
          description: Check the targets of the scrape job, whose name must begin with ringlet.
      - alert: RingletNodeDown
        expr: min by (peer) (ringlet_peer_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} is down"
          description: The other nodes store hints for it for up to max_hint_window, and tombstones are not purged while it is down. Start it or replace it (cluster.md, Replace a node).
      - alert: RingletWritesRefused
        expr: ringlet_store_stopped == 1 or ringlet_store_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes"
          description: Its disk is full, or a write or sync of its commit log has failed. See its log for the cause. Restart the node after a commit log failure.
      - alert: RingletNotReady
        expr: ringlet_degraded == 1 and on (instance) ringlet_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not ready: {{ $labels.state }}"
          description: Run ringlet status on that node for the cause and the remedy (troubleshooting.md, Degraded states).
      # The states that this rule omits have rules of their own.
      - alert: RingletDegraded
        expr: ringlet_degraded{state!~"disk_nearly_full|writer_stuck|writers_queued|collection_stopped|backup_stalled|partition_stalled|hints_stalled|shedding_load"} == 1 and on (instance) ringlet_ready == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is degraded: {{ $labels.state }}"
          description: Run ringlet status on that node for the cause and the remedy (troubleshooting.md, Degraded states).
      - alert: RingletPartitionStalled
        expr: max by (job, keyspace, table, reason) (ringlet_table_stalled{state="partition_stalled"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.keyspace }}.{{ $labels.table }}: a partition stays undecided or unapplied: {{ $labels.reason }}"
          description: Run ringlet status on its replicas for the cause and the remedy (reference/cluster.md, Degraded states).
      - alert: RingletHintsStalled
        expr: ringlet_table_stalled{state="hints_stalled"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the hints of {{ $labels.keyspace }}.{{ $labels.table }} make no progress: {{ $labels.reason }}"
          description: Run ringlet status on that node for the target, the cause and the remedy (reference/cluster.md, Degraded states).
      - alert: RingletSheddingLoad
        expr: ringlet_shed_requests > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is overloaded, and refuses requests of {{ $labels.client }}{{ if $labels.table }} for {{ $labels.table }}{{ end }}"
          description: Reduce the load of that client, or add nodes (reference/node.md, Overload).
      - alert: RingletMetadataBehind
        expr: ringlet_table_stalled{state="metadata_stale"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stays behind in the metadata log: {{ $labels.reason }}{{ if $labels.table }} ({{ $labels.keyspace }}.{{ $labels.table }}){{ end }}"
          description: Run ringlet status on that node for the entry and the cause (reference/cluster.md, Degraded states).
      - alert: RingletCertificateExpires
        expr: ringlet_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the {{ $labels.file }} file of {{ $labels.listener }} TLS expires within a week or has expired"
          description: New connections fail once it has expired. Renew it; no restart is needed (certificates.md, Monitor certificates).
      - alert: RingletRequestsFail
        expr: sum by (instance) (rate(ringlet_request_timeouts_total[5m]) + rate(ringlet_request_unavailables_total[5m]) + rate(ringlet_request_failures_total[5m])) > 0.01 * sum by (instance) (rate(ringlet_requests_total[5m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: more than 1% of requests are failing"
      - alert: RingletSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(ringlet_request_latency_seconds_bucket{type=~"read|write|conditional"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: p99 latency is above 500 ms"
      - alert: RingletHintsRefused
        expr: increase(ringlet_hints_refused_total[10m]) > 0 or increase(ringlet_hints_expired_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is dropping hints for a node that is down or refuses them"
          description: That node will receive the missed writes during the next repair.
      - alert: RingletDatacenterBehind
        expr: max by (job, dc) (ringlet_datacenter_lag_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "Data centre {{ $labels.dc }} is more than five minutes behind"
          description: Hints are waiting for it. Check its nodes and the link before max_hint_window ends.
      - alert: RingletDatacenterNeedsRepair
        expr: max by (job, dc) (ringlet_datacenter_needs_repair) > 0
        labels: {severity: warning}
        annotations:
          summary: "Data centre {{ $labels.dc }} has missed writes that no hint holds"
          description: Run ringlet repair on each of its nodes.
      - alert: RingletRepairsWait
        expr: time() - ringlet_repaired_timestamp_seconds > 8 * 86400 and ringlet_repaired_timestamp_seconds > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Tombstone purging has been waiting for repair for more than eight days"
          description: A replica has not taken part in repairs. Run ringlet status to find the replica and the remedy.
      - alert: RingletClock
        expr: abs(ringlet_clock_offset_seconds) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the clock is off by {{ $value | humanizeDuration }}"
          description: Conflicts are resolved by timestamp (last write wins). The node stops coordinating writes if the offset exceeds clock_offset_fail_threshold.
      - alert: RingletCompactionsBehind
        expr: sum by (instance) (ringlet_table_compactions_pending) > 100
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} compactions are pending"
      - alert: RingletDiskNearlyFull
        expr: ringlet_disk_free_bytes / ringlet_disk_capacity_bytes < 0.1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: only {{ $value | humanizePercentage }} of the disk is free"
          description: Run ringlet status on that node to see what fills it (troubleshooting.md, Running out of disk).
      - alert: RingletWriterStuck
        expr: max by (job, keyspace) (ringlet_database_turn_seconds) >= 10
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.keyspace }}: one writer has held the turn for {{ $value | humanizeDuration }}"
          description: Run ringlet db status to find it, and ringlet db unlock to end its turn.
      - alert: RingletWritersQueued
        expr: max by (job, keyspace) (ringlet_database_writers_waiting) >= 32
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.keyspace }}: {{ $value }} writers are waiting"
          description: Run ringlet db status to list them (troubleshooting.md, Early warnings).
      - alert: RingletCollectionStopped
        expr: max by (job) (ringlet_degraded{state="collection_stopped"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: expired history is not being deleted"
          description: Run ringlet status for the database and the remedy (troubleshooting.md, Early warnings).
      # A node that is cut off from the backup and from its peers does not count while another has a recent point.
      - alert: RingletBackupStalled
        expr: max by (job) (ringlet_degraded{state="backup_stalled"}) == 1 unless on (job) abs(time() - ringlet_last_backup_timestamp_seconds) < 40
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: the continuous backup is overdue"
          description: Check ringlet backup follow and its log. If you have stopped it on purpose, run ringlet unfollow.
      # A node that was down during a backup reports an older one, so these rules take the newest report in the job, also
      # from nodes that are down now. They assume one job per cluster and a daily backup. A time in the future is ignored.
      - alert: RingletBackupOld
        expr: time() - (max by (job) (max_over_time(ringlet_last_backup_timestamp_seconds[26h]) < time() + 600) > 0) > 26 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the last backup is {{ $value | humanizeDuration }} old"
          description: Run ringlet backup create to see why it fails (backup.md, Monitoring).
      - alert: RingletNeverBackedUp
        expr: max by (job) (max_over_time(ringlet_last_backup_timestamp_seconds[26h])) == 0
        for: 26h
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.job }} has never been backed up"
          description: Schedule ringlet backup create, or remove this rule if the cluster needs no backups (backup.md, Monitoring).
