# This chart installs your containers together with Bellwether's leader-election sidecar. Most releases set only these values:
#
#   image.registry                  The registry to which you have pushed the sidecar's image
#   containers                      Your application, written as in a pod spec
#   replicas                        The number of pods
#   restrictContainers              Set it to false if your image runs as root
#   etcd.endpoints                  The client URLs of your etcd
#   etcd.tls                        The Secrets with etcd's CA certificate and your client certificate
#   etcd.auth.existingSecret        The Secret with your etcd user and its password
#   lock.kind                       Set it to lease or postgres if you have no etcd
#   exec.container                  The container whose unchanged program is to run only on the leader
#   appHealth.target                A URL that your application must respond to in order to lead
#   metrics.podMonitor.enabled      Let the Prometheus Operator scrape the sidecars
#   metrics.prometheusRule.enabled  Install the alerts
#
# `make generate` writes this file from values.own.yaml and from the values.yaml of the library chart bellwether-lib.

# The connection to etcd, if `lock.kind` is `etcd` or `queue`: docs/etcd.md.
etcd:
  # -- Up to 16 client URLs of the members of one etcd cluster, either all `http` or all `https`
  # For example `[https://etcd-0.etcd:2379, …]`.
  endpoints: []
  tls:
    # The certificate of the CA that signed etcd's certificates. With `https` endpoints, set one of `existingSecret`, `existingConfigMap`
    # and `file`.
    ca:
      # -- Secret with the CA certificate that verifies etcd. `https` endpoints need a CA certificate
      existingSecret: ""
      # -- ConfigMap with the CA certificate that verifies etcd, as an alternative to a Secret
      existingConfigMap: ""
      # -- Key of etcd's CA certificate in the Secret or ConfigMap
      key: ca.crt
      # -- Path of etcd's CA certificate in the sidecar container, as an alternative to a Secret or ConfigMap
      # Mount it with `sidecar.extraVolumeMounts`, for example from a CSI driver.
      file: ""
    # The sidecar's client certificate, for mTLS. It may be in the same Secret as the CA certificate, as with cert-manager.
    client:
      # -- Secret with the client certificate and private key for mTLS to etcd
      existingSecret: ""
      # -- Key of the client certificate in the Secret `etcd.tls.client.existingSecret`
      certKey: tls.crt
      # -- Key under which the Secret `etcd.tls.client.existingSecret` holds the private key
      keyKey: tls.key
      # -- Path of the etcd client certificate in the sidecar container, as an alternative to a Secret
      certFile: ""
      # -- Path of the private key for `etcd.tls.client.certFile` in the sidecar container
      keyFile: ""
    # -- Host name that etcd's server certificate must contain. Default: the host of each endpoint
    serverName: ""
  # The login, if etcd has authentication enabled. The user needs read and write permission on the lock key and the keys below it:
  # docs/etcd.md#permissions.
  auth:
    # -- Secret with the password with which the sidecar logs in to etcd, and with the user name unless `etcd.auth.user` is set
    existingSecret: ""
    # -- Key of the user name in the Secret `etcd.auth.existingSecret`
    userKey: username
    # -- Key of the password in the Secret `etcd.auth.existingSecret`
    passwordKey: password
    # -- etcd user name, if it is not in the Secret. The password comes from `etcd.auth.existingSecret` or `etcd.auth.passwordFile`
    user: ""
    # -- Path of the file with the password of `etcd.auth.user`, in the sidecar container
    passwordFile: ""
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

lock:
  # -- Store of the leader lock: `etcd`, `lease`, `postgres` or `queue`. Stop all pods before you change it, or two replicas could lead
  # `etcd` uses a key in etcd. `lease` uses a Kubernetes Lease, which is as available as the API server. `postgres` uses a row in
  # PostgreSQL. With `queue`, the oldest etcd key under `election.lockKey` leads, so that Go programs and `etcdctl elect` can join the
  # election. All replicas must use the same store: docs/stores.md. The chart refuses `etcd` and `queue` until you name an etcd.
  kind: etcd
  # -- Name of the Lease object in the release's namespace, with `lock.kind: lease`. Default: the name of the election
  leaseName: ""
  flowSchema:
    # -- Create a FlowSchema, so that a busy API server gives priority to the sidecars. Needs `lock.kind: lease` and Kubernetes 1.29
    # The sidecars get the priority of the control plane's own leader elections. The chart omits the FlowSchema on older versions. To
    # install it, you need permission to create cluster-scoped objects.
    enabled: false

image:
  # -- Registry of the sidecar image. Default: `global.imageRegistry`, else the registry that the chart was published to, if any
  # The chart's own registry is used only with the default `repository`. A chart from a clone has no registry, so build and push the image
  # yourself: docs/install.md#your-own-image.
  registry: ""
  # -- Repository of the sidecar image. It may begin with a registry, as in `registry.example.com:5000/bellwether`
  repository: bellwether
  # -- Tag of the sidecar image, optionally followed by `@` and a digest. Default: the Bellwether version that the chart was made for
  tag: ""
  # -- Digest of the sidecar image (`sha256:…`). Overrides the tag
  digest: ""
  # -- Pull policy of the sidecar image: `Always`, `IfNotPresent` or `Never`
  pullPolicy: IfNotPresent
  # -- Image pull Secrets, each as `{name: …}`. The chart adds those of `global.imagePullSecrets`
  pullSecrets: []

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

# Runs an unchanged program active-passive, without rebuilding its image: docs/exec-kubernetes.md. Bellwether then runs in the program's
# container instead of a sidecar, so the program can read Bellwether's credentials. `sidecar.name`, `sidecar.resources` and
# `sidecar.securityContext` apply to the init container that copies the binary.
exec:
  # -- Name of the container whose program runs only on the leader, under `bellwether exec`. The container must set `command`
  container: ""
  # -- Which processes get SIGTERM first in a planned stop: only the program (`mixed`), or its process `group`. Default: `mixed`
  # With a drain timeout of 4s or less, the default is `group`. Also use `group` for a shell script that traps SIGTERM, but does not
  # pass it on to its program.
  killMode: ""
  # -- Whether the leader restarts a program that has exited: `never`, `on-failure` or `always`. Default: `never`
  # With `never`, another replica takes over, and Kubernetes restarts the container as a standby.
  restart: ""

# A replica leads only while its application is healthy, and releases the leader lock when the application has exited: docs/health.md. If
# `target` is empty, a sidecar can lead even though its application is dead.
appHealth:
  # -- Health check that a replica must pass to lead: `pod` (its containers are running), a URL to probe, or `""` for no check
  # With `pod`, the sidecar reads its pod's status from the API server. A pod with a missing image or in a crash loop does not lead, and
  # ready pods are preferred as the next leader. A leader that has become unready hands over to a ready pod. `pod?prefer-ready=false`
  # turns the preference and the handover off. With `pod?ready=true`, only a pod whose containers are ready can lead. Join both options
  # with `&`.
  # `pod` needs an API token, which the sidecar gets with `label.enabled` or `lock.kind: lease`. If neither is set, or with
  # `election.neverLead`, the default `pod` checks nothing. With `containers` or any option, as in `pod?prefer-ready=true`, the sidecar
  # always gets a token, and a Role that can read pods.
  # To probe the application, use `http://localhost:8080/healthz`, `tcp://localhost:5432`, `unix:<socket>?path=/healthz` or `file:<path>`.
  # A socket or file needs a volume that both containers mount. `exec:<command>` needs a shell, which the sidecar image does not have.
  target: pod
  # -- Names of the containers that must run for `target: pod`, so that a crashing log shipper does not count. Default: all containers
  containers: []
  # -- Time between health probes of your application. Default: `2s`
  # This value and the following ones apply to probes, not to `target: pod`.
  interval: ""
  # -- Timeout of one health probe, at most `appHealth.interval`. Default: `1s`
  timeout: ""
  # -- Number of consecutive failed probes after which the application counts as unhealthy
  failures: 3
  # -- Number of consecutive successful probes after which the application counts as healthy
  successes: 1
  # -- Time for the application to become healthy at startup, during which failed probes do not count. Default: `30s`
  startGrace: ""

metrics:
  # -- Add the annotations `prometheus.io/scrape`, `prometheus.io/port` and `prometheus.io/path` to the pods
  # With VictoriaMetrics, use `podMonitor` instead. Its usual scrape job for these annotations ignores init containers, which include
  # native sidecars.
  scrapeAnnotations: false
  podMonitor:
    # -- Create a PodMonitor that scrapes the sidecars. Needs the CRDs of the Prometheus Operator
    enabled: false
    # -- Labels by which Prometheus selects the PodMonitor
    labels: {}
    # -- Annotations of the PodMonitor
    annotations: {}
    # -- Scrape interval of the PodMonitor. Default: the global setting of Prometheus
    interval: ""
    # -- Scrape timeout of the PodMonitor. Default: the global setting of Prometheus
    scrapeTimeout: ""
    # -- Relabelling rules that Prometheus applies to each target before it scrapes
    relabelings: []
    # -- Relabelling rules that Prometheus applies to the scraped samples
    metricRelabelings: []
  prometheusRule:
    # -- Create a PrometheusRule with Bellwether's alerts. Needs the CRDs of the Prometheus Operator
    enabled: false
    # -- Labels by which Prometheus selects the PrometheusRule
    labels: {}
    # -- Annotations of the PrometheusRule
    annotations: {}
    # -- Which elections the alerts cover: this release's (`election`), those in its namespace (`namespace`) or every one (`all`)
    # To avoid duplicate alerts, enable the rules in only one release per namespace with `namespace`, and in only one release per
    # Prometheus with `all`.
    scope: election
    # -- Names of the alerts to leave out, such as `[BellwetherNoDeputy]`
    disabled: []
    # -- Additional labels for every alert, such as `team`. A `severity` label here replaces the severity of every alert
    alertLabels: {}
    # -- URL at which you host the directory `docs/runbooks`, with a trailing slash. Each alert links to its runbook below this URL
    # If empty, the links are relative and cannot be opened.
    runbookUrlPrefix: ""
  dashboard:
    # -- Create a ConfigMap with a Grafana dashboard
    enabled: false
    # -- Labels by which Grafana discovers the dashboard's ConfigMap
    labels:
      grafana_dashboard: "1"
    # -- Annotations of the dashboard's ConfigMap
    annotations: {}

# The connection to PostgreSQL, with `lock.kind: postgres`: docs/postgres.md. For other connection settings, such as a client certificate,
# put psql's environment variables into `sidecar.extraEnv`.
postgres:
  # -- PostgreSQL connection URL without a password, such as `postgres://bellwether@db.shop:5432/shop?schema=bellwether`
  # Separate several hosts with commas.
  url: ""
  # -- Secret with the connection URL, as an alternative to `postgres.url`. A pod reads the URL only when it starts
  # The URL in the Secret may contain the password.
  existingSecret: ""
  # -- Key of the connection URL in the Secret `postgres.existingSecret`
  urlKey: uri
  auth:
    # -- Secret with the PostgreSQL password. The sidecar picks up a changed password without a restart
    existingSecret: ""
    # -- Key of the password in the Secret `postgres.auth.existingSecret`
    passwordKey: password
  tls:
    # The certificate of the CA that signed the server's certificate. An `sslmode` in the URL overrides the default, `verify-full`.
    ca:
      # -- Secret with the CA certificate that verifies PostgreSQL. With a CA certificate, `sslmode` defaults to `verify-full`
      existingSecret: ""
      # -- ConfigMap with the CA certificate that verifies PostgreSQL, as an alternative to a Secret
      existingConfigMap: ""
      # -- Key of PostgreSQL's CA certificate in the Secret or ConfigMap
      key: ca.crt

election:
  # -- Name of the leader election, which must be a valid label value. Default: the full name, such as `demo-bellwether`
  name: ""
  # -- Namespace under which etcd or PostgreSQL stores the election. Leave it empty with a Lease. Default: the pod's namespace
  # If several Kubernetes clusters share an etcd or a database, give each cluster its own value. Otherwise, releases with the same
  # namespace and name elect one leader across all the clusters.
  namespace: ""
  # -- etcd key of the leader lock, if `lock.kind` is `etcd` or `queue`. Default: `/bellwether/<namespace>/<election>`
  lockKey: ""
  # -- Number that keeps fencing tokens increasing. Raise it, with all sidecars stopped, after you restore, wipe or replace the store
  # A restored store can repeat a term (fencing token), but the pair (epoch, term) still increases: docs/stores.md#a-restored-store.
  epoch: 0
  # -- Make the sidecars observers, which report who the leader is but never become leader themselves
  neverLead: false
  # -- Priority of this release's replicas, 0 to 1000, in an election that spans several releases. A higher one is preferred as leader
  # Priority decides who acquires a free leader lock only among pods of the same revision. To prefer one release over another, also set
  # `preferAfter`.
  priority: 0
  # -- Switch leadership to a replica with a higher `election.priority` once that replica has been ready this long. Default: never
  # For example `5m`. Set it in all releases of the election.
  preferAfter: ""

# Write durations as 15s, 500ms or 1m30s. An empty value selects the default: docs/stores.md#timings. Before it installs anything, the
# chart checks that keepaliveInterval + 2 × attemptTimeout + safetyMargin ≤ leaseTtl, and that answerValidity ≤ drainTimeout.
timings:
  # -- Time after which a standby replaces a leader that has crashed: at least `1s`, or `off`. Default: `4s` where a deputy is possible
  # The deputy is a standby that watches the leader, and releases the leader lock once the leader has been silent this long. Without a
  # deputy, or if both fail together, the other replicas wait for the lease TTL. The default gives way to `exec.container`,
  # `hostNetwork` and some timings, but a time that you set always applies: docs/deputy.md.
  failoverTime: ""
  # -- How long the leader lock lasts without a renewal. Default: `15s`
  # Without a deputy, the failover after a crash of the leader takes up to this long.
  leaseTtl: ""
  # -- How long named locks and shards last without a renewal. Default: `leaseTtl`, but at most `15s` if `failoverTime` is set
  sessionTtl: ""
  # -- Time between renewals of the leader lock. Default: a third of `leaseTtl`, but at most `10s` if `failoverTime` is set
  keepaliveInterval: ""
  # -- How long to wait for the store before trying another connection. Default: a sixth of `leaseTtl`, at most `3s`
  attemptTimeout: ""
  # -- A leader that cannot renew its lock stops leading this long before it expires. Default: a fifth of `leaseTtl`, at least `500ms`
  # The margin allows for clocks that run at different rates.
  safetyMargin: ""
  # -- How long a leader keeps leading after its connection to etcd breaks. Default: `5s`
  # Leadership never lasts beyond the lease TTL. If you set `failoverTime`, the window does not apply while the leader has a deputy.
  reconnectWindow: ""
  # -- Longest time for which your application may rely on a 200 response from `/leader`. Default: `1s`
  # A leader that steps down releases the leader lock only after its last 200 response has expired.
  answerValidity: ""
  # -- Longest time that a leader waits to release the leader lock when it steps down. Default: `10s`, more with `exec.container`
  # The sidecar waits for its earlier 200 responses to expire, and for the application to stop. With `exec.container`, the default is
  # the pod's grace period minus 5 seconds (minus 10 with `leaderPort.enabled`), and the program is killed 2 seconds before the end.
  drainTimeout: ""
  # -- Has no effect. It is accepted because `helm upgrade --reuse-values` carries it over from 0.6.0
  versionGuard: ""

# The standbys connect to the leader's pod, and the leader pings its deputy.
heartbeat:
  # -- Port on which the leader exchanges heartbeats with its deputy
  port: 4043
  # -- Directions (`Ingress`, `Egress`) that your own NetworkPolicies already restrict. The chart adds a policy that allows heartbeats
  # List a direction only if a policy already restricts it for every pod of the election. Otherwise, the new policy would block all other
  # traffic in that direction. The policy from `networkPolicy.enabled` allows heartbeats without this value.
  networkPolicy: []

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

# The role label marks the leader's pod. It is only for routing traffic, and does not stop a former leader from acting.
label:
  # -- Label each pod with its role, leader or standby. If false, a Service can reach the leader only with `leaderPort.enabled`
  # If this is false and the store is not a Lease, the chart creates no API token, Role or admission policy. The default health check
  # then checks nothing: see `appHealth.target`.
  enabled: true
  # -- Tool whose role label key and values to use: `bellwether`, `leader-labeler`, `leader-elector`, `patroni`, `spilo` or `vault`
  # Two tools must not manage the same label, so stop the other tool's pods first: docs/migration.md#cut-over-without-two-leaders.
  preset: bellwether
  # -- Key of the label that shows a pod's role. Default: set by `label.preset`, normally `bellwether.dev/role`
  key: ""
  # -- Value of the role label on the leader's pod. Default: set by `label.preset`, normally `leader`
  leader: ""
  # -- Value of the role label on standby pods, or `""` for no label. Default: set by `label.preset`, normally `follower`
  follower: null
  # -- Key of the label that holds the election's name on all pods of the election
  electionKey: bellwether.dev/election
  # -- Key of the pod annotation in which the sidecar records its last term (fencing token)
  termAnnotationKey: bellwether.dev/term

http:
  # -- Listen addresses of the sidecar's HTTP API, which serves `/leader` to your application. Default: `localhost:4040`
  # `unix:<path>` needs a volume that both containers mount.
  listen: []
  # -- Accept API requests that change state, such as `POST /resign`, from the network too, not only from localhost and Unix sockets
  allowRemoteResign: false

telemetry:
  # -- IP address on which the sidecar serves `/livez`, `/readyz` and `/metrics`
  # The kubelet connects to the pod's IP address. `[::]` listens on IPv6 and IPv4, and `0.0.0.0` only on IPv4.
  host: "[::]"
  # -- Port on which the sidecar serves `/livez`, `/readyz` and `/metrics`
  port: 4041

# The sidecar saves its lease and term in a state directory. If its container restarts, for example after a crash or an OOM kill, and is
# back before a standby takes over, the same pod continues to lead in the same term: docs/state-dir.md.
stateDir:
  # -- Save the leader's state in a volume, so that a quick restart of the sidecar container causes no failover
  # The volume is an in-memory emptyDir that only the sidecar mounts, so `kubectl drain` needs `--delete-emptydir-data`.
  enabled: true

log:
  # -- Log format of the sidecar: `text`, `json` or `auto` (text on a terminal, otherwise JSON)
  format: auto
  # -- Log level of the sidecar: `error`, `warn`, `info` or `debug`
  # `info` logs one line for each change of state. `debug` also logs every request for the leader lock.
  level: info

sidecar:
  # -- How the sidecar runs: `native` (a restartable init container), `classic` (an ordinary one) or `auto` (native from Kubernetes 1.29)
  # A native sidecar starts before the application and stops after it. On Kubernetes 1.28, pods with a native sidecar hang unless the
  # feature gate SidecarContainers is on, and even then the sidecar stops together with the application. For service meshes, see
  # docs/kubernetes.md#service-meshes.
  mode: auto
  # -- Name of the sidecar container
  name: bellwether
  # -- Resource requests and limits of the sidecar. The default has no CPU limit, because throttling delays lock renewals
  # The sidecar needs very little CPU. If a ResourceQuota covers `limits.cpu`, set a CPU limit here and on all other containers, or
  # Kubernetes creates no pod. For thousands of named locks, shards or connections, see docs/named-locks.md#memory.
  resources:
    requests:
      cpu: 10m
      memory: 16Mi
    limits:
      memory: 96Mi
  # -- Security context of the sidecar. The default meets the restricted Pod Security Standard
  # The default does not rely on the pod's security context. On OpenShift the chart omits the ID 65532 and the seccomp profile
  # `RuntimeDefault`, so that the pod's security context constraint decides both.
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
  # -- Startup probe of the sidecar. Unless you set a handler such as `httpGet`, the probe runs `/bellwether probe readyz`
  # The probe is a command because a service mesh cannot redirect a command. It passes as soon as the sidecar listens, whether or not the
  # store is reachable or the replica leads.
  startupProbe:
    periodSeconds: 1
    # On a saturated node the command takes seconds to start, so a shorter timeout would fail every attempt. The command itself waits only
    # 1 second for the response.
    timeoutSeconds: 10
    failureThreshold: 60
  # -- Liveness probe of the sidecar. The default fails only if the sidecar is stuck, never because the store is down
  livenessProbe:
    httpGet:
      path: /livez
      port: telemetry
    periodSeconds: 10
    timeoutSeconds: 5
    failureThreshold: 3
  # -- Stop a rollout whose new pods could not lead, by keeping them unready while an older pod leads
  # See docs/kubernetes.md#a-rollout-with-a-wrong-setting.
  # Turn it off if the probe in `appHealth.target` succeeds only in a ready pod, for example because it goes through the pod's Service.
  rolloutGate: true
  # -- Additional flags for `bellwether run` or `bellwether exec`. A flag overrides the chart value for the same setting
  extraArgs: []
  # -- Additional environment variables for the sidecar. They must not repeat a variable that the chart sets
  extraEnv: []
  # -- Additional volume mounts for the sidecar
  extraVolumeMounts: []

# -- Seconds for the application and sidecar to stop. Default: 30, plus 5 with `leaderPort.enabled`, plus 5 with `timings.failoverTime`
# The default is 15 seconds for the application, plus `timings.drainTimeout`, plus 5 seconds to release the leader lock. A long
# `failoverTime` raises the default further. The chart rejects a value that leaves the sidecar too little time.
terminationGracePeriodSeconds: null

serviceAccount:
  # -- Create a service account for the pods. Each election needs its own, because the admission policy ties an account to one election
  create: true
  # -- Name of the service account, required if `serviceAccount.create` is false. Default: the full name, such as `demo-bellwether`
  name: ""
  # -- Annotations of the service account
  annotations: {}

rbac:
  # -- Create the Role and RoleBinding with the sidecar's RBAC permissions
  # In this namespace, the Role allows get, list, watch and patch on pods, and create on events. With `lock.kind: lease`, it also allows
  # get, list, watch and update on the election's Lease, and create on Leases. Only `jobs` and `locks` add to this.
  create: true
  # -- Add the RBAC permissions that scheduled jobs (`bellwether once`) need with `lock.kind: lease`
  # These are get, list and update on every Lease in the namespace: docs/once.md#rights. The admission policy limits writes to the Leases
  # of this election. With other stores, jobs need no RBAC permissions.
  jobs: false
  # -- Add the RBAC permissions that named locks (distributed locks) and shards need with `lock.kind: lease`
  # These are get, list, watch, update and delete on every Lease in the namespace: docs/kubernetes-rights.md#named-locks. The admission
  # policy limits writes and deletions to the Leases of this election. With other stores, no RBAC permissions are needed.
  locks: false
  # -- Has no effect. It is accepted because `helm upgrade --reuse-values` carries it over from 0.6.0
  eventsApiGroup: auto
  # -- Other service accounts in this namespace to bind to the sidecar's Role. The account `default` is not allowed
  # Use this for workloads that this release does not create.
  serviceAccounts: []

# The RBAC permission to patch pods would let the sidecar's token change the image of any pod in the namespace. A
# ValidatingAdmissionPolicy therefore limits the token to the sidecar's labels and annotations on this election's pods, and lets it mark
# only its own pod as leader.
# With `lock.kind: lease`, a second policy allows writes only to the Leases of this election: its leader lock, jobs, named locks and
# shards. That policy also limits the labels and size of those Leases.
# The chart omits the policies before Kubernetes 1.30. They apply only to this namespace, but are cluster-scoped objects. If you may not
# create such objects, set `enabled` to false and ask a cluster administrator to add the policies: docs/kubernetes-rights.md.
admissionPolicy:
  # -- Create admission policies that limit what the sidecar's API token can change. Needs Kubernetes 1.30 and cluster-wide permissions
  enabled: true
  # -- Label and annotation keys that mutating webhooks add on pod updates. If a key is not listed, the sidecar's patches are rejected
  # For example `[team]`, if Kyverno adds that label. The policy cannot tell such a change from one that the sidecar made. The sidecar's
  # token can also change the keys that you list. On a Lease, these keys do not count towards the size limit.
  allowedKeys: []
  # -- Apply the admission policies to `rbac.serviceAccounts` too. Default: the same as `admissionPolicy.enabled`
  # Set it to false if your application itself changes pods or Leases, as an operator does, because the policies would reject those writes.
  allAccounts: null

# The leader port is a proxy in every sidecar that forwards connections to the leader's application. Connections wait while there is no
# leader, so the leader's Service keeps working during a rollout: docs/routing.md#the-leader-port.
leaderPort:
  # -- Open the leader port, a proxy in every sidecar that forwards to the leader's application. Not available with `lock.kind: queue`
  # To enable it in a running release, upgrade with `leaderPort.service: false` first, and then again with `true`. If you do both in one
  # step, the leader's Service does not work until a new pod leads.
  enabled: false
  # -- How the proxy to the leader works: `tcp` forwards whole connections, and `http` forwards each request but does not support TLS
  # With `http`, clients keep their connections when the leader changes. `http` supports HTTP/1.1, WebSocket, HTTP/2 and gRPC, and raises
  # the sidecar's default memory limit to 384Mi.
  protocol: tcp
  # -- Port on which the proxy to the leader listens, at the address `telemetry.host`
  port: 4042
  # -- Port of your application to which the proxy forwards. Default: the target port of the leader's Service
  # The library's single templates require this value if the target port is a name.
  forward: null
  # -- Point the leader's Service at the proxies of all replicas, not at the pod labelled leader. The Service must have a single port
  service: true
  # -- With `leaderPort.enabled`, step down as soon as the pod starts terminating, so that connections reach the next leader sooner
  # `/leader` then returns 503 while the application shuts down. If false, a native sidecar leads until the application has exited. A
  # classic sidecar always steps down at once.
  resignOnStop: true

service:
  # This Service selects the leader's pod by its role label, or uses the leader port. Requests can still reach a former leader, because
  # the label can be out of date (for 40 to 50 seconds if a node is lost) and established connections stay open. The application must
  # therefore check the term (fencing token).
  leader:
    # -- Create a Service that routes traffic to the current leader
    enabled: true
    # -- Name of the leader's Service. Default: `<full name>-leader`
    name: ""
    # -- Type of the leader's Service: `ClusterIP`, `NodePort` or `LoadBalancer`
    type: ClusterIP
    # -- Ports of the leader's Service. Default: the TCP ports that your containers declare
    # For example `[{name: http, port: 80, targetPort: http}]`. If there are no ports at all, the chart creates no Service. The library's
    # single templates do not see your containers, so they have no default.
    ports: []
    # -- Additional labels of the leader's Service
    labels: {}
    # -- Annotations of the leader's Service
    annotations: {}
    # -- Additional fields for the `spec` of the leader's Service, such as `loadBalancerClass` or `externalTrafficPolicy`
    extraSpec: {}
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

podDisruptionBudget:
  # -- Create a PodDisruptionBudget, so that node drains do not evict several replicas at once
  enabled: true
  # -- Number or percentage of pods that may be unavailable during evictions
  maxUnavailable: 1
  # -- Number or percentage of pods that must stay available during evictions. Overrides `maxUnavailable`
  minAvailable: ""

test:
  # -- Add a pod for `helm test`, which fails unless a replica leads
  enabled: true
  # -- Seconds that `helm test` waits for a leader to be elected
  timeoutSeconds: 60
