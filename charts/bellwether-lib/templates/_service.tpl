{{- define "bellwether.leaderServiceName" -}}
{{- .config.service.leader.name | default (printf "%s-leader" (include "bellwether.name" . | trunc 56 | trimSuffix "-")) -}}
{{- end }}

{{/*
The TCP ports of the containers, as a Service has them. Containers may repeat a name or a number, but a Service may not. A name as the
target means the first port with that name. Takes the containers.
*/}}
{{- define "bellwether.servicePorts" -}}
{{- $ports := list -}}
{{- $names := list -}}
{{- $numbers := list -}}
{{- range . -}}
  {{- range .ports -}}
    {{- if eq (.protocol | default "TCP") "TCP" -}}
      {{- $number := int .containerPort -}}
      {{- $port := dict "name" .name "port" $number "targetPort" .name "protocol" "TCP" -}}
      {{- if or (not .name) (has .name $names) -}}
        {{- $_ := set (set $port "name" (printf "%s-%d" (.name | default "port") $number)) "targetPort" $number -}}
      {{- end -}}
      {{- if not (has $number $numbers) }}{{ $ports = append $ports $port }}{{ end -}}
      {{- $names = append $names $port.name -}}
      {{- $numbers = append $numbers $number -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $ports -}}
{{- end }}

{{/*
Completes the ports of the leader's Service in place, from the pod's containers. The leader port needs the number of a named target port.
It passes connections to one port, so `leaderPort.forward` chooses among several. Takes a list of the values and the containers.
*/}}
{{- define "bellwether.completeServicePorts" -}}
{{- $service := (first .).service.leader -}}
{{- $leaderPort := (first .).leaderPort -}}
{{- $declared := include "bellwether.servicePorts" (last .) | fromYamlArray -}}
{{- if not $service.ports -}}
  {{- $_ := set $service "ports" $declared -}}
  {{- range $declared -}}
    {{- if and $leaderPort.enabled $leaderPort.service (eq (int .port) (int $leaderPort.forward)) -}}
      {{- $_ := set $service "ports" (list .) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range $port := $leaderPort.enabled | ternary $service.ports list -}}
  {{- range last $ -}}
    {{- range .ports -}}
      {{- if and .name (eq .name (toString $port.targetPort)) -}}
        {{- $_ := set $port "targetPort" (int .containerPort) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{- define "bellwether.hasLeaderService" -}}
{{- $routes := (include "bellwether.leaderPort" . | fromYaml).routes -}}
{{- if and (or .config.label.enabled $routes) .config.service.leader.enabled .config.service.leader.ports }}true{{ end -}}
{{- end }}

{{/* The leader's Service. Empty if it is off or has no ports, and if it can use neither the label nor the leader port. */}}
{{- define "bellwether.leaderService" -}}
{{- include "bellwether.checkArguments" . -}}
{{- $service := .config.service.leader -}}
{{- if include "bellwether.hasLeaderService" . -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- $selector := printf "%s: %s" (quote $settings.key) (quote $settings.leader) -}}
{{- $ports := $service.ports -}}
{{- if $settings.leaderPort.routes -}}
{{- $selector = include "bellwether.leaderPortLabel" (list .root $settings) -}}
{{- $target := empty $selector | ternary "leader-port" (int $settings.leaderPort.port) -}}
{{- $ports = list (set (deepCopy (first $ports)) "targetPort" $target) -}}
# Routes to every replica that has the leader port. Its sidecar passes the connection to the application of the leader.
# It does not stop a former leader from acting.
{{- else -}}
# Routes to the pod with the leader's label. It does not stop a former leader from acting.
#  * A lost node cannot remove the label from its pod. The next leader removes it as soon as it leads. If it cannot,
#    or if no replica can lead, the endpoint stays until Kubernetes marks the node as lost: 40 to 50 s.
#  * Established connections are not cut when the label moves to another pod.
#  * While no replica leads, no pod has the label: connections are refused, or time out.
#  * A leader's pod that is ending is not ready, but leads until its application has ended. publishNotReadyAddresses is not set for this,
#    because the Service would also keep the pod of a lost node, and one that fails its probe.
{{- end }}
# So the application behind this Service must ask its own sidecar, and check the term where it matters.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "bellwether.leaderServiceName" . | quote }}
  namespace: {{ $settings.namespace | quote }}
  labels:
    {{- mergeOverwrite (include "bellwether.labels" . | fromYaml) ($service.labels | default dict) | toYaml | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- /* A field of extraSpec replaces the chart's. Flux and Kustomize refuse a map that has a key twice. */}}
  {{- $extra := $service.extraSpec | default dict }}
  {{- if not (hasKey $extra "type") }}
  type: {{ $service.type }}
  {{- end }}
  {{- if not (hasKey $extra "selector") }}
  selector:
    {{ $settings.electionKey | quote }}: {{ $settings.election | quote }}
    {{- with $selector }}
    {{ . }}
    {{- end }}
  {{- end }}
  {{- if not (hasKey $extra "ports") }}
  ports:
    {{- toYaml $ports | nindent 4 }}
  {{- end }}
  {{- with $extra }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}
{{- end }}

{{- define "bellwether.serviceFaults" -}}
{{- $arguments := index . 0 -}}
{{- if include "bellwether.hasLeaderService" $arguments -}}
  {{- $name := include "bellwether.leaderServiceName" $arguments -}}
  {{- include "bellwether.serviceNameFaults" (list $arguments.root $name "service.leader.name") -}}
{{- end -}}
{{- end }}

{{/*
A Service has stricter rules for its name than a release. The API server would refuse it, too, but after half of the installation.
Takes a list of the root, the name, and the values that change it.
*/}}
{{- define "bellwether.serviceNameFaults" -}}
{{- $root := index . 0 -}}
{{- $name := index . 1 -}}
{{- $rule := "" -}}
{{- if not (regexMatch "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$" $name) -}}
  {{- $rule = "it may have only lower-case letters, digits and \"-\"" -}}
{{- else if and (regexMatch "^[0-9]" $name) (semverCompare "<1.36-0" $root.Capabilities.KubeVersion.Version) -}}
  {{- /* If the Service exists, a feature gate allows its name. */ -}}
  {{- if not (lookup "v1" "Service" $root.Release.Namespace $name) -}}
    {{- $rule = "before Kubernetes 1.36 it must start with a letter" -}}
  {{- end -}}
{{- end -}}
{{- with $rule -}}
  {{- list (printf "%q is not a valid name for a Service, because %s: use another name for the release, or set %s" $name . (index $ 2)) | toYaml -}}
{{- end -}}
{{- end }}
