{{/*
Every template takes one dict:
  root    the chart's own `$`
  config  the values of this library: .Values.bellwether with `alias: bellwether`
  name    optional: the name of the objects, default <release>-<chart>
  labels  optional, a dict: labels of the objects, default the recommended ones
  hostNetwork  optional: true if the pod uses the node's network
  runAsRoot    optional: true if the pod's security context has `runAsUser: 0`
*/}}

{{/*
The version of the sidecar that these templates were written for. It equals the charts' appVersion; a check compares them.
*/}}
{{- define "bellwether.appVersion" -}}
0.7.0
{{- end }}

{{/*
At most 52 characters, the limit for a StatefulSet: its pods have its name and a hash as a label, which may have 63 characters.
*/}}
{{- define "bellwether.name" -}}
{{- if .name -}}
  {{- .name -}}
{{- else if contains .root.Chart.Name .root.Release.Name -}}
  {{- .root.Release.Name | trunc 52 | trimSuffix "-" -}}
{{- else -}}
  {{- printf "%s-%s" .root.Release.Name .root.Chart.Name | trunc 52 | trimSuffix "-" -}}
{{- end -}}
{{- end }}

{{- define "bellwether.serviceAccountName" -}}
{{- .config.serviceAccount.name | default (include "bellwether.name" .) -}}
{{- end }}

{{/* Labels of the objects that this library creates. */}}
{{- define "bellwether.labels" -}}
{{- if .labels -}}
{{ toYaml .labels }}
{{- else -}}
helm.sh/chart: {{ printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
app.kubernetes.io/name: {{ .root.Chart.Name | trunc 63 | trimSuffix "-" | quote }}
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
{{- with .root.Chart.AppVersion }}
app.kubernetes.io/version: {{ regexReplaceAll "[^-._a-zA-Z0-9]" . "_" | trunc 63 | trimAll "-._" | quote }}
{{- end }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
{{- end -}}
{{- end }}

{{/*
The key with which a pod shows its "lock" or its "store". The sidecar derives it in the same way. Takes a list of that word and the
election's key.
*/}}
{{- define "bellwether.keyOf" -}}
{{- $name := index . 0 -}}
{{- $key := index . 1 -}}
{{- if eq $key "bellwether.dev/election" -}}
  bellwether.dev/{{ $name }}
{{- else -}}
  {{- printf "%s%s.%s" (regexFind "^.*/" $key) (base $key | trunc (sub 62 (len $name) | int)) $name -}}
{{- end -}}
{{- end }}

{{/* What each preset of `bellwether run --label-preset` means. If `follower` is "", followers have no label. */}}
{{- define "bellwether.presets" -}}
bellwether: {key: bellwether.dev/role, leader: leader, follower: follower}
leader-labeler: {key: is-leader, leader: "true", follower: "false"}
leader-elector: {key: role, leader: leader, follower: follower}
patroni: {key: role, leader: primary, follower: replica}
spilo: {key: spilo-role, leader: master, follower: replica}
vault: {key: vault-active, leader: "true", follower: "false"}
{{- end }}

{{/*
Whether the cluster has a kind. Helm knows the cluster's kinds only when it talks to one; its list then has the Pod, too.
`helm template` has no such list, so the version decides: `since` is the first Kubernetes with the kind. Takes: root, kind, since.
*/}}
{{- define "bellwether.has" -}}
{{- $versions := .root.Capabilities.APIVersions -}}
{{- if or ($versions.Has .kind) (and (not ($versions.Has "v1/Pod")) (semverCompare (printf ">=%s-0" .since) .root.Capabilities.KubeVersion.Version)) -}}
true
{{- end -}}
{{- end }}
