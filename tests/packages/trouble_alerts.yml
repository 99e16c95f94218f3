# Cases for `promtool test rules`, which tests/packages/monitoring runs.
rule_files: [../../packaging/monitoring/alerts.yml]
evaluation_interval: 1m
tests:
  # One node that answers suffices, and other jobs do not count.
  - interval: 1m
    input_series:
      - {series: 'up{job="ringlet", instance="a"}', values: '1 0x20'}
      - {series: 'up{job="ringlet", instance="b"}', values: '1 0x20'}
      - {series: 'up{job="ringlet-2", instance="a"}', values: '0x20'}
      - {series: 'up{job="ringlet-2", instance="b"}', values: '1x20'}
      - {series: 'up{job="other", instance="a"}', values: '0x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RingletClusterDown, exp_alerts: []}
      - eval_time: 15m
        alertname: RingletClusterDown
        exp_alerts:
          - exp_labels: {job: ringlet, severity: critical}
            exp_annotations:
              summary: "ringlet: no node answers"
              description: Start the nodes, or check the network and the TLS settings of the scrape job.
  # Service discovery has removed every target.
  - interval: 1m
    input_series:
      - {series: 'up{job="ringlet", instance="a"}', values: '1 1 stale'}
      - {series: 'up{job="other", instance="a"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RingletNotScraped, exp_alerts: []}
      - eval_time: 15m
        alertname: RingletNotScraped
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "Prometheus knows no Ringlet node"
              description: Check the targets of the scrape job, whose name must begin with ringlet.
  # Node c cannot measure its disk.
  - interval: 1m
    input_series:
      - {series: 'ringlet_disk_free_bytes{instance="a"}', values: '3x20'}
      - {series: 'ringlet_disk_capacity_bytes{instance="a"}', values: '100x20'}
      - {series: 'ringlet_disk_free_bytes{instance="b"}', values: '11x20'}
      - {series: 'ringlet_disk_capacity_bytes{instance="b"}', values: '100x20'}
      - {series: 'ringlet_disk_free_bytes{instance="c"}', values: '0x20'}
      - {series: 'ringlet_disk_capacity_bytes{instance="c"}', values: '0x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RingletDiskNearlyFull, exp_alerts: []}
      - eval_time: 15m
        alertname: RingletDiskNearlyFull
        exp_alerts:
          - exp_labels: {instance: a, severity: warning}
            exp_annotations:
              summary: "a: only 3% of the disk is free"
              description: Run ringlet status on that node to see what fills it (troubleshooting.md, Running out of disk).
  # The transactions of blog end.
  - interval: 1m
    input_series:
      - {series: 'ringlet_database_turn_seconds{job="j", instance="a", keyspace="shop"}', values: '0+60x20'}
      - {series: 'ringlet_database_turn_seconds{job="j", instance="b", keyspace="shop"}', values: '0x20'}
      - {series: 'ringlet_database_turn_seconds{job="j", instance="a", keyspace="blog"}', values: '2x14 20 0'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RingletWriterStuck, exp_alerts: []}
      - eval_time: 15m
        alertname: RingletWriterStuck
        exp_alerts:
          - exp_labels: {job: j, keyspace: shop, severity: warning}
            exp_annotations:
              summary: "shop: one writer has held the turn for 15m 0s"
              description: Run ringlet db status to find it, and ringlet db unlock to end its turn.
  # Only one node knows the whole queue.
  - interval: 1m
    input_series:
      - {series: 'ringlet_database_writers_waiting{job="j", instance="a", keyspace="shop"}', values: '40x20'}
      - {series: 'ringlet_database_writers_waiting{job="j", instance="b", keyspace="shop"}', values: '0x20'}
      - {series: 'ringlet_database_writers_waiting{job="j", instance="a", keyspace="blog"}', values: '31x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RingletWritersQueued, exp_alerts: []}
      - eval_time: 15m
        alertname: RingletWritersQueued
        exp_alerts:
          - exp_labels: {job: j, keyspace: shop, severity: warning}
            exp_annotations:
              summary: "shop: 40 writers are waiting"
              description: Run ringlet db status to list them (troubleshooting.md, Early warnings).
  # The alerts for stalls name the table and the reason.
  - interval: 1m
    input_series:
      - {series: 'ringlet_table_stalled{job="j", instance="a", state="partition_stalled", keyspace="k", table="t", reason="timed out"}', values: '1x20'}
      - {series: 'ringlet_table_stalled{job="j", instance="b", state="partition_stalled", keyspace="k", table="t", reason="timed out"}', values: '1x20'}
      - {series: 'ringlet_table_stalled{job="j", instance="a", state="hints_stalled", keyspace="k", table="u", reason="corrupt data"}', values: '1x20'}
      - {series: 'ringlet_degraded{job="j", instance="a", state="hints_stalled"}', values: '1x20'}
      - {series: 'ringlet_ready{job="j", instance="a"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 15m, alertname: RingletDegraded, exp_alerts: []}
      - eval_time: 15m
        alertname: RingletPartitionStalled
        exp_alerts:
          - exp_labels: {job: j, keyspace: k, table: t, reason: timed out, severity: critical}
            exp_annotations:
              summary: "k.t: a partition stays undecided or unapplied: timed out"
              description: Run ringlet status on its replicas for the cause and the remedy (reference/cluster.md, Degraded states).
      - eval_time: 15m
        alertname: RingletHintsStalled
        exp_alerts:
          - exp_labels: {job: j, instance: a, state: hints_stalled, keyspace: k, table: u, reason: corrupt data, severity: warning}
            exp_annotations:
              summary: "a: the hints of k.u make no progress: corrupt data"
              description: Run ringlet status on that node for the target, the cause and the remedy (reference/cluster.md, Degraded states).
  - interval: 1m
    input_series:
      - {series: 'ringlet_table_stalled{job="j", instance="a", state="metadata_stale", keyspace="k", table="t", reason="taking a snapshot"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 15m
        alertname: RingletMetadataBehind
        exp_alerts:
          - exp_labels: {job: j, instance: a, state: metadata_stale, keyspace: k, table: t, reason: taking a snapshot, severity: warning}
            exp_annotations:
              summary: "a stays behind in the metadata log: taking a snapshot (k.t)"
              description: Run ringlet status on that node for the entry and the cause (reference/cluster.md, Degraded states).
  # Several replicas cause one alert.
  - interval: 1m
    input_series:
      - {series: 'ringlet_degraded{job="j", instance="a", state="collection_stopped"}', values: '1x20'}
      - {series: 'ringlet_degraded{job="j", instance="b", state="collection_stopped"}', values: '1x20'}
      - {series: 'ringlet_degraded{job="k", instance="c", state="collection_stopped"}', values: '0x20'}
      - {series: 'ringlet_ready{job="j", instance="a"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RingletCollectionStopped, exp_alerts: []}
      - {eval_time: 15m, alertname: RingletDegraded, exp_alerts: []}
      - eval_time: 15m
        alertname: RingletCollectionStopped
        exp_alerts:
          - exp_labels: {job: j, severity: warning}
            exp_annotations:
              summary: "j: expired history is not being deleted"
              description: Run ringlet status for the database and the remedy (troubleshooting.md, Early warnings).
  # In job dead, a single backup is made at minute 12. In job cut, only node a misses the points.
  - interval: 1m
    input_series:
      - {series: 'ringlet_degraded{job="dead", instance="a", state="backup_stalled"}', values: '0 1x20'}
      - {series: 'ringlet_last_backup_timestamp_seconds{job="dead", instance="a"}', values: '0x11 720x8'}
      - {series: 'ringlet_degraded{job="cut", instance="a", state="backup_stalled"}', values: '0 1x20'}
      - {series: 'ringlet_last_backup_timestamp_seconds{job="cut", instance="a"}', values: '0x20'}
      - {series: 'ringlet_last_backup_timestamp_seconds{job="cut", instance="b"}', values: '0+60x20'}
      - {series: 'ringlet_degraded{job="unfollowed", instance="a", state="backup_stalled"}', values: '0x20'}
      - {series: 'ringlet_last_backup_timestamp_seconds{job="unfollowed", instance="a"}', values: '0x20'}
    alert_rule_test:
      - {eval_time: 1m, alertname: RingletBackupStalled, exp_alerts: []}
      - eval_time: 15m
        alertname: RingletBackupStalled
        exp_alerts:
          - exp_labels: {job: dead, severity: critical}
            exp_annotations:
              summary: "dead: the continuous backup is overdue"
              description: Check ringlet backup follow and its log. If you have stopped it on purpose, run ringlet unfollow.
  # All nodes report the lag of a data centre, and cause one alert.
  - interval: 1m
    input_series:
      - {series: 'ringlet_datacenter_lag_seconds{job="j", instance="a", dc="west"}', values: '0+60x20'}
      - {series: 'ringlet_datacenter_lag_seconds{job="j", instance="b", dc="west"}', values: '0+60x20'}
      - {series: 'ringlet_datacenter_lag_seconds{job="j", instance="a", dc="east"}', values: '2x20'}
      - {series: 'ringlet_datacenter_needs_repair{job="j", instance="a", dc="west"}', values: '0x10 1x10'}
    alert_rule_test:
      - {eval_time: 4m, alertname: RingletDatacenterBehind, exp_alerts: []}
      - {eval_time: 4m, alertname: RingletDatacenterNeedsRepair, exp_alerts: []}
      - eval_time: 15m
        alertname: RingletDatacenterBehind
        exp_alerts:
          - exp_labels: {job: j, dc: west, severity: warning}
            exp_annotations:
              summary: "Data centre west is more than five minutes behind"
              description: Hints are waiting for it. Check its nodes and the link before max_hint_window ends.
      - eval_time: 15m
        alertname: RingletDatacenterNeedsRepair
        exp_alerts:
          - exp_labels: {job: j, dc: west, severity: warning}
            exp_annotations:
              summary: "Data centre west has missed writes that no hint holds"
              description: Run ringlet repair on each of its nodes.
  # Node a sheds load for ten minutes, and node b only during a burst.
  - interval: 1m
    input_series:
      - {series: 'ringlet_shed_requests{instance="a", client="10.0.0.9", table="k.t"}', values: '100+100x10'}
      - {series: 'ringlet_shed_requests{instance="b", client="10.0.0.9", table="k.t"}', values: '_x3 5 stale'}
    alert_rule_test:
      - eval_time: 5m
        alertname: RingletSheddingLoad
        exp_alerts:
          - exp_labels: {instance: a, client: 10.0.0.9, table: k.t, severity: warning}
            exp_annotations:
              summary: "a is overloaded, and refuses requests of 10.0.0.9 for k.t"
              description: Reduce the load of that client, or add nodes (reference/node.md, Overload).
