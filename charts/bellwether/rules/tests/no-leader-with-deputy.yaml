rule_files: [../bellwether.yaml]
evaluation_interval: 30s
tests:
  - name: it fires two minutes after the loss of leader and deputy, although the lease lasts five
    interval: 30s
    input_series:
      - series: bellwether_leading{namespace="shop",election="web",pod="web-0"}
        values: 1x3 stale
      - series: bellwether_term{namespace="shop",election="web",pod="web-0"}
        values: 48213x3 stale
      - series: bellwether_deputy_state{namespace="shop",election="web",pod="web-0",state="ready"}
        values: 1x3 stale
      - series: bellwether_leading{namespace="shop",election="web",pod="web-2"}
        values: 0x13 1x10
      - series: bellwether_term{namespace="shop",election="web",pod="web-2"}
        values: 48213x13 50001x10
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-2",reason="lock_held"}
        values: 1x13 0x10
      - series: bellwether_deputy_state{namespace="shop",election="web",pod="web-2",state="ready"}
        values: 0x24
      - series: bellwether_leading{namespace="shop",election="cron",pod="cron-0"}
        values: 1x24
      - series: bellwether_term{namespace="shop",election="cron",pod="cron-0"}
        values: 7x24
      - series: bellwether_deputy_state{namespace="shop",election="cron",pod="cron-0",state="ready"}
        values: 1x24
    alert_rule_test:
      - {alertname: BellwetherNoLeader, eval_time: 3m30s, exp_alerts: []}
      - alertname: BellwetherNoLeader
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, election: web}
            exp_annotations:
              summary: Election shop/web has no leader.
              description: >-
                No sidecar of shop/web has led for two minutes. The application does not do the work that only its leader does.
                The sidecars report why (web-2: lock_held).
              runbook_url: docs/runbooks/BellwetherNoLeader.md
      - {alertname: BellwetherNoLeader, eval_time: 7m, exp_alerts: []}

  - name: it fires when the deputy is lost while the store is down, although a standby still knows the leader
    interval: 30s
    input_series:
      - series: bellwether_leading{namespace="shop",election="web",pod="web-0"}
        values: 1x3 0x20
      - series: bellwether_term{namespace="shop",election="web",pod="web-0"}
        values: 48213x3 0x20
      - series: bellwether_deputy_state{namespace="shop",election="web",pod="web-0",state="unfit"}
        values: 1x3 0x20
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-0",reason="jeopardy"}
        values: 0x3 1x20
      - series: bellwether_leading{namespace="shop",election="web",pod="web-2"}
        values: 0x24
      - series: bellwether_term{namespace="shop",election="web",pod="web-2"}
        values: 48213x13 0x10
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-2",reason="api_server_unreachable"}
        values: 1x24
    alert_rule_test:
      - {alertname: BellwetherNoLeader, eval_time: 3m30s, exp_alerts: []}
      - alertname: BellwetherNoLeader
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, election: web}
            exp_annotations:
              summary: Election shop/web has no leader.
              description: >-
                No sidecar of shop/web has led for two minutes. The application does not do the work that only its leader does.
                The sidecars report why (web-0: jeopardy, web-2: api_server_unreachable).
              runbook_url: docs/runbooks/BellwetherNoLeader.md

  - name: no alert fires when the deputy replaces a lost leader
    interval: 30s
    input_series:
      - series: bellwether_leading{namespace="shop",election="web",pod="web-0"}
        values: 1x3 stale
      - series: bellwether_term{namespace="shop",election="web",pod="web-0"}
        values: 48213x3 stale
      - series: bellwether_deputy_state{namespace="shop",election="web",pod="web-0",state="ready"}
        values: 1x3 stale
      - series: bellwether_leading{namespace="shop",election="web",pod="web-1"}
        values: 0x4 1x19
      - series: bellwether_term{namespace="shop",election="web",pod="web-1"}
        values: 48213x4 50001x19
      - series: bellwether_deputy_state{namespace="shop",election="web",pod="web-1",state="missing"}
        values: 0x4 1 0x18
      - series: bellwether_deputy_state{namespace="shop",election="web",pod="web-1",state="ready"}
        values: 0x5 1x18
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[12m])', eval_time: 12m, exp_samples: []}

  - name: no alert fires for an outage of the API server that the leader outlasts
    interval: 30s
    input_series:
      - series: bellwether_leading{namespace="shop",election="web",pod="web-0"}
        values: 1x50
      - series: bellwether_term{namespace="shop",election="web",pod="web-0"}
        values: 48213x50
      - series: bellwether_deputy_state{namespace="shop",election="web",pod="web-0",state="ready"}
        values: 1x3 0x7 1x38
      - series: bellwether_deputy_state{namespace="shop",election="web",pod="web-0",state="unfit"}
        values: 0x3 1x7 0x38
      - series: bellwether_kubernetes_errors_total{namespace="shop",election="web",pod="web-0",operation="lease",code="timeout"}
        values: 0x3 60+60x7 480x38
      - series: bellwether_leading{namespace="shop",election="web",pod="web-1"}
        values: 0x50
      - series: bellwether_term{namespace="shop",election="web",pod="web-1"}
        values: 48213x50
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-1",reason="api_server_unreachable"}
        values: 0x3 1x7 0x38
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[25m])', eval_time: 25m, exp_samples: []}

  - name: it is silent when the next leader runs where this Prometheus does not scrape
    interval: 30s
    input_series:
      - series: bellwether_leading{namespace="shop",election="web",pod="web-0"}
        values: 1x3 0x20
      - series: bellwether_term{namespace="shop",election="web",pod="web-0"}
        values: 48213x3 50001x20
      - series: bellwether_deputy_state{namespace="shop",election="web",pod="web-0",state="ready"}
        values: 1x3 0x20
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-0",reason="lock_held"}
        values: 0x3 1x20
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertname="BellwetherNoLeader"}[12m])', eval_time: 12m, exp_samples: []}

  - name: a warning fires within the lease when a new leader is lost before its first scrape
    interval: 30s
    input_series:
      - series: bellwether_leading{namespace="shop",election="web",pod="web-0"}
        values: 1x3 stale
      - series: bellwether_term{namespace="shop",election="web",pod="web-0"}
        values: 48213x3 stale
      - series: bellwether_deputy_state{namespace="shop",election="web",pod="web-0",state="ready"}
        values: 1x3 stale
      - series: bellwether_leading{namespace="shop",election="web",pod="web-2"}
        values: 0x13 1x10
      - series: bellwether_term{namespace="shop",election="web",pod="web-2"}
        values: 48213x3 50001x9 50002x10
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="BellwetherLeaderUnseen",alertstate="firing"})', eval_time: 5m, exp_samples: [{value: 1}]}
