{{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ -}}
{{- include "bellwether.app.checkUpgrade" $bellwether -}}
{{- $workload := .Values.workload -}}
{{- if ne $workload.kind "None" -}}
apiVersion: apps/v1
kind: {{ $workload.kind }}
metadata:
  name: {{ include "bellwether.app.fullname" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "bellwether.app.componentLabels" (list . "replica") | nindent 4 }}
  {{- with $workload.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if not (kindIs "invalid" .Values.replicas) }}
  replicas: {{ int .Values.replicas }}
  {{- end }}
  minReadySeconds: {{ int $workload.minReadySeconds }}
  revisionHistoryLimit: {{ int $workload.revisionHistoryLimit }}
  selector:
    matchLabels:
      {{- include "bellwether.app.selectorLabels" (list . "replica") | nindent 6 }}
  {{- if eq $workload.kind "Deployment" }}
  strategy:
    {{- if $workload.strategy }}
    {{- toYaml $workload.strategy | nindent 4 }}
    {{- else }}
    type: RollingUpdate
    {{- if .Values.hostNetwork }}
    # On the node's network, the ports are free for a new pod only after the old one has ended.
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
    {{- else }}
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
    {{- end }}
    {{- end }}
  {{- else }}
  serviceName: {{ include "bellwether.app.headlessName" . | quote }}
  podManagementPolicy: {{ $workload.podManagementPolicy }}
  updateStrategy:
    {{- $workload.strategy | default (dict "type" "RollingUpdate") | toYaml | nindent 4 }}
  {{- with $workload.persistentVolumeClaimRetentionPolicy }}
  persistentVolumeClaimRetentionPolicy:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $workload.volumeClaimTemplates }}
  volumeClaimTemplates:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  template:
    metadata:
      labels:
        # No version labels. Otherwise every new version of the chart would replace all pods, and so the leader.
        {{- include "bellwether.app.selectorLabels" (list . "replica") | nindent 8 }}
        {{- include "bellwether.podLabels" $bellwether | nindent 8 }}
        {{- with mergeOverwrite (dict) .Values.commonLabels .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- $annotations := merge (dict) .Values.podAnnotations (include "bellwether.podAnnotations" $bellwether | fromYaml) }}
      {{- with include "bellwether.withEvictableBinary" (list $bellwether $annotations) | fromYaml }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- $podSpec := include "bellwether.podSpec" $bellwether }}
      {{- range $field, $_ := pick .Values.extraPodSpec "automountServiceAccountToken" "enableServiceLinks" }}
        {{- $podSpec = omit (fromYaml $podSpec) $field | toYaml }}
      {{- end }}
      {{- $podSpec | nindent 6 }}
      securityContext:
        {{- include "bellwether.app.podSecurityContext" . | nindent 8 }}
      {{- if .Values.hostNetwork }}
      hostNetwork: true
      {{- end }}
      dnsPolicy: {{ .Values.dnsPolicy | default (ternary "ClusterFirstWithHostNet" "ClusterFirst" .Values.hostNetwork) }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- include "bellwether.affinity" (set $bellwether "affinity" (include "bellwether.app.affinity" . | fromYaml)) | nindent 8 }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- include "bellwether.app.topologySpreadConstraints" . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.runtimeClassName }}
      runtimeClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.extraPodSpec }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- $sidecar := include "bellwether.initContainers" $bellwether }}
      {{- if or .Values.initContainers $sidecar }}
      initContainers:
        {{- with .Values.initContainers }}
        {{- include "bellwether.app.completedContainers" (list $ .) | nindent 8 }}
        {{- end }}
        {{- with $sidecar }}
        {{- if not (include "bellwether.execName" $bellwether) }}
        # The last one: it starts after the application's init containers have ended, and the application starts when it listens.
        {{- end }}
        {{- . | nindent 8 }}
        {{- end }}
      {{- end }}
      containers:
        {{- $containers := include "bellwether.app.completedContainers" (list . .Values.containers) | fromYamlArray }}
        {{- include "bellwether.wrappedContainers" (list $bellwether $containers) | nindent 8 }}
        {{- with include "bellwether.containers" $bellwether }}
        {{- . | nindent 8 }}
        {{- end }}
      {{- $volumes := include "bellwether.volumes" $bellwether }}
      {{- if or .Values.volumes $volumes }}
      volumes:
        {{- with $volumes }}
        {{- . | trim | nindent 8 }}
        {{- end }}
        {{- with .Values.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
{{- end }}
