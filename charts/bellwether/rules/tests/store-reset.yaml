rule_files: [../bellwether.yaml]
evaluation_interval: 30s
tests:
  - name: it fires at once, until the last sidecar that noticed it has restarted
    interval: 30s
    input_series:
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-0",reason="store_reset"}
        values: 0x3 1x6 0x10
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-1",reason="store_reset"}
        values: 0x3 1x4 0x12
      - series: bellwether_not_leading{namespace="shop",election="cron",pod="cron-0",reason="store_reset"}
        values: 0x20
    alert_rule_test:
      - {alertname: BellwetherStoreReset, eval_time: 1m30s, exp_alerts: []}
      - alertname: BellwetherStoreReset
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, election: web}
            exp_annotations:
              summary: The store with the lock of shop/web was restored or wiped.
              description: >-
                The revision of the store with the lock of shop/web decreased. Sidecars that notice this no longer lead, because
                terms would not increase: 2 so far. Restart none before you have read the runbook.
              runbook_url: docs/runbooks/BellwetherStoreReset.md
      - alertname: BellwetherStoreReset
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, election: web}
            exp_annotations:
              summary: The store with the lock of shop/web was restored or wiped.
              description: >-
                The revision of the store with the lock of shop/web decreased. Sidecars that notice this no longer lead, because
                terms would not increase: 1 so far. Restart none before you have read the runbook.
              runbook_url: docs/runbooks/BellwetherStoreReset.md
      - {alertname: BellwetherStoreReset, eval_time: 6m, exp_alerts: []}

  - name: it is silent for other reasons not to lead
    interval: 30s
    input_series:
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-0",reason="lock_held"}
        values: 1x20
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-0",reason="etcd_unreachable"}
        values: 0x5 1x15
      - series: bellwether_not_leading{namespace="shop",election="web",pod="web-0",reason="store_reset"}
        values: 0x20
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS[10m])', eval_time: 10m, exp_samples: []}
