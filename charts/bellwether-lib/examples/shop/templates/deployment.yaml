{{- $bellwether := dict "root" $ "config" .Values.bellwether "name" (include "shop.fullname" .) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "shop.fullname" . | quote }}
  labels:
    {{- include "shop.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "shop.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "shop.selectorLabels" . | nindent 8 }}
        # The pod's election.
        {{- include "bellwether.podLabels" $bellwether | nindent 8 }}
      {{- with include "bellwether.podAnnotations" $bellwether }}
      annotations:
        {{- . | nindent 8 }}
      {{- end }}
    spec:
      # The service account, without a mounted token, and enough time to release the lock.
      {{- include "bellwether.podSpec" $bellwether | nindent 6 }}
      # Prefers different nodes. To keep rules of your own, pass them as "affinity" in the dict.
      affinity:
        {{- include "bellwether.affinity" $bellwether | nindent 8 }}
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: migrate
          image: {{ .Values.image }}
          args: [migrate]
          securityContext: &restricted
            runAsUser: 1000
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
        # The sidecar, as the last one. Empty before Kubernetes 1.29, where the sidecar is an ordinary container.
        {{- with include "bellwether.initContainers" $bellwether }}
        {{- . | nindent 8 }}
        {{- end }}
      containers:
        - name: shop
          image: {{ .Values.image }}
          env:
            - name: LEADER_URL
              value: http://localhost:4040/leader?valid_for=100ms
          ports:
            - {name: http, containerPort: 8080}
          securityContext: *restricted
        # The sidecar before Kubernetes 1.29. Empty from 1.29 on.
        {{- with include "bellwether.containers" $bellwether }}
        {{- . | nindent 8 }}
        {{- end }}
      # The sidecar's token and etcd's certificates. Add your own volumes below.
      volumes:
        {{- include "bellwether.volumes" $bellwether | trim | nindent 8 }}
