{{- include "bellwether.app.completeValues" . -}}
{{- if and .Values.podDisruptionBudget.enabled (ne .Values.workload.kind "None") -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "bellwether.app.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "bellwether.app.componentLabels" (list . "replica") | nindent 4 }}
spec:
  {{- if not (kindIs "string" .Values.podDisruptionBudget.minAvailable | and (empty .Values.podDisruptionBudget.minAvailable)) }}
  minAvailable: {{ .Values.podDisruptionBudget.minAvailable }}
  {{- else }}
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  {{- end }}
  {{- if semverCompare ">=1.27-0" .Capabilities.KubeVersion.Version }}
  # A pod that is not healthy does not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      {{- include "bellwether.app.selectorLabels" (list . "replica") | nindent 6 }}
{{- end }}
