{{/* Not empty if there is a pod for `helm test`. Without etcd it needs a native sidecar: with a classic one the test would never end. */}}
{{- define "bellwether.hasTest" -}}
{{- if and .config.test.enabled (or (include "bellwether.usesEtcd" .) (semverCompare ">=1.29-0" .root.Capabilities.KubeVersion.Version)) -}}
true
{{- end -}}
{{- end }}

{{/*
The pod for `helm test`, which fails unless a replica leads. The dict's `pod` is the workload's pod template, from which the test takes what
it needs to run beside the replicas and to reach their store. `testName` and `testLabels` replace the pod's name and labels.
*/}}
{{- define "bellwether.test" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- if include "bellwether.hasTest" . -}}
{{- $spec := (.pod).spec | default dict -}}
{{- /* A mount without a volume here is of a StatefulSet's claim, which only its replica can use. */ -}}
{{- $ownMounts := list -}}
{{- $ownVolumes := list -}}
{{- range $mount := .config.sidecar.extraVolumeMounts -}}
  {{- range $spec.volumes -}}
    {{- if eq .name $mount.name -}}
      {{- $ownMounts = append $ownMounts $mount -}}
      {{- $ownVolumes = append $ownVolumes . | uniq -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $observes := not $settings.usesEtcd -}}
{{- /* For other stores than etcd the test has its own sidecar: an observer without the application's settings. */ -}}
{{- $watcher := dict -}}
{{- if $observes -}}
  {{- $config := deepCopy .config -}}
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
    {{- $_ := set $config.sidecar "extraVolumeMounts" $ownMounts -}}
    {{- range .config.sidecar.extraEnv -}}
      {{- if not (regexMatch "^BELLWETHER_" (trimPrefix "BELLWETHER_POSTGRES_" .name)) -}}
        {{- $_ := set $config.sidecar "extraEnv" (append $config.sidecar.extraEnv .) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- $watcher = set (omit $ "hostNetwork" "runAsRoot") "config" $config -}}
  {{- $_ := set $watcher "isTest" true -}}
{{- end -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ .testName | default (printf "%s-leader-test" (trunc 51 $settings.name | trimAll "-.")) | quote }}
  namespace: {{ $settings.namespace | quote }}
  labels:
    {{- /* The chart's usual labels could put this pod into the workload's Services and into its budget. */}}
    {{- .testLabels | default (dict "app.kubernetes.io/name" "bellwether" "app.kubernetes.io/component" "test") | toYaml | nindent 4 }}
  annotations:
    helm.sh/hook: test
    # The pod's log can be read until the next test.
    helm.sh/hook-delete-policy: before-hook-creation
    {{- /* A mesh's proxy must be a native sidecar here too, or the test never ends. Other annotations may add containers that never end. */}}
    {{- range $key, $value := ((.pod).metadata).annotations }}
    {{- if regexMatch "(?i)native-?sidecar" $key }}
    {{ quote $key }}: {{ quote $value }}
    {{- end }}
    {{- end }}
spec:
  # Retries until a replica leads, or until the deadline.
  restartPolicy: OnFailure
  activeDeadlineSeconds: {{ int .config.test.timeoutSeconds }}
  serviceAccountName: {{ $settings.serviceAccount | quote }}
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    {{- /* Leaves out the pod's ids: they are for the application, and may be root's. */ -}}
    {{- omit ($spec.securityContext | default dict) "runAsUser" "runAsGroup" | toYaml | nindent 4 }}
  {{- with concat ($spec.imagePullSecrets | default list) (include "bellwether.pullSecrets" . | fromYamlArray) | uniq }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $spec.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $spec.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if $observes }}
  initContainers:
    {{- include "bellwether.initContainers" $watcher | nindent 4 }}
  {{- end }}
  containers:
    - name: status
      image: {{ include "bellwether.image" $ | quote }}
      imagePullPolicy: {{ .config.image.pullPolicy }}
      {{- if $observes }}
      # Asks the sidecar in this pod. Fails if it does not answer, or if no replica leads.
      args: [status, --require-leader]
      {{- else }}
      # Reads etcd directly, with the sidecars' credentials. Fails if it cannot, or if no replica leads.
      args: [status, --from=store, {{ if eq $settings.lock "queue" }}--lock=queue, {{ end }}--require-leader]
      env:
        {{- include "bellwether.etcdEnv" (list $ $settings) | nindent 8 }}
        {{- with .config.sidecar.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
      resources:
        {{- toYaml .config.sidecar.resources | nindent 8 }}
      securityContext:
        {{- include "bellwether.sidecarSecurityContext" (omit $ "runAsRoot") | nindent 8 }}
      terminationMessagePolicy: FallbackToLogsOnError
      {{- if not $observes }}
      {{- $mounts := concat (include "bellwether.etcdMounts" $ | fromYamlArray) $ownMounts }}
      {{- with $mounts }}
      volumeMounts:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
  {{- $volumes := include "bellwether.etcdVolumes" $ }}
  {{- if $observes }}{{ $volumes = include "bellwether.volumes" $watcher | trim }}{{ end }}
  {{- $extra := eq $settings.lock "lease" | ternary list $ownVolumes }}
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
{{- end }}
