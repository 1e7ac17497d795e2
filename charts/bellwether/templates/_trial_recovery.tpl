{{/*
The shell commands that bring a leader back after the trial etcd has lost its data. The sidecar puts them into an event. Empty without a
workload, and in a subchart, where the upgrade would replace the parent's release with this chart. Takes the library's arguments.
*/}}
{{- define "bellwether.app.trialRecovery" -}}
{{- $root := .root -}}
{{- if and (ne .config.workload.kind "None") (not (contains "/charts/" $root.Template.BasePath)) -}}
  {{- $settings := include "bellwether.uncheckedSettings" . | fromYaml -}}
  {{- $scale := printf "kubectl -n %s scale %s/%s --replicas=" $settings.namespace (lower .config.workload.kind) $settings.name -}}
  {{- $commands := list
    (print $scale "0")
    (printf "kubectl -n %s wait --for=delete pod -l %s=%s --field-selector status.phase!=Succeeded,status.phase!=Failed --timeout=5m" $settings.namespace $settings.electionKey $settings.election)
    (printf "helm -n %s upgrade %s %s --reuse-values --set election.epoch=%d" $settings.namespace $root.Release.Name (include "bellwether.app.chartArgument" $root) (add1 (int64 .config.election.epoch)))
  -}}
  {{- if kindIs "invalid" .config.replicas -}}
    {{- $commands = append $commands (print $scale "3") -}}
  {{- end -}}
  {{- join " && " $commands -}}
{{- end -}}
{{- end }}

{{/* Names this chart in a command of Helm. Without --version, an upgrade would take the newest chart. */}}
{{- define "bellwether.app.chartArgument" -}}
{{- with include "bellwether.releaseRegistry" . -}}
  oci://{{ . }}/charts/bellwether --version {{ $.Chart.Version }}
{{- else -}}
  charts/bellwether
{{- end -}}
{{- end }}
