{{- include "bellwether.app.completeValues" . -}}
{{- if eq (include "bellwether.app.onTrial" .) "true" -}}
{{- $trial := .Values.etcd.trial -}}
{{- $name := include "bellwether.app.trialName" . -}}
{{- $hasVolume := not (empty (include "bellwether.app.trialHasVolume" .)) -}}
{{- $words := "One etcd member, only for trying things out: no replication, no TLS, no password. For any other use set etcd.endpoints." -}}
{{- $strategy := dict "type" "OnDelete" "rollingUpdate" nil -}}
{{- $token := printf "--initial-cluster-token=%s.%s.svc-$(%s_SERVICE_HOST)" $name .Release.Namespace (upper $name | replace "-" "_") -}}
{{- if .Release.IsUpgrade -}}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
    {{- /* With another token, the next pod would have another cluster id, and the sidecars would not mark its empty store. */ -}}
    {{- range (first .spec.template.spec.containers).args -}}
      {{- if hasPrefix "--initial-cluster-token=" . -}}
        {{- $token = . -}}
      {{- end -}}
    {{- end -}}
    {{- /* The API server would refuse this, too, but with a less clear message and after half of the upgrade. */ -}}
    {{- if ne $hasVolume (not (empty .spec.volumeClaimTemplates)) -}}
      {{- fail (printf "\n\netcd.trial.persistence.enabled cannot change to %t while the StatefulSet %s exists, because Kubernetes does not change its volume claims. To keep it, add --set %setcd.trial.persistence.enabled=%t\nTo change it, stop all pods, delete the StatefulSet, and upgrade with a higher election.epoch. \"The trial etcd\" in docs/kubernetes.md has the commands.\n" $hasVolume $name (include "bellwether.app.valuePrefix" $) (not $hasVolume)) -}}
    {{- end -}}
    {{- /*
    A StatefulSet that was created with RollingUpdate keeps it. A server-side apply cannot remove `rollingUpdate`, and no other
    type allows that field.
    */ -}}
    {{- if .spec.updateStrategy.rollingUpdate -}}
      {{- /* A partition of 1 keeps the only pod from being replaced. A pod that has not started yet has no store to lose. */ -}}
      {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-0" $name) -}}
      {{- $partition := eq (dig "status" "phase" "Pending" $pod) "Pending" | ternary 0 1 -}}
      {{- $strategy = dict "type" "RollingUpdate" "rollingUpdate" (dict "partition" $partition) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- /*
The image runs as root unless an id is set. The file system of a volume claim belongs to root until the kubelet gives it to
fsGroup.
*/ -}}
{{- $security := dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "bellwether.app.componentLabels" (list . "etcd-trial") | nindent 4 }}
  annotations:
    bellwether.dev/trial: {{ $words | quote }}
spec:
  selector:
    {{- include "bellwether.app.selectorLabels" (list . "etcd-trial") | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client, protocol: TCP}
---
apiVersion: apps/v1
# A StatefulSet, because it never runs two pods with the same name.
kind: StatefulSet
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "bellwether.app.componentLabels" (list . "etcd-trial") | nindent 4 }}
  annotations:
    bellwether.dev/trial: {{ $words | quote }}
spec:
  replicas: 1
  serviceName: {{ $name | quote }}
  # An upgrade of the chart must not replace the pod. Without a volume claim the store would be lost, and no replica would lead.
  updateStrategy:
    {{- toYaml $strategy | nindent 4 }}
  selector:
    matchLabels:
      {{- include "bellwether.app.selectorLabels" (list . "etcd-trial") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "bellwether.app.selectorLabels" (list . "etcd-trial") | nindent 8 }}
        {{- with .Values.commonLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        bellwether.dev/trial: {{ $words | quote }}
    spec:
      automountServiceAccountToken: false
      # For the Service's address in the cluster token.
      enableServiceLinks: true
      securityContext:
        {{- include "bellwether.securityContext" (dict "root" . "context" $security "id" 65532) | nindent 8 }}
      {{- with include "bellwether.pullSecrets" (dict "config" .Values) | fromYamlArray }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $trial.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $trial.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: etcd
          {{- $image := deepCopy $trial.image }}
          {{- if and (or $image.registry (include "bellwether.globalRegistry" (dict "config" .Values))) (eq $image.repository "quay.io/coreos/etcd") }}
            {{- $_ := set $image "repository" "coreos/etcd" }}
          {{- end }}
          image: {{ include "bellwether.image" (dict "config" (dict "image" $image "global" .Values.global)) | quote }}
          imagePullPolicy: {{ $trial.image.pullPolicy }}
          command: [/usr/local/bin/etcd]
          args:
            - --name=trial
            # A subfolder, because the root of a volume can contain files of its file system.
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls=http://{{ $trial.listenHost }}:2379
            - --advertise-client-urls=http://{{ $name }}.{{ .Release.Namespace }}.svc:2379
            - --listen-metrics-urls=http://{{ $trial.listenHost }}:2381
            # There are never any peers.
            - --listen-peer-urls=http://localhost:2380
            - --initial-advertise-peer-urls=http://localhost:2380
            - --initial-cluster=trial=http://localhost:2380
            # The token decides the cluster id. The Service's address outlives this pod, so sidecars notice that the next one has lost the
            # store. A new installation gets another address, so the ending sidecars of the one before do not mark its store as wiped.
            - {{ $token }}
            - --auto-compaction-mode=periodic
            - --auto-compaction-retention=1h
          ports:
            - {name: client, containerPort: 2379, protocol: TCP}
            - {name: metrics, containerPort: 2381, protocol: TCP}
          startupProbe:
            httpGet: {path: "/health?serializable=true", port: metrics}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 120
          readinessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            # Serializable, so that a slow disk does not cause a restart.
            httpGet: {path: "/health?serializable=true", port: metrics}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            {{- toYaml $trial.resources | nindent 12 }}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - name: data
              mountPath: /var/lib/etcd
      {{- if not $hasVolume }}
      {{- /* This volume is the store, so it is right that it keeps the cluster autoscaler from removing the node. */}}
      volumes:
        - name: data
          emptyDir:
            sizeLimit: {{ $trial.persistence.size }}
      {{- end }}
  {{- if $hasVolume }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $trial.persistence.storageClassName }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $trial.persistence.size }}
  {{- end }}
{{- /* Replicas on the node's network connect from the node's address, which no selector matches. */}}
{{- if not .Values.hostNetwork }}
---
# The member has no password, so whoever can connect to it can change the leader.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "bellwether.app.componentLabels" (list . "etcd-trial") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "bellwether.app.selectorLabels" (list . "etcd-trial") | nindent 6 }}
  {{- if .Values.networkPolicy.enabled }}
  # There is no rule for egress, so all of it is refused: the member has no peers, and connects to nothing.
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {protocol: TCP, port: 2379}
      from:
        {{- range $component := list "replica" "test" }}
        - podSelector:
            matchLabels:
              {{- include "bellwether.app.selectorLabels" (list $ $component) | nindent 14 }}
        {{- end }}
  {{- else }}
  policyTypes: [Ingress]
  # All pods of this namespace. The rule names no port, because the proxy of a service mesh may use another one.
  ingress:
    - from:
        - podSelector: {}
  {{- end }}
{{- end }}
{{- end }}
