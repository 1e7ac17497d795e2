{{- include "bellwether.app.completeValues" . -}}
{{- if and (eq .Values.workload.kind "StatefulSet") .Values.service.headless.enabled -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "bellwether.app.headlessName" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "bellwether.app.componentLabels" (list . "replica") | nindent 4 }}
  {{- with .Values.service.headless.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  clusterIP: None
  publishNotReadyAddresses: {{ .Values.service.headless.publishNotReadyAddresses }}
  selector:
    {{- include "bellwether.app.selectorLabels" (list . "replica") | nindent 4 }}
  {{- with include "bellwether.servicePorts" .Values.containers | fromYamlArray }}
  ports:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
