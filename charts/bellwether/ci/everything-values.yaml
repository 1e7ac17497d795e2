# Every value that adds an object, and most of the other values.
nameOverride: worker
fullnameOverride: night-shift
commonLabels: {team: night}
workload:
  annotations: {example.com/owner: night}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 34%}
  minReadySeconds: 5
  revisionHistoryLimit: 1
replicas: 5
initContainers:
  - name: migrate
    image: busybox:1.37
    command: ["true"]
containers:
  - name: app
    image: registry.example.com/night/app@sha256:0000000000000000000000000000000000000000000000000000000000000000
    ports:
      - {name: http, containerPort: 8080}
      - {containerPort: 9000}
    volumeMounts:
      - {name: run, mountPath: /run/bellwether}
  - name: helper
    image: busybox:1.37
    command: [sleep, inf]
    securityContext: {runAsUser: 1001, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
volumes:
  - name: run
    emptyDir: {medium: Memory}
  - name: secrets
    csi: {driver: secrets.example.com, readOnly: true}
podLabels: {tier: backend}
podAnnotations: {example.com/inject: "false"}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  fsGroup: 2000
  seccompProfile: {type: RuntimeDefault}
dnsPolicy: ClusterFirst
nodeSelector: {kubernetes.io/os: linux}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {app.kubernetes.io/name: worker}
tolerations:
  - {key: night, operator: Exists, effect: NoSchedule}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: DoNotSchedule
    labelSelector:
      matchLabels: {app.kubernetes.io/name: worker}
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
priorityClassName: high
runtimeClassName: gvisor
extraPodSpec:
  hostAliases:
    - {ip: 10.0.0.7, hostnames: [etcd-0.example.com]}
podDisruptionBudget:
  minAvailable: 60%
networkPolicy:
  enabled: true
  telemetryFrom:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
  appFrom:
    - podSelector:
        matchLabels: {tier: frontend}
  etcdTo:
    - ipBlock: {cidr: 10.0.0.0/24}
  apiServerTo:
    - ipBlock: {cidr: 10.0.1.1/32}
  apiServerPorts: [6443]
  extraIngress:
    - from: [{podSelector: {matchLabels: {tier: debug}}}]
  extraEgress:
    - ports: [{protocol: TCP, port: 5432}]
image:
  registry: registry.example.com
  repository: mirror/bellwether
  digest: sha256:1111111111111111111111111111111111111111111111111111111111111111
  pullPolicy: Always
  pullSecrets: [{name: registry}]
election:
  name: Night.shift
  namespace: shifts
  priority: 100
  preferAfter: 5m
etcd:
  endpoints: [https://etcd-0.example.com:2379, https://etcd-1.example.com:22379]
  tls:
    ca:
      existingConfigMap: etcd-ca
      key: bundle.pem
    client:
      certFile: /etc/csi/client.pem
      keyFile: /etc/csi/client-key.pem
  auth:
    user: night
    passwordFile: /etc/csi/password
timings:
  leaseTtl: 20s
  keepaliveInterval: 6s
  attemptTimeout: 2s500ms
  safetyMargin: 4s
  reconnectWindow: 4s
  answerValidity: 2s
  drainTimeout: 20s
label:
  preset: patroni
  key: example.com/role
  leader: head
  electionKey: example.com/election
  termAnnotationKey: example.com/term
http:
  listen: ["unix:/run/bellwether/api.sock", "localhost:4040"]
  allowRemoteResign: true
telemetry:
  host: 0.0.0.0
  port: 9141
appHealth:
  target: http://localhost:8080/healthz
  interval: 3s
  timeout: 2s
  failures: 2
  successes: 2
  startGrace: 1m
log:
  format: json
  level: debug
sidecar:
  mode: native
  name: election
  resources: {requests: {cpu: 20m, memory: 32Mi}, limits: {memory: 32Mi}}
  extraArgs: [--reconnect-window=3s]
  extraEnv: [{name: TZ, value: UTC}]
  extraVolumeMounts:
    - {name: run, mountPath: /run/bellwether}
    - {name: secrets, mountPath: /etc/csi, readOnly: true}
terminationGracePeriodSeconds: 60
serviceAccount:
  name: night-shift
  annotations: {example.com/role: night}
service:
  leader:
    name: night-head
    type: LoadBalancer
    ports:
      - {name: http, port: 80, targetPort: http}
    labels: {tier: backend}
    annotations: {example.com/internal: "true"}
    extraSpec: {externalTrafficPolicy: Local, allocateLoadBalancerNodePorts: false}
metrics:
  scrapeAnnotations: true
  podMonitor:
    enabled: true
    labels: {release: prometheus}
    interval: 15s
    scrapeTimeout: 10s
    relabelings:
      - {sourceLabels: [__meta_kubernetes_pod_node_name], targetLabel: node}
    metricRelabelings:
      - {sourceLabels: [__name__], regex: process_.*, action: drop}
  prometheusRule:
    enabled: true
    labels: {release: prometheus}
    scope: namespace
    disabled: [BellwetherRenewalsSlow]
    alertLabels: {team: night}
    runbookUrlPrefix: https://runbooks.example.com/
  dashboard:
    enabled: true
test:
  timeoutSeconds: 120
