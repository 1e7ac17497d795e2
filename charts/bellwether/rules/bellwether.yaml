# Alerts for every election that this Prometheus scrapes. You can load this rules file as it is. Both charts can also install it as a
# PrometheusRule (metrics.prometheusRule.enabled), and limit it to one release by replacing the matchers that end in !="".
# scripts/check-rules.sh runs the tests in tests/*.yaml. Each alert has a page in docs/runbooks/.
#
# The expressions take this into account:
#   * Two sidecars are never scraped at the same instant. Around a handover both can seem to lead, or neither, for one scrape
#     interval. Scrape intervals up to one minute are supported.
#   * A sidecar whose scrape fails has no samples from then on. Missing samples do not count as 0: the rules first use what other
#     sidecars report about the leader (bellwether_term).
#   * A counter of a new pod starts at 0, and what a pod counted after its last scrape is lost. So counters are only compared
#     with small numbers.
#   * The labels namespace and pod come from the scrape (a PodMonitor sets them). The sidecar itself sets the label election.
groups:
  - name: bellwether
    rules:
      # No sidecar leads, and none knows a leader. A standby reports a dead leader until its lease has expired. So a takeover after a
      # crash does not fire, however long the lease is. Another program than a sidecar can hold a Lease: its term is not known and
      # shows as 0, but the lock is held.
      # With a deputy the lease lasts minutes, and a takeover seconds. So there a known leader does not count if it was scraped as the
      # leader of that term, and no longer is. Only a leader has a state of its deputy. The longest lease is an hour.
      - alert: BellwetherNoLeader
        expr: |
          max by (namespace, election) (bellwether_leading{election!=""}) == 0
          unless on (namespace, election)
          (
            (
              max by (namespace, election) (bellwether_term{election!=""}) > 0
              or
              max by (namespace, election) (bellwether_not_leading{reason="lock_held",election!=""}) == 1
            )
            unless
            max by (namespace, election) (bellwether_term{election!=""}) == last_over_time(
              max by (namespace, election) (
                bellwether_term{election!=""} and ignoring (state) bellwether_deputy_state{election!=""} == 1
              )[1h:30s]
            )
          )
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Election {{ $labels.namespace }}/{{ $labels.election }} has no leader.
          description: >-
            No sidecar of {{ $labels.namespace }}/{{ $labels.election }} has led for two minutes. The application does not do the
            work that only its leader does. The sidecars report why
            ({{ range $i, $each := printf "bellwether_not_leading{namespace=%q,election=%q} == 1" $labels.namespace
            $labels.election | query | sortByLabel "pod" }}{{ if $i }}, {{ end }}{{ $each.Labels.pod }}:
            {{ $each.Labels.reason }}{{ end }}).
          runbook_url: docs/runbooks/BellwetherNoLeader.md

      # The lock is held, but no scraped sidecar leads. Either Prometheus cannot scrape the leader, or another program than a sidecar
      # holds the lock, or the holder's renewals are not confirmed, or it was lost before its first scrape. The wait is shorter than the
      # usual lease with a deputy, because BellwetherNoLeader cannot see that last case.
      - alert: BellwetherLeaderUnseen
        expr: |
          max by (namespace, election) (bellwether_leading{election!=""}) == 0
          and on (namespace, election)
          max by (namespace, election) (bellwether_term{election!=""}) > 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: No scraped sidecar of {{ $labels.namespace }}/{{ $labels.election }} is the leader.
          description: >-
            For three minutes the sidecars of {{ $labels.namespace }}/{{ $labels.election }} have known a leader
            (term {{ range printf "max(bellwether_term{namespace=%q,election=%q})" $labels.namespace $labels.election | query }}
            {{- printf "%.0f" .Value }}{{ end }}), but no scraped sidecar leads. Either Prometheus cannot scrape the leader, or the
            holder of the lock does not lead.
          runbook_url: docs/runbooks/BellwetherLeaderUnseen.md

      # A sidecar counts as leading only if it led at every scrape of two minutes and still leads. After a handover the old leader's
      # last 1 stays for at most one scrape interval, and the samples of a deleted pod end at once.
      - alert: BellwetherTwoLeaders
        expr: |
          count by (namespace, election) (
            min_over_time(bellwether_leading{election!=""}[2m]) == 1
            and
            bellwether_leading{election!=""} == 1
          ) > 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Election {{ $labels.namespace }}/{{ $labels.election }} has {{ $value }} leaders.
          description: >-
            {{ $value }} sidecars of {{ $labels.namespace }}/{{ $labels.election }} have led for the last two minutes
            ({{ range $i, $each := printf "bellwether_leading{namespace=%q,election=%q} == 1" $labels.namespace
            $labels.election | query | sortByLabel "pod" }}{{ if $i }}, {{ end }}{{ $each.Labels.pod }}{{ end }}). Either
            they use different locks, or the guarantee is broken.
          runbook_url: docs/runbooks/BellwetherTwoLeaders.md

      # No sidecar of the election is scraped, so it is not known whether one leads. The alert ends by itself after an hour, because the
      # election may have been removed on purpose.
      - alert: BellwetherElectionVanished
        expr: |
          group by (namespace, election) (present_over_time(bellwether_leading{election!=""}[1h]))
          unless on (namespace, election)
          group by (namespace, election) (bellwether_leading{election!=""})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Prometheus no longer scrapes any sidecar of {{ $labels.namespace }}/{{ $labels.election }}.
          description: >-
            {{ $labels.namespace }}/{{ $labels.election }} had sidecars within the last hour, but none has been scraped for five
            minutes. Either the pods are deleted or crash, or Prometheus cannot reach them. Until this is over, the other alerts of
            this election cannot fire.
          runbook_url: docs/runbooks/BellwetherElectionVanished.md

      # An election that was never scraped has no metrics, so two other signs show that it exists. The charts announce their election with a
      # recording rule, which does not count while kube-state-metrics reports that the workload is scaled to zero. And a PodMonitor's
      # targets have the series `up`, whose job ends in the PodMonitor's name, which by default is the election's.
      # The range and the wait add up to the hour that BellwetherElectionVanished covers. The wait also gives the first pods time to start.
      - alert: BellwetherNotScraped
        expr: |
          group by (namespace, election) (
            bellwether:election_expected:info{election!=""}
            unless on (namespace, election)
            present_over_time(bellwether_leading{election!=""}[50m])
            unless on (namespace, workload)
            label_replace(kube_deployment_spec_replicas{namespace!=""} == 0, "workload", "$1", "deployment", "(.+)")
            unless on (namespace, workload)
            label_replace(kube_statefulset_replicas{namespace!=""} == 0, "workload", "$1", "statefulset", "(.+)")
          )
          or
          group by (namespace, election) (
            label_replace(up{container="bellwether",namespace!="",job!=""} == 0, "election", "$1", "job", "(?:.*/)?(.+)")
            unless on (namespace, job)
            present_over_time(bellwether_leading{election!=""}[50m])
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Prometheus does not scrape any sidecar of {{ $labels.namespace }}/{{ $labels.election }}.
          description: >-
            {{ $labels.namespace }}/{{ $labels.election }} should have sidecars, but Prometheus has not discovered them or cannot reach
            them, or they do not run. The other alerts of this election cannot fire.
          runbook_url: docs/runbooks/BellwetherNotScraped.md

      # More terms have begun than there were sidecars. A rolling update causes at most one handover per pod (as that of a StatefulSet
      # does, see docs/kubernetes-pods.md), and each new pod counts as one more sidecar. Rounded, because increase() extrapolates.
      - alert: BellwetherLeaderFlapping
        expr: |
          (
            sum by (namespace, election) (
              round(increase(bellwether_transitions_total{to="leading",reason!~"resumed|inherited",election!=""}[30m]))
            ) > 4
          )
          > on (namespace, election)
          count by (namespace, election) (present_over_time(bellwether_leading{election!=""}[30m]))
        labels:
          severity: warning
        annotations:
          summary: The leader of {{ $labels.namespace }}/{{ $labels.election }} changes too often.
          description: >-
            In {{ $labels.namespace }}/{{ $labels.election }}, {{ printf "%.0f" $value }} terms began within 30 minutes. That is more
            than the number of its sidecars in that time, so a rolling update alone does not explain it.
          runbook_url: docs/runbooks/BellwetherLeaderFlapping.md

      # Not per pod, because the next leader usually lacks a deputy for the same cause. While the store is down every deputy is unfit, and
      # the leader outlasts four minutes of that with the chart's lease. A deputy on the leader's machine still replaces a crashed process.
      - alert: BellwetherNoDeputy
        expr: |
          max by (namespace, election) (bellwether_deputy_state{state=~"missing|unfit",election!=""}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The leader of {{ $labels.namespace }}/{{ $labels.election }} has no deputy that could replace it.
          description: >-
            For five minutes the deputy of {{ $labels.namespace }}/{{ $labels.election }} has been
            {{ range printf "topk(1, bellwether_deputy_state{namespace=%q,election=%q} == 1)" $labels.namespace $labels.election | query }}
            {{- .Labels.state }}{{ end }}. If the leader is lost now, no replica leads until its lease has ended.
          runbook_url: docs/runbooks/BellwetherNoDeputy.md

      # The limit is half of the attempt timeout, so that the alert fires well before the delay can stop a leader.
      - alert: BellwetherRenewalsSlow
        expr: |
          histogram_quantile(0.95,
            sum by (namespace, election, le) (rate(bellwether_renewal_duration_seconds_bucket{election!=""}[10m]))
          )
          > on (namespace, election)
          0.5 * min by (namespace, election) (bellwether_timing_seconds{timing="attempt_timeout",election!=""})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Renewals of {{ $labels.namespace }}/{{ $labels.election }} are slow.
          description: >-
            One in twenty renewals of {{ $labels.namespace }}/{{ $labels.election }} takes {{ $value | humanizeDuration }} or
            longer. That is more than half of the timeout of an attempt
            ({{ range printf "min(bellwether_timing_seconds{namespace=%q,election=%q,timing=\"attempt_timeout\"})"
            $labels.namespace $labels.election | query }}{{ .Value | humanizeDuration }}{{ end }}). If they become
            slower, leaders lose their terms.
          runbook_url: docs/runbooks/BellwetherRenewalsSlow.md

      - alert: BellwetherJeopardy
        expr: |
          sum by (namespace, election) (increase(bellwether_jeopardy_episodes_total{election!=""}[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: A leader of {{ $labels.namespace }}/{{ $labels.election }} could not renew in time.
          description: >-
            The leader of {{ $labels.namespace }}/{{ $labels.election }} held the lock, but its renewals were not confirmed in time.
            It stopped answering 200, so for some time no replica led. Episodes within the last hour: {{ printf "%.0f" $value }}.
          runbook_url: docs/runbooks/BellwetherJeopardy.md

      # Counts the sidecar with the most failures. It tries a dead endpoint every 30 s, which is 10 failures in 5 minutes. Connections
      # that are cut now and then because they are idle stay below the limit. The two excluded codes are normal: a watch asked for
      # history that was compacted, or a lease expired.
      - alert: BellwetherEtcdFailing
        expr: |
          max by (namespace, election, code) (
            sum without (operation) (
              increase(bellwether_etcd_errors_total{code!~"compacted|lease_not_found",election!=""}[5m])
            )
          ) > 4
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Calls of {{ $labels.namespace }}/{{ $labels.election }} to etcd fail ({{ $labels.code }}).
          description: >-
            In five minutes, {{ printf "%.0f" $value }} calls to etcd of one sidecar of
            {{ $labels.namespace }}/{{ $labels.election }} failed with the code {{ $labels.code }}. Calls have failed like this for ten
            minutes. If there are several endpoints, the others may still answer. Then only the redundancy is lost.
          runbook_url: docs/runbooks/BellwetherEtcdFailing.md

      # The same as the alert above, for a lock on a Lease. A sidecar that gets no answer, or a refusal, retries twice a second. A watch
      # that is cut now and then stays below the limit.
      - alert: BellwetherLeaseFailing
        expr: |
          max by (namespace, election, code) (
            increase(bellwether_kubernetes_errors_total{operation="lease",election!=""}[5m])
          ) > 4
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Requests of {{ $labels.namespace }}/{{ $labels.election }} for its Lease fail ({{ $labels.code }}).
          description: >-
            In five minutes, {{ printf "%.0f" $value }} requests for the Lease that is the lock, from one sidecar of
            {{ $labels.namespace }}/{{ $labels.election }}, failed with the code {{ $labels.code }}. Requests have failed like this for
            ten minutes. Unless only its watch fails, the sidecar cannot lead.
          runbook_url: docs/runbooks/BellwetherLeaseFailing.md

      # A new pod knows a job only after the next request for it. Until then the samples of the old pods count for a day. After that, the
      # rule keeps its own result until the job has been late for a day: a range as long as the job's interval would be slow to read.
      # If the end of runs is not reported, there is no last success, so the last run counts instead.
      # A sample can be older than the interval of a frequent job, so every job gets three minutes.
      - record: bellwether:job_late_at:seconds
        expr: |
          (
            max by (namespace, election, job_name) (
              max_over_time(bellwether_job_last_success_timestamp_seconds{election!=""}[1d])
            )
            or
            max by (namespace, election, job_name) (
              max_over_time(bellwether_job_last_run_timestamp_seconds{election!=""}[1d])
            )
          ) + clamp_min(1.5 * max by (namespace, election, job_name) (
            max_over_time(bellwether_job_interval_seconds{election!=""}[1d])
          ), 180)
          or
          max by (namespace, election, job_name) (last_over_time(bellwether:job_late_at:seconds{election!=""}[1d])) > time() - 24 * 3600

      - alert: BellwetherJobLate
        expr: |
          time() - max by (namespace, election, job_name) (bellwether:job_late_at:seconds{election!=""}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The job {{ $labels.job_name }} of {{ $labels.namespace }}/{{ $labels.election }} is late.
          description: >-
            {{ $labels.job_name }} has had no success for one and a half intervals.
          runbook_url: docs/runbooks/BellwetherJobLate.md

      # Work that fails on every replica moves the lock, so the election counts and not a pod. Work that begins again at once is never
      # missing for long, so its failures count too. In a rolling update a leader is without a worker for seconds.
      - alert: BellwetherNoWorker
        expr: |
          avg_over_time(max by (namespace, election) (bellwether_leader_without_worker{election!=""})[3m:30s]) > 0.5
          or
          sum by (namespace, election) (increase(bellwether_worker_failures_total{election!=""}[10m])) >= 5
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Nobody does the leader's work in {{ $labels.namespace }}/{{ $labels.election }}.
          description: >-
            The election {{ $labels.namespace }}/{{ $labels.election }} has a leader, but its worker or exec command has ended or fails
            again and again, and no other replica could take it over.
          runbook_url: docs/runbooks/BellwetherNoWorker.md

      # A sidecar's count can be one renewal interval old, so the lowest counts. No sidecar has a count if the store does not answer, or if
      # no application has asked since the sidecars started. Then no shard has a holder, and older samples say how many there are.
      - alert: BellwetherShardsUnowned
        expr: |
          (
            min by (namespace, election, group) (bellwether_shards_unowned{election!=""})
            or
            max by (namespace, election, group) (max_over_time(bellwether_shards{election!=""}[7d]))
          ) > 0
          and on (namespace, election)
          bellwether_leading{election!=""}
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: The group {{ $labels.group }} of {{ $labels.namespace }}/{{ $labels.election }} has shards without a holder.
          description: >-
            For two minutes shards of {{ $labels.group }} have had no holder, now {{ $value }} of them. The application does not do
            their work.
          runbook_url: docs/runbooks/BellwetherShardsUnowned.md

      # A shard that moves is not reported until it has failed again, so the last minute counts.
      - alert: BellwetherShardsFailing
        expr: |
          sum by (namespace, election, group) (max_over_time(bellwether_shards_failing{election!=""}[1m])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The group {{ $labels.group }} of {{ $labels.namespace }}/{{ $labels.election }} has shards whose work is not done.
          description: >-
            For five minutes the work of shards of {{ $labels.group }} has failed again and again,
            or could not start.
          runbook_url: docs/runbooks/BellwetherShardsFailing.md

      # Also fires for a sidecar that lost its registration and cannot register again, because its name is in use. That and
      # another lock are only waits, because they are normal for a while. A blocked sidecar counts only beside a leader, which keeps
      # BellwetherNoLeader silent.
      - alert: BellwetherSidecarStarting
        expr: |
          max by (namespace, election, pod) (bellwether_state{state="starting",election!=""}) == 1
          or
          max by (namespace, election, pod) (bellwether_not_leading{reason=~"identity_taken|other_lock",election!=""}) == 1
          or
          max by (namespace, election, pod) (bellwether_blocked{election!=""}) == 1
          and on (namespace, election)
          bellwether_leading{election!=""} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The sidecar of {{ $labels.namespace }}/{{ $labels.pod }} cannot join the election.
          description: >-
            The sidecar of pod {{ $labels.pod }} has tried for five minutes to join the election {{ $labels.election }}
            ({{ range printf "bellwether_not_leading{namespace=%q,election=%q,pod=%q} == 1" $labels.namespace
            $labels.election $labels.pod | query }}{{ .Labels.reason }}{{ end }}). This replica cannot take over.
          runbook_url: docs/runbooks/BellwetherSidecarStarting.md

      - alert: BellwetherStoreReset
        expr: |
          count by (namespace, election) (bellwether_not_leading{reason="store_reset",election!=""} == 1)
        labels:
          severity: critical
        annotations:
          summary: The store with the lock of {{ $labels.namespace }}/{{ $labels.election }} was restored or wiped.
          description: >-
            The revision of the store with the lock of {{ $labels.namespace }}/{{ $labels.election }} decreased. Sidecars that notice
            this no longer lead, because terms would not increase: {{ $value }} so far. Restart none before you have read the
            runbook.
          runbook_url: docs/runbooks/BellwetherStoreReset.md

      # The window of increase() is shorter than `for`. So errors at the start of a release (the role binding is created after the pod) and
      # during the rotation of a token do not fire. BellwetherLeaseFailing covers rights to the Lease, without which no replica leads.
      - alert: BellwetherRightsMissing
        expr: |
          count by (namespace, election, operation, code) (
            sum by (namespace, election, pod, operation, code) (
              increase(bellwether_kubernetes_errors_total{code=~"forbidden|unauthorized",operation!="lease",election!=""}[5m])
            ) > 0
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The API server refuses {{ $labels.operation }} requests of sidecars of {{ $labels.namespace }}/{{ $labels.election }}.
          description: >-
            For ten minutes the API server has answered "{{ $labels.code }}" to {{ $labels.operation }} requests, from
            {{ $value }} of the sidecars of {{ $labels.namespace }}/{{ $labels.election }}. This does not affect the election or
            /leader, but it affects the label or the events. A Service that selects the label may have no endpoint, or route to a pod
            that no longer leads.
          runbook_url: docs/runbooks/BellwetherRightsMissing.md

      # Per pod, because in a rolling update each pod is unlabelled for a moment, and these times must not add up.
      - alert: BellwetherLabelOutOfSync
        expr: |
          min by (namespace, election, pod) (bellwether_label_synced{election!=""}) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The label of {{ $labels.namespace }}/{{ $labels.pod }} does not match its sidecar's role.
          description: >-
            For two minutes the label of pod {{ $labels.pod }} has not matched the role of its sidecar in the election
            {{ $labels.election }}. /leader is still correct. A Service that selects the label may have no endpoint, or route to a pod
            that no longer leads.
          runbook_url: docs/runbooks/BellwetherLabelOutOfSync.md

      # Per pod, because each new leader may need some time to become ready.
      - alert: BellwetherLeaderNotReady
        expr: |
          max by (namespace, election, pod) (bellwether_leading{election!=""}) == 1
          and on (namespace, election, pod)
          max by (namespace, election, pod) (bellwether_pod_ready{election!=""}) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The leader {{ $labels.namespace }}/{{ $labels.pod }} is not ready.
          description: >-
            For five minutes pod {{ $labels.pod }} has led the election {{ $labels.election }} without being ready. A Service that
            selects the leader cannot reach it.
          runbook_url: docs/runbooks/BellwetherLeaderNotReady.md

      # A Job's pod leads when no replica can, and so keeps BellwetherNoLeader silent. In an election among Jobs there is no replica.
      # Replicas count for an hour after their last scrape, because their pods may be missing altogether. A Job's pod counts for longer
      # than BellwetherNoLeader waits. Otherwise the short runs of a CronJob would reset both alerts in turn.
      # An observer gives another reason while it stops or cannot reach the store, so any of its samples counts.
      - alert: BellwetherOnlyJobLeads
        expr: |
          max by (namespace, election) (
            max_over_time(bellwether_leading{election!=""}[3m]) * last_over_time(bellwether_pod_of_job{election!=""}[3m])
          ) == 1
          unless on (namespace, election)
          (bellwether_leading{election!=""} == 1 unless bellwether_pod_of_job{election!=""} == 1)
          and on (namespace, election)
          (
            last_over_time(bellwether_pod_of_job{election!=""}[1h]) == 0
            unless ignoring (reason)
            max_over_time(bellwether_not_leading{reason="never_leads",election!=""}[1h]) == 1
          )
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Only a Job's pod can lead {{ $labels.namespace }}/{{ $labels.election }}.
          description: >-
            For two minutes only pods of Jobs have led {{ $labels.namespace }}/{{ $labels.election }}, because no replica can.
            Nobody serves as the leader.
          runbook_url: docs/runbooks/BellwetherOnlyJobLeads.md
