# A series must be on one line.
# yamllint disable rule:line-length
rule_files: [../bellwether.yaml]
# The test lasts for twelve days.
evaluation_interval: 1h
tests:
  - name: a weekly job that nobody asks for after a rollout is late for one day, unless a new pod reports a run
    interval: 1h
    input_series:
      - series: bellwether_job_last_success_timestamp_seconds{namespace="shop",election="web",pod="old",job_name="report"}
        values: 60x2
      - series: bellwether_job_interval_seconds{namespace="shop",election="web",pod="old",job_name="report"}
        values: 604800x2
      - series: bellwether_job_last_success_timestamp_seconds{namespace="shop",election="web",pod="old",job_name="backup"}
        values: 60x2
      - series: bellwether_job_interval_seconds{namespace="shop",election="web",pod="old",job_name="backup"}
        values: 604800x2
      - series: bellwether_job_last_success_timestamp_seconds{namespace="shop",election="web",pod="new",job_name="backup"}
        values: _x169 604860x120
      - series: bellwether_job_interval_seconds{namespace="shop",election="web",pod="new",job_name="backup"}
        values: _x169 604800x120
    alert_rule_test:
      - {alertname: BellwetherJobLate, eval_time: 252h, exp_alerts: []}
      - alertname: BellwetherJobLate
        eval_time: 255h
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, election: web, job_name: report}
            exp_annotations:
              summary: The job report of shop/web is late.
              description: report has had no success for one and a half intervals.
              runbook_url: docs/runbooks/BellwetherJobLate.md
      - {alertname: BellwetherJobLate, eval_time: 278h, exp_alerts: []}

  - name: a job on weekdays is not late on Monday if it has reported the gap after Friday, unlike a daily job
    interval: 1h
    input_series:
      - series: bellwether_job_last_success_timestamp_seconds{namespace="shop",election="web",pod="web-0",job_name="weekdays"}
        values: 60x72
      - series: bellwether_job_interval_seconds{namespace="shop",election="web",pod="web-0",job_name="weekdays"}
        values: 259200x72
      - series: bellwether_job_last_success_timestamp_seconds{namespace="shop",election="web",pod="web-0",job_name="report"}
        values: 60x72
      - series: bellwether_job_interval_seconds{namespace="shop",election="web",pod="web-0",job_name="report"}
        values: 86400x72
    alert_rule_test:
      - alertname: BellwetherJobLate
        eval_time: 72h
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, election: web, job_name: report}
            exp_annotations:
              summary: The job report of shop/web is late.
              description: report has had no success for one and a half intervals.
              runbook_url: docs/runbooks/BellwetherJobLate.md
