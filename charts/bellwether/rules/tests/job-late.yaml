# A series must be on one line.
# yamllint disable rule:line-length
rule_files: [../bellwether.yaml]
evaluation_interval: 1m
tests:
  - name: it fires when an hourly job has had no success for an hour and a half
    interval: 1m
    input_series:
      - series: bellwether_job_last_success_timestamp_seconds{namespace="shop",election="web",pod="web-0",job_name="report"}
        values: 60x240
      - series: bellwether_job_last_run_timestamp_seconds{namespace="shop",election="web",pod="web-0",job_name="report"}
        values: 60x59 3600x59 7200x120
      - series: bellwether_job_interval_seconds{namespace="shop",election="web",pod="web-0",job_name="report"}
        values: 3600x240
    alert_rule_test:
      - {alertname: BellwetherJobLate, eval_time: 95m, exp_alerts: []}
      - alertname: BellwetherJobLate
        eval_time: 121m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, election: web, job_name: report}
            exp_annotations:
              summary: The job report of shop/web is late.
              description: report has had no success for one and a half intervals.
              runbook_url: docs/runbooks/BellwetherJobLate.md

  - name: a job without reported ends is not late while it is started each hour, on any pod
    interval: 1m
    input_series:
      - series: bellwether_job_last_run_timestamp_seconds{namespace="shop",election="web",pod="web-0",job_name="report"}
        values: 0x59 3600x59 7200x59
      - series: bellwether_job_last_run_timestamp_seconds{namespace="shop",election="web",pod="web-1",job_name="report"}
        values: 0x179 10800x60
      - series: bellwether_job_interval_seconds{namespace="shop",election="web",pod="web-0",job_name="report"}
        values: 3600x179
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS[4h])', eval_time: 4h, exp_samples: []}

  - name: a job with an interval of ten seconds is not late because its samples are half a minute old
    interval: 1m
    input_series:
      - series: bellwether_job_last_success_timestamp_seconds{namespace="shop",election="web",pod="web-0",job_name="report"}
        values: _ 30+60x30
      - series: bellwether_job_interval_seconds{namespace="shop",election="web",pod="web-0",job_name="report"}
        values: _ 10x30
    alert_rule_test:
      - {alertname: BellwetherJobLate, eval_time: 30m, exp_alerts: []}
