# The values that only this chart has, and those that differ from the library's. `make generate` merges them with the
# library's values into values.yaml, and values.own.schema.json with the library's schema into values.schema.json.
# A description is the one line with `--`.

# -- Replaces `<chart>` in the full name, `<release>-<chart>`. This also renames the election, unless `election.name` is set
nameOverride: ""
# -- Replaces the full name, after which the chart names its objects. This also renames the election, unless `election.name` is set
# If you change either override later, set `election.name` to the old full name, so that old and new pods stay in one election.
fullnameOverride: ""
# -- Additional labels for every object that the chart creates
commonLabels: {}

workload:
  # -- Workload to create: `Deployment`, `StatefulSet`, or `None` if you add the sidecar to an existing workload
  # With `None`, the release provides the RBAC permissions, the policies and the leader's Service: docs/injection.md. The chart
  # then creates no PodDisruptionBudget, and rejects values that configure its own pods.
  kind: Deployment
  # -- Annotations of the Deployment or StatefulSet
  annotations: {}
  # -- `strategy` of the Deployment, or `updateStrategy` of the StatefulSet. Default: a rolling update of one pod at a time
  # By default, a Deployment starts the new pod first. With `hostNetwork` it removes the old pod first, because that pod occupies the
  # ports.
  strategy: {}
  # -- Seconds for which a new pod must be ready before a rollout counts it as available
  minReadySeconds: 0
  # -- Number of old revisions that the Deployment or StatefulSet keeps for rollbacks
  revisionHistoryLimit: 3
  # -- Whether a StatefulSet starts its pods all at once (`Parallel`) or one after another (`OrderedReady`)
  # The election does not depend on the order, so the pods need not wait for each other.
  podManagementPolicy: Parallel
  # -- Templates of the PersistentVolumeClaims that each pod of a StatefulSet gets
  # Kubernetes cannot change this in an existing StatefulSet, so uninstall the release first.
  volumeClaimTemplates: []
  # -- Whether a StatefulSet keeps its PersistentVolumeClaims when it is deleted (`whenDeleted`) or scaled down (`whenScaled`)
  persistentVolumeClaimRetentionPolicy: {}

injection:
  # -- Inject the sidecar into new pods that have the election's label. Needs `workload.kind: None` and Kubernetes 1.36
  # The chart creates a MutatingAdmissionPolicy for this namespace, so you need permission to create cluster-scoped objects. Kubernetes
  # 1.34 and 1.35 have such policies behind a feature gate.
  enabled: false

# -- Number of replicas. Set it to `null` if an autoscaler manages the number
# A single replica has no standby that could take over. Two are enough for a failover. With three, a standby remains while a node is
# drained.
replicas: 3

# -- Your application's containers, written as in a pod spec. The default is a demo application
# The demo queries its sidecar every second, prints a line whenever the result changes, and serves that line on port 8080.
containers:
  - name: poller
    image: busybox:1.37
    command: [sh, -c]
    args:
      - |
        # Only a 200 means "leader". A 503, a timeout or a refused connection means "not the leader".
        # A handover waits until the last 200 has run out, so `valid_for` asks for no more time than the next step takes.
        cd /dev/shm && echo "$POD_NAME is starting" > index.html
        httpd -f -p 8080 &
        # Close the port first, then let the open requests finish.
        trap "kill $!; sleep 0.2; exit 0" TERM INT
        said=
        while :; do
          if answer=$(timeout 1 wget -q -Y off -O - "$SIDECAR/leader?identity=$POD_NAME&valid_for=100ms" 2>/dev/null); then
            now="$POD_NAME leads, term $(echo "$answer" | sed 's/.*"term":\([0-9]*\).*/\1/')"
          elif answer=$(timeout 1 wget -q -Y off -O - "$SIDECAR/?valid_for=0s" 2>/dev/null); then
            leader=$(echo "$answer" | sed 's/.*"name":"\([^"]*\)".*/\1/')
            now="$POD_NAME stands by, the leader is ${leader:-not known}"
          else
            now="$POD_NAME has no answer from its sidecar"
          fi
          if [ "$now" != "$said" ]; then
            echo "$(date -u +%FT%TZ) $now"
            echo "$now" > new.html && mv new.html index.html
            said=$now
          fi
          sleep 1 & wait $!
        done
    env:
      - name: POD_NAME
        valueFrom: {fieldRef: {fieldPath: metadata.name}}
      - name: SIDECAR
        value: http://localhost:4040
    ports:
      - name: http
        containerPort: 8080
    resources:
      requests: {cpu: 10m, memory: 8Mi}
      limits: {memory: 32Mi}
    securityContext:
      runAsNonRoot: true
      runAsUser: 65534
      runAsGroup: 65534
      readOnlyRootFilesystem: true
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
# -- Your application's init containers. They run before the sidecar starts
initContainers: []
# -- Additional volumes of the pods
volumes: []

# -- Additional labels of the pods
podLabels: {}
# -- Additional annotations of the pods
podAnnotations: {}
# -- Run your containers under the restricted Pod Security Standard. Set it to false if an image runs as root
# Most images run as root, and fail with `CreateContainerConfigError` while this is true. If false, your image and your values decide what
# your containers may do. The sidecar keeps its own strict settings.
restrictContainers: true
# -- Security context of the pods
# Set `fsGroup` only if your own containers need it. The chart omits `runAsNonRoot` with `restrictContainers: false`, and the
# seccomp profile `RuntimeDefault` on OpenShift.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault
# -- Security context for those of your containers that do not set their own. Ignored with `restrictContainers: false`
# Together with `podSecurityContext`, the default meets the restricted Pod Security Standard.
containerSecurityContext:
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
# -- When a container's own `securityContext` gets the fields that the restricted standard requires: `auto`, `always` or `never`
# The fields are `allowPrivilegeEscalation` and `capabilities.drop` of `containerSecurityContext`. `auto` adds them if the namespace's
# label enforces the standard, which `helm template` and Argo CD cannot see: docs/kubernetes-rights.md#pod-security-and-openshift.
# These fields break images that use `sudo` or file capabilities.
completeSecurityContexts: auto
# -- Run the pods on the host network. Each replica then needs its own node, because all replicas use the same ports
# The restricted Pod Security Standard forbids this. The chart places the pods on different nodes, unless you set a `podAntiAffinity`.
# With fewer nodes than replicas, a rolling update never finishes.
hostNetwork: false
# -- DNS policy of the pods. Default: `ClusterFirst`, or `ClusterFirstWithHostNet` with `hostNetwork`
dnsPolicy: ""
# -- Node selector of the pods
nodeSelector: {}
# -- Affinity rules of the pods. The chart adds a preference for different nodes, and for different zones unless you set a `podAntiAffinity`
# With `hostNetwork`, the default anti-affinity also requires different nodes. `podAntiAffinity: null` turns all of these rules off.
affinity: {}
# -- Tolerations of the pods
tolerations: []
# -- Topology spread constraints of the pods, which replace the scheduler's default constraints
# A constraint without a `labelSelector` selects this release's pods. The scheduler skips a node that lacks the topology label of any
# constraint, so add a constraint for zones only if every node has a zone label.
topologySpreadConstraints: []
# -- PriorityClass of the pods
priorityClassName: ""
# -- RuntimeClass of the pods
runtimeClassName: ""
# -- Additional fields for the pod spec, such as `hostAliases`, `dnsConfig` or `automountServiceAccountToken`
# `automountServiceAccountToken: true` gives your containers an API token, which has the sidecar's permissions too. With
# `enableServiceLinks: true`, the sidecar takes the variables of a Service whose name begins with "bellwether" for its settings.
extraPodSpec: {}

podDisruptionBudget:
  # -- Create a PodDisruptionBudget, so that node drains do not evict several replicas at once
  enabled: true

networkPolicy:
  # -- Create NetworkPolicies that allow only DNS, traffic between the sidecars, and what the other `networkPolicy` values permit
  # The policies cover the replicas and the trial etcd, and need a network plugin that enforces them. Kubelets can always connect. Write
  # peers as in the `from` and `to` of a NetworkPolicy: `[{namespaceSelector: {…}}]`.
  enabled: false
  # -- NetworkPolicy peers that may scrape the sidecar's metrics. Default: none
  telemetryFrom: []
  # -- NetworkPolicy peers that may connect to your containers' ports and to `leaderPort.port`. Default: any source
  appFrom: []
  # -- NetworkPolicy peers to which the pods may connect on etcd's ports. Default: any destination, or the trial etcd if it is installed
  # Only the ports in `etcd.endpoints` are allowed, so a Service in front of etcd must have the same `port` and `targetPort`.
  etcdTo: []
  # -- NetworkPolicy peers to which the pods may connect on PostgreSQL's ports. Default: any destination
  postgresTo: []
  # -- PostgreSQL ports to which the pods may connect, in addition to the ports in `postgres.url` or `PGPORT`
  # Add your port if the URL is in a Secret, and the `targetPort` of a Service in front of the database. 6432 is PgBouncer's port.
  postgresPorts: [5432, 6432]
  # -- Addresses at which the pods may reach the Kubernetes API server, as `ipBlock` peers. Default: any destination
  apiServerTo: []
  # -- API server ports to which the pods may connect. List both the `port` and the `targetPort` of the Service `kubernetes`
  apiServerPorts: [443, 6443]
  # -- Additional ingress rules for the pods' NetworkPolicy
  extraIngress: []
  # -- Additional egress rules for the pods' NetworkPolicy, for example for the connections that your application opens
  # Add a rule for DNS if it does not use port 53. OpenShift uses 5353.
  extraEgress: []

etcd:
  # The trial etcd is a single member without TLS or a password, only for trying Bellwether out. No replica leads while its pod is down.
  # A NetworkPolicy admits only the pods of its namespace, except with `hostNetwork`.
  trial:
    # -- Install a single-member trial etcd if the store is etcd and `etcd.endpoints` is empty. Do not use it in production
    enabled: false
    image:
      # -- Registry of the trial etcd's image. Default: `global.imageRegistry`, else the registry in `etcd.trial.image.repository`
      registry: ""
      # -- Repository of the trial etcd's image
      # The default includes a registry, which `registry` replaces.
      repository: quay.io/coreos/etcd
      # -- Tag of the trial etcd's image. Use at least 3.5.32, or at least 3.6.12 in the 3.6 series
      tag: v3.5.32
      # -- Digest of the trial etcd's image (`sha256:…`). Overrides the tag
      digest: ""
      # -- Pull policy of the trial etcd's image: `Always`, `IfNotPresent` or `Never`
      pullPolicy: IfNotPresent
    persistence:
      # -- Keep the trial etcd's data in a PersistentVolumeClaim. If false, the data is lost with etcd's pod. Default: `true`
      # To change this after installation, you must stop all pods: docs/kubernetes.md#the-trial-etcd.
      enabled: null
      # -- Size of the trial etcd's PersistentVolumeClaim, or of its emptyDir without persistence
      # Kubernetes cannot change the size or the class of the claim in an existing StatefulSet, so uninstall the release first.
      size: 1Gi
      # -- StorageClass of the trial etcd's volume. Default: the cluster's default StorageClass
      # In kind, minikube and k3s, the volume is tied to one node. If you drain that node, nobody leads until you uncordon it.
      storageClassName: ""
    # -- IP address on which the trial etcd listens. With `0.0.0.0`, etcd accepts IPv6 connections too
    listenHost: 0.0.0.0
    # -- Resource requests and limits of the trial etcd
    resources:
      requests:
        cpu: 50m
        memory: 64Mi
      limits:
        memory: 256Mi
    # -- Node selector of the trial etcd's pod
    nodeSelector: {}
    # -- Tolerations of the trial etcd's pod
    tolerations: []

service:
  # Only a StatefulSet gets a headless Service.
  headless:
    # -- Create a headless Service for a StatefulSet, which gives each pod its own DNS name
    enabled: true
    # -- Name of the StatefulSet's headless Service. If you disable that Service, name an existing one. Default: `<full name>-pods`
    # Kubernetes cannot change this in an existing StatefulSet, so uninstall the release first.
    name: ""
    # -- Publish DNS records for pods that are not ready too, so that the pods can find each other while they start
    publishNotReadyAddresses: true
    # -- Annotations of the headless Service
    annotations: {}
