{{- include "bellwether.app.completeValues" . -}}
{{- if .Values.metrics.prometheusRule.enabled -}}
{{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ -}}
{{- if eq .Values.workload.kind "None" -}}
  {{- /* Such an election is usually named after its workload. With a wider scope, the release may exist only for its alerts. */ -}}
  {{- $_ := set $bellwether "workloadName" .Values.election.name -}}
  {{- $_ := set $bellwether "withoutPods" (has .Values.metrics.prometheusRule.scope (list "namespace" "all")) -}}
{{- else -}}
  {{- $_ := set $bellwether "withoutPods" (eq (toString .Values.replicas) "0") -}}
{{- end -}}
{{- include "bellwether.prometheusRule" (set $bellwether "objectName" $bellwether.name) -}}
{{- end }}
