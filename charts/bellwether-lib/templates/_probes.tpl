{{/*
The startup probe. Without a handler in the values it is a command, because a service mesh sends the kubelet's requests to its proxy,
which may start only after this probe has succeeded. The command is not in values.yaml: Helm would merge it with a user's handler,
and Kubernetes refuses a probe with two.
*/}}
{{- define "bellwether.startupProbe" -}}
{{- $probe := deepCopy (.config.sidecar.startupProbe | default dict) -}}
{{- if hasKey $probe "httpGet" -}}
  {{- $_ := set $probe "httpGet" (merge (dict) $probe.httpGet (dict "path" "/readyz" "port" "telemetry")) -}}
{{- else if and $probe (not (or $probe.exec $probe.tcpSocket $probe.grpc)) -}}
  {{- /* Every pod has 127.0.0.1, also with IPv6 only. Not every pod has ::1. */ -}}
  {{- $address := printf "%s:%d" (.config.telemetry.host | replace "[::]" "127.0.0.1") (int .config.telemetry.port) -}}
  {{- $_ := set $probe "exec" (dict "command" (list "/bellwether" "probe" "readyz" (printf "--telemetry=%s" $address))) -}}
{{- end -}}
{{- if $probe }}{{ toYaml $probe }}{{ else }}null{{ end -}}
{{- end }}

{{/* Helm merges a user's handler with the default one, and Kubernetes refuses a probe with two. Takes the values under `sidecar`. */}}
{{- define "bellwether.livenessProbe" -}}
{{- if pick (.livenessProbe | default dict) "exec" "tcpSocket" "grpc" | values | compact -}}
  {{- omit .livenessProbe "httpGet" | toYaml -}}
{{- else -}}
  {{- toYaml .livenessProbe -}}
{{- end -}}
{{- end }}

{{/*
The readiness probe, or nothing. It reaches the sidecar in the same way as the liveness probe: where that is not HTTP, the kubelet may be
unable to connect. Takes a list of the values and the settings.
*/}}
{{- define "bellwether.readinessProbe" -}}
{{- $sidecar := (first .).sidecar -}}
{{- $request := (include "bellwether.livenessProbe" $sidecar | fromYaml).httpGet -}}
{{- if and $sidecar.rolloutGate (last .).labelled $request -}}
# It stops a rollout whose pods could not lead. Standbys pass it, too.
httpGet:
  {{- merge (dict "path" "/readyz?gate=rollout") $request | toYaml | nindent 2 }}
# A shorter period records more warnings on terminating pods. A longer one can keep a pod unready after a restart.
periodSeconds: 5
timeoutSeconds: 5
# A sidecar that is slow to respond must not remove a ready application from its Services.
failureThreshold: 1000
{{- end -}}
{{- end }}

{{/* For NOTES.txt. Takes a list of the values and the settings. */}}
{{- define "bellwether.rolloutGateNotes" -}}
{{- if and (first .).sidecar.rolloutGate (not (include "bellwether.readinessProbe" .)) }}

WARNING: nothing stops a rollout whose pods cannot use the store, because the rollout gate needs {{ (last .).labelled | ternary "sidecar.livenessProbe.httpGet" "label.enabled" }}.
  Check for a leader after each upgrade. To accept this and hide the warning, set sidecar.rolloutGate to false.
{{- end -}}
{{- end }}
