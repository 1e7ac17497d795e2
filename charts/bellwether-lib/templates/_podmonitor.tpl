{{- define "bellwether.podMonitor" -}}
{{- include "bellwether.checkArguments" . -}}
{{- $monitor := .config.metrics.podMonitor -}}
{{- if $monitor.enabled -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $settings.name | quote }}
  namespace: {{ $settings.namespace | quote }}
  labels:
    {{- mergeOverwrite (include "bellwether.labels" . | fromYaml) ($monitor.labels | default dict) | toYaml | nindent 4 }}
  {{- with $monitor.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector:
    matchLabels:
      {{ $settings.electionKey | quote }}: {{ $settings.election | quote }}
  namespaceSelector:
    matchNames: [{{ $settings.namespace | quote }}]
  podMetricsEndpoints:
    - port: telemetry
      path: /metrics
      {{- with $monitor.interval }}
      interval: {{ . }}
      {{- end }}
      {{- with $monitor.scrapeTimeout }}
      scrapeTimeout: {{ . }}
      {{- end }}
      {{- with $monitor.relabelings }}
      relabelings:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $monitor.metricRelabelings }}
      metricRelabelings:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end -}}
{{- end }}
