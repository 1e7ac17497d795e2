rule_files: [../bellwether.yaml]
evaluation_interval: 30s
tests:
  - name: it fires for a leader whose worker is gone, and ends when one is back
    interval: 30s
    input_series:
      - series: bellwether_leader_without_worker{namespace="shop",election="web",pod="web-0"}
        values: 0x9 1x19 0x20
      - series: bellwether_leader_without_worker{namespace="shop",election="mail",pod="mail-0"}
        values: 0x50
    alert_rule_test:
      - {alertname: BellwetherNoWorker, eval_time: 8m, exp_alerts: []}
      - alertname: BellwetherNoWorker
        eval_time: 8m30s
        exp_alerts: &no_worker
          - exp_labels: {severity: critical, namespace: shop, election: web}
            exp_annotations:
              summary: Nobody does the leader's work in shop/web.
              description: >-
                The election shop/web has a leader, but its worker or exec command has ended or fails again and again, and no other
                replica could take it over.
              runbook_url: docs/runbooks/BellwetherNoWorker.md
      - {alertname: BellwetherNoWorker, eval_time: 17m, exp_alerts: []}

  - name: it fires while the lock moves between replicas whose work fails, although some scrapes see no such leader
    interval: 30s
    input_series:
      - series: bellwether_leader_without_worker{namespace="shop",election="web",pod="web-0"}
        values: 1 0 1 0 0 1 1 0 0 0 0 1 1 1 1
      - series: bellwether_leader_without_worker{namespace="shop",election="web",pod="web-1"}
        values: 0 1 0 0 1 0 0 0 1 1 1 0 0 0 0
    alert_rule_test:
      - {alertname: BellwetherNoWorker, eval_time: 5m, exp_alerts: *no_worker}

  - name: it fires for work that fails each minute and begins again at once
    interval: 1m
    input_series:
      - series: bellwether_leader_without_worker{namespace="shop",election="web",pod="web-0"}
        values: 0x20
      - series: bellwether_worker_failures_total{namespace="shop",election="web",pod="web-0"}
        values: 0+1x20
    alert_rule_test:
      - {alertname: BellwetherNoWorker, eval_time: 10m, exp_alerts: *no_worker}

  - name: it is silent in a rolling update, and for one failure after which the work moves
    interval: 30s
    input_series:
      - series: bellwether_leader_without_worker{namespace="shop",election="web",pod="web-0"}
        values: 0x9 1 stale
      - series: bellwether_leader_without_worker{namespace="shop",election="web",pod="web-1"}
        values: 0x11 1 stale
      - series: bellwether_leader_without_worker{namespace="shop",election="web",pod="web-2"}
        values: _x8 0x9 1 0x12
      - series: bellwether_worker_failures_total{namespace="shop",election="web",pod="web-2"}
        values: _x8 0x9 1x13
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[15m])', eval_time: 15m, exp_samples: []}
