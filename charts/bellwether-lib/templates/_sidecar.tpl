{{/* The sidecar's container as a map, for charts that place it themselves. */}}
{{- define "bellwether.sidecar" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- $sidecar := .config.sidecar -}}
name: {{ $settings.container | quote }}
image: {{ include "bellwether.image" . | quote }}
imagePullPolicy: {{ .config.image.pullPolicy }}
{{- if $settings.native }}
# Makes it a native sidecar, which keeps running next to the containers.
restartPolicy: Always
{{- end }}
args:
  - run
  {{- with include "bellwether.lockArguments" . }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- with include "bellwether.optionalArguments" (list . $settings) | fromYamlArray }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- if and $settings.labelled (eq $settings.follower "") }}
  # An argument, because an empty variable counts as not set.
  - --label-follower=
  {{- end }}
  {{- with $sidecar.extraArgs }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
env:
  {{- include "bellwether.ownEnv" (list . $settings) | nindent 2 }}
  {{- with $sidecar.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
ports:
  - name: telemetry
    containerPort: {{ int .config.telemetry.port }}
    protocol: TCP
  {{- with $settings.leaderPort }}
  - name: leader-port
    containerPort: {{ int .port }}
    protocol: TCP
  {{- end }}
  {{- with $settings.deputy.port }}
  - name: heartbeat
    containerPort: {{ int . }}
    protocol: TCP
  {{- end }}
  {{- if .hostNetwork }}
  # On the node's network the local API uses a port of the node. Declared, so that the scheduler does not place two on one node.
  {{- range $index, $port := $settings.apiPorts }}
  - name: {{ printf "leader-api%s" (ternary "" (toString $index) (eq $index 0)) }}
    containerPort: {{ int $port }}
    protocol: TCP
  {{- end }}
  {{- end }}
{{- if and $settings.leaderPort.resigns $settings.native }}
# The hook runs when the pod's end begins, but SIGTERM comes only after the application has ended. Connections would wait for that long.
lifecycle:
  preStop:
    exec:
      command:
        - /bellwether
        - resign
        - --if-leader
        {{- with (include "bellwether.flags" $sidecar.extraArgs | fromYaml).http }}
        - {{ printf "--api=%s%s" (hasPrefix "unix:" . | ternary "" "http://") (splitList "," . | first) | quote }}
        {{- end }}
{{- end }}
startupProbe:
  {{- include "bellwether.startupProbe" . | nindent 2 }}
livenessProbe:
  {{- include "bellwether.livenessProbe" $sidecar | nindent 2 }}
{{- with include "bellwether.readinessProbe" (list .config $settings) }}
readinessProbe:
  {{- . | nindent 2 }}
{{- end }}
{{- $resources := deepCopy ($sidecar.resources | default dict) }}
{{- $limit := toString ($resources.limits | default dict).memory }}
{{- /* With HTTP, all connections of the leader port need this much if they stall. A limit that equals the request keeps the pod Guaranteed. */}}
{{- /* 64Mi is the default of 0.6.0, which `helm upgrade --reuse-values` keeps. */}}
{{- if and (eq (toString $settings.leaderPort.protocol) "http") (has $limit (list "96Mi" "64Mi")) (ne (toString ($resources.requests | default dict).memory) $limit) }}
  {{- $_ := set $resources.limits "memory" "384Mi" }}
{{- end }}
resources:
  {{- toYaml $resources | nindent 2 }}
securityContext:
  {{- include "bellwether.sidecarSecurityContext" . | nindent 2 }}
# `kubectl describe pod` then shows why the sidecar refused its configuration.
terminationMessagePolicy: FallbackToLogsOnError
{{- $mounts := concat (include "bellwether.mounts" (list . $settings) | fromYamlArray) $sidecar.extraVolumeMounts }}
{{- with $mounts }}
volumeMounts:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The flags in a list of arguments, as a map from the name without `--` to the value. The arguments of a wrapped program do not count. */}}
{{- define "bellwether.flags" -}}
{{- $flags := dict -}}
{{- $ofProgram := false -}}
{{- range . -}}
  {{- $ofProgram = or $ofProgram (eq (toString .) "--") -}}
  {{- if not $ofProgram -}}
    {{- $parts := toString . | trimPrefix "--" | splitn "=" 2 -}}
    {{- $_ := set $flags $parts._0 ($parts._1 | default "") -}}
  {{- end -}}
{{- end -}}
{{- toYaml $flags -}}
{{- end }}

{{/*
The arguments for priorities, the deputy and the leader port, as a list. They are arguments because an older sidecar refuses an unknown
argument, but ignores an unknown variable. It would run without a deputy. Takes a list of the arguments and the settings.
*/}}
{{- define "bellwether.optionalArguments" -}}
{{- $config := (index . 0).config -}}
{{- with $config.election.priority }}
- --priority={{ int . }}
{{- end }}
{{- with $config.election.preferAfter }}
- --prefer-after={{ . }}
{{- end }}
{{- with include "bellwether.failoverTime" $config.timings }}
- --failover-time={{ . }}
{{- end }}
{{- with (index . 1).deputy.port }}
- --heartbeat-port={{ $config.telemetry.host }}:{{ int . }}
{{- end }}
{{- with $config.timings.sessionTtl }}
- --session-ttl={{ . }}
{{- end }}
{{- with (index . 1).leaderPort }}
- --leader-port={{ $config.telemetry.host }}:{{ int .port }}
{{- with .forward }}
- --forward={{ int . }}
{{- end }}
{{- if ne .protocol "tcp" }}
- --forward-protocol={{ .protocol }}
{{- end }}
{{- end }}
{{- end }}

{{/* The sidecar as an item of `initContainers`, or nothing if it is a classic container. Put it last in the list. */}}
{{- define "bellwether.initContainers" -}}
{{- if (include "bellwether.settings" . | fromYaml).native -}}
- {{ include "bellwether.sidecar" . | nindent 2 | trim }}
{{- else if include "bellwether.execName" . -}}
{{- include "bellwether.checkCallerWraps" . -}}
- {{ include "bellwether.execInitContainer" . | nindent 2 | trim }}
{{- end -}}
{{- end }}

{{/* The sidecar as an item of `containers`, or nothing if it is a native sidecar. Put it after the application. */}}
{{- define "bellwether.containers" -}}
{{- if not (or (include "bellwether.settings" . | fromYaml).native (include "bellwether.execName" .)) -}}
- {{ include "bellwether.sidecar" . | nindent 2 | trim }}
{{- end -}}
{{- end }}

{{/*
The target of the application's health check. The default, `pod`, becomes empty where it cannot work: without an API
token, with election.neverLead, and if the user's own flags or variables set one of the two.
*/}}
{{- define "bellwether.appHealthTarget" -}}
{{- $config := .config -}}
{{- $target := $config.appHealth.target | default "" -}}
{{- if eq $target "pod" -}}
  {{- if or (ne (include "bellwether.hasToken" .) "true") $config.election.neverLead -}}
    {{- $target = "" -}}
  {{- end -}}
  {{- /* Under `bellwether exec`, flags such as --app-health-interval are for --command-health. */ -}}
  {{- $end := empty (include "bellwether.execName" .) | ternary "" "(=|$)" -}}
  {{- range $config.sidecar.extraArgs -}}
    {{- if regexMatch (print "^--(app-health|never-lead)" $end) (toString .) -}}
      {{- $target = "" -}}
    {{- end -}}
  {{- end -}}
  {{- range $config.sidecar.extraEnv -}}
    {{- if regexMatch (print "^BELLWETHER_(APP_HEALTH|NEVER_LEAD)" $end) .name -}}
      {{- $target = "" -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and $config.appHealth.containers (regexMatch "^pod([?]|$)" $target) -}}
  {{- $target = printf "%s%scontainers=%s" $target (eq $target "pod" | ternary "?" "&") (join "," $config.appHealth.containers) -}}
{{- end -}}
{{- $target -}}
{{- end }}

{{/*
The sidecar's variables. They are not flags, so that `kubectl exec … -- bellwether status` sees them, too. Takes a list of the
arguments and the settings.
*/}}
{{- define "bellwether.ownEnv" -}}
{{- $config := (index . 0).config -}}
{{- $settings := index . 1 -}}
{{- $health := $config.appHealth -}}
{{- $target := include "bellwether.appHealthTarget" (index . 0) -}}
{{- $pod := regexMatch "^pod([?]|$)" $target -}}
{{- $probed := not (or $pod (empty $target)) -}}
{{- /*
A native sidecar that knows its container's name takes SIGTERM as proof that the application has ended, and releases the lock at
once. Kubernetes 1.28 sends SIGTERM to both together.
*/ -}}
{{- $endsEarly := and $settings.native (semverCompare "<1.29-0" (index . 0).root.Capabilities.KubeVersion.Version) -}}
{{- /* The failover time and the lease of sessions are arguments too. The variables keep `bellwether lock` from using a long lease. */ -}}
{{- include "bellwether.downwardEnv" . }}
{{- /* The pod of `helm test` lacks the election's label on purpose, which deserves no warning. */}}
{{- if not (index . 0).isTest }}
# Empty in a copy from `kubectl debug --copy-to`, which has no labels. The sidecar then only observes.
- name: BELLWETHER_POD_ELECTION
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ $settings.electionKey }}']"}}
{{- end }}
# Empty unless the pod is a Job's. Such a pod leads only while no other pod can.
- name: BELLWETHER_POD_JOB
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['batch.kubernetes.io/job-name']"}}
{{ include "bellwether.etcdEnv" . }}
{{- range $variable, $value := dict
  "KEEPALIVE_INTERVAL" $config.timings.keepaliveInterval
  "LEASE_TTL" $config.timings.leaseTtl
  "FAILOVER_TIME" (include "bellwether.failoverTime" $config.timings)
  "SESSION_TTL" $config.timings.sessionTtl
  "ATTEMPT_TIMEOUT" $config.timings.attemptTimeout
  "SAFETY_MARGIN" $config.timings.safetyMargin
  "RECONNECT_WINDOW" $config.timings.reconnectWindow
  "ANSWER_VALIDITY" $config.timings.answerValidity
  "DRAIN_TIMEOUT" ($config.timings.drainTimeout | default (and $settings.wraps (include "bellwether.span" $settings.timings.drainTimeout)))
  "EPOCH" (int64 $config.election.epoch | toString | trimPrefix "0")
  "HTTP" (join "," $config.http.listen)
  "ALLOW_REMOTE_RESIGN" (ternary "true" "" $config.http.allowRemoteResign)
  "NEVER_LEAD" (ternary "true" "" $config.election.neverLead)
  "APP_HEALTH" $target
  "APP_HEALTH_INTERVAL" $health.interval
  "APP_HEALTH_TIMEOUT" $health.timeout
  "APP_HEALTH_FAILURES" ($probed | ternary (int $health.failures | toString) "")
  "APP_HEALTH_SUCCESSES" ($probed | ternary (int $health.successes | toString) "")
  "APP_HEALTH_START_GRACE" $health.startGrace
  "CONTAINER_NAME" (and $pod (not $endsEarly) | or $settings.wraps | ternary $settings.container "")
  "STATE_DIR" (ternary (include "bellwether.stateDir" .) "" (eq (include "bellwether.keepsState" (index . 0)) "true"))
}}
{{- if $value }}
- name: BELLWETHER_{{ $variable }}
  value: {{ $value | quote }}
{{- end }}
{{- end }}
{{- if or $settings.leaderPort.forward $settings.deputy.port }}
- name: BELLWETHER_ADVERTISE
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- end }}
{{- with $settings.defaultHeartbeatPort }}
# With these two addresses, a deputy is the default: docs/deputy.md.
- name: BELLWETHER_POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
- name: BELLWETHER_NODE_IP
  valueFrom: {fieldRef: {fieldPath: status.hostIP}}
{{- if ne (int .) 4043 }}
- name: BELLWETHER_HEARTBEAT_PORT
  value: ":{{ int . }}"
{{- end }}
{{- end }}
{{- if $settings.deputy.port }}
# Pods in a sandbox, such as Kata or gVisor, have their own boot ids, but are lost with their node.
- name: BELLWETHER_MACHINE
  valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
{{- end }}
{{- if and $settings.labelled (hasKey (index . 0) "trialRecovery") }}
# The trial etcd starts with this pod, so a Warning event about it waits longer. The value may hold commands for a loss of its data.
- name: BELLWETHER_TRIAL_ETCD_RECOVERY
  value: {{ (index . 0).trialRecovery | quote }}
{{- end }}
- name: BELLWETHER_TELEMETRY
  value: {{ printf "%s:%d" $config.telemetry.host (int $config.telemetry.port) | quote }}
- name: BELLWETHER_LOG_FORMAT
  value: {{ $config.log.format }}
- name: BELLWETHER_LOG_LEVEL
  value: {{ $config.log.level }}
- name: BELLWETHER_POD_LABEL
  value: {{ ternary "on" "off" $settings.labelled | quote }}
{{- if $settings.labelled }}
# Key and values instead of the preset's name, so that the label always matches the Service that selects it and the policy.
- name: BELLWETHER_LABEL_KEY
  value: {{ $settings.key | quote }}
- name: BELLWETHER_LABEL_LEADER
  value: {{ $settings.leader | quote }}
{{- if $settings.follower }}
- name: BELLWETHER_LABEL_FOLLOWER
  value: {{ $settings.follower | quote }}
{{- end }}
- name: BELLWETHER_ELECTION_LABEL_KEY
  value: {{ $settings.electionKey | quote }}
- name: BELLWETHER_TERM_ANNOTATION_KEY
  value: {{ $settings.termKey | quote }}
{{- end }}
{{- end }}

{{/*
The pod's name, namespace and revision. The identity is always the pod's name: on the node's network the host name is the node's.
*/}}
{{- define "bellwether.downwardEnv" -}}
- name: BELLWETHER_IDENTITY
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: BELLWETHER_POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: BELLWETHER_POD_NAMESPACE
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
# A pod has one of these labels: from a Deployment, from a StatefulSet or DaemonSet, or from Argo Rollouts.
- name: POD_TEMPLATE_HASH
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}
- name: CONTROLLER_REVISION_HASH
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['controller-revision-hash']"}}
- name: ARGO_ROLLOUTS_REVISION
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['rollouts-pod-template-hash']"}}
- name: BELLWETHER_POD_REVISION
  value: $(POD_TEMPLATE_HASH)$(CONTROLLER_REVISION_HASH)$(ARGO_ROLLOUTS_REVISION)
{{- end }}

{{/*
The variables that `bellwether run` and `bellwether status` share: the election, and the connection to etcd or PostgreSQL.
Takes a list of the arguments and the settings.
*/}}
{{- define "bellwether.etcdEnv" -}}
{{- $config := (index . 0).config -}}
{{- $settings := index . 1 -}}
{{- $files := "/etc/bellwether/etcd" -}}
{{- $tls := $config.etcd.tls -}}
{{- $auth := $config.etcd.auth -}}
- name: BELLWETHER_ELECTION
  value: {{ $settings.election | quote }}
- name: BELLWETHER_NAMESPACE
{{- if $config.election.namespace }}
  value: {{ $config.election.namespace | quote }}
{{- else }}
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
{{- end }}
{{- if eq $settings.lock "postgres" }}
{{ include "bellwether.postgresEnv" (index . 0) }}
{{- else if $settings.usesEtcd }}
{{- with $config.election.lockKey }}
- name: BELLWETHER_LOCK_KEY
  value: {{ . | quote }}
{{- end }}
- name: BELLWETHER_ETCD_ENDPOINTS
  value: {{ join "," $config.etcd.endpoints | quote }}
{{- if $settings.tls }}
- name: BELLWETHER_ETCD_CA_FILE
  value: {{ $tls.ca.file | default (printf "%s/ca.crt" $files) | quote }}
{{- if or $tls.client.existingSecret $tls.client.certFile }}
- name: BELLWETHER_ETCD_CERT_FILE
  value: {{ $tls.client.certFile | default (printf "%s/tls.crt" $files) | quote }}
- name: BELLWETHER_ETCD_KEY_FILE
  value: {{ $tls.client.keyFile | default (printf "%s/tls.key" $files) | quote }}
{{- end }}
{{- with $tls.serverName }}
- name: BELLWETHER_ETCD_SERVER_NAME
  value: {{ . | quote }}
{{- end }}
{{- end }}
{{- if or $auth.user $auth.existingSecret }}
- name: BELLWETHER_ETCD_USER
{{- if $auth.user }}
  value: {{ $auth.user | quote }}
{{- else }}
  valueFrom: {secretKeyRef: {name: {{ $auth.existingSecret | quote }}, key: {{ $auth.userKey | quote }}}}
{{- end }}
- name: BELLWETHER_ETCD_PASSWORD_FILE
  value: {{ $auth.passwordFile | default (printf "%s/password" $files) | quote }}
{{- end }}
{{- end }}
{{- end }}
