# yamllint disable-file
# Rendered from charts/bellwether by scripts/render-manifests.sh. Do not edit: change the chart, or that script.
# A PodMonitor and the alerts for the workload WORKLOAD in the namespace NAMESPACE. They need the Prometheus Operator.
# "Alerts" in docs/add-to-a-workload.md has the command that fills in both names.
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: "WORKLOAD-bellwether"
  namespace: "NAMESPACE"
  labels:
    app.kubernetes.io/instance: "WORKLOAD"
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
    release: prometheus
spec:
  selector:
    matchLabels:
      "bellwether.dev/election": "WORKLOAD"
  namespaceSelector:
    matchNames: ["NAMESPACE"]
  podMetricsEndpoints:
    - port: telemetry
      path: /metrics
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: "WORKLOAD-bellwether"
  namespace: "NAMESPACE"
  labels:
    app.kubernetes.io/instance: "WORKLOAD"
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
    release: prometheus
spec:
  groups:
    - name: bellwether
      rules:
      - expr: vector(1)
        labels:
          election: "WORKLOAD"
          namespace: "NAMESPACE"
          workload: "WORKLOAD"
        record: bellwether:election_expected:info
      - alert: BellwetherNoLeader
        annotations:
          description: 'No sidecar of {{ $labels.namespace }}/{{ $labels.election }} has
            led for two minutes. The application does not do the work that only its leader
            does. The sidecars report why ({{ range $i, $each := printf "bellwether_not_leading{namespace=%q,election=%q}
            == 1" $labels.namespace $labels.election | query | sortByLabel "pod" }}{{
            if $i }}, {{ end }}{{ $each.Labels.pod }}: {{ $each.Labels.reason }}{{ end
            }}).'
          runbook_url: docs/runbooks/BellwetherNoLeader.md
          summary: Election {{ $labels.namespace }}/{{ $labels.election }} has no leader.
        expr: |
          max by (namespace, election) (bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"}) == 0
          unless on (namespace, election)
          (
            (
              max by (namespace, election) (bellwether_term{namespace="NAMESPACE",election="WORKLOAD"}) > 0
              or
              max by (namespace, election) (bellwether_not_leading{reason="lock_held",namespace="NAMESPACE",election="WORKLOAD"}) == 1
            )
            unless
            max by (namespace, election) (bellwether_term{namespace="NAMESPACE",election="WORKLOAD"}) == last_over_time(
              max by (namespace, election) (
                bellwether_term{namespace="NAMESPACE",election="WORKLOAD"} and ignoring (state) bellwether_deputy_state{namespace="NAMESPACE",election="WORKLOAD"} == 1
              )[1h:30s]
            )
          )
        for: 2m
        labels:
          severity: critical
      - alert: BellwetherLeaderUnseen
        annotations:
          description: For three minutes the sidecars of {{ $labels.namespace }}/{{ $labels.election
            }} have known a leader (term {{ range printf "max(bellwether_term{namespace=%q,election=%q})"
            $labels.namespace $labels.election | query }} {{- printf "%.0f" .Value }}{{
            end }}), but no scraped sidecar leads. Either Prometheus cannot scrape the
            leader, or the holder of the lock does not lead.
          runbook_url: docs/runbooks/BellwetherLeaderUnseen.md
          summary: No scraped sidecar of {{ $labels.namespace }}/{{ $labels.election }}
            is the leader.
        expr: |
          max by (namespace, election) (bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"}) == 0
          and on (namespace, election)
          max by (namespace, election) (bellwether_term{namespace="NAMESPACE",election="WORKLOAD"}) > 0
        for: 3m
        labels:
          severity: warning
      - alert: BellwetherTwoLeaders
        annotations:
          description: '{{ $value }} sidecars of {{ $labels.namespace }}/{{ $labels.election
            }} have led for the last two minutes ({{ range $i, $each := printf "bellwether_leading{namespace=%q,election=%q}
            == 1" $labels.namespace $labels.election | query | sortByLabel "pod" }}{{
            if $i }}, {{ end }}{{ $each.Labels.pod }}{{ end }}). Either they use different
            locks, or the guarantee is broken.'
          runbook_url: docs/runbooks/BellwetherTwoLeaders.md
          summary: Election {{ $labels.namespace }}/{{ $labels.election }} has {{ $value
            }} leaders.
        expr: |
          count by (namespace, election) (
            min_over_time(bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"}[2m]) == 1
            and
            bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"} == 1
          ) > 1
        for: 1m
        labels:
          severity: critical
      - alert: BellwetherElectionVanished
        annotations:
          description: '{{ $labels.namespace }}/{{ $labels.election }} had sidecars within
            the last hour, but none has been scraped for five minutes. Either the pods
            are deleted or crash, or Prometheus cannot reach them. Until this is over,
            the other alerts of this election cannot fire.'
          runbook_url: docs/runbooks/BellwetherElectionVanished.md
          summary: Prometheus no longer scrapes any sidecar of {{ $labels.namespace }}/{{
            $labels.election }}.
        expr: |
          group by (namespace, election) (present_over_time(bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"}[1h]))
          unless on (namespace, election)
          group by (namespace, election) (bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"})
        for: 5m
        labels:
          severity: warning
      - alert: BellwetherNotScraped
        annotations:
          description: '{{ $labels.namespace }}/{{ $labels.election }} should have sidecars,
            but Prometheus has not discovered them or cannot reach them, or they do not
            run. The other alerts of this election cannot fire.'
          runbook_url: docs/runbooks/BellwetherNotScraped.md
          summary: Prometheus does not scrape any sidecar of {{ $labels.namespace }}/{{
            $labels.election }}.
        expr: |
          group by (namespace, election) (
            bellwether:election_expected:info{namespace="NAMESPACE",election="WORKLOAD"}
            unless on (namespace, election)
            present_over_time(bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"}[50m])
            unless on (namespace, workload)
            label_replace(kube_deployment_spec_replicas{namespace="NAMESPACE"} == 0, "workload", "$1", "deployment", "(.+)")
            unless on (namespace, workload)
            label_replace(kube_statefulset_replicas{namespace="NAMESPACE"} == 0, "workload", "$1", "statefulset", "(.+)")
          )
          or
          group by (namespace, election) (
            label_replace(up{container="bellwether",namespace="NAMESPACE",job="NAMESPACE/WORKLOAD"} == 0, "election", "$1", "job", "(?:.*/)?(.+)")
            unless on (namespace, job)
            present_over_time(bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"}[50m])
          )
        for: 10m
        labels:
          severity: warning
      - alert: BellwetherLeaderFlapping
        annotations:
          description: In {{ $labels.namespace }}/{{ $labels.election }}, {{ printf "%.0f"
            $value }} terms began within 30 minutes. That is more than the number of its
            sidecars in that time, so a rolling update alone does not explain it.
          runbook_url: docs/runbooks/BellwetherLeaderFlapping.md
          summary: The leader of {{ $labels.namespace }}/{{ $labels.election }} changes
            too often.
        expr: |
          (
            sum by (namespace, election) (
              round(increase(bellwether_transitions_total{to="leading",reason!~"resumed|inherited",namespace="NAMESPACE",election="WORKLOAD"}[30m]))
            ) > 4
          )
          > on (namespace, election)
          count by (namespace, election) (present_over_time(bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"}[30m]))
        labels:
          severity: warning
      - alert: BellwetherNoDeputy
        annotations:
          description: For five minutes the deputy of {{ $labels.namespace }}/{{ $labels.election
            }} has been {{ range printf "topk(1, bellwether_deputy_state{namespace=%q,election=%q}
            == 1)" $labels.namespace $labels.election | query }} {{- .Labels.state }}{{
            end }}. If the leader is lost now, no replica leads until its lease has ended.
          runbook_url: docs/runbooks/BellwetherNoDeputy.md
          summary: The leader of {{ $labels.namespace }}/{{ $labels.election }} has no
            deputy that could replace it.
        expr: |
          max by (namespace, election) (bellwether_deputy_state{state=~"missing|unfit",namespace="NAMESPACE",election="WORKLOAD"}) == 1
        for: 5m
        labels:
          severity: warning
      - alert: BellwetherRenewalsSlow
        annotations:
          description: One in twenty renewals of {{ $labels.namespace }}/{{ $labels.election
            }} takes {{ $value | humanizeDuration }} or longer. That is more than half
            of the timeout of an attempt ({{ range printf "min(bellwether_timing_seconds{namespace=%q,election=%q,timing=\"attempt_timeout\"})"
            $labels.namespace $labels.election | query }}{{ .Value | humanizeDuration
            }}{{ end }}). If they become slower, leaders lose their terms.
          runbook_url: docs/runbooks/BellwetherRenewalsSlow.md
          summary: Renewals of {{ $labels.namespace }}/{{ $labels.election }} are slow.
        expr: |
          histogram_quantile(0.95,
            sum by (namespace, election, le) (rate(bellwether_renewal_duration_seconds_bucket{namespace="NAMESPACE",election="WORKLOAD"}[10m]))
          )
          > on (namespace, election)
          0.5 * min by (namespace, election) (bellwether_timing_seconds{timing="attempt_timeout",namespace="NAMESPACE",election="WORKLOAD"})
        for: 5m
        labels:
          severity: warning
      - alert: BellwetherJeopardy
        annotations:
          description: 'The leader of {{ $labels.namespace }}/{{ $labels.election }} held
            the lock, but its renewals were not confirmed in time. It stopped answering
            200, so for some time no replica led. Episodes within the last hour: {{ printf
            "%.0f" $value }}.'
          runbook_url: docs/runbooks/BellwetherJeopardy.md
          summary: A leader of {{ $labels.namespace }}/{{ $labels.election }} could not
            renew in time.
        expr: |
          sum by (namespace, election) (increase(bellwether_jeopardy_episodes_total{namespace="NAMESPACE",election="WORKLOAD"}[1h])) > 0
        labels:
          severity: warning
      - alert: BellwetherEtcdFailing
        annotations:
          description: In five minutes, {{ printf "%.0f" $value }} calls to etcd of one
            sidecar of {{ $labels.namespace }}/{{ $labels.election }} failed with the
            code {{ $labels.code }}. Calls have failed like this for ten minutes. If there
            are several endpoints, the others may still answer. Then only the redundancy
            is lost.
          runbook_url: docs/runbooks/BellwetherEtcdFailing.md
          summary: Calls of {{ $labels.namespace }}/{{ $labels.election }} to etcd fail
            ({{ $labels.code }}).
        expr: |
          max by (namespace, election, code) (
            sum without (operation) (
              increase(bellwether_etcd_errors_total{code!~"compacted|lease_not_found",namespace="NAMESPACE",election="WORKLOAD"}[5m])
            )
          ) > 4
        for: 10m
        labels:
          severity: warning
      - alert: BellwetherLeaseFailing
        annotations:
          description: In five minutes, {{ printf "%.0f" $value }} requests for the Lease
            that is the lock, from one sidecar of {{ $labels.namespace }}/{{ $labels.election
            }}, failed with the code {{ $labels.code }}. Requests have failed like this
            for ten minutes. Unless only its watch fails, the sidecar cannot lead.
          runbook_url: docs/runbooks/BellwetherLeaseFailing.md
          summary: Requests of {{ $labels.namespace }}/{{ $labels.election }} for its
            Lease fail ({{ $labels.code }}).
        expr: |
          max by (namespace, election, code) (
            increase(bellwether_kubernetes_errors_total{operation="lease",namespace="NAMESPACE",election="WORKLOAD"}[5m])
          ) > 4
        for: 10m
        labels:
          severity: warning
      - expr: |
          (
            max by (namespace, election, job_name) (
              max_over_time(bellwether_job_last_success_timestamp_seconds{namespace="NAMESPACE",election="WORKLOAD"}[1d])
            )
            or
            max by (namespace, election, job_name) (
              max_over_time(bellwether_job_last_run_timestamp_seconds{namespace="NAMESPACE",election="WORKLOAD"}[1d])
            )
          ) + clamp_min(1.5 * max by (namespace, election, job_name) (
            max_over_time(bellwether_job_interval_seconds{namespace="NAMESPACE",election="WORKLOAD"}[1d])
          ), 180)
          or
          max by (namespace, election, job_name) (last_over_time(bellwether:job_late_at:seconds{namespace="NAMESPACE",election="WORKLOAD"}[1d])) > time() - 24 * 3600
        record: bellwether:job_late_at:seconds
      - alert: BellwetherJobLate
        annotations:
          description: '{{ $labels.job_name }} has had no success for one and a half intervals.'
          runbook_url: docs/runbooks/BellwetherJobLate.md
          summary: The job {{ $labels.job_name }} of {{ $labels.namespace }}/{{ $labels.election
            }} is late.
        expr: |
          time() - max by (namespace, election, job_name) (bellwether:job_late_at:seconds{namespace="NAMESPACE",election="WORKLOAD"}) > 0
        for: 5m
        labels:
          severity: warning
      - alert: BellwetherNoWorker
        annotations:
          description: The election {{ $labels.namespace }}/{{ $labels.election }} has
            a leader, but its worker or exec command has ended or fails again and again,
            and no other replica could take it over.
          runbook_url: docs/runbooks/BellwetherNoWorker.md
          summary: Nobody does the leader's work in {{ $labels.namespace }}/{{ $labels.election
            }}.
        expr: |
          avg_over_time(max by (namespace, election) (bellwether_leader_without_worker{namespace="NAMESPACE",election="WORKLOAD"})[3m:30s]) > 0.5
          or
          sum by (namespace, election) (increase(bellwether_worker_failures_total{namespace="NAMESPACE",election="WORKLOAD"}[10m])) >= 5
        for: 2m
        labels:
          severity: critical
      - alert: BellwetherShardsUnowned
        annotations:
          description: For two minutes shards of {{ $labels.group }} have had no holder,
            now {{ $value }} of them. The application does not do their work.
          runbook_url: docs/runbooks/BellwetherShardsUnowned.md
          summary: The group {{ $labels.group }} of {{ $labels.namespace }}/{{ $labels.election
            }} has shards without a holder.
        expr: |
          (
            min by (namespace, election, group) (bellwether_shards_unowned{namespace="NAMESPACE",election="WORKLOAD"})
            or
            max by (namespace, election, group) (max_over_time(bellwether_shards{namespace="NAMESPACE",election="WORKLOAD"}[7d]))
          ) > 0
          and on (namespace, election)
          bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"}
        for: 2m
        labels:
          severity: critical
      - alert: BellwetherShardsFailing
        annotations:
          description: For five minutes the work of shards of {{ $labels.group }} has
            failed again and again, or could not start.
          runbook_url: docs/runbooks/BellwetherShardsFailing.md
          summary: The group {{ $labels.group }} of {{ $labels.namespace }}/{{ $labels.election
            }} has shards whose work is not done.
        expr: |
          sum by (namespace, election, group) (max_over_time(bellwether_shards_failing{namespace="NAMESPACE",election="WORKLOAD"}[1m])) > 0
        for: 5m
        labels:
          severity: critical
      - alert: BellwetherSidecarStarting
        annotations:
          description: The sidecar of pod {{ $labels.pod }} has tried for five minutes
            to join the election {{ $labels.election }} ({{ range printf "bellwether_not_leading{namespace=%q,election=%q,pod=%q}
            == 1" $labels.namespace $labels.election $labels.pod | query }}{{ .Labels.reason
            }}{{ end }}). This replica cannot take over.
          runbook_url: docs/runbooks/BellwetherSidecarStarting.md
          summary: The sidecar of {{ $labels.namespace }}/{{ $labels.pod }} cannot join
            the election.
        expr: |
          max by (namespace, election, pod) (bellwether_state{state="starting",namespace="NAMESPACE",election="WORKLOAD"}) == 1
          or
          max by (namespace, election, pod) (bellwether_not_leading{reason=~"identity_taken|other_lock",namespace="NAMESPACE",election="WORKLOAD"}) == 1
          or
          max by (namespace, election, pod) (bellwether_blocked{namespace="NAMESPACE",election="WORKLOAD"}) == 1
          and on (namespace, election)
          bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"} == 1
        for: 5m
        labels:
          severity: warning
      - alert: BellwetherStoreReset
        annotations:
          description: 'The revision of the store with the lock of {{ $labels.namespace
            }}/{{ $labels.election }} decreased. Sidecars that notice this no longer lead,
            because terms would not increase: {{ $value }} so far. Restart none before
            you have read the runbook.'
          runbook_url: docs/runbooks/BellwetherStoreReset.md
          summary: The store with the lock of {{ $labels.namespace }}/{{ $labels.election
            }} was restored or wiped.
        expr: |
          count by (namespace, election) (bellwether_not_leading{reason="store_reset",namespace="NAMESPACE",election="WORKLOAD"} == 1)
        labels:
          severity: critical
      - alert: BellwetherRightsMissing
        annotations:
          description: For ten minutes the API server has answered "{{ $labels.code }}"
            to {{ $labels.operation }} requests, from {{ $value }} of the sidecars of
            {{ $labels.namespace }}/{{ $labels.election }}. This does not affect the election
            or /leader, but it affects the label or the events. A Service that selects
            the label may have no endpoint, or route to a pod that no longer leads.
          runbook_url: docs/runbooks/BellwetherRightsMissing.md
          summary: The API server refuses {{ $labels.operation }} requests of sidecars
            of {{ $labels.namespace }}/{{ $labels.election }}.
        expr: |
          count by (namespace, election, operation, code) (
            sum by (namespace, election, pod, operation, code) (
              increase(bellwether_kubernetes_errors_total{code=~"forbidden|unauthorized",operation!="lease",namespace="NAMESPACE",election="WORKLOAD"}[5m])
            ) > 0
          )
        for: 10m
        labels:
          severity: warning
      - alert: BellwetherLabelOutOfSync
        annotations:
          description: For two minutes the label of pod {{ $labels.pod }} has not matched
            the role of its sidecar in the election {{ $labels.election }}. /leader is
            still correct. A Service that selects the label may have no endpoint, or route
            to a pod that no longer leads.
          runbook_url: docs/runbooks/BellwetherLabelOutOfSync.md
          summary: The label of {{ $labels.namespace }}/{{ $labels.pod }} does not match
            its sidecar's role.
        expr: |
          min by (namespace, election, pod) (bellwether_label_synced{namespace="NAMESPACE",election="WORKLOAD"}) == 0
        for: 2m
        labels:
          severity: warning
      - alert: BellwetherLeaderNotReady
        annotations:
          description: For five minutes pod {{ $labels.pod }} has led the election {{
            $labels.election }} without being ready. A Service that selects the leader
            cannot reach it.
          runbook_url: docs/runbooks/BellwetherLeaderNotReady.md
          summary: The leader {{ $labels.namespace }}/{{ $labels.pod }} is not ready.
        expr: |
          max by (namespace, election, pod) (bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"}) == 1
          and on (namespace, election, pod)
          max by (namespace, election, pod) (bellwether_pod_ready{namespace="NAMESPACE",election="WORKLOAD"}) == 0
        for: 5m
        labels:
          severity: warning
      - alert: BellwetherOnlyJobLeads
        annotations:
          description: For two minutes only pods of Jobs have led {{ $labels.namespace
            }}/{{ $labels.election }}, because no replica can. Nobody serves as the leader.
          runbook_url: docs/runbooks/BellwetherOnlyJobLeads.md
          summary: Only a Job's pod can lead {{ $labels.namespace }}/{{ $labels.election
            }}.
        expr: |
          max by (namespace, election) (
            max_over_time(bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"}[3m]) * last_over_time(bellwether_pod_of_job{namespace="NAMESPACE",election="WORKLOAD"}[3m])
          ) == 1
          unless on (namespace, election)
          (bellwether_leading{namespace="NAMESPACE",election="WORKLOAD"} == 1 unless bellwether_pod_of_job{namespace="NAMESPACE",election="WORKLOAD"} == 1)
          and on (namespace, election)
          (
            last_over_time(bellwether_pod_of_job{namespace="NAMESPACE",election="WORKLOAD"}[1h]) == 0
            unless ignoring (reason)
            max_over_time(bellwether_not_leading{reason="never_leads",namespace="NAMESPACE",election="WORKLOAD"}[1h]) == 1
          )
        for: 2m
        labels:
          severity: critical
