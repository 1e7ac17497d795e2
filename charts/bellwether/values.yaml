# The chart installs your containers with the sidecar next to them. The sections from `image` on are the sidecar's. The library chart
# bellwether-lib, which adds the sidecar to your own chart, has the same ones.
# `make generate` writes this file from the library's values.yaml and from values.own.yaml.

# -- Replaces the chart's name in the names of objects, and so the election's name. If you change it later, set `election.name` to the
# old full name to keep the election
nameOverride: ""
# -- Replaces the whole name of objects, `<release>-<chart>`, and so the election's name
fullnameOverride: ""
# -- More labels for every object
commonLabels: {}

workload:
  # -- Deployment, StatefulSet or None. With None the release has only the rights, the policies and the leader's Service, for a workload
  # that exists already: docs/add-to-a-workload.md. It has no PodDisruptionBudget, and refuses values for its own pods
  kind: Deployment
  # -- Annotations of the Deployment or StatefulSet
  annotations: {}
  # -- How pods are replaced, as in the Deployment's `strategy` or the StatefulSet's `updateStrategy`. If empty, one after the other: a
  # Deployment starts the new pod first. On the node's network it removes the old pod first, because the ports are in use
  strategy: {}
  # -- Seconds that a new pod must be ready before the next one is replaced
  minReadySeconds: 0
  # -- Number of old ReplicaSets or revisions that are kept for a rollback
  revisionHistoryLimit: 3
  # -- StatefulSet only: Parallel or OrderedReady. The election does not depend on the order, so the pods need not wait for each other
  podManagementPolicy: Parallel
  # -- StatefulSet only: as in a StatefulSet
  volumeClaimTemplates: []
  # -- StatefulSet only: as in a StatefulSet
  persistentVolumeClaimRetentionPolicy: {}

injection:
  # -- With `workload.kind: None`: add the sidecar to each new pod of this namespace that has the election's label. This is a
  # MutatingAdmissionPolicy, which needs Kubernetes 1.36, or 1.34 with its feature gate, and the right to create cluster-scoped objects
  enabled: false

# -- Number of replicas. With two, one stands by. With three, one still stands by while a node is drained. With one, no other replica
# can take over. If null, an autoscaler sets the number
replicas: 3

# -- Your containers, as in a pod. A container without a securityContext gets `containerSecurityContext`. The default is a small program
# for you to replace. It asks its sidecar every second, prints a line per change and serves that line on port 8080
# @default -- a poller, see values.yaml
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
          if answer=$(timeout 1 wget -q -O - "$SIDECAR/leader?identity=$POD_NAME&valid_for=100ms" 2>/dev/null); then
            now="$POD_NAME leads, term $(echo "$answer" | sed 's/.*"term":\([0-9]*\).*/\1/')"
          elif answer=$(timeout 1 wget -q -O - "$SIDECAR/?valid_for=0s" 2>/dev/null); then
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
# -- Your init containers, as in a pod. They run before the sidecar starts
initContainers: []
# -- Volumes of the pod. If one of your containers needs an API token, add a volume for it: the pod's own token is not mounted into your
# containers
volumes: []

# -- Labels of the pods
podLabels: {}
# -- Annotations of the pods
podAnnotations: {}
# -- Limit your containers to what the restricted Pod Security Standard allows. Most images run as root, and Kubernetes refuses those
# with `CreateContainerConfigError`. If false, your image and your values decide what your containers may do. The sidecar keeps its own
# strict settings
restrictContainers: true
# -- Security context of the pod. Set an `fsGroup` if your containers need it: the sidecar does not. `runAsNonRoot` is omitted with
# `restrictContainers: false`
podSecurityContext:
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault
# -- Security context of each of your containers that has none. Together with the pod's it meets the restricted standard. Not used with
# `restrictContainers: false`
containerSecurityContext:
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
# -- Use the node's network. The restricted standard refuses this. Two pods with the same ports cannot share a node, so the chart places
# them on different nodes, unless you set a `podAntiAffinity`. You need a node for each replica: with fewer nodes a rolling update never
# ends
hostNetwork: false
# -- DNS policy of the pod. If empty, ClusterFirst, or ClusterFirstWithHostNet on the node's network
dnsPolicy: ""
# -- Node selector of the pods
nodeSelector: {}
# -- Affinity of the pods. Without a `podAntiAffinity` the pods prefer different zones, and on the node's network require different
# nodes
affinity: {}
# -- Tolerations of the pods
tolerations: []
# -- How the pods are spread, so that only a minority is on a node that is lost. A constraint without a labelSelector gets the pods'
# own. The scheduler skips a node that lacks the topology label of any constraint: add one for zones only if every node has a zone
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
# -- Priority class of the pods
priorityClassName: ""
# -- Runtime class of the pods
runtimeClassName: ""
# -- More fields of the pod's spec, such as `hostAliases` or `dnsConfig`
extraPodSpec: {}

podDisruptionBudget:
  # -- Create a PodDisruptionBudget, so that drains do not evict several pods at once
  enabled: true
  # -- How many pods may be unavailable, a number or a percentage
  maxUnavailable: 1
  # -- How many pods must be available, a number or a percentage. Takes precedence over `maxUnavailable`
  minAvailable: ""

networkPolicy:
  # -- Create NetworkPolicies for the pods and for the trial etcd, if there is one. They refuse all traffic that is not allowed below.
  # They need a network that enforces them. Kubelets can always connect
  enabled: false
  # -- Peers that may scrape the sidecar, as in `from`: `[{namespaceSelector: {…}}]`. If empty, none
  telemetryFrom: []
  # -- Peers that may reach the ports of your containers and the leader port, as in `from`. If empty, all
  appFrom: []
  # -- Peers where etcd runs, as in `to`. If empty, all. Only the ports of `etcd.endpoints` are allowed, so a Service in between must
  # not translate them
  etcdTo: []
  # -- With `lock.kind: postgres`: peers where PostgreSQL runs, as in `to`. If empty, all
  postgresTo: []
  # -- With `lock.kind: postgres`: its ports besides those in `postgres.url` or `PGPORT`. Add the port of a URL that is in a Secret, and
  # the one to which a Service translates. 6432 is PgBouncer's
  postgresPorts: [5432, 6432]
  # -- Peers where the API server runs, as in `to`. Use an ipBlock, because it is not a pod. If empty, all
  apiServerTo: []
  # -- Ports of the API server, both before and after the Service's translation
  apiServerPorts: [443, 6443]
  # -- More ingress rules, as in a NetworkPolicy
  extraIngress: []
  # -- More egress rules, as in a NetworkPolicy: for your containers, and for DNS if it is not on port 53 (OpenShift: 5353)
  extraEgress: []

test:
  # -- Seconds that `helm test` waits for a leader
  timeoutSeconds: 60

image:
  # -- Registry host, which is put before the repository. If empty, `global.imageRegistry`, or else the node's default registry
  registry: ""
  # -- Repository of the sidecar's image
  repository: bellwether
  # -- Tag. If empty, the version for which these charts were made
  tag: ""
  # -- Digest, as `sha256:…`. The node verifies it. It takes precedence over the tag
  digest: ""
  # -- When the node pulls the image: Always, IfNotPresent or Never
  pullPolicy: IfNotPresent
  # -- Secrets with the registry's credentials, each as `{name: …}`. Those of `global.imagePullSecrets` are added
  pullSecrets: []

election:
  # -- Name of the election in which the replicas take part, a valid label value. If empty, the release's full name
  name: ""
  # -- Namespace of the election, a part of the lock's name. If empty, the pod's. Leave it empty with `lock.kind: lease`. If several
  # Kubernetes clusters share an etcd or a database, give each its own value: otherwise releases with the same namespace and name
  # share one lock
  namespace: ""
  # -- With `lock.kind: etcd`: the key that is the lock. If empty, `/bellwether/<namespace>/<election>`
  lockKey: ""
  # -- Raise it after etcd was restored or wiped, and when `lock.kind` changes, while all sidecars are stopped. So the pair (epoch,
  # term) never decreases
  epoch: 0
  # -- Only observe the election and never lead, for a workload that only needs to know the leader
  neverLead: false
  # -- Priority of this release's replicas, from 0 to 1000, for an election with several releases or clusters. Of two candidates of one
  # revision the higher one claims the lock first. Across releases, also set `preferAfter`
  priority: 0
  # -- A leader hands over to a candidate with a higher priority that has been ready for this long, such as 5m. Set it in all releases
  # of the election. If empty, a leader keeps the lock
  preferAfter: ""

lock:
  # -- What the lock is. `etcd`: a key in etcd. `lease`: a Lease object of Kubernetes, for clusters whose etcd cannot be reached. The
  # lock is then as available as the API server. `postgres`: a row in PostgreSQL. `queue`: the oldest key in etcd under
  # `election.lockKey`, to share an election with Go programs and `etcdctl elect`. All replicas must use the same kind: stop all of them
  # before you change it
  kind: etcd
  # -- With `lock.kind: lease`: name of the Lease object in the release's namespace. If empty, the election's name
  leaseName: ""
  flowSchema:
    # -- With `lock.kind: lease`: create a FlowSchema, so that a busy API server gives the sidecars' requests the same priority as its
    # own leader elections. Needs Kubernetes 1.29 (omitted on older versions) and, at installation, the right to create cluster-scoped
    # objects
    enabled: false

# For `lock.kind: etcd`.
etcd:
  # -- URLs of the members of one cluster, at most 16, all http or all https: `[https://etcd-0.etcd:2379, …]`. If empty, see
  # `etcd.trial`
  endpoints: []
  tls:
    # The certificate of the CA that signed etcd's certificates. Required with https endpoints. Set one of the three sources.
    ca:
      # -- Secret with the CA certificate
      existingSecret: ""
      # -- ConfigMap with the CA certificate
      existingConfigMap: ""
      # -- Key of the certificate in the Secret or ConfigMap
      key: ca.crt
      # -- File with the CA certificate that already exists in the sidecar's container (from `sidecar.extraVolumeMounts`, for example
      # with a CSI driver)
      file: ""
    # The sidecar's own certificate, for mutual TLS. It may be in the same Secret as the CA certificate, as with cert-manager.
    client:
      # -- Secret with the certificate and its private key
      existingSecret: ""
      # -- Key of the certificate in the Secret
      certKey: tls.crt
      # -- Key of the private key in the Secret
      keyKey: tls.key
      # -- In place of the Secret: file with the certificate that already exists in the sidecar's container
      certFile: ""
      # -- In place of the Secret: file with the private key, also in the sidecar's container
      keyFile: ""
    # -- Name that etcd's certificate must contain. If empty, the host of each endpoint
    serverName: ""
  # User and password, if etcd's authentication is on. The user needs read and write permission on the lock key and below it.
  auth:
    # -- Secret with the user's name and password
    existingSecret: ""
    # -- Key of the user's name in the Secret
    userKey: username
    # -- Key of the password in the Secret
    passwordKey: password
    # -- In place of the Secret: the user's name
    user: ""
    # -- In place of the Secret: file with the password that already exists in the sidecar's container
    passwordFile: ""
  # Without endpoints the chart runs one etcd member, only for trying things out. When its pod ends, the election has an outage. Its data
  # is lost with the pod, unless `persistence` is on. It has no TLS and no password.
  trial:
    # -- Run the trial member if `etcd.endpoints` is empty
    enabled: true
    image:
      # -- Registry host. If empty, `global.imageRegistry`, or else the one in `repository`
      registry: ""
      # -- Repository of etcd's image. The default includes a registry, which `registry` replaces
      repository: quay.io/coreos/etcd
      # -- Tag: 3.5.32, 3.6.12 or later
      tag: v3.5.32
      # -- Digest, as `sha256:…`. It takes precedence over the tag
      digest: ""
      # -- When the node pulls the image: Always, IfNotPresent or Never
      pullPolicy: IfNotPresent
    persistence:
      # -- Store the data in a PersistentVolumeClaim, so that it survives the pod. Set this when you install the release. To change it
      # later you must stop all pods, see the README
      enabled: false
      # -- Size of the claim, or limit of the emptyDir
      size: 1Gi
      # -- Storage class. If empty, the cluster's default
      storageClassName: ""
    # -- Address on which etcd listens. For etcd, 0.0.0.0 includes IPv6
    listenHost: 0.0.0.0
    # -- Resources of the trial member
    resources:
      requests:
        cpu: 50m
        memory: 64Mi
      limits:
        memory: 256Mi
    # -- Node selector of the trial member's pod
    nodeSelector: {}
    # -- Tolerations of the trial member's pod
    tolerations: []

# For `lock.kind: postgres`: docs/postgres.md. Other settings of psql, such as a client certificate, go into `sidecar.extraEnv`.
postgres:
  # -- URL without a password: `postgres://bellwether@db.shop:5432/shop`. Separate several hosts with commas
  url: ""
  # -- In place of `url`: Secret with the URL, which may contain the password. A pod reads it only when it starts
  existingSecret: ""
  # -- Key of the URL in that Secret
  urlKey: uri
  auth:
    # -- Secret with the password. The sidecar uses a changed password without a restart
    existingSecret: ""
    # -- Key of the password in the Secret
    passwordKey: password
  tls:
    # The certificate of the CA that signed the server's. With it, `sslmode` is `verify-full`, unless the URL has another.
    ca:
      # -- Secret with the CA certificate
      existingSecret: ""
      # -- ConfigMap with the CA certificate
      existingConfigMap: ""
      # -- Key of the certificate in the Secret or ConfigMap
      key: ca.crt

# Durations, such as 15s, 500ms or 1m30s. If empty, the sidecar's default, in brackets below. The chart checks before the installation
# that keepaliveInterval + 2 × attemptTimeout + safetyMargin ≤ leaseTtl, and answerValidity ≤ drainTimeout.
timings:
  # -- How long the lock is kept after the last renewal. After a crash, no replica leads for at most this time [15s]
  leaseTtl: ""
  # -- Time from one renewal to the next [a third of the TTL]
  keepaliveInterval: ""
  # -- Timeout of one attempt at a renewal [a sixth of the TTL, at most 3s]
  attemptTimeout: ""
  # -- A leader that cannot renew stops leading this long before its lease ends, because clocks run at different rates [a fifth of the
  # TTL, at least 500ms]
  safetyMargin: ""
  # -- How long a leader still leads after it has lost the connection to etcd, but never longer than its lease [5s]
  reconnectWindow: ""
  # -- How long the application may rely on a 200, at most. A release of the lock waits until that time is over [1s]
  answerValidity: ""
  # -- How long a release of the lock may wait for earlier answers to expire and for the application [10s]
  drainTimeout: ""

# The label that marks the leader's pod. It only routes traffic: it does not stop a former leader from acting.
label:
  # -- Label the pods. If false, the leader's Service needs the leader port. Without `lock.kind: lease` there is then also no token, Role
  # or policy
  enabled: true
  # -- Use the label key and values of this tool: bellwether, leader-labeler, leader-elector, patroni, spilo or vault
  preset: bellwether
  # -- Key of the role label. If empty, the preset's (bellwether.dev/role)
  key: ""
  # -- Value on the leader's pod. If empty, the preset's (leader)
  leader: ""
  # -- Value on the other pods. If null, the preset's (follower). If "", the other pods have no role label
  follower: null
  # -- Key of the label that all pods of the election have
  electionKey: bellwether.dev/election
  # -- Key of the annotation with the term
  termAnnotationKey: bellwether.dev/term

http:
  # -- Addresses where the application asks whether it leads. If empty, localhost:4040. `unix:<path>` needs a volume that both
  # containers mount
  listen: []
  # -- Accept POST /resign from other machines, too
  allowRemoteResign: false

telemetry:
  # -- Address of /livez, /readyz and /metrics. The kubelet connects to the pod's address. `[::]` is IPv6 and IPv4, `0.0.0.0` only IPv4
  host: "[::]"
  # -- Port of /livez, /readyz and /metrics
  port: 4041

# A replica leads only while its application is healthy, and releases the lock when the application has ended: docs/application.md. With
# an empty target the sidecar does not check the application, and can lead without it.
appHealth:
  # -- What the sidecar checks. `pod`: whether the pod's containers run, as the API server reports. A pod whose image is missing, or
  # that crashes again and again, then does not lead, and ready pods claim the lock first. `pod?prefer-ready=false`: readiness does not
  # change the order. `pod?ready=true`: only a pod with ready containers leads. Join both options with `&`. `pod` needs an API token, which
  # comes with `label.enabled` or `lock.kind: lease`. Without both, or with `election.neverLead`, the default `pod` checks nothing. A
  # probe: `http://localhost:8080/healthz`, `tcp://localhost:5432`, `unix:<socket>?path=/healthz` or `file:<path>`. The last two need a
  # volume that both containers mount. `exec:<command>` needs a shell, which the sidecar's image does not have
  target: pod
  # -- Time from one probe to the next. This and the following values are for probes, not for `pod` [2s]
  interval: ""
  # -- Timeout of a probe, at most the interval [1s]
  timeout: ""
  # -- Number of failures in a row that make the application unhealthy
  failures: 3
  # -- Number of successes in a row that make the application healthy
  successes: 1
  # -- How long an application that has just started may take to become healthy [30s]
  startGrace: ""

# A folder that keeps the lease and the term when the sidecar's container restarts, for example after a crash or because of too little
# memory. If the sidecar is back before its lease expires, the same pod still leads in the same term: docs/state-dir.md.
stateDir:
  # -- Mount the folder: an emptyDir in memory that only the sidecar mounts
  enabled: true

log:
  # -- auto, text or json. In a container, auto is json
  format: auto
  # -- error, warn, info (one line per change of state) or debug (every request for the lock)
  level: info

sidecar:
  # -- auto, native or classic. Native: the last init container, which keeps running. It starts before the application and ends after
  # it. This needs Kubernetes 1.29; on 1.28 pods hang without the feature gate SidecarContainers, and with it both end together.
  # Classic: a container next to the application. Auto: native from Kubernetes 1.29 on, classic before. In a service mesh, see
  # docs/kubernetes.md
  mode: auto
  # -- Name of the container
  name: bellwether
  # -- Resources. There is no CPU limit, because throttling delays renewals and the sidecar needs very little CPU. If a ResourceQuota
  # has `limits.cpu`, set one here and for all other containers, or no pod is created
  resources:
    requests:
      cpu: 10m
      memory: 16Mi
    limits:
      memory: 64Mi
  # -- Security context of the container. It meets the restricted Pod Security Standard, whatever the pod's security context says. On
  # OpenShift the id 65532 is omitted, and OpenShift assigns one from the namespace's range
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    readOnlyRootFilesystem: true
    allowPrivilegeEscalation: false
    capabilities:
      drop: [ALL]
    seccompProfile:
      type: RuntimeDefault
  # -- Startup probe. Unless you add a handler such as `httpGet`, it runs `/bellwether probe readyz`, which a service mesh cannot
  # redirect. That reports that the sidecar listens. It does not depend on etcd or on leading
  startupProbe:
    periodSeconds: 1
    timeoutSeconds: 2
    failureThreshold: 60
  # -- Liveness probe. /livez fails only if the sidecar's main loop is stuck, never because of etcd
  livenessProbe:
    httpGet:
      path: /livez
      port: telemetry
    periodSeconds: 10
    timeoutSeconds: 5
    failureThreshold: 3
  # -- More arguments for `bellwether run`. A flag takes precedence over the value for the same setting
  extraArgs: []
  # -- More environment variables, as in a container. The chart refuses variables that it sets itself
  extraEnv: []
  # -- More volume mounts, as in a container
  extraVolumeMounts: []

# -- Maximum number of seconds from the pod's deletion to its end. If null, 15 for the application + drainTimeout + 5 for the release of
# the lock: 30. The leader port adds 5
terminationGracePeriodSeconds: null

serviceAccount:
  # -- Create a service account. Each election needs its own, because the admission policy is for one account
  create: true
  # -- Name of the service account. If empty, the release's full name. Required if `create` is false
  name: ""
  # -- Annotations of the service account
  annotations: {}

rbac:
  # -- Create the Role and its binding, in this namespace: pods get, list, watch, patch; events create. With `lock.kind: lease` also:
  # that Lease get, list, watch, update; leases create. There are no other rights, unless `jobs` is true
  create: true
  # -- With `lock.kind: lease`: add the rights for scheduled jobs (docs/once.md). These are get, list and update for every Lease in the
  # namespace. The admission policy limits writes to the Leases of this election. With other locks, jobs need no rights
  jobs: false
  # -- More service accounts of this namespace that get these rights: those of workloads that this release does not create. Not `default`
  serviceAccounts: []

# A ValidatingAdmissionPolicy. With it the sidecar's token can patch only the sidecar's labels and annotations of this election's
# pods, and can set the leader's value only on its own pod. Without it, the right to patch pods includes the image of any pod.
# With `lock.kind: lease` a second policy limits writes to the Lease that is the lock and to those of its jobs.
# The policies need Kubernetes 1.30 (omitted on older versions). They apply only to this namespace, but are cluster-scoped objects. If you
# may not create those, set `enabled` to false, and ask a cluster administrator to create the policies.
admissionPolicy:
  # -- Create the policies and their bindings
  enabled: true
  # -- Keys of labels and annotations that other admission rules, such as Kyverno's, add to a pod when it is updated: `[team]`. The policy
  # takes such a change for the sidecar's, and refuses the whole patch unless the key is here. The sidecar's token can then change it, too
  allowedKeys: []
  # -- Also limit the accounts of `rbac.serviceAccounts`. Set it unless their application itself changes pods or Leases, as operators do:
  # the policies would refuse that
  allAccounts: false

# A port of every sidecar that passes connections to the application of the leader. While no replica leads, connections wait. So the
# leader's Service keeps working in a rollout: docs/kubernetes.md. Not with `lock.kind: queue`.
leaderPort:
  # -- Open the port. In a running release, upgrade with `leaderPort.service: false` first, and then again with true. In one step the
  # leader's Service does not work until a new pod leads
  enabled: false
  # -- What the application speaks. With http the port routes each request, so clients keep their connections when the leader changes:
  # for HTTP/1.1, WebSocket, HTTP/2 and gRPC, all without TLS. It raises the sidecar's default memory limit to 384Mi. With tcp the port
  # routes each connection
  protocol: tcp
  # -- Number of the port. It listens on the address `telemetry.host`
  port: 4042
  # -- The application's port. If null, the target port of the leader's Service. The library needs it if that is a name
  forward: null
  # -- Let the leader's Service send to the leader port of all replicas. It must then have one port. If false, it selects the label
  service: true
  # -- The leader resigns when its pod's end begins, so that connections do not wait until its application has ended. `/leader` is then
  # 503 while the application ends. If false, a native sidecar leads until then. A classic sidecar always stands down at once. An image
  # before 0.3.0 does not resign, and causes the event FailedPreStopHook
  resignOnStop: true

service:
  # A Service that selects the leader's pod by its label, or uses the leader port. This only routes traffic. The label can be out of
  # date, for 40 to 50 s if a node is lost, and established connections are not cut. So the application must check the term.
  leader:
    # -- Create the Service
    enabled: true
    # -- Name of the Service. If empty, the release's full name with `-leader`
    name: ""
    # -- ClusterIP, NodePort or LoadBalancer
    type: ClusterIP
    # -- Ports, as in a Service: `[{name: http, port: 80, targetPort: http}]`. If empty, the TCP ports of your containers. Without any
    # port there is no Service
    ports: []
    # -- More labels of the Service
    labels: {}
    # -- Annotations of the Service
    annotations: {}
    # -- More fields of the Service's spec, such as `loadBalancerClass` or `externalTrafficPolicy`
    extraSpec: {}
  # A headless Service for the StatefulSet, which gives each pod its own DNS name. There is none for a Deployment.
  headless:
    # -- Create the Service
    enabled: true
    # -- Name of the Service. If `enabled` is false, name an existing one. If empty, the full name with `-pods`
    name: ""
    # -- Publish pods that are not ready, too, so that peers can find each other earlier
    publishNotReadyAddresses: true
    # -- Annotations of the Service
    annotations: {}

metrics:
  # -- Annotate the pods with prometheus.io/scrape, port and path, for a Prometheus that finds pods by annotations. VictoriaMetrics'
  # usual job for them ignores init containers, and so native sidecars: use `podMonitor` there
  scrapeAnnotations: false
  podMonitor:
    # -- Create a PodMonitor (needs the Prometheus operator's CRDs in the cluster)
    enabled: false
    # -- Labels by which your Prometheus selects PodMonitors
    labels: {}
    # -- Annotations of the PodMonitor
    annotations: {}
    # -- Scrape interval. If empty, Prometheus' default
    interval: ""
    # -- Scrape timeout. If empty, Prometheus' default
    scrapeTimeout: ""
    # -- Relabelings of the target, as in a PodMonitor
    relabelings: []
    # -- Relabelings of the metrics, as in a PodMonitor
    metricRelabelings: []
  prometheusRule:
    # -- Create a PrometheusRule with alerts (needs the Prometheus operator's CRDs in the cluster)
    enabled: false
    # -- Labels by which your Prometheus selects rules
    labels: {}
    # -- Annotations of the PrometheusRule
    annotations: {}
    # -- Which elections the alerts watch: election (this release's), namespace (all in the namespace) or all. With namespace, enable
    # the rules in one release per namespace; with all, in one release per Prometheus
    scope: election
    # -- Names of alerts to leave out
    disabled: []
    # -- More labels of every alert, such as a team. A `severity` here replaces that of the rules
    alertLabels: {}
    # -- URL of the folder docs/runbooks, with a slash at its end, for the links in alerts. If empty, the links are relative and cannot
    # be opened
    runbookUrlPrefix: ""
  dashboard:
    # -- Create a ConfigMap with a Grafana dashboard
    enabled: false
    # -- Labels by which Grafana's sidecar finds the dashboard
    labels:
      grafana_dashboard: "1"
    # -- Annotations of the ConfigMap
    annotations: {}
