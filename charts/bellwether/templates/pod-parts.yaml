{{- include "bellwether.app.completeValues" . -}}
{{- if eq .Values.workload.kind "None" -}}
{{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ -}}
# What a pod needs for the sidecar. The next upgrade reads here which lock the running pods use.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "bellwether.app.podPartsName" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "bellwether.app.componentLabels" (list . "pod-parts") | nindent 4 }}
data:
  pod.yaml: |
    {{- include "bellwether.app.podParts" $bellwether | nindent 4 }}
{{- end }}
