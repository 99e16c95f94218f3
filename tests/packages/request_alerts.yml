# Cases for `promtool test rules`, which tests/packages/monitoring runs. Every write of node a is unavailable, and its
# series grow as tests/proc/sql_monitoring_test shows for SQL clients. Node b fails one write in 200.
rule_files: [../../packaging/monitoring/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'ringlet_requests_total{instance="a", type="write"}', values: '0+10x10'}
      - {series: 'ringlet_request_unavailables_total{instance="a", type="write"}', values: '0+10x10'}
      - {series: 'ringlet_request_timeouts_total{instance="a", type="write"}', values: '0x10'}
      - {series: 'ringlet_request_failures_total{instance="a", type="write"}', values: '0x10'}
      - {series: 'ringlet_requests_total{instance="b", type="write"}', values: '0+200x10'}
      - {series: 'ringlet_request_unavailables_total{instance="b", type="write"}', values: '0+1x10'}
      - {series: 'ringlet_request_timeouts_total{instance="b", type="write"}', values: '0x10'}
      - {series: 'ringlet_request_failures_total{instance="b", type="write"}', values: '0x10'}
    alert_rule_test:
      - eval_time: 10m
        alertname: RingletRequestsFail
        exp_alerts:
          - exp_labels: {instance: a, severity: critical}
            exp_annotations: {summary: "a: more than 1% of requests are failing"}
