# Values that charts/bellwether must refuse on Kubernetes 1.27: arguments for Helm, and a part of the message. `make lint` checks it.
# timings.yaml has the cases that the program must refuse too.

- arguments: --set timings.leaseTtl=15sec
  message: 'timings.leaseTtl is "15sec", which is not a duration: use whole numbers'
- arguments: --set image.repository=shop.test:5001/bellwether:1
  message: 'which is not a repository: write it in lower case, without a scheme, tag or digest'
- arguments: --set image.repository=shop.test:5001/bellwether,image.registry=mirror.example
  message: names a registry too
- arguments: --set etcd.trial.image.tag=
  message: etcd.trial.image.tag is "", which is not a tag
- arguments: --set-string podDisruptionBudget.maxUnavailable=1
  message: write a number without quotes
- arguments: --set containers=null
  message: containers is empty
- arguments: --set label.preset=raft
  message: value must be one of 'bellwether', 'leader-labeler'
- arguments: --set timings.leaseTtl=1s1m
  message: write the largest unit first
- arguments: --set terminationGracePeriodSeconds=14
  message: 'terminationGracePeriodSeconds 14 is too short to release the lock: timings.drainTimeout 10s + 5s = 15s'
- arguments: --set etcd.trial.enabled=false
  message: etcd.endpoints is empty
- arguments: --set 'etcd.endpoints={http://me:secret@a:2379}'
  message: contains credentials
- arguments: --set 'etcd.endpoints={https://a:1,http://b:1}'
  message: mixes http and https
- arguments: --set 'etcd.endpoints={http://a:1,http://a:1}'
  message: lists a member twice
- arguments: --set 'etcd.endpoints={https://a:2379}'
  message: etcd.tls.ca is empty
- arguments: --set 'etcd.endpoints={https://a:2379}' --set etcd.tls.ca.existingSecret=s --set etcd.tls.ca.file=/ca.pem
  message: etcd.tls.ca sets more than one
- arguments: --set 'etcd.endpoints={http://a:2379}' --set etcd.tls.ca.existingSecret=s
  message: etcd.tls is set, but etcd.endpoints use http
- arguments: --set 'etcd.endpoints={https://a:2379}' --set etcd.tls.ca.existingSecret=s --set etcd.tls.client.certFile=/c.pem
  message: only one of certFile and keyFile
- arguments: >-
    --set 'etcd.endpoints={https://a:2379}' --set etcd.tls.ca.existingSecret=s --set etcd.tls.client.existingSecret=s --set
    etcd.tls.client.certFile=/c.pem --set etcd.tls.client.keyFile=/k.pem
  message: sets both existingSecret and certFile
- arguments: --set 'etcd.endpoints={http://a:2379}' --set etcd.auth.user=me
  message: 'etcd.auth.user has no password: set etcd.auth.existingSecret'
- arguments: --set 'etcd.endpoints={http://a:2379}' --set etcd.auth.passwordFile=/p
  message: 'etcd.auth.passwordFile has no user: set etcd.auth.user'
- arguments: --set 'etcd.endpoints={http://a:2379}' --set etcd.auth.existingSecret=s --set etcd.auth.user=me --set etcd.auth.passwordFile=/p
  message: etcd.auth sets both existingSecret and passwordFile
- arguments: --set lock.kind=configmap
  message: value must be one of 'etcd', 'lease', 'postgres', 'queue'
- arguments: --set lock.leaseName=web
  message: lock.leaseName is set, but lock.kind is etcd
- arguments: --set lock.kind=queue,lock.leaseName=web
  message: lock.leaseName is set, but lock.kind is queue
- arguments: --set lock.flowSchema.enabled=true
  message: lock.flowSchema.enabled is set, but lock.kind is etcd
- arguments: --set lock.kind=lease --set 'etcd.endpoints={http://a:2379}'
  message: 'etcd.endpoints is set, but lock.kind is lease, which uses no etcd: remove etcd.endpoints, or set lock.kind to etcd'
- arguments: --set lock.kind=lease,etcd.auth.existingSecret=s
  message: etcd.auth.existingSecret is set, but lock.kind is lease
- arguments: --set lock.kind=lease,etcd.trial.persistence.enabled=true
  message: etcd.trial.persistence.enabled is set, but lock.kind is lease
- arguments: --set-literal 'election.lockKey=/locks/{{.Release.Name}}'
  message: has a template, which is not filled in here
- arguments: --set lock.kind=lease,election.lockKey=/a
  message: election.lockKey is set, but lock.kind is lease
- arguments: --set lock.kind=lease --set 'networkPolicy.etcdTo[0].podSelector.a=b'
  message: networkPolicy.etcdTo is set, but lock.kind is lease
- arguments: --set lock.kind=postgres
  message: lock.kind is postgres, but postgres.url is empty
- arguments: --set postgres.url=postgres://db/shop
  message: postgres.url is set, but lock.kind is etcd
- arguments: --set lock.kind=postgres,postgres.url=postgres://me:secret@db/shop
  message: postgres.url contains a password
- arguments: --set lock.kind=postgres,postgres.url=postgres://db/shop,postgres.existingSecret=s
  message: postgres sets both url and existingSecret
- arguments: --set lock.kind=postgres,postgres.existingSecret=s --set 'etcd.endpoints={http://a:2379}'
  message: etcd.endpoints is set, but lock.kind is postgres
- arguments: --set lock.kind=lease,election.name=Web_1
  message: 'election.name is "Web_1", which is not a valid name for a Lease: set lock.leaseName'
# yamllint disable-line rule:line-length
- arguments: --set lock.kind=lease,rbac.locks=true,lock.leaseName=aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
  message: lock.leaseName has more than 210 characters
- arguments: --set lock.kind=lease,election.namespace=other
  message: remove election.namespace
- arguments: --set 'sidecar.extraArgs={--lock=lease}'
  message: 'sidecar.extraArgs has --lock: set lock.kind'
- arguments: --set 'sidecar.extraEnv[0].name=BELLWETHER_LEASE_NAME'
  message: 'sidecar.extraEnv has BELLWETHER_LEASE_NAME: set lock.kind'
- arguments: --set lock.kind=lease --set 'sidecar.extraArgs={--etcd-user=me}'
  message: sidecar.extraArgs has --etcd-user, but lock.kind is lease
- arguments: --set lock.kind=lease,label.enabled=false,serviceAccount.create=false
  message: serviceAccount.name is empty
- arguments: --set label.follower=leader
  message: label.leader and label.follower are both "leader"
- arguments: --set label.key=bellwether.dev/election
  message: the role and the election need separate labels
- arguments: --set serviceAccount.create=false
  message: serviceAccount.name is empty
- arguments: --set serviceAccount.create=false --set serviceAccount.name=default
  message: serviceAccount.name is "default"
- arguments: --set sidecar.mode=native
  message: has no native sidecars
- arguments: --set telemetry.port=4040
  message: http.listen and telemetry.port both use port 4040
- arguments: --set telemetry.host=127.0.0.1
  message: would restart the sidecar again and again
- arguments: --set-json 'containers=[{"name":"a","image":"a","ports":[{"containerPort":4040}]}]'
  message: local API both listen on port 4040
- arguments: --set 'sidecar.extraEnv[0].name=BELLWETHER_ELECTION'
  message: sidecar.extraEnv sets BELLWETHER_ELECTION
- arguments: --set appHealth.target=,appHealth.interval=1s
  message: appHealth.target is empty, so interval, timeout and startGrace have no effect
- arguments: --set 'appHealth.target=tcp://localhost:80,appHealth.containers={app}'
  message: appHealth.containers has no effect
- arguments: --set appHealth.interval=1s
  message: appHealth.target is pod, which has none
- arguments: --set election.neverLead=true --set appHealth.target=tcp://localhost:80
  message: appHealth.target and election.neverLead are both set
- arguments: --set appHealth.target=https://localhost
  message: which is not a health check
- arguments: --set podSecurityContext.runAsUser=0 --set 'containers[0].name=a'
  message: '(CreateContainerConfigError): set restrictContainers to false'
- arguments: --set restrictContainers=false --set-json 'containers=[{"name":"a","securityContext":{"runAsUser":0,"runAsNonRoot":true}}]'
  message: '(CreateContainerConfigError): remove runAsNonRoot'
- arguments: --set-json 'containers=[]'
  message: containers is empty
- arguments: --set sidecar.name=poller
  message: the sidecar's name
- arguments: --set telemetry.port=8080
  message: both listen on port 8080
- arguments: --set 'volumes[0].name=bellwether-state'
  message: which is a volume of the sidecar
- arguments: --set 'workload.volumeClaimTemplates[0].a=b'
  message: a Deployment has none
- arguments: --set workload.strategy.type=OnDelete
  message: only a StatefulSet supports
- arguments: --set workload.kind=StatefulSet --set workload.strategy.type=Recreate
  message: only a Deployment supports
- arguments: --set podDisruptionBudget.minAvailable=3
  message: no node could be drained
- arguments: --set-string podDisruptionBudget.minAvailable=75%
  message: no node could be drained
- arguments: --set podDisruptionBudget.maxUnavailable=0
  message: no node could be drained
- arguments: --set networkPolicy.enabled=true --set hostNetwork=true
  message: has no effect with hostNetwork
- arguments: --set 'podLabels.bellwether\.dev/role=leader'
  message: which the chart or the sidecar sets
- arguments: --set 'commonLabels.bellwether\.dev/lock=a'
  message: has "bellwether.dev/lock", which the chart or the sidecar sets
- arguments: --set 'label.electionKey=example.com/vote,podLabels.example\.com/vote\.lock=a'
  message: has "example.com/vote.lock", which the chart or the sidecar sets
- arguments: --set label.key=bellwether.dev/lock
  message: in that label the sidecar shows which lock it uses
- arguments: --set 'appHealth.target=pod?ready=true&ready=false'
  message: which is not a health check
- arguments: --set "admissionPolicy.allowedKeys={team/*}"
  message: admissionPolicy.allowedKeys has "team/*", which is not the key of a label
- arguments: --set-string 'podAnnotations.bellwether\.dev/term=1'
  message: which the sidecar sets
- arguments: --set extraPodSpec.hostNetwork=true
  message: 'extraPodSpec has hostNetwork, for which the chart has its own value: move it to hostNetwork'
- arguments: --set extraPodSpec.serviceAccountName=web
  message: move it to serviceAccount.name
- arguments: --set extraPodSpec.securityContext.fsGroup=1
  message: move it to podSecurityContext
- arguments: --set 'extraPodSpec.imagePullSecrets[0].name=a'
  message: move it to image.pullSecrets
- arguments: --set 'sidecar.extraEnv[0].name=BELLWETHER_LOG_LEVEL'
  message: remove it, and set log.level
- arguments: --set 'timings.leaseTtl=20s,sidecar.extraEnv[0].name=BELLWETHER_LEASE_TTL'
  message: remove it, and set timings.leaseTtl
- arguments: --set 'lock.kind=postgres,postgres.existingSecret=a,postgres.tls.ca.existingSecret=a,sidecar.extraEnv[0].name=PGSSLMODE'
  message: remove it, and set sslmode in PostgreSQL's URL
- arguments: --set 'lock.kind=postgres,postgres.existingSecret=a,postgres.auth.existingSecret=a,volumes[0].name=bellwether-postgres'
  message: volumes has "bellwether-postgres", which is a volume of the sidecar
- arguments: --set 'workload.kind=None,volumes[0].name=bellwether-token'
  message: volumes has "bellwether-token", which is a volume of the sidecar
- arguments: --set 'sidecar.extraVolumeMounts[0].name=a,sidecar.extraVolumeMounts[0].mountPath=/run/bellwether-state'
  message: where the sidecar mounts bellwether-state
- arguments: --set sidecar.securityContext.runAsUser=0
  message: set sidecar.securityContext.runAsNonRoot to false
- arguments: --set 'workload.kind=None,commonLabels.app\.kubernetes\.io/component=web'
  message: which selects the trial etcd's pod
- arguments: --set 'service.leader.ports[0].port=80' --set 'service.leader.ports[0].targetPort=web'
  message: service.leader.ports has the targetPort "web", but no container has a port with this name
- arguments: --set workload.kind=StatefulSet --set service.headless.enabled=false
  message: service.headless.enabled is false
- arguments: --set election.priority=1001
  message: /election/priority
- arguments: --set election.preferAfter=5
  message: /election/preferAfter
- arguments: --set election.preferAfter=25h
  message: 'election.preferAfter is 25h: use 1s to 24h'
- arguments: --set election.priority=1,election.neverLead=true
  message: election.priority and election.neverLead are both set
- arguments: --set lock.kind=queue,election.priority=1
  message: election.priority is set, but lock.kind is queue
- arguments: --set lock.kind=queue,election.preferAfter=5m
  message: election.preferAfter is set, but lock.kind is queue
- arguments: --set election.priority=1 --set 'sidecar.extraArgs={--priority=2}'
  message: sidecar.extraArgs has --priority, which the chart sets itself
- arguments: --set leaderPort.enabled=true,lock.kind=queue
  message: leaderPort.enabled is true, but lock.kind is queue
- arguments: --set leaderPort.enabled=true,leaderPort.port=4041
  message: leaderPort.port is 4041, which http.listen or telemetry.port uses
- arguments: --set leaderPort.enabled=true,leaderPort.port=8080
  message: and the leader port both listen on port 8080
- arguments: --set leaderPort.enabled=true,leaderPort.forward=4040
  message: to port 4040, which is a port of the sidecar
- arguments: --set leaderPort.enabled=true,leaderPort.forward=9000
  message: leaderPort.forward is 9000, but the leader's Service is for port 8080
- arguments: --set leaderPort.enabled=true --set 'containers[0].name=a'
  message: set leaderPort.forward to its number
- arguments: --set leaderPort.enabled=true --set-json 'service.leader.ports=[{"name":"a","port":80},{"name":"b","port":81}]'
  message: the leader's Service has 2 ports
- arguments: --set leaderPort.enabled=true --set-json 'service.leader.ports=[{"port":53,"protocol":"UDP"}]'
  message: the leader port passes only TCP
- arguments: --set leaderPort.enabled=true,terminationGracePeriodSeconds=17
  message: timings.drainTimeout 10s + 5s + 5s for the leader port = 20s
- arguments: --set leaderPort.enabled=true,leaderPort.forward=8080,election.neverLead=true
  message: leaderPort.forward and election.neverLead are both set
# All faults are reported at once.
- arguments: --set podDisruptionBudget.minAvailable=3 --set sidecar.mode=native
  message: no node could be drained
- arguments: --set podDisruptionBudget.minAvailable=3 --set sidecar.mode=native
  message: has no native sidecars
# Without a workload.
- arguments: --set injection.enabled=true
  message: injection.enabled is true, but workload.kind is Deployment
- arguments: --set workload.kind=None,injection.enabled=true
  message: (Kubernetes v1.27.0) has no MutatingAdmissionPolicy
- arguments: --set 'workload.kind=None,rbac.serviceAccounts={default}'
  message: rbac.serviceAccounts has "default"
- arguments: --set workload.kind=None,serviceAccount.create=false,serviceAccount.name=web
  message: name your workload's account in rbac.serviceAccounts
- arguments: --set workload.kind=None,replicas=2
  message: replicas is set, but workload.kind is None
- arguments: --set 'workload.kind=None,containers[0].name=app'
  message: containers is set, but workload.kind is None
- arguments: --set workload.kind=None,networkPolicy.enabled=true
  message: networkPolicy.enabled is set, but workload.kind is None
- arguments: --set admissionPolicy.enabled=false,admissionPolicy.allAccounts=true
  message: so no account is limited
# Values that all charts of a release share.
- arguments: --set global.imageRegistry=https://mirror.example
  message: write a host without a scheme
- arguments: --set 'global.imagePullSecrets[0].secret=a'
  message: global.imagePullSecrets has an item that is not the name of a Secret
- arguments: --set timings.failoverTime=3s,lock.kind=queue
  message: timings.failoverTime is set, but lock.kind is queue
- arguments: --set timings.failoverTime=true
  message: 'timings.failoverTime is true: use a time such as 4s'
- arguments: --set timings.failoverTime=15s
  message: 'the lease of 15s, after which another replica takes over anyway: lower it, or raise the lease, as with timings.leaseTtl=30s'
- arguments: --set timings.failoverTime=3s --set 'sidecar.extraArgs={--lease-ttl=3s}'
  message: is not shorter than the lease of 3s
- arguments: --set timings.failoverTime=3s,timings.leaseTtl=5m,timings.safetyMargin=290s
  message: keepaliveInterval 10s + 2 × attemptTimeout 3s + safetyMargin 290s = 306s > 300s
- arguments: --set timings.failoverTime=3s --set 'sidecar.extraArgs={--stop-timeout=1401ms}'
  message: 'before the deputy releases the lock: use at most 1s400ms'
- arguments: --set 'timings.failoverTime=2s,sidecar.extraEnv[0].name=BELLWETHER_STOP_TIMEOUT,sidecar.extraEnv[0].value=1s'
  message: --stop-timeout 1s does not fit into timings.failoverTime 2s
- arguments: --set 'sidecar.extraArgs={--failover-time=3s}'
  message: 'sets --failover-time: set timings.failoverTime instead'
- arguments: --set 'timings.failoverTime=3s,sidecar.extraEnv[0].name=BELLWETHER_HEARTBEAT_PORT'
  message: 'sets --heartbeat-port: set heartbeat.port instead'
- arguments: --set timings.failoverTime=3s,telemetry.port=4043
  message: heartbeat.port is 4043, which telemetry.port uses
- arguments: --set timings.failoverTime=3s,heartbeat.port=4040
  message: heartbeat.port is 4040, which http.listen uses
- arguments: --set timings.failoverTime=3s,leaderPort.enabled=true,leaderPort.port=4043
  message: heartbeat.port is 4043, which leaderPort.port uses
- arguments: --set timings.failoverTime=3s --set 'sidecar.extraArgs={--http=localhost:4043}'
  message: heartbeat.port is 4043, which the sidecar's --http uses
- arguments: --set timings.failoverTime=3s,heartbeat.port=8080
  message: the sidecar's heartbeat both listen on port 8080
- arguments: --set timings.failoverTime=3s --set-json 'containers=[{"name":"a","ports":[{"name":"heartbeat","containerPort":1}]}]'
  message: has a port with the name "heartbeat"
- arguments: --set 'timings.failoverTime=off,heartbeat.networkPolicy={Ingress}'
  message: heartbeat.networkPolicy is set, but these pods have no heartbeat
- arguments: --set 'timings.failoverTime=3s,hostNetwork=true,heartbeat.networkPolicy={Ingress}'
  message: heartbeat.networkPolicy has no effect with hostNetwork
- arguments: --set exec.killMode=mixed
  message: 'but exec.container is empty'
- arguments: --set exec.container=poller,exec.killMode=mixed,timings.drainTimeout=4s
  message: 'leaves a job no time'
- arguments: --set exec.container=app
  message: 'has no such container: choose one of poller'
- arguments: --set exec.container=poller,workload.kind=None
  message: 'neither injection nor a pasted sidecar can wrap'
- arguments: --set exec.container=poller,election.neverLead=true
  message: 'the program would never run'
- arguments: --set exec.container=poller,sidecar.mode=native
  message: 'the pod has no sidecar'
- arguments: --set exec.container=poller,appHealth.target=tcp://localhost:8080
  message: 'give the container a livenessProbe'
- arguments: --set exec.container=poller,timings.failoverTime=3s,timings.safetyMargin=2s
  message: '--stop-timeout 500ms does not fit'
- arguments: --set exec.container=poller,exec.restart=never,sidecar.extraArgs[0]=--restart=always
  message: 'takes from exec.restart'
- arguments: >-
    --set exec.container=a,lock.kind=postgres,postgres.url=postgres://db
    --set-json 'containers=[{"name":"a","image":"a","command":["a"],"env":[{"name":"PGDATABASE","value":"shop"}]}]'
  message: sets the variable PGDATABASE, which Bellwether would take for a setting
