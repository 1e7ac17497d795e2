{{- $bellwether := set (include "bellwether.app.arguments" . | fromYaml) "root" $ -}}
{{- $settings := include "bellwether.settings" $bellwether | fromYaml -}}
{{- if eq (include "bellwether.app.hasTest" .) "true" -}}
{{- $observes := not $settings.usesEtcd -}}
{{- /*
For other stores than etcd the test has its own sidecar: an observer without the application's settings. So it also works with the
image of a release whose `status` reads only etcd.
*/ -}}
{{- $watcher := dict -}}
{{- if $observes -}}
  {{- $config := deepCopy $bellwether.config -}}
  {{- $_ := set $config.election "neverLead" true -}}
  {{- $_ := set $config "election" (omit $config.election "priority" "preferAfter") -}}
  {{- $_ := unset $config "leaderPort" -}}
  {{- $_ := unset $config "heartbeat" -}}
  {{- if $settings.wraps -}}
    {{- $_ := unset $config "exec" -}}
    {{- /* It may fit only into the longer drain timeout of a wrapped program. */ -}}
    {{- $_ := set $config.timings "answerValidity" "" -}}
  {{- end -}}
  {{- /* The failover time must be shorter than the lease, which may be in the flags that are removed below. */ -}}
  {{- with $settings.deputy.leaseTtl -}}
    {{- $_ := set $config.timings "leaseTtl" . -}}
  {{- end -}}
  {{- $_ := set $config.label "enabled" false -}}
  {{- range $own := list "target" "containers" "interval" "timeout" "startGrace" -}}
    {{- $_ := set $config.appHealth $own "" -}}
  {{- end -}}
  {{- $_ := set $config.stateDir "enabled" false -}}
  {{- $_ := set $config.http "listen" list -}}
  {{- $_ := set $config.telemetry "port" 4041 -}}
  {{- $_ := set $config.sidecar "mode" "native" -}}
  {{- range $own := list "extraArgs" "extraEnv" "extraVolumeMounts" -}}
    {{- $_ := set $config.sidecar $own list -}}
  {{- end -}}
  {{- if eq $settings.lock "postgres" -}}
    {{- /* The connection may need more files and variables, such as a client certificate. */ -}}
    {{- $_ := set $config.sidecar "extraVolumeMounts" .Values.sidecar.extraVolumeMounts -}}
    {{- range .Values.sidecar.extraEnv -}}
      {{- if not (regexMatch "^BELLWETHER_" (trimPrefix "BELLWETHER_POSTGRES_" .name)) -}}
        {{- $_ := set $config.sidecar "extraEnv" (append $config.sidecar.extraEnv .) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- $watcher = set (omit $bellwether "hostNetwork" "runAsRoot") "config" $config -}}
{{- end -}}
apiVersion: v1
kind: Pod
metadata:
  {{- /* Two releases may share this name, because Helm deletes the pod before each test. */}}
  name: {{ include "bellwether.app.withSuffix" (list $settings.name "test") | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "bellwether.app.componentLabels" (list . "test") | nindent 4 }}
  annotations:
    helm.sh/hook: test
    # The pod's log can be read until the next test.
    helm.sh/hook-delete-policy: before-hook-creation
    {{- /* A mesh's proxy must be a native sidecar here too, or the test never ends. Other annotations may add containers that never end. */}}
    {{- range $key, $value := .Values.podAnnotations }}
    {{- if regexMatch "(?i)native-?sidecar" $key }}
    {{ quote $key }}: {{ quote $value }}
    {{- end }}
    {{- end }}
spec:
  # Retries until a replica leads, or until the deadline.
  restartPolicy: OnFailure
  activeDeadlineSeconds: {{ int .Values.test.timeoutSeconds }}
  {{- if eq $settings.lock "lease" }}
  serviceAccountName: {{ $settings.serviceAccount | quote }}
  {{- end }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    {{- /* Leaves out the pod's ids: they are for the application, and may be root's. */ -}}
    {{- omit .Values.podSecurityContext "runAsUser" "runAsGroup" | toYaml | nindent 4 }}
  {{- with include "bellwether.pullSecrets" (dict "config" .Values) | fromYamlArray }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if $observes }}
  initContainers:
    {{- include "bellwether.initContainers" $watcher | nindent 4 }}
  {{- end }}
  containers:
    - name: status
      image: {{ include "bellwether.image" $bellwether | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      {{- if $observes }}
      # Asks the sidecar in this pod. Fails if it does not answer, or if no replica leads.
      args: [status, --require-leader]
      {{- else }}
      # Reads etcd directly, with the sidecars' credentials. Fails if it cannot, or if no replica leads.
      args: [status, --from=etcd, {{ if eq $settings.lock "queue" }}--lock=queue, {{ end }}--require-leader]
      env:
        {{- include "bellwether.etcdEnv" (list $bellwether $settings) | nindent 8 }}
        {{- with .Values.sidecar.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
      resources:
        {{- toYaml .Values.sidecar.resources | nindent 8 }}
      securityContext:
        {{- include "bellwether.sidecarSecurityContext" (omit $bellwether "runAsRoot") | nindent 8 }}
      terminationMessagePolicy: FallbackToLogsOnError
      {{- if not $observes }}
      {{- $mounts := concat (include "bellwether.etcdMounts" $bellwether | fromYamlArray) .Values.sidecar.extraVolumeMounts }}
      {{- with $mounts }}
      volumeMounts:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
  {{- $volumes := include "bellwether.etcdVolumes" $bellwether }}
  {{- if $observes }}{{ $volumes = include "bellwether.volumes" $watcher | trim }}{{ end }}
  {{- $extra := list }}
  {{- range .Values.volumes }}
  {{- $volume := . }}
  {{- range ($watcher.config | default $.Values).sidecar.extraVolumeMounts }}
  {{- if eq .name $volume.name }}{{ $extra = append $extra $volume | uniq }}{{ end }}
  {{- end }}
  {{- end }}
  {{- if or $volumes $extra }}
  volumes:
    {{- with $volumes }}
    {{- . | nindent 4 }}
    {{- end }}
    {{- with $extra }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
{{- end }}
