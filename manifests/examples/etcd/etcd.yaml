# yamllint disable-file
# Rendered from charts/bellwether by scripts/render-manifests.sh. Do not edit: change the chart, or that script.
# One etcd member, only for trying things out. It needs a default StorageClass.
---
# The member has no password, so whoever can connect to it can change the leader.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "example-etcd-trial"
  labels:
    app.kubernetes.io/instance: example
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
    app.kubernetes.io/component: etcd-trial
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "bellwether"
      app.kubernetes.io/instance: "example"
      app.kubernetes.io/component: etcd-trial
  policyTypes: [Ingress]
  # All pods of this namespace. The rule names no port, because the proxy of a service mesh may use another one.
  ingress:
    - from:
        - podSelector: {}
---
apiVersion: v1
kind: Service
metadata:
  name: "example-etcd-trial"
  labels:
    app.kubernetes.io/instance: example
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
    app.kubernetes.io/component: etcd-trial
  annotations:
    bellwether.dev/trial: "One etcd member, only for trying things out: no replication, no TLS, no password. For any other use set etcd.endpoints."
spec:
  selector:
    app.kubernetes.io/name: "bellwether"
    app.kubernetes.io/instance: "example"
    app.kubernetes.io/component: etcd-trial
  ports:
    - {name: client, port: 2379, targetPort: client, protocol: TCP}
---
apiVersion: apps/v1
# A StatefulSet, because it never runs two pods with the same name.
kind: StatefulSet
metadata:
  name: "example-etcd-trial"
  labels:
    app.kubernetes.io/instance: example
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
    app.kubernetes.io/component: etcd-trial
  annotations:
    bellwether.dev/trial: "One etcd member, only for trying things out: no replication, no TLS, no password. For any other use set etcd.endpoints."
spec:
  replicas: 1
  serviceName: "example-etcd-trial"
  # An upgrade of the chart must not replace the pod. Without a volume claim the store would be lost, and no replica would lead.
  updateStrategy:
    rollingUpdate: null
    type: OnDelete
  selector:
    matchLabels:
      app.kubernetes.io/name: "bellwether"
      app.kubernetes.io/instance: "example"
      app.kubernetes.io/component: etcd-trial
  template:
    metadata:
      labels:
        app.kubernetes.io/name: "bellwether"
        app.kubernetes.io/instance: "example"
        app.kubernetes.io/component: etcd-trial
      annotations:
        bellwether.dev/trial: "One etcd member, only for trying things out: no replication, no TLS, no password. For any other use set etcd.endpoints."
    spec:
      automountServiceAccountToken: false
      # For the Service's address in the cluster token.
      enableServiceLinks: true
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: etcd
          image: "quay.io/coreos/etcd:v3.5.32"
          imagePullPolicy: IfNotPresent
          command: [/usr/local/bin/etcd]
          args:
            - --name=trial
            # A subfolder, because the root of a volume can contain files of its file system.
            - --data-dir=/var/lib/etcd/data
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://example-etcd-trial:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            # There are never any peers.
            - --listen-peer-urls=http://localhost:2380
            - --initial-advertise-peer-urls=http://localhost:2380
            - --initial-cluster=trial=http://localhost:2380
            # The token decides the cluster id. The Service's address outlives this pod, so sidecars notice that the next one has lost the
            # store. A new installation gets another address, so the ending sidecars of the one before do not mark its store as wiped.
            - --initial-cluster-token=example-etcd-trial-$(EXAMPLE_ETCD_TRIAL_SERVICE_HOST)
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
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - name: data
              mountPath: /var/lib/etcd
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 1Gi
