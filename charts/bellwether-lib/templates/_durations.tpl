{{/* "1m30s" as 90000. Takes: text, default (milliseconds; for an empty text). */}}
{{- define "bellwether.milliseconds" -}}
{{- if empty .text -}}
  {{- .default -}}
{{- else -}}
  {{- $units := dict "h" 3600000 "m" 60000 "s" 1000 "ms" 1 -}}
  {{- $total := int64 0 -}}
  {{- range regexFindAll "[0-9]+(ms|h|m|s)" .text -1 -}}
    {{- $number := regexFind "^[0-9]+" . -}}
    {{- $total = add $total (mul (int64 $number) (int64 (get $units (trimPrefix $number .)))) -}}
  {{- end -}}
  {{- $total -}}
{{- end -}}
{{- end }}

{{/* 2500 as "2s500ms", the way the sidecar writes it. */}}
{{- define "bellwether.span" -}}
{{- $ms := int64 . -}}
{{- $seconds := div $ms 1000 -}}
{{- $rest := mod $ms 1000 -}}
{{- if or $seconds (not $rest) }}{{ $seconds }}s{{ end }}{{ if $rest }}{{ $rest }}ms{{ end -}}
{{- end }}

{{/* All timings in milliseconds, defaults filled in as the sidecar does (crates/types/src/timings/). Takes the values' `timings`. */}}
{{- define "bellwether.timings" -}}
{{- $ttl := include "bellwether.milliseconds" (dict "text" .leaseTtl "default" 15000) | int64 -}}
{{- $failoverTime := include "bellwether.failoverTime" . -}}
{{- $keepalive := empty $failoverTime | ternary (div $ttl 3) (min (div $ttl 3) 10000) -}}
leaseTtl: {{ $ttl }}
failoverTime: {{ include "bellwether.milliseconds" (dict "text" $failoverTime "default" 0) }}
keepaliveInterval: {{ include "bellwether.milliseconds" (dict "text" .keepaliveInterval "default" $keepalive) }}
attemptTimeout: {{ include "bellwether.milliseconds" (dict "text" .attemptTimeout "default" (min (div $ttl 6) 3000)) }}
safetyMargin: {{ include "bellwether.milliseconds" (dict "text" .safetyMargin "default" (max (div $ttl 5) 500)) }}
answerValidity: {{ include "bellwether.milliseconds" (dict "text" .answerValidity "default" 1000) }}
drainTimeout: {{ include "bellwether.milliseconds" (dict "text" .drainTimeout "default" 10000) }}
{{- end }}

{{/* The --stop-timeout of a command in milliseconds. Takes a list of the result of `timings`, and the values' `sidecar`. */}}
{{- define "bellwether.stopTimeout" -}}
{{- $timings := first . -}}
{{- $left := sub $timings.leaseTtl (add $timings.keepaliveInterval (mul 2 $timings.attemptTimeout) $timings.safetyMargin) -}}
{{- with $timings.failoverTime }}{{ $left = min $left (div . 6) }}{{ end -}}
{{- $given := get (include "bellwether.extraSettings" (last .) | fromYaml) "stop-timeout" -}}
{{- include "bellwether.milliseconds" (dict "text" $given "default" (max 100 (min $left 10000))) -}}
{{- end }}
