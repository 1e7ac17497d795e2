{{/* `make generate` writes this file from rules/ and dashboards/ in charts/bellwether. Do not edit it. */}}

{{- define "bellwether.rulesFile" -}}
groups:
  - name: bellwether
    rules:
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
          summary: Election {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} has no leader.
          description: >-
            No sidecar of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} has led for two minutes. The application does not do the
            work that only its leader does. The sidecars report why
            ({{`{{`}} range $i, $each := printf "bellwether_not_leading{namespace=%q,election=%q} == 1" $labels.namespace
            $labels.election | query | sortByLabel "pod" }}{{`{{`}} if $i }}, {{`{{`}} end }}{{`{{`}} $each.Labels.pod }}:
            {{`{{`}} $each.Labels.reason }}{{`{{`}} end }}).
          runbook_url: docs/runbooks/BellwetherNoLeader.md

      - alert: BellwetherLeaderUnseen
        expr: |
          max by (namespace, election) (bellwether_leading{election!=""}) == 0
          and on (namespace, election)
          max by (namespace, election) (bellwether_term{election!=""}) > 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: No scraped sidecar of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} is the leader.
          description: >-
            For three minutes the sidecars of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} have known a leader
            (term {{`{{`}} range printf "max(bellwether_term{namespace=%q,election=%q})" $labels.namespace $labels.election | query }}
            {{`{{`}}- printf "%.0f" .Value }}{{`{{`}} end }}), but no scraped sidecar leads. Either Prometheus cannot scrape the leader, or the
            holder of the lock does not lead.
          runbook_url: docs/runbooks/BellwetherLeaderUnseen.md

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
          summary: Election {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} has {{`{{`}} $value }} leaders.
          description: >-
            {{`{{`}} $value }} sidecars of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} have led for the last two minutes
            ({{`{{`}} range $i, $each := printf "bellwether_leading{namespace=%q,election=%q} == 1" $labels.namespace
            $labels.election | query | sortByLabel "pod" }}{{`{{`}} if $i }}, {{`{{`}} end }}{{`{{`}} $each.Labels.pod }}{{`{{`}} end }}). Either
            they use different locks, or the guarantee is broken.
          runbook_url: docs/runbooks/BellwetherTwoLeaders.md

      - alert: BellwetherElectionVanished
        expr: |
          group by (namespace, election) (present_over_time(bellwether_leading{election!=""}[1h]))
          unless on (namespace, election)
          group by (namespace, election) (bellwether_leading{election!=""})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Prometheus no longer scrapes any sidecar of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }}.
          description: >-
            {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} had sidecars within the last hour, but none has been scraped for five
            minutes. Either the pods are deleted or crash, or Prometheus cannot reach them. Until this is over, the other alerts of
            this election cannot fire.
          runbook_url: docs/runbooks/BellwetherElectionVanished.md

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
          summary: Prometheus does not scrape any sidecar of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }}.
          description: >-
            {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} should have sidecars, but Prometheus has not discovered them or cannot reach
            them, or they do not run. The other alerts of this election cannot fire.
          runbook_url: docs/runbooks/BellwetherNotScraped.md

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
          summary: The leader of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} changes too often.
          description: >-
            In {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }}, {{`{{`}} printf "%.0f" $value }} terms began within 30 minutes. That is more
            than the number of its sidecars in that time, so a rolling update alone does not explain it.
          runbook_url: docs/runbooks/BellwetherLeaderFlapping.md

      - alert: BellwetherNoDeputy
        expr: |
          max by (namespace, election) (bellwether_deputy_state{state=~"missing|unfit",election!=""}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The leader of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} has no deputy that could replace it.
          description: >-
            For five minutes the deputy of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} has been
            {{`{{`}} range printf "topk(1, bellwether_deputy_state{namespace=%q,election=%q} == 1)" $labels.namespace $labels.election | query }}
            {{`{{`}}- .Labels.state }}{{`{{`}} end }}. If the leader is lost now, no replica leads until its lease has ended.
          runbook_url: docs/runbooks/BellwetherNoDeputy.md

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
          summary: Renewals of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} are slow.
          description: >-
            One in twenty renewals of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} takes {{`{{`}} $value | humanizeDuration }} or
            longer. That is more than half of the timeout of an attempt
            ({{`{{`}} range printf "min(bellwether_timing_seconds{namespace=%q,election=%q,timing=\"attempt_timeout\"})"
            $labels.namespace $labels.election | query }}{{`{{`}} .Value | humanizeDuration }}{{`{{`}} end }}). If they become
            slower, leaders lose their terms.
          runbook_url: docs/runbooks/BellwetherRenewalsSlow.md

      - alert: BellwetherJeopardy
        expr: |
          sum by (namespace, election) (increase(bellwether_jeopardy_episodes_total{election!=""}[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: A leader of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} could not renew in time.
          description: >-
            The leader of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} held the lock, but its renewals were not confirmed in time.
            It stopped answering 200, so for some time no replica led. Episodes within the last hour: {{`{{`}} printf "%.0f" $value }}.
          runbook_url: docs/runbooks/BellwetherJeopardy.md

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
          summary: Calls of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} to etcd fail ({{`{{`}} $labels.code }}).
          description: >-
            In five minutes, {{`{{`}} printf "%.0f" $value }} calls to etcd of one sidecar of
            {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} failed with the code {{`{{`}} $labels.code }}. Calls have failed like this for ten
            minutes. If there are several endpoints, the others may still answer. Then only the redundancy is lost.
          runbook_url: docs/runbooks/BellwetherEtcdFailing.md

      - alert: BellwetherLeaseFailing
        expr: |
          max by (namespace, election, code) (
            increase(bellwether_kubernetes_errors_total{operation="lease",election!=""}[5m])
          ) > 4
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Requests of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} for its Lease fail ({{`{{`}} $labels.code }}).
          description: >-
            In five minutes, {{`{{`}} printf "%.0f" $value }} requests for the Lease that is the lock, from one sidecar of
            {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }}, failed with the code {{`{{`}} $labels.code }}. Requests have failed like this for
            ten minutes. Unless only its watch fails, the sidecar cannot lead.
          runbook_url: docs/runbooks/BellwetherLeaseFailing.md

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
          summary: The job {{`{{`}} $labels.job_name }} of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} is late.
          description: >-
            {{`{{`}} $labels.job_name }} has had no success for one and a half intervals.
          runbook_url: docs/runbooks/BellwetherJobLate.md

      - alert: BellwetherNoWorker
        expr: |
          avg_over_time(max by (namespace, election) (bellwether_leader_without_worker{election!=""})[3m:30s]) > 0.5
          or
          sum by (namespace, election) (increase(bellwether_worker_failures_total{election!=""}[10m])) >= 5
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Nobody does the leader's work in {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }}.
          description: >-
            The election {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} has a leader, but its worker or exec command has ended or fails
            again and again, and no other replica could take it over.
          runbook_url: docs/runbooks/BellwetherNoWorker.md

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
          summary: The group {{`{{`}} $labels.group }} of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} has shards without a holder.
          description: >-
            For two minutes shards of {{`{{`}} $labels.group }} have had no holder, now {{`{{`}} $value }} of them. The application does not do
            their work.
          runbook_url: docs/runbooks/BellwetherShardsUnowned.md

      - alert: BellwetherShardsFailing
        expr: |
          sum by (namespace, election, group) (max_over_time(bellwether_shards_failing{election!=""}[1m])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The group {{`{{`}} $labels.group }} of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} has shards whose work is not done.
          description: >-
            For five minutes the work of shards of {{`{{`}} $labels.group }} has failed again and again,
            or could not start.
          runbook_url: docs/runbooks/BellwetherShardsFailing.md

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
          summary: The sidecar of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.pod }} cannot join the election.
          description: >-
            The sidecar of pod {{`{{`}} $labels.pod }} has tried for five minutes to join the election {{`{{`}} $labels.election }}
            ({{`{{`}} range printf "bellwether_not_leading{namespace=%q,election=%q,pod=%q} == 1" $labels.namespace
            $labels.election $labels.pod | query }}{{`{{`}} .Labels.reason }}{{`{{`}} end }}). This replica cannot take over.
          runbook_url: docs/runbooks/BellwetherSidecarStarting.md

      - alert: BellwetherStoreReset
        expr: |
          count by (namespace, election) (bellwether_not_leading{reason="store_reset",election!=""} == 1)
        labels:
          severity: critical
        annotations:
          summary: The store with the lock of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} was restored or wiped.
          description: >-
            The revision of the store with the lock of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }} decreased. Sidecars that notice
            this no longer lead, because terms would not increase: {{`{{`}} $value }} so far. Restart none before you have read the
            runbook.
          runbook_url: docs/runbooks/BellwetherStoreReset.md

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
          summary: The API server refuses {{`{{`}} $labels.operation }} requests of sidecars of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }}.
          description: >-
            For ten minutes the API server has answered "{{`{{`}} $labels.code }}" to {{`{{`}} $labels.operation }} requests, from
            {{`{{`}} $value }} of the sidecars of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }}. This does not affect the election or
            /leader, but it affects the label or the events. A Service that selects the label may have no endpoint, or route to a pod
            that no longer leads.
          runbook_url: docs/runbooks/BellwetherRightsMissing.md

      - alert: BellwetherLabelOutOfSync
        expr: |
          min by (namespace, election, pod) (bellwether_label_synced{election!=""}) == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The label of {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.pod }} does not match its sidecar's role.
          description: >-
            For two minutes the label of pod {{`{{`}} $labels.pod }} has not matched the role of its sidecar in the election
            {{`{{`}} $labels.election }}. /leader is still correct. A Service that selects the label may have no endpoint, or route to a pod
            that no longer leads.
          runbook_url: docs/runbooks/BellwetherLabelOutOfSync.md

      - alert: BellwetherLeaderNotReady
        expr: |
          max by (namespace, election, pod) (bellwether_leading{election!=""}) == 1
          and on (namespace, election, pod)
          max by (namespace, election, pod) (bellwether_pod_ready{election!=""}) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The leader {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.pod }} is not ready.
          description: >-
            For five minutes pod {{`{{`}} $labels.pod }} has led the election {{`{{`}} $labels.election }} without being ready. A Service that
            selects the leader cannot reach it.
          runbook_url: docs/runbooks/BellwetherLeaderNotReady.md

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
          summary: Only a Job's pod can lead {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }}.
          description: >-
            For two minutes only pods of Jobs have led {{`{{`}} $labels.namespace }}/{{`{{`}} $labels.election }}, because no replica can.
            Nobody serves as the leader.
          runbook_url: docs/runbooks/BellwetherOnlyJobLeads.md
{{- end }}

{{- define "bellwether.dashboardFile" -}}
{"annotations":{"list":[{"builtIn":1,"datasource":{"type":"grafana","uid":"-- Grafana --"},"enable":true,"hide":true,"iconColor":"rgba(0, 211, 255, 1)","name":"Annotations & Alerts","type":"dashboard"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"enable":true,"expr":"ALERTS{alertname=~\"Bellwether.+\",alertstate=\"firing\",namespace=\"$namespace\",election=\"$election\"}","hide":false,"iconColor":"red","name":"Alerts of this election","step":"60s","tagKeys":"severity","titleFormat":"{{`{{`}}alertname}}","useValueForTime":false}]},"description":"One election of Bellwether: its leader, the changes of leader, and how close renewals are to their limits.","editable":true,"fiscalYearStartMonth":0,"graphTooltip":1,"id":null,"links":[],"panels":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Number of sidecars that lead. Around a handover this can be 0 or 2 for one scrape, because two sidecars are not scraped at the same instant.","fieldConfig":{"defaults":{"thresholds":{"mode":"absolute","steps":[{"color":"red","value":null},{"color":"green","value":1},{"color":"red","value":2}]},"unit":"none","decimals":0},"overrides":[]},"gridPos":{"h":4,"w":4,"x":0,"y":0},"id":1,"options":{"colorMode":"value","graphMode":"none","justifyMode":"auto","orientation":"auto","reduceOptions":{"calcs":["lastNotNull"],"fields":"","values":false},"textMode":"value"},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum(bellwether_leading{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"leaders","range":false,"refId":"A","instant":true}],"title":"Leaders","type":"stat"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"The pod whose sidecar reports that it leads.","fieldConfig":{"defaults":{"color":{"fixedColor":"green","mode":"fixed"},"noValue":"no leader"},"overrides":[]},"gridPos":{"h":4,"w":6,"x":4,"y":0},"id":2,"options":{"colorMode":"value","graphMode":"none","justifyMode":"auto","orientation":"auto","reduceOptions":{"calcs":["lastNotNull"],"fields":"","values":false},"textMode":"name"},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"bellwether_leading{namespace=\"$namespace\",election=\"$election\"} == 1","legendFormat":"{{`{{`}}pod}}","range":false,"refId":"A","instant":true}],"title":"Leader","type":"stat"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"The highest term that a sidecar knows. Terms only increase. 0: no leader is known.","fieldConfig":{"defaults":{"color":{"fixedColor":"text","mode":"fixed"},"unit":"none","decimals":0},"overrides":[]},"gridPos":{"h":4,"w":4,"x":10,"y":0},"id":3,"options":{"colorMode":"value","graphMode":"none","justifyMode":"auto","orientation":"auto","reduceOptions":{"calcs":["lastNotNull"],"fields":"","values":false},"textMode":"value"},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max(bellwether_term{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"term","range":false,"refId":"A","instant":true}],"title":"Term","type":"stat"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Is raised after the store with the lock was restored. If there are two values, some sidecars still run with the old one.","fieldConfig":{"defaults":{"color":{"fixedColor":"text","mode":"fixed"}},"overrides":[]},"gridPos":{"h":4,"w":3,"x":14,"y":0},"id":4,"options":{"colorMode":"value","graphMode":"none","justifyMode":"auto","orientation":"auto","reduceOptions":{"calcs":["lastNotNull"],"fields":"","values":false},"textMode":"name"},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"count by (epoch) (count_values by (pod) (\"epoch\", bellwether_epoch{namespace=\"$namespace\",election=\"$election\"}))","legendFormat":"{{`{{`}}epoch}}","range":false,"refId":"A","instant":true}],"title":"Epoch","type":"stat"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Number of sidecars that are scraped.","fieldConfig":{"defaults":{"color":{"fixedColor":"text","mode":"fixed"},"unit":"none","noValue":"0"},"overrides":[]},"gridPos":{"h":4,"w":3,"x":17,"y":0},"id":5,"options":{"colorMode":"value","graphMode":"none","justifyMode":"auto","orientation":"auto","reduceOptions":{"calcs":["lastNotNull"],"fields":"","values":false},"textMode":"value"},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"count(bellwether_leading{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"sidecars","range":false,"refId":"A","instant":true}],"title":"Sidecars","type":"stat"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Number of alerts of this election that fire now. docs/runbooks/ has a page for each alert.","fieldConfig":{"defaults":{"thresholds":{"mode":"absolute","steps":[{"color":"green","value":null},{"color":"red","value":1}]},"unit":"none"},"overrides":[]},"gridPos":{"h":4,"w":4,"x":20,"y":0},"id":6,"options":{"colorMode":"value","graphMode":"none","justifyMode":"auto","orientation":"auto","reduceOptions":{"calcs":["lastNotNull"],"fields":"","values":false},"textMode":"value"},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"count(ALERTS{alertname=~\"Bellwether.+\",alertstate=\"firing\",namespace=\"$namespace\",election=\"$election\"}) or vector(0)","legendFormat":"alerts","range":false,"refId":"A","instant":true}],"title":"Alerts","type":"stat"},{"collapsed":false,"gridPos":{"h":1,"w":24,"x":0,"y":4},"id":7,"panels":[],"title":"Leadership","type":"row"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"One line per pod. At most one leads at any instant. Around a handover two can overlap for one scrape interval, because they are not scraped at the same instant.","fieldConfig":{"defaults":{"color":{"mode":"thresholds"},"custom":{"fillOpacity":80,"lineWidth":0,"spanNulls":false},"mappings":[{"type":"value","options":{"1":{"color":"blue","index":0,"text":"starting"},"2":{"color":"super-light-blue","index":1,"text":"standby"},"3":{"color":"green","index":2,"text":"leading"},"4":{"color":"red","index":3,"text":"jeopardy"},"5":{"color":"orange","index":4,"text":"standing down"},"6":{"color":"dark-red","index":5,"text":"stopped"}}}],"thresholds":{"mode":"absolute","steps":[{"color":"text","value":null}]}},"overrides":[]},"gridPos":{"h":8,"w":24,"x":0,"y":5},"id":8,"options":{"alignValue":"left","legend":{"displayMode":"list","placement":"bottom","showLegend":true},"mergeValues":true,"rowHeight":0.9,"showValue":"auto","tooltip":{"mode":"single","sort":"none"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (pod) (\n  1 * bellwether_state{namespace=\"$namespace\",election=\"$election\",state=\"starting\"}\n  or 2 * bellwether_state{namespace=\"$namespace\",election=\"$election\",state=\"standby\"}\n  or 3 * bellwether_state{namespace=\"$namespace\",election=\"$election\",state=\"leading\"}\n  or 4 * bellwether_state{namespace=\"$namespace\",election=\"$election\",state=\"jeopardy\"}\n  or 5 * bellwether_state{namespace=\"$namespace\",election=\"$election\",state=\"standing_down\"}\n  or 6 * bellwether_state{namespace=\"$namespace\",election=\"$election\",state=\"stopped\"}\n)","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"}],"title":"State of each sidecar","type":"state-timeline"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Increases with every change of leader. 0: this sidecar does not know a leader.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":0,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"},"lineInterpolation":"stepAfter"},"unit":"none","min":0},"overrides":[]},"gridPos":{"h":8,"w":12,"x":0,"y":13},"id":9,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (pod) (bellwether_term{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"}],"title":"Term that each sidecar knows","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"The reason of each sidecar that does not lead, as in `bellwether status` and in /status.","fieldConfig":{"defaults":{"custom":{"align":"auto","cellOptions":{"type":"auto"},"inspect":false}},"overrides":[]},"gridPos":{"h":8,"w":12,"x":12,"y":13},"id":10,"options":{"cellHeight":"sm","showHeader":true,"sortBy":[{"desc":false,"displayName":"pod"}]},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (pod, reason) (bellwether_not_leading{namespace=\"$namespace\",election=\"$election\"} == 1)","legendFormat":"__auto","range":false,"refId":"A","instant":true,"format":"table"}],"title":"Reasons not to lead","type":"table","transformations":[{"id":"organize","options":{"excludeByName":{"Time":true,"Value":true},"indexByName":{"pod":0,"reason":1},"renameByName":{}}}]},{"collapsed":false,"gridPos":{"h":1,"w":24,"x":0,"y":21},"id":11,"panels":[],"title":"Changes of leader","type":"row"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"The new state of a sidecar, and the reason. A change from leading to jeopardy, or directly to standby, is involuntary.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"bars","lineWidth":0,"fillOpacity":80,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"normal"}},"unit":"none","min":0},"overrides":[]},"gridPos":{"h":8,"w":12,"x":0,"y":22},"id":12,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (to, reason) (round(increase(bellwether_transitions_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))) > 0","legendFormat":"{{`{{`}}to}}: {{`{{`}}reason}}","range":true,"refId":"A"}],"title":"Changes of state","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Upper bound of the time without a leader before each takeover in this time range. It counts from the former leader's release, or from its last sign of life.","fieldConfig":{"defaults":{"color":{"fixedColor":"text","mode":"fixed"},"unit":"s"},"overrides":[{"matcher":{"id":"byName","options":"number"},"properties":[{"id":"unit","value":"none"}]}]},"gridPos":{"h":8,"w":5,"x":12,"y":22},"id":13,"options":{"colorMode":"value","graphMode":"none","justifyMode":"auto","orientation":"horizontal","reduceOptions":{"calcs":["lastNotNull"],"fields":"","values":false},"textMode":"value_and_name"},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum(round(increase(bellwether_failover_seconds_count{namespace=\"$namespace\",election=\"$election\"}[$__range])))","legendFormat":"number","range":false,"refId":"A","instant":true},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"histogram_quantile(0.5, sum by (le) (increase(bellwether_leaderless_seconds_bucket{namespace=\"$namespace\",election=\"$election\"}[$__range])))","legendFormat":"median","range":false,"refId":"B","instant":true},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"histogram_quantile(0.95, sum by (le) (increase(bellwether_leaderless_seconds_bucket{namespace=\"$namespace\",election=\"$election\"}[$__range])))","legendFormat":"p95","range":false,"refId":"C","instant":true}],"title":"Time without a leader","type":"stat"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"From when a candidate sees that the lock is free until its claim is confirmed. This excludes the wait for a dead leader's lease.","fieldConfig":{"defaults":{"custom":{"hideFrom":{"legend":false,"tooltip":false,"viz":false},"scaleDistribution":{"type":"linear"}}},"overrides":[]},"gridPos":{"h":8,"w":7,"x":17,"y":22},"id":14,"options":{"calculate":false,"cellGap":1,"cellValues":{},"color":{"exponent":0.5,"fill":"dark-orange","mode":"scheme","reverse":false,"scale":"exponential","scheme":"Oranges","steps":64},"exemplars":{"color":"rgba(255,0,255,0.7)"},"filterValues":{"le":1e-09},"legend":{"show":false},"rowsFrame":{"layout":"auto"},"tooltip":{"mode":"single","showColorScale":false,"yHistogram":false},"yAxis":{"axisPlacement":"left","reverse":false,"unit":"s"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (le) (increase(bellwether_failover_seconds_bucket{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))","legendFormat":"{{`{{`}}le}}","range":true,"refId":"A","format":"heatmap"}],"title":"Time to acquire a free lock","type":"heatmap"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"released: an orderly stop or a switchover. expired: the leader stopped renewing. released_by_deputy: its deputy or force-release ended the term of a silent leader. unknown: a sidecar could not see the cause. Each sidecar counts each end, so this shows the highest count.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"bars","lineWidth":0,"fillOpacity":80,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"normal"}},"unit":"none","min":0},"overrides":[{"matcher":{"id":"byName","options":"released"},"properties":[{"id":"color","value":{"mode":"fixed","fixedColor":"green"}}]},{"matcher":{"id":"byName","options":"expired"},"properties":[{"id":"color","value":{"mode":"fixed","fixedColor":"red"}}]},{"matcher":{"id":"byName","options":"released_by_deputy"},"properties":[{"id":"color","value":{"mode":"fixed","fixedColor":"orange"}}]}]},"gridPos":{"h":7,"w":8,"x":0,"y":30},"id":41,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (how) (round(increase(bellwether_term_ends_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))) > 0","legendFormat":"{{`{{`}}how}}","range":true,"refId":"A"}],"title":"How terms ended","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"won: this transaction created the key. lost: another candidate was first. held_already: an earlier claim of this candidate had won. lease_gone: the lease of the claim had expired.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"bars","lineWidth":0,"fillOpacity":80,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"normal"}},"unit":"none","min":0},"overrides":[]},"gridPos":{"h":7,"w":8,"x":8,"y":30},"id":15,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (result) (round(increase(bellwether_claims_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))) > 0","legendFormat":"{{`{{`}}result}}","range":true,"refId":"A"}],"title":"Claims of the lock","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"A leader held the lock, but its renewals were not confirmed in time. No replica led until it resumed its term or another one took over.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"bars","lineWidth":0,"fillOpacity":80,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"normal"}},"unit":"none","min":0},"overrides":[]},"gridPos":{"h":7,"w":8,"x":16,"y":30},"id":16,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (pod) (round(increase(bellwether_jeopardy_episodes_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))) > 0","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"}],"title":"Jeopardy episodes","type":"timeseries"},{"collapsed":false,"gridPos":{"h":1,"w":24,"x":0,"y":37},"id":38,"panels":[],"title":"Deputy","type":"row"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Whether the leader has a deputy that could replace it. An unfit one does not reach the store, or its pod is being deleted. One on the same machine is lost together with the leader. Empty without --failover-time.","fieldConfig":{"defaults":{"color":{"mode":"thresholds"},"custom":{"fillOpacity":80,"lineWidth":0,"spanNulls":false},"mappings":[{"type":"value","options":{"1":{"color":"red","index":0,"text":"missing"},"2":{"color":"orange","index":1,"text":"unfit"},"3":{"color":"yellow","index":2,"text":"on the same machine"},"4":{"color":"green","index":3,"text":"ready"}}}],"thresholds":{"mode":"absolute","steps":[{"color":"text","value":null}]}},"overrides":[]},"gridPos":{"h":7,"w":12,"x":0,"y":38},"id":39,"options":{"alignValue":"left","legend":{"displayMode":"list","placement":"bottom","showLegend":false},"mergeValues":true,"rowHeight":0.9,"showValue":"auto","tooltip":{"mode":"single","sort":"none"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (pod) (\n  1 * (bellwether_deputy_state{namespace=\"$namespace\",election=\"$election\",state=\"missing\"} == 1)\n  or 2 * (bellwether_deputy_state{namespace=\"$namespace\",election=\"$election\",state=\"unfit\"} == 1)\n  or 3 * (bellwether_deputy_state{namespace=\"$namespace\",election=\"$election\",state=\"same_machine\"} == 1)\n  or 4 * (bellwether_deputy_state{namespace=\"$namespace\",election=\"$election\",state=\"ready\"} == 1)\n)","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"}],"title":"State of the deputy","type":"state-timeline"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"A leader dismisses a deputy that is silent, has closed its connection, or is replaced by a better one. A deputy releases the lock of a silent leader. The heartbeat's port refuses a connection that is not from a standby of this term.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"bars","lineWidth":0,"fillOpacity":80,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"normal"}},"unit":"none","min":0},"overrides":[]},"gridPos":{"h":7,"w":12,"x":12,"y":38},"id":40,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (reason) (round(increase(bellwether_deputy_dismissals_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))) > 0","legendFormat":"dismissed: {{`{{`}}reason}}","range":true,"refId":"A"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum(round(increase(bellwether_deputy_releases_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))) > 0","legendFormat":"released","range":true,"refId":"B"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (reason) (round(increase(bellwether_heartbeat_refusals_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))) > 0","legendFormat":"refused: {{`{{`}}reason}}","range":true,"refId":"C"}],"title":"Dismissals, releases and refused connections","type":"timeseries"},{"collapsed":false,"gridPos":{"h":1,"w":24,"x":0,"y":45},"id":17,"panels":[],"title":"Renewals","type":"row"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Time from sending a keep-alive to its confirmation (for a standby: to its answer). Only confirmed renewals. A renewal that takes longer than the attempt timeout fails. BellwetherRenewalsSlow fires if p95 stays above half of that timeout.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":10,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"},"scaleDistribution":{"type":"log","log":10}},"unit":"s"},"overrides":[{"matcher":{"id":"byName","options":"half the attempt timeout"},"properties":[{"id":"color","value":{"fixedColor":"orange","mode":"fixed"}},{"id":"custom.lineStyle","value":{"dash":[10,6],"fill":"dash"}},{"id":"custom.fillOpacity","value":0},{"id":"custom.lineWidth","value":2}]},{"matcher":{"id":"byName","options":"attempt timeout"},"properties":[{"id":"color","value":{"fixedColor":"red","mode":"fixed"}},{"id":"custom.lineStyle","value":{"dash":[10,6],"fill":"dash"}},{"id":"custom.fillOpacity","value":0},{"id":"custom.lineWidth","value":2}]}]},"gridPos":{"h":8,"w":12,"x":0,"y":46},"id":18,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"histogram_quantile(0.5, sum by (le) (rate(bellwether_renewal_duration_seconds_bucket{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval])))","legendFormat":"p50","range":true,"refId":"A"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"histogram_quantile(0.95, sum by (le) (rate(bellwether_renewal_duration_seconds_bucket{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval])))","legendFormat":"p95","range":true,"refId":"B"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"histogram_quantile(0.99, sum by (le) (rate(bellwether_renewal_duration_seconds_bucket{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval])))","legendFormat":"p99","range":true,"refId":"C"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"0.5 * min(bellwether_timing_seconds{namespace=\"$namespace\",election=\"$election\",timing=\"attempt_timeout\"})","legendFormat":"half the attempt timeout","range":true,"refId":"D"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"min(bellwether_timing_seconds{namespace=\"$namespace\",election=\"$election\",timing=\"attempt_timeout\"})","legendFormat":"attempt timeout","range":true,"refId":"E"}],"title":"Renewal latency and its limits","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"How long each sidecar may still lead without another renewal. 0 if it does not lead. Each renewal resets it to the TTL minus the safety margin. Without renewals it falls to 0, and the leader is in jeopardy. A leader with a deputy shows the rest of the deputy's promise, which is only seconds.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":0,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"}},"unit":"s","min":0},"overrides":[{"matcher":{"id":"byName","options":"after a renewal, at most"},"properties":[{"id":"color","value":{"fixedColor":"green","mode":"fixed"}},{"id":"custom.lineStyle","value":{"dash":[10,6],"fill":"dash"}},{"id":"custom.fillOpacity","value":0},{"id":"custom.lineWidth","value":2}]},{"matcher":{"id":"byName","options":"one renewal missed"},"properties":[{"id":"color","value":{"fixedColor":"orange","mode":"fixed"}},{"id":"custom.lineStyle","value":{"dash":[10,6],"fill":"dash"}},{"id":"custom.fillOpacity","value":0},{"id":"custom.lineWidth","value":2}]}]},"gridPos":{"h":8,"w":12,"x":12,"y":46},"id":19,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (pod) (bellwether_lease_remaining_seconds{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"min(bellwether_timing_seconds{namespace=\"$namespace\",election=\"$election\",timing=\"lease_ttl\"}) - max(bellwether_timing_seconds{namespace=\"$namespace\",election=\"$election\",timing=\"safety_margin\"})","legendFormat":"after a renewal, at most","range":true,"refId":"B"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"min(bellwether_timing_seconds{namespace=\"$namespace\",election=\"$election\",timing=\"lease_ttl\"}) - max(bellwether_timing_seconds{namespace=\"$namespace\",election=\"$election\",timing=\"safety_margin\"}) - max(bellwether_timing_seconds{namespace=\"$namespace\",election=\"$election\",timing=\"keepalive_interval\"}) - max(bellwether_timing_seconds{namespace=\"$namespace\",election=\"$election\",timing=\"attempt_timeout\"})","legendFormat":"one renewal missed","range":true,"refId":"C"}],"title":"Lease remaining","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Attempts per second of all sidecars. All results except ok are failures. A leader has time for two attempts.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":10,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"}},"unit":"ops","min":0},"overrides":[{"matcher":{"id":"byName","options":"ok"},"properties":[{"id":"color","value":{"fixedColor":"green","mode":"fixed"}}]}]},"gridPos":{"h":7,"w":12,"x":0,"y":54},"id":20,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (result) (rate(bellwether_renewals_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))","legendFormat":"{{`{{`}}result}}","range":true,"refId":"A"}],"title":"Renewals by result","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Share of attempts that were not confirmed. If only one sidecar is affected, check its node and its network. If all are affected, check etcd, or the API server for a lock on a Lease.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":10,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"}},"unit":"percentunit","min":0,"max":1},"overrides":[]},"gridPos":{"h":7,"w":12,"x":12,"y":54},"id":21,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"1 - sum by (pod) (rate(bellwether_renewals_total{namespace=\"$namespace\",election=\"$election\",result=\"ok\"}[$__rate_interval])) / (sum by (pod) (rate(bellwether_renewals_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval])) > 0)","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"}],"title":"Failed renewals by sidecar","type":"timeseries"},{"collapsed":false,"gridPos":{"h":1,"w":24,"x":0,"y":61},"id":22,"panels":[],"title":"Connection to the lock","type":"row"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Failed calls, streams and watches per second: to etcd, or for the Lease (lease) if that is the lock.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"bars","lineWidth":0,"fillOpacity":80,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"normal"}},"unit":"ops","min":0},"overrides":[]},"gridPos":{"h":7,"w":12,"x":0,"y":62},"id":23,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (operation) (rate(bellwether_etcd_errors_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval])) > 0\nor\nsum by (operation) (rate(bellwether_kubernetes_errors_total{namespace=\"$namespace\",election=\"$election\",operation=\"lease\"}[$__rate_interval])) > 0","legendFormat":"{{`{{`}}operation}}","range":true,"refId":"A"}],"title":"Errors by operation","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"The same errors by sidecar and error code. compacted and lease_not_found are normal.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"bars","lineWidth":0,"fillOpacity":80,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"normal"}},"unit":"ops","min":0},"overrides":[]},"gridPos":{"h":7,"w":12,"x":12,"y":62},"id":24,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (pod, code) (rate(bellwether_etcd_errors_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval])) > 0\nor\nsum by (pod, code) (rate(bellwether_kubernetes_errors_total{namespace=\"$namespace\",election=\"$election\",operation=\"lease\"}[$__rate_interval])) > 0","legendFormat":"{{`{{`}}pod}}: {{`{{`}}code}}","range":true,"refId":"A"}],"title":"Errors by sidecar and code","type":"timeseries"},{"collapsed":false,"gridPos":{"h":1,"w":24,"x":0,"y":69},"id":25,"panels":[],"title":"Kubernetes","type":"row"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Whether each pod's label matches the role of its sidecar. Empty if the label is off.","fieldConfig":{"defaults":{"color":{"mode":"thresholds"},"custom":{"fillOpacity":80,"lineWidth":0,"spanNulls":false},"mappings":[{"type":"value","options":{"0":{"color":"red","index":0,"text":"out of sync"},"1":{"color":"green","index":1,"text":"in sync"}}}],"thresholds":{"mode":"absolute","steps":[{"color":"text","value":null}]}},"overrides":[]},"gridPos":{"h":7,"w":12,"x":0,"y":70},"id":26,"options":{"alignValue":"left","legend":{"displayMode":"list","placement":"bottom","showLegend":false},"mergeValues":true,"rowHeight":0.9,"showValue":"never","tooltip":{"mode":"single","sort":"none"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"min by (pod) (bellwether_label_synced{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"}],"title":"Label in sync","type":"state-timeline"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Patches that the sidecars sent to the API server, for their own pods and those of former leaders.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"bars","lineWidth":0,"fillOpacity":80,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"normal"}},"unit":"none","min":0},"overrides":[]},"gridPos":{"h":7,"w":6,"x":12,"y":70},"id":27,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (result) (round(increase(bellwether_label_patches_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))) > 0","legendFormat":"{{`{{`}}result}}","range":true,"refId":"A"}],"title":"Label patches by result","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Failed requests per second, by operation and code, except requests for the lock. They do not affect the election.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"bars","lineWidth":0,"fillOpacity":80,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"normal"}},"unit":"ops","min":0},"overrides":[]},"gridPos":{"h":7,"w":6,"x":18,"y":70},"id":28,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (operation, code) (rate(bellwether_kubernetes_errors_total{namespace=\"$namespace\",election=\"$election\",operation!=\"lease\"}[$__rate_interval])) > 0","legendFormat":"{{`{{`}}operation}}: {{`{{`}}code}}","range":true,"refId":"A"}],"title":"API server errors","type":"timeseries"},{"collapsed":false,"gridPos":{"h":1,"w":24,"x":0,"y":77},"id":36,"panels":[],"title":"Shards","type":"row"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Shards held through each sidecar, by group. If no sidecar reports on a group of the last seven days, all its shards count as without an owner. BellwetherShardsUnowned fires if that line stays above 0, and BellwetherShardsFailing if the line of failing shards does.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":10,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"}},"unit":"none","min":0,"decimals":0},"overrides":[{"matcher":{"id":"byFrameRefID","options":"B"},"properties":[{"id":"color","value":{"fixedColor":"red","mode":"fixed"}},{"id":"custom.lineStyle","value":{"dash":[10,6],"fill":"dash"}},{"id":"custom.fillOpacity","value":0},{"id":"custom.lineWidth","value":2}]}]},"gridPos":{"h":8,"w":24,"x":0,"y":78},"id":37,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (group, pod) (bellwether_shards_held{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"{{`{{`}}group}}: {{`{{`}}pod}}","range":true,"refId":"A"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"min by (group) (bellwether_shards_unowned{namespace=\"$namespace\",election=\"$election\"}) or max by (group) (max_over_time(bellwether_shards{namespace=\"$namespace\",election=\"$election\"}[7d]))","legendFormat":"{{`{{`}}group}}: no holder","range":true,"refId":"B"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (group) (bellwether_shards_failing{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"{{`{{`}}group}}: failing","range":true,"refId":"C"}],"title":"Shards by replica, and without a holder","type":"timeseries"},{"collapsed":false,"gridPos":{"h":1,"w":24,"x":0,"y":86},"id":29,"panels":[],"title":"Local API and resources","type":"row"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Answers of the local API and of telemetry. For a standby, 503 on /leader is normal.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":10,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"}},"unit":"reqps","min":0},"overrides":[]},"gridPos":{"h":8,"w":12,"x":0,"y":87},"id":30,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (path, code) (rate(bellwether_http_requests_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval])) > 0","legendFormat":"{{`{{`}}path}} {{`{{`}}code}}","range":true,"refId":"A"}],"title":"Requests by path and code","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Polls per second. If a line falls to zero, the application of this replica no longer asks whether it leads.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":10,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"}},"unit":"reqps","min":0},"overrides":[]},"gridPos":{"h":8,"w":12,"x":12,"y":87},"id":31,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"sum by (pod) (rate(bellwether_http_requests_total{namespace=\"$namespace\",election=\"$election\",path=\"/leader\"}[$__rate_interval]))","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"}],"title":"Polls of /leader by sidecar","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Resident memory of each sidecar.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":10,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"}},"unit":"bytes","min":0},"overrides":[]},"gridPos":{"h":7,"w":8,"x":0,"y":95},"id":32,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (pod) (process_resident_memory_bytes{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"}],"title":"Memory","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"CPU use of each sidecar. A sidecar has one thread, so it can use at most 1.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":10,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"}},"unit":"none","min":0},"overrides":[]},"gridPos":{"h":7,"w":8,"x":8,"y":95},"id":33,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (pod) (rate(process_cpu_seconds_total{namespace=\"$namespace\",election=\"$election\"}[$__rate_interval]))","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"}],"title":"CPU","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"File descriptors of each sidecar. Connections that an application does not close count here.","fieldConfig":{"defaults":{"color":{"mode":"palette-classic"},"custom":{"drawStyle":"line","lineWidth":1,"fillOpacity":10,"showPoints":"never","spanNulls":false,"stacking":{"group":"A","mode":"none"}},"unit":"none","min":0},"overrides":[]},"gridPos":{"h":7,"w":8,"x":16,"y":95},"id":34,"options":{"legend":{"calcs":[],"displayMode":"list","placement":"bottom","showLegend":true},"tooltip":{"mode":"multi","sort":"desc"}},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (pod) (process_open_fds{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"{{`{{`}}pod}}","range":true,"refId":"A"}],"title":"Open files","type":"timeseries"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"description":"Version of each sidecar, and the start time of its process.","fieldConfig":{"defaults":{"custom":{"align":"auto","cellOptions":{"type":"auto"},"inspect":false}},"overrides":[{"matcher":{"id":"byName","options":"started"},"properties":[{"id":"unit","value":"dateTimeAsIso"}]}]},"gridPos":{"h":6,"w":24,"x":0,"y":102},"id":35,"options":{"cellHeight":"sm","showHeader":true,"sortBy":[{"desc":false,"displayName":"pod"}]},"targets":[{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"max by (pod, version) (bellwether_build_info{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"__auto","range":false,"refId":"A","instant":true,"format":"table"},{"datasource":{"type":"prometheus","uid":"${datasource}"},"editorMode":"code","expr":"1000 * max by (pod) (process_start_time_seconds{namespace=\"$namespace\",election=\"$election\"})","legendFormat":"__auto","range":false,"refId":"B","instant":true,"format":"table"}],"title":"Versions and starts","type":"table","transformations":[{"id":"joinByField","options":{"byField":"pod","mode":"outer"}},{"id":"organize","options":{"excludeByName":{"Time":true,"Time 1":true,"Time 2":true,"Value #A":true},"indexByName":{"pod":0,"version":1,"Value #B":2},"renameByName":{"Value #B":"started"}}}]}],"preload":false,"refresh":"30s","schemaVersion":42,"tags":["bellwether","leader-election"],"templating":{"list":[{"current":{},"includeAll":false,"label":"Data source","multi":false,"name":"datasource","options":[],"query":"prometheus","refresh":1,"regex":"","type":"datasource"},{"current":{},"datasource":{"type":"prometheus","uid":"${datasource}"},"definition":"label_values(bellwether_leading, namespace)","includeAll":false,"label":"Namespace","multi":false,"name":"namespace","options":[],"query":{"query":"label_values(bellwether_leading, namespace)","refId":"PrometheusVariableQueryEditor-VariableQuery"},"refresh":2,"regex":"","sort":1,"type":"query"},{"current":{},"datasource":{"type":"prometheus","uid":"${datasource}"},"definition":"label_values(bellwether_leading{namespace=\"$namespace\"}, election)","includeAll":false,"label":"Election","multi":false,"name":"election","options":[],"query":{"query":"label_values(bellwether_leading{namespace=\"$namespace\"}, election)","refId":"PrometheusVariableQueryEditor-VariableQuery"},"refresh":2,"regex":"","sort":1,"type":"query"}]},"time":{"from":"now-3h","to":"now"},"timepicker":{},"timezone":"browser","title":"Bellwether","uid":"bellwether","version":1}
{{- end }}
