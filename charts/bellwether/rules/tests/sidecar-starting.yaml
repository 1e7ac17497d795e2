rule_files: [../bellwether.yaml]
evaluation_interval: 30s
tests:
  - name: it fires for the pod that has been starting for five minutes, with the reason
    interval: 30s
    input_series:
      - series: bellwether_state{namespace="shop",election="web",pod="web-1",state="starting"}
        values: _x3 1x30
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-1",reason="starting"}
        values: _x3 1x2 0x30
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-1",reason="several_clusters"}
        values: _x3 0x2 1x30
      - series: bellwether_state{namespace="shop",election="web",pod="web-0",state="starting"}
        values: 0x33
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-0",reason="lock_held"}
        values: 1x33
    alert_rule_test:
      - {alertname: BellwetherSidecarStarting, eval_time: 6m, exp_alerts: []}
      - alertname: BellwetherSidecarStarting
        eval_time: 6m30s
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, election: web, pod: web-1}
            exp_annotations:
              summary: The sidecar of shop/web-1 cannot join the election.
              description: >-
                The sidecar of pod web-1 has tried for five minutes to join the election web (several_clusters). This replica cannot
                take over.
              runbook_url: docs/runbooks/BellwetherSidecarStarting.md

  - name: it fires for a standby whose name was taken while it was not registered
    interval: 30s
    input_series:
      - series: bellwether_state{namespace="shop",election="web",pod="web-1",state="starting"}
        values: 0x30
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-1",reason="identity_taken"}
        values: 0x5 1x30
    promql_expr_test:
      - {expr: 'count by (pod) (ALERTS{alertname="BellwetherSidecarStarting",alertstate="firing"})', eval_time: 10m,
         exp_samples: [{labels: '{pod="web-1"}', value: 1}]}

  - name: it fires for a blocked standby while another replica leads, and leaves the rest to BellwetherNoLeader
    interval: 30s
    input_series:
      - series: bellwether_blocked{namespace="shop",election="web",pod="web-1"}
        values: 1x30
      - series: bellwether_leading{namespace="shop",election="web",pod="web-0"}
        values: 1x30
      - series: bellwether_blocked{namespace="shop",election="cron",pod="cron-0"}
        values: 1x30
      - series: bellwether_leading{namespace="shop",election="cron",pod="cron-0"}
        values: 0x30
    promql_expr_test:
      - {expr: 'count by (pod) (ALERTS{alertname="BellwetherSidecarStarting",alertstate="firing"})', eval_time: 10m,
         exp_samples: [{labels: '{pod="web-1"}', value: 1}]}

  - name: it is silent for a rolling update in which each pod starts for half a minute
    interval: 30s
    input_series:
      - series: bellwether_state{namespace="shop",election="web",pod="web-a",state="starting"}
        values: 1 1 0x30
      - series: bellwether_state{namespace="shop",election="web",pod="web-b",state="starting"}
        values: _x2 1 1 0x30
      - series: bellwether_state{namespace="shop",election="web",pod="web-c",state="starting"}
        values: _x4 1 1 0x30
      - series: bellwether_state{namespace="shop",election="web",pod="web-d",state="starting"}
        values: _x6 1 1 0x30
      - series: bellwether_state{namespace="shop",election="web",pod="web-e",state="starting"}
        values: _x8 1 1 0x30
      - series: bellwether_state{namespace="shop",election="web",pod="web-f",state="starting"}
        values: _x10 1 1 0x30
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[15m])', eval_time: 15m, exp_samples: []}

  - name: it is silent for a killed sidecar whose name is taken until its old lease expires
    interval: 30s
    input_series:
      - series: bellwether_state{namespace="shop",election="web",pod="web-0",state="starting"}
        values: 0x5 1 0x20
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-0",reason="identity_taken"}
        values: 0x5 1 0x20
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[12m])', eval_time: 12m, exp_samples: []}
