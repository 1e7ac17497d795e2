# Each entry is a release: the manual's values with `begins`. Each setting under `changes` is applied alone, and rolled back.
# A value has a valid and a wrong setting where both exist. The test need not know which is which. stores.rs replaces the words with `$`.
- begins: {}
  changes:
    image.registry: [docker.io/library, mistyped.example]
    image.repository: [docker.io/library/bellwether, mistyped]
    image.tag: [mistyped]
    image.digest: [sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa]
    image.pullPolicy: [IfNotPresent]
    image.pullSecrets: [[{name: missing}]]
    election.name: [renamed]
    election.namespace: [other]
    election.lockKey: [/bellwether/other, /forbidden]
    election.epoch: [1]
    election.priority: [5]
    election.preferAfter: [30s, 1ms]
    lock.kind: [queue]
    etcd.endpoints: [[$ETCD, $ETCD_2, $ETCD_3, $ETCD_4], [$OTHER_ETCD], [$ETCD, $OTHER_ETCD], ["https://127.0.0.1:1"]]
    etcd.tls.ca.existingSecret: [copy, missing]
    etcd.tls.ca.key: [tls.key]
    etcd.tls.client.existingSecret: [copy, ""]
    etcd.tls.client.certKey: [ca.crt]
    etcd.tls.client.keyKey: [missing]
    etcd.tls.serverName: [localhost, wrong.example]
    etcd.auth.existingSecret: [copy, db]
    etcd.auth.userKey: [password]
    etcd.auth.passwordKey: [username]
    etcd.auth.user: [web, nobody]
    timings.failoverTime: [5s, "off", 1ms]
    timings.leaseTtl: [30s, 1s]
    timings.sessionTtl: [20s, 1ms]
    timings.keepaliveInterval: [1s, 1h]
    timings.attemptTimeout: [1s, 1ms]
    timings.safetyMargin: [2s, 1h]
    timings.reconnectWindow: [1s, 1h]
    timings.answerValidity: [500ms, 1h]
    timings.drainTimeout: [5s, 1h]
    heartbeat.port: [4053, 8080]
    heartbeat.networkPolicy: [[Ingress]]
    label.enabled: [false]
    label.preset: [patroni]
    label.key: [example.com/role]
    label.leader: [primary]
    label.follower: [""]
    label.electionKey: [example.com/election]
    label.termAnnotationKey: [example.com/term]
    http.listen: [["127.0.0.1:4040", "127.0.0.1:4050"], ["127.0.0.1:4040", "192.0.2.1:4040"]]
    http.allowRemoteResign: [true]
    telemetry.host: [127.0.0.1]
    telemetry.port: [4051, 8080]
    appHealth.target: ["pod?ready=true", "http://127.0.0.1:8080/healthz", "http://127.0.0.1:8080/missing"]
    appHealth.containers: [[app], [mistyped]]
    stateDir.enabled: [false]
    log.format: [json]
    log.level: [debug]
    sidecar.mode: [classic]
    sidecar.name: [elector]
    sidecar.resources: [{limits: {memory: 128Mi}}, {requests: {cpu: "100"}}]
    sidecar.securityContext: [{runAsUser: 2000}, {runAsUser: 0}]
    sidecar.startupProbe: [{failureThreshold: 120}, {httpGet: {port: 1}}]
    sidecar.livenessProbe: [{periodSeconds: 20}, {httpGet: {port: 1}}]
    sidecar.rolloutGate: [false]
    sidecar.extraArgs: [[--priority=1], [--mistyped], [--on-lead=false]]
    sidecar.extraEnv: [[{name: BELLWETHER_LOCK_KEY, value: /bellwether/other}], [{name: BELLWETHER_PRIORITY, value: high}]]
    terminationGracePeriodSeconds: [60, 1]
    exec.container: [app, mistyped]
    serviceAccount.create: [false]
    serviceAccount.name: [renamed]
    serviceAccount.annotations: [{team: shop}]
    rbac.create: [false]
    rbac.serviceAccounts: [[other]]
    admissionPolicy.enabled: [false]
    admissionPolicy.allowedKeys: [[team]]
    admissionPolicy.allAccounts: [false]
    leaderPort.enabled: [true]
- begins: {election: {epoch: 1}}
  changes:
    election.epoch: [0]
    lock.kind: [queue]
- begins:
    volumes: [{name: copy, secret: {secretName: copy}}]
    sidecar: {extraVolumeMounts: [{name: copy, mountPath: /copy}]}
    etcd:
      tls: {ca: {existingSecret: "", file: /copy/ca.crt}, client: {existingSecret: "", certFile: /copy/tls.crt, keyFile: /copy/tls.key}}
      auth: {existingSecret: "", user: web, passwordFile: /copy/password}
  changes:
    etcd.tls.ca.file: [/copy/tls.crt]
    etcd.tls.client.certFile: [/copy/missing]
    etcd.tls.client.keyFile: [/copy/ca.crt]
    etcd.auth.passwordFile: [/copy/username]
    sidecar.extraVolumeMounts: [[{name: copy, mountPath: /copy, readOnly: true}], []]
- begins: {etcd: {tls: {ca: {existingSecret: "", existingConfigMap: ca}}}}
  changes:
    etcd.tls.ca.existingConfigMap: [kube-root-ca.crt]
- begins: {appHealth: {target: "http://127.0.0.1:8080/healthz"}}
  changes:
    appHealth.interval: [2s]
    appHealth.timeout: [500ms, 1h]
    appHealth.failures: [1]
    appHealth.successes: [2, 1000]
    appHealth.startGrace: [1ms]
- begins: {exec: {container: app}}
  changes:
    exec.killMode: [group]
    exec.restart: [always]
    etcd.endpoints: [[$OTHER_ETCD]]
- begins: {leaderPort: {enabled: true}}
  changes:
    leaderPort.protocol: [http]
    leaderPort.port: [4052, 8080]
    leaderPort.forward: [8081]
    leaderPort.service: [false]
    leaderPort.resignOnStop: [false]
- begins: {etcd: null, lock: {kind: lease}}
  changes:
    lock.leaseName: [renamed]
    lock.flowSchema.enabled: [true]
    election.name: [renamed]
    election.epoch: [1]
    timings.leaseTtl: [30s, 10s]
    timings.failoverTime: ["off"]
    timings.safetyMargin: [5s]
    rbac.jobs: [true]
    rbac.locks: [true]
    serviceAccount.name: [renamed]
- begins:
    etcd: null
    lock: {kind: postgres}
    postgres: {url: $POSTGRES, auth: {existingSecret: db}, tls: {ca: {existingSecret: db}}}
  changes:
    postgres.url: ["$POSTGRES?schema=other", $POSTGRES_missing]
    postgres.auth.existingSecret: [copy]
    postgres.auth.passwordKey: [uri]
    postgres.tls.ca.existingSecret: [missing]
    postgres.tls.ca.key: [password]
    election.epoch: [1]
- begins:
    etcd: null
    lock: {kind: postgres}
    postgres: {existingSecret: db, tls: {ca: {existingConfigMap: ca}}}
  changes:
    postgres.existingSecret: [copy]
    postgres.urlKey: [other-schema]
    postgres.tls.ca.existingConfigMap: [kube-root-ca.crt]
