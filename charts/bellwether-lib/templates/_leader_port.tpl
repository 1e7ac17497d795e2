{{/*
The settings of the leader port, as YAML for fromYaml. Empty if it is off.

`routes` is whether the leader's Service sends to it. `forward` is the application's port: 0 if the values do not name it, and with
election.neverLead. `resigns` is whether a leader resigns when its pod's end begins.
*/}}
{{- define "bellwether.leaderPort" -}}
{{- $values := .config.leaderPort | default dict -}}
{{- if $values.enabled -}}
{{- $service := .config.service.leader -}}
{{- $target := "" -}}
{{- if eq (len $service.ports) 1 -}}
  {{- $target = (first $service.ports).targetPort | default (first $service.ports).port -}}
{{- end -}}
port: {{ $values.port | int }}
protocol: {{ $values.protocol }}
forward: {{ .config.election.neverLead | ternary 0 ($values.forward | default (kindIs "string" $target | ternary 0 $target)) | int }}
resigns: {{ and $values.resignOnStop (not .config.election.neverLead) }}
routes: {{ and $values.service $service.enabled (not (empty $service.ports)) }}
{{- end -}}
{{- end }}

{{/*
Before Kubernetes 1.33 a Service does not find the named port of a native sidecar. It then needs the port's number, and this label to
leave out the pods that do not have the port. Empty where the name works. Takes a list of the root and the settings.
*/}}
{{- define "bellwether.leaderPortLabel" -}}
{{- $settings := index . 1 -}}
{{- if and $settings.leaderPort $settings.native (semverCompare "<1.33-0" (index . 0).Capabilities.KubeVersion.Version) -}}
bellwether.dev/leader-port: {{ int $settings.leaderPort.port | quote }}
{{- end -}}
{{- end }}

{{- define "bellwether.leaderPortFaults" -}}
{{- $config := (index . 0).config -}}
{{- $settings := index . 1 -}}
{{- $faults := list -}}
{{- with $settings.leaderPort -}}
  {{- $port := int .port -}}
  {{- $forward := int .forward -}}
  {{- $ports := $config.service.leader.ports -}}
  {{- $sidecars := append (toStrings $settings.apiPorts) (int $config.telemetry.port | toString) -}}
  {{- if eq $settings.lock "queue" -}}
    {{- $faults = append $faults "leaderPort.enabled is true, but lock.kind is queue, which cannot store the leader's address: set leaderPort.enabled to false, or use another lock" -}}
  {{- end -}}
  {{- if has (toString $port) $sidecars -}}
    {{- $faults = append $faults (printf "leaderPort.port is %d, which http.listen or telemetry.port uses: use another port" $port) -}}
  {{- end -}}
  {{- if and $config.election.neverLead $config.leaderPort.forward -}}
    {{- $faults = append $faults "leaderPort.forward and election.neverLead are both set, but a sidecar that never leads passes nothing to its own application: remove one of them" -}}
  {{- end -}}
  {{- if has (toString $forward) (append $sidecars (toString $port)) -}}
    {{- $faults = append $faults (printf "the leader port would pass connections to port %d, which is a port of the sidecar: set leaderPort.forward to the application's port, or change the sidecar's" $forward) -}}
  {{- end -}}
  {{- if and .routes (gt (len $ports) 1) -}}
    {{- $faults = append $faults (printf "the leader's Service has %d ports, but the leader port passes connections to one: name only that one in service.leader.ports, or set leaderPort.service to false" (len $ports)) -}}
  {{- else if not (or $forward $config.election.neverLead) -}}
    {{- $faults = append $faults "leaderPort.enabled is true, but the application's port is not known: set leaderPort.forward to its number" -}}
  {{- else if .routes -}}
    {{- $only := first $ports -}}
    {{- if ne ($only.protocol | default "TCP") "TCP" -}}
      {{- $faults = append $faults (printf "service.leader.ports has the protocol %s, but the leader port passes only TCP: set leaderPort.service to false" $only.protocol) -}}
    {{- end -}}
    {{- if and $forward $only.targetPort (not (kindIs "string" $only.targetPort)) (ne (int $only.targetPort) $forward) -}}
      {{- $faults = append $faults (printf "leaderPort.forward is %d, but the leader's Service is for port %d of the application: remove leaderPort.forward, or change service.leader.ports" $forward (int $only.targetPort)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}
