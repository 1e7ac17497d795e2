{{/* For NOTES.txt: a warning if the values ask for monitoring, and no rule of the NetworkPolicy opens the metrics' port. Takes the root. */}}
{{- define "bellwether.app.scrapeWarning" -}}
{{- $metrics := .Values.metrics -}}
{{- $policy := .Values.networkPolicy -}}
{{- $port := int .Values.telemetry.port -}}
{{- $monitored := or $metrics.podMonitor.enabled $metrics.scrapeAnnotations $metrics.prometheusRule.enabled -}}
{{- $open := or (not $policy.enabled) $policy.telemetryFrom -}}
{{- range $policy.extraIngress -}}
  {{- range .ports -}}
    {{- $inRange := and (le (int .port) $port) (le $port (int (.endPort | default .port))) -}}
    {{- if and (eq (.protocol | default "TCP") "TCP") (or (empty .port) (eq (toString .port) "telemetry") $inRange) -}}
      {{- $open = true -}}
    {{- end -}}
  {{- else -}}
    {{- $open = true -}}
  {{- end -}}
{{- end -}}
{{- if and $monitored (not $open) }}

WARNING: networkPolicy.telemetryFrom is empty, so the NetworkPolicy keeps Prometheus from scraping the sidecars on port {{ $port }}.
  Without their metrics, no alert can report a missing leader. For a Prometheus in the namespace "monitoring", add these values:
    networkPolicy: {telemetryFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]}
{{- end }}
{{- end }}
