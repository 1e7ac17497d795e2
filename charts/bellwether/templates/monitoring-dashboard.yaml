{{- include "bellwether.app.completeValues" . -}}
{{- if .Values.metrics.dashboard.enabled -}}
{{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ -}}
{{- include "bellwether.dashboard" (set $bellwether "objectName" (include "bellwether.app.derivedName" (list . "dashboard" "ConfigMap"))) -}}
{{- end }}
