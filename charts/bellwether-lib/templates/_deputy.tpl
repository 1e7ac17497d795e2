{{/* `timings.failoverTime` if it is a time. YAML turns an unquoted `off` or `on` into a Boolean. Takes the values' `timings`. */}}
{{- define "bellwether.failoverTime" -}}
{{- if not (has (toString .failoverTime) (list "off" "false" "true")) }}{{ .failoverTime | default "" }}{{ end -}}
{{- end }}

{{/*
The heartbeat port that the default deputy would have. Empty if `timings.failoverTime` is set, and for an observer. The sidecar decides
whether it uses the port, because only it sees all settings. But without the label it may not see that a container declares the port.
*/}}
{{- define "bellwether.defaultHeartbeatPort" -}}
{{- $port := (.config.heartbeat | default dict).port | default 4043 | int -}}
{{- $time := .config.timings.failoverTime -}}
{{- $isDefault := and (empty $time) (not (kindIs "bool" $time)) (not .config.election.neverLead) -}}
{{- range .config.label.enabled | ternary list .podContainers -}}
  {{- range .ports -}}
    {{- $isDefault = and $isDefault (ne (int .containerPort) $port) -}}
  {{- end -}}
{{- end -}}
{{- if $isDefault }}{{ $port }}{{ end -}}
{{- end }}

{{/*
The settings of a deputy that the values ask for, as YAML for fromYaml. Empty for the default deputy, and if it is off.

`leaseTtl` is the lease as text, also if the user's own flag or variable has it. `port` is the heartbeat's: 0 with election.neverLead,
because an observer opens none.
*/}}
{{- define "bellwether.deputy" -}}
{{- if include "bellwether.failoverTime" .config.timings -}}
{{- $own := include "bellwether.extraSettings" .config.sidecar | fromYaml -}}
{{- $ownLease := get $own "lease-ttl" | regexFind "^([0-9]+(h|ms|m|s))+$" -}}
leaseTtl: {{ coalesce $ownLease .config.timings.leaseTtl "15s" | quote }}
port: {{ .config.election.neverLead | ternary 0 ((.config.heartbeat | default dict).port | default 4043) | int }}
{{- end -}}
{{- end }}

{{/*
What sidecar.extraEnv and sidecar.extraArgs set, by the names of the flags. A flag takes precedence over its variable. A value from
a ConfigMap or a Secret is empty here. Takes the values' `sidecar`.
*/}}
{{- define "bellwether.extraSettings" -}}
{{- $given := dict -}}
{{- range .extraEnv -}}
  {{- if hasPrefix "BELLWETHER_" .name -}}
    {{- $_ := set $given (trimPrefix "BELLWETHER_" .name | lower | replace "_" "-") (.value | default "" | toString) -}}
  {{- end -}}
{{- end -}}
{{- range $flag, $value := include "bellwether.flags" .extraArgs | fromYaml -}}
  {{- $_ := set $given $flag $value -}}
{{- end -}}
{{- toYaml $given -}}
{{- end }}

{{/*
A rule of a NetworkPolicy that allows the heartbeat between the election's pods, as an item of a list. Empty without a deputy. Takes a
list of the settings, and `from` or `to`.
*/}}
{{- define "bellwether.heartbeatRule" -}}
{{- $settings := first . -}}
{{- with $settings.heartbeatPort -}}
# The heartbeat between the leader and its standbys.
- ports:
    - {protocol: TCP, port: {{ int . }}}
  {{ last $ }}:
    - podSelector:
        matchLabels:
          {{ quote $settings.electionKey }}: {{ quote $settings.election }}
{{- end -}}
{{- end }}

{{/*
Allows the heartbeat for pods that other policies isolate. A policy isolates the pods that it selects, in each direction that it names,
and the chart cannot see whether another one does that already. So this one has only the directions that the user has named.
*/}}
{{- define "bellwether.heartbeatPolicy" -}}
{{- include "bellwether.checkArguments" . -}}
{{- $directions := (.config.heartbeat | default dict).networkPolicy -}}
{{- if $directions -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- /* No release has a dot in its name, so this cannot be the name of another release's policy. */}}
  name: {{ printf "%s.heartbeat" $settings.name | quote }}
  namespace: {{ $settings.namespace | quote }}
  labels:
    {{- include "bellwether.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{ quote $settings.electionKey }}: {{ quote $settings.election }}
  policyTypes: [{{ join ", " $directions }}]
  {{- range $directions }}
  {{ lower . }}:
    {{- include "bellwether.heartbeatRule" (list $settings (eq . "Ingress" | ternary "from" "to")) | nindent 4 }}
  {{- end }}
{{- end -}}
{{- end }}

{{- define "bellwether.deputyFaults" -}}
{{- $config := (index . 0).config -}}
{{- $settings := index . 1 -}}
{{- $own := include "bellwether.extraSettings" $config.sidecar | fromYaml -}}
{{- $faults := list -}}
{{- if eq (toString $config.timings.failoverTime) "true" -}}
  {{- $faults = append $faults "timings.failoverTime is true: use a time such as 4s, or leave it empty for the default" -}}
{{- end -}}
{{- range $flag, $value := dict "failover-time" "timings.failoverTime" "heartbeat-port" "heartbeat.port" -}}
  {{- if hasKey $own $flag -}}
    {{- $faults = append $faults (printf "sidecar.extraArgs or sidecar.extraEnv sets --%s: set %s instead, so that the chart declares the port and allows it in its NetworkPolicy" $flag $value) -}}
  {{- end -}}
{{- end -}}
{{- if ($config.heartbeat | default dict).networkPolicy -}}
  {{- if not $settings.heartbeatPort -}}
    {{- $faults = append $faults "heartbeat.networkPolicy is set, but these pods have no heartbeat, as with timings.failoverTime=off or election.neverLead: remove heartbeat.networkPolicy" -}}
  {{- else if (index . 0).hostNetwork -}}
    {{- $faults = append $faults "heartbeat.networkPolicy has no effect with hostNetwork, because the pods use the node's network: remove it, and open heartbeat.port between the nodes" -}}
  {{- end -}}
{{- end -}}
{{- if $settings.deputy -}}
  {{- if eq $settings.lock "queue" -}}
    {{- $faults = append $faults "timings.failoverTime is set, but lock.kind is queue, which cannot name a deputy: remove timings.failoverTime, or use another lock" -}}
  {{- end -}}
  {{- $faults = concat $faults (include "bellwether.failoverTimeFaults" (list $settings.timings $config.timings $own) | fromYamlArray) -}}
{{- end -}}
{{- with $settings.deputy.port -}}
  {{- $port := int . | toString -}}
  {{- $users := dict
    "http.listen" $settings.apiPorts
    "telemetry.port" (list (int $config.telemetry.port))
    "leaderPort.port" (list (int $settings.leaderPort.port))
    "the application behind the leader port" (list (int $settings.leaderPort.forward))
  -}}
  {{- range $flag := list "http" "telemetry" "leader-port" -}}
    {{- $_ := set $users (printf "the sidecar's --%s" $flag) (regexSplit "[:,]" (get $own $flag) -1) -}}
  {{- end -}}
  {{- range $user, $ports := $users -}}
    {{- if has $port (toStrings $ports) -}}
      {{- $faults = append $faults (printf "heartbeat.port is %s, which %s uses: use another port" $port $user) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{/*
The limits of crates/types/src/timings/ and src/settings/timings.rs. Only a margin or a validity that the user has given counts. Takes a list of
the timings in milliseconds, the values' `timings`, and the result of `extraSettings`.
*/}}
{{- define "bellwether.failoverTimeFaults" -}}
{{- $time := int64 (first .).failoverTime -}}
{{- $ttl := int64 (first .).leaseTtl -}}
{{- $values := index . 1 -}}
{{- $given := dict -}}
{{- range $flag, $value := dict "safety-margin" $values.safetyMargin "answer-validity" $values.answerValidity "stop-timeout" "" -}}
  {{- $text := get (last $) $flag | default $value | toString | regexFind "^([0-9]+(h|ms|m|s))+$" -}}
  {{- $_ := set $given $flag (include "bellwether.milliseconds" (dict "text" $text "default" 0) | int64) -}}
{{- end -}}
{{- $ping := min 250 (div $time 8) -}}
{{- $margin := max (div $time 5) (min 500 (div $time 4)) (get $given "safety-margin") -}}
{{- $stop := get $given "stop-timeout" | default (int64 (first .).stopTimeout) -}}
{{- $validity := get $given "answer-validity" -}}
{{- /* A leader needs the time of four pings to dismiss a silent deputy. */ -}}
{{- $marginMost := sub $time (min 1000 (div $time 2)) -}}
{{- $stopMost := sub $marginMost $margin -}}
{{- $validityMost := sub $time (add $margin $stop $ping) -}}
{{- $shown := include "bellwether.span" $time -}}
{{- if lt $time 1000 -}}
  {{- list (printf "timings.failoverTime is %s: use at least 1s" $shown) | toYaml -}}
{{- else if ge $time $ttl -}}
  {{- list (printf "timings.failoverTime %s is not shorter than the lease of %s, after which another replica takes over anyway: lower it, or raise the lease, as with timings.leaseTtl=%ds" $shown (include "bellwether.span" $ttl) (div $time 500 | min 3600)) | toYaml -}}
{{- else if lt $stopMost 0 -}}
  {{- list (printf "timings.safetyMargin %s does not fit into timings.failoverTime %s, because a leader stops that long before its deputy releases the lock: use at most %s, or raise timings.failoverTime" (include "bellwether.span" $margin) $shown (include "bellwether.span" $marginMost)) | toYaml -}}
{{- else if gt $stop $stopMost -}}
  {{- list (printf "--stop-timeout %s does not fit into timings.failoverTime %s, because the work must have ended before the deputy releases the lock: use at most %s, or raise timings.failoverTime" (include "bellwether.span" $stop) $shown (include "bellwether.span" $stopMost)) | toYaml -}}
{{- else if gt $validity $validityMost -}}
  {{- list (printf "timings.answerValidity %s does not fit into timings.failoverTime %s, because each answer must have expired before the deputy releases the lock: use at most %s, or raise timings.failoverTime" (include "bellwether.span" $validity) $shown (include "bellwether.span" $validityMost)) | toYaml -}}
{{- else if and (gt $validity (max $margin 1000)) (not (get $given "safety-margin")) -}}
  {{- list (printf "timings.answerValidity %s is above the margin that timings.failoverTime leaves, so a client that acts until its next poll could overlap the next leader: set timings.safetyMargin to the same, or to less if all clients read valid_for_ms" (include "bellwether.span" $validity)) | toYaml -}}
{{- end -}}
{{- end }}

{{/* For NOTES.txt: what a deputy needs. Empty without one. Takes the settings. */}}
{{- define "bellwether.deputyNotes" -}}
{{- if .deputy.port }}

NOTE: one standby, the deputy, watches the leader, so a failover takes about {{ include "bellwether.span" .timings.failoverTime }}.
  If the leader fails without a deputy, or both fail together, no replica leads for the whole lease TTL: {{ .deputy.leaseTtl }}.
  The replicas should run on different nodes, and must reach each other on port {{ int .deputy.port }}: see "A deputy" in docs/kubernetes.md.
  {{- if and (eq .lock "postgres") (gt (int64 .timings.leaseTtl) 15000) }}
  If this upgrade has raised the lease TTL, the old TTL still limits how long a database outage the leader survives. That lasts
  for an hour: see "Raise the lease" in docs/postgres.md.
  {{- end }}
{{- end }}
{{- end }}
