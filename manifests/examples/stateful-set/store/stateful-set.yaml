apiVersion: v1
kind: ServiceAccount
metadata:
  name: store
automountServiceAccountToken: false
---
# Gives each pod its own DNS name: store-0.store.
apiVersion: v1
kind: Service
metadata:
  name: store
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: store
  ports:
    - {name: http, port: 8080, targetPort: http, protocol: TCP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: store
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: store
---
# Without anything for the sidecar, except the lines that ask whether this replica leads.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: store
spec:
  serviceName: store
  replicas: 3
  # The election does not depend on the order of the pods.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: store
  template:
    metadata:
      labels:
        app.kubernetes.io/name: store
    spec:
      serviceAccountName: store
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        # The volume belongs to root until the kubelet changes its group to this one.
        fsGroup: 65534
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # The sidecar starts after this init container, and before the containers.
      initContainers:
        - name: prepare
          image: busybox:1.37
          command: [sh, -c, 'cd /data && touch journal && echo "$POD_NAME has not been asked yet" >index.html']
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          resources:
            requests: {cpu: 10m, memory: 8Mi}
            limits: {memory: 32Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
      containers:
        - name: store
          image: busybox:1.37
          command: [sh, -c]
          args:
            - |
              # The leader writes each line with its term into its journal. A reader uses the journal with the highest term.
              # The store always asks its sidecar before it writes, because the Service only routes and can be out of date.
              trap 'exit 0' TERM INT
              cd /data && httpd -p 8080
              while :; do
                if answer=$(wget -q -Y off -T 1 -O - "http://localhost:4040/leader?identity=$POD_NAME&valid_for=100ms" 2>/dev/null); then
                  term=$(echo "$answer" | sed 's/.*"term":\([0-9]*\).*/\1/')
                  echo "$term $(date -u +%FT%TZ)" >>journal
                  said="$POD_NAME writes, in term $term"
                else
                  said="$POD_NAME does not write"
                fi
                echo "$said" >new.html && mv new.html index.html
                sleep 2 & wait $!
              done
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: http, containerPort: 8080, protocol: TCP}
          # Checks that the store serves, not that it leads: otherwise only one pod would ever be ready.
          readinessProbe:
            httpGet: {path: /index.html, port: http}
            periodSeconds: 5
          resources:
            requests: {cpu: 10m, memory: 8Mi}
            limits: {memory: 32Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 1Gi
