{{- include "bellwether.app.completeValues" . -}}
{{- if .Values.networkPolicy.enabled -}}
{{- $policy := .Values.networkPolicy -}}
{{- $onTrial := eq (include "bellwether.app.onTrial" .) "true" -}}
{{- $lock := include "bellwether.lockKind" (dict "config" .Values) -}}
{{- $trialPeer := dict "podSelector" (dict "matchLabels" (include "bellwether.app.selectorLabels" (list . "etcd-trial") | fromYaml)) -}}
{{- $ports := list -}}
{{- range .Values.containers -}}
  {{- range .ports -}}
    {{- $ports = append $ports (dict "protocol" (.protocol | default "TCP") "port" (int .containerPort)) -}}
  {{- end -}}
{{- end -}}
{{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ -}}
{{- $settings := include "bellwether.settings" $bellwether | fromYaml -}}
{{- $candidates := dict "podSelector" (dict "matchLabels" (dict $settings.electionKey $settings.election)) -}}
{{- with $settings.leaderPort -}}
  {{- $ports = append $ports (dict "protocol" "TCP" "port" (int .port)) -}}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "bellwether.app.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "bellwether.app.componentLabels" (list . "replica") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "bellwether.app.selectorLabels" (list . "replica") | nindent 6 }}
  policyTypes: [Ingress, Egress]
  {{- /* No empty list: the API server does not store it, so `kubectl diff` would always show a change. */}}
  {{- if or $policy.telemetryFrom $ports $settings.heartbeatPort $policy.extraIngress }}
  ingress:
  {{- end }}
    {{- with $policy.telemetryFrom }}
    - from:
        {{- toYaml . | nindent 8 }}
      ports:
        - {protocol: TCP, port: {{ int $.Values.telemetry.port }}}
    {{- end }}
    {{- with $ports }}
    - ports:
        {{- toYaml . | nindent 8 }}
      {{- with $policy.appFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with $settings.leaderPort }}
    # The other sidecars, while this one leads.
    - ports:
        - {protocol: TCP, port: {{ int .port }}}
      from:
        {{- toYaml (list $candidates) | nindent 8 }}
    {{- end }}
    {{- with include "bellwether.heartbeatRule" (list $settings "from") }}
    {{- . | nindent 4 }}
    {{- end }}
    {{- with $policy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  egress:
    {{- if eq $lock "postgres" }}
    # PostgreSQL
    - ports:
        {{- $given := include "bellwether.settingsOf" (list . (include "bellwether.sidecar" $bellwether | fromYaml)) | fromYaml }}
        {{- $named := (include "bellwether.postgresOf" $given | fromYaml).ports | default list }}
        {{- range concat $policy.postgresPorts $named | toStrings | uniq }}
        - {protocol: TCP, port: {{ . }}}
        {{- end }}
      {{- with $policy.postgresTo }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- else if ne $lock "lease" }}
    # etcd
    {{- $etcdPorts := list }}
    {{- range .Values.etcd.endpoints }}
    {{- $etcdPorts = append $etcdPorts (regexFind "[0-9]+/?$" . | trimSuffix "/" | int) }}
    {{- end }}
    - ports:
        {{- range $etcdPorts | default (list 2379) | uniq }}
        - {protocol: TCP, port: {{ . }}}
        {{- end }}
      {{- with $policy.etcdTo | default (ternary (list $trialPeer) (list) $onTrial) }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- if eq (include "bellwether.hasToken" (dict "config" .Values)) "true" }}
    # The API server: {{ eq $lock "lease" | ternary "the lock, labels and events" ($settings.labelled | ternary "labels and events" "the pod's status") }}.
    - ports:
        {{- range $policy.apiServerPorts }}
        - {protocol: TCP, port: {{ int . }}}
        {{- end }}
      {{- with $policy.apiServerTo }}
      to:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    {{- with $settings.leaderPort }}
    # The leader's sidecar.
    - ports:
        - {protocol: TCP, port: {{ int .port }}}
      to:
        {{- toYaml (list $candidates) | nindent 8 }}
    {{- end }}
    {{- with include "bellwether.heartbeatRule" (list $settings "to") }}
    {{- . | nindent 4 }}
    {{- end }}
    # DNS
    - ports:
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
    {{- with $policy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
