rule_files: [../bellwether.yaml]
evaluation_interval: 1m
tests:
  - name: it fires for an election whose pods were never discovered, and ends with the first scrape
    interval: 1m
    input_series:
      - &expected
        series: bellwether:election_expected:info{namespace="shop",election="web",workload="app"}
        values: 1x90
      - {series: 'bellwether_leading{namespace="shop",election="web",pod="web-0"}', values: _x80 1x9}
      - {series: 'bellwether_leading{namespace="shop",election="cron",pod="cron-0"}', values: 1x90}
      - {series: 'bellwether_leading{namespace="test",election="web",pod="web-0"}', values: 1x90}
      - {series: 'kube_deployment_spec_replicas{namespace="shop",deployment="app"}', values: 3x90}
      - {series: 'kube_deployment_spec_replicas{namespace="shop",deployment="idle"}', values: 0x90}
      - {series: 'kube_deployment_spec_replicas{namespace="test",deployment="app"}', values: 0x90}
    alert_rule_test:
      - {alertname: BellwetherNotScraped, eval_time: 9m, exp_alerts: []}
      - alertname: BellwetherNotScraped
        eval_time: 10m
        exp_alerts: &firing
          - exp_labels: {severity: warning, namespace: shop, election: web}
            exp_annotations:
              summary: Prometheus does not scrape any sidecar of shop/web.
              description: >-
                shop/web should have sidecars, but Prometheus has not discovered them or cannot reach them, or they do not run.
                The other alerts of this election cannot fire.
              runbook_url: docs/runbooks/BellwetherNotScraped.md
      - {alertname: BellwetherNotScraped, eval_time: 79m, exp_alerts: *firing}
      - {alertname: BellwetherNotScraped, eval_time: 81m, exp_alerts: []}

  - name: it fires if all targets of a PodMonitor are down, also for an election that no rule announces
    interval: 1m
    input_series:
      - &down {series: 'up{namespace="shop",job="shop/web",container="bellwether",pod="web-0"}', values: 0x20}
      - {series: 'up{namespace="shop",job="shop/web",container="bellwether",pod="web-1"}', values: 0x20}
      - {series: 'up{namespace="shop",job="shop/db",container="postgres",pod="db-0"}', values: 0x20}
    alert_rule_test:
      - {alertname: BellwetherNotScraped, eval_time: 10m, exp_alerts: *firing}

  - name: it fires only once for an announced election whose targets are down
    interval: 1m
    input_series: [*expected, *down]
    alert_rule_test:
      - {alertname: BellwetherNotScraped, eval_time: 10m, exp_alerts: *firing}

  - name: it takes over when BellwetherElectionVanished ends
    interval: 1m
    input_series:
      - *expected
      - {series: 'bellwether_leading{namespace="shop",election="web",job="shop/web",pod="web-0"}', values: 1 stale}
      - {series: 'up{namespace="shop",job="shop/web",container="bellwether",pod="web-0"}', values: 1 0x70}
    alert_rule_test:
      - {alertname: BellwetherNotScraped, eval_time: 59m, exp_alerts: []}
      - {alertname: BellwetherNotScraped, eval_time: 61m, exp_alerts: *firing}

  - name: it is silent during a slow first start, while all pods are replaced, and while one pod is down
    interval: 1m
    input_series:
      - *expected
      - *down
      - {series: 'bellwether_leading{namespace="shop",election="web",job="shop/web",pod="web-a"}', values: _x8 1x3 stale}
      - {series: 'bellwether_leading{namespace="shop",election="web",job="shop/web",pod="web-b"}', values: _x15 1x75}
    promql_expr_test: &silent
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[90m])', eval_time: 90m, exp_samples: []}

  - name: it is silent while a Deployment or StatefulSet is scaled to zero, and while it starts again
    interval: 1m
    input_series:
      - *expected
      - {series: 'kube_deployment_spec_replicas{namespace="shop",deployment="app"}', values: 0x70 3x19}
      - {series: 'bellwether_leading{namespace="shop",election="web",pod="web-0"}', values: _x75 1x15}
      - {series: 'bellwether:election_expected:info{namespace="shop",election="db",workload="db"}', values: 1x90}
      - {series: 'kube_statefulset_replicas{namespace="shop",statefulset="db"}', values: 0x90}
    promql_expr_test: *silent
