rule_files: [../bellwether.yaml]
evaluation_interval: 30s
tests:
  - name: it fires for a shard that also fails after a move, and not for a short failure
    interval: 30s
    input_series:
      - series: bellwether_shards_failing{namespace="shop",election="web",pod="web-0",group="tenants"}
        values: 0x1 1x4 0x25
      - series: bellwether_shards_failing{namespace="shop",election="web",pod="web-1",group="tenants"}
        values: 0x7 1x10 0x12
      - series: bellwether_shards_failing{namespace="shop",election="web",pod="web-0",group="devices"}
        values: 0x1 3x5 0x24
    alert_rule_test:
      - {alertname: BellwetherShardsFailing, eval_time: 5m30s, exp_alerts: []}
      - alertname: BellwetherShardsFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, election: web, group: tenants}
            exp_annotations:
              summary: The group tenants of shop/web has shards whose work is not done.
              description: >-
                For five minutes the work of shards of tenants has failed again and again, or could not start.
              runbook_url: docs/runbooks/BellwetherShardsFailing.md
      - {alertname: BellwetherShardsFailing, eval_time: 12m, exp_alerts: []}
