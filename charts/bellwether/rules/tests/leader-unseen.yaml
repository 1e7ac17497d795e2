rule_files: [../bellwether.yaml]
evaluation_interval: 30s
tests:
  - name: it fires when the known leader has not been scraped for three minutes
    interval: 30s
    input_series:
      - series: bellwether_leading{namespace="shop",election="web",pod="web-0"}
        values: 1x3 stale _x19
      - series: bellwether_leading{namespace="shop",election="web",pod="web-1"}
        values: 0x24
      - series: bellwether_term{namespace="shop",election="web",pod="web-1"}
        values: 48213x24
      - series: bellwether_leading{namespace="shop",election="cron",pod="cron-0"}
        values: 1x24
      - series: bellwether_term{namespace="shop",election="cron",pod="cron-0"}
        values: 7x24
    alert_rule_test:
      - {alertname: BellwetherLeaderUnseen, eval_time: 4m30s, exp_alerts: []}
      - alertname: BellwetherLeaderUnseen
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, election: web}
            exp_annotations:
              summary: No scraped sidecar of shop/web is the leader.
              description: >-
                For three minutes the sidecars of shop/web have known a leader (term 48213), but no scraped sidecar leads. Either
                Prometheus cannot scrape the leader, or the holder of the lock does not lead.
              runbook_url: docs/runbooks/BellwetherLeaderUnseen.md

  - name: it is silent until the lease of a crashed leader has expired
    interval: 30s
    input_series:
      - series: bellwether_leading{namespace="shop",election="web",pod="web-0"}
        values: 1x3 stale _x30
      - series: bellwether_leading{namespace="shop",election="web",pod="web-1"}
        values: 0x5 1x30
      - series: bellwether_term{namespace="shop",election="web",pod="web-1"}
        values: 48213x5 50001x30
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[15m])', eval_time: 15m, exp_samples: []}

  - name: only BellwetherNoLeader fires for an election without a leader
    interval: 30s
    input_series:
      - series: bellwether_leading{namespace="shop",election="web",pod="web-1"}
        values: 0x30
      - series: bellwether_term{namespace="shop",election="web",pod="web-1"}
        values: 0x30
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="BellwetherLeaderUnseen"}[15m])', eval_time: 15m, exp_samples: []}
      - {expr: 'count(ALERTS{alertname="BellwetherNoLeader",alertstate="firing"})', eval_time: 15m, exp_samples: [{value: 1}]}
