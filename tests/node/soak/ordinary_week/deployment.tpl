apiVersion: apps/v1
kind: Deployment
metadata:
  name: demo-bellwether
  labels: {app.kubernetes.io/instance: demo}
spec:
  replicas: 3
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
      annotations: {{ toJson (default dict .Values.podAnnotations) }}
    spec:
      securityContext: {{ toJson (merge (dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault")) .Values.podSecurityContext) }}
      volumes: {{ toJson .Values.volumes }}
      containers:
        - {{- toYaml (first .Values.containers) | nindent 10 }}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
