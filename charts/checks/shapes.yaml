# What the charts must render. `make lint` checks it. Each row has the cluster and the values in bellwether/ci (`shop` is the
# library's example), a regular expression, and the number of lines that must match it.

- [1.28/bare, 'restartPolicy: Always', 0]
- [1.29/bare, 'restartPolicy: Always', 1]
- [1.29/bare, 'kind: ValidatingAdmissionPolicy$', 0]
- [1.30/bare, 'kind: ValidatingAdmissionPolicy$', 1]
- [1.36/bare, 'name: bellwether-token$', 2]
- [1.36/bare, 'serviceAccountToken:', 1]
- [1.36/label-off, 'serviceAccountToken|kind: Role|kind: ValidatingAdmissionPolicy|-leader"$', 0]
- [1.36/shop, 'kind: (ServiceAccount|Role|RoleBinding|Service|ValidatingAdmissionPolicy|ValidatingAdmissionPolicyBinding)$', 8]
# The rollout gate needs the pods' labels.
- [1.36/shop, 'gate=rollout', 1]
- [1.36/classic-sidecar, 'gate=rollout', 1]
- [1.36/label-off, 'gate=rollout', 0]
- [1.36/shop, 'labels\[.rollouts-pod-template-hash|\$\(ARGO_ROLLOUTS_REVISION\)', 2]
# The mount and its volume, which is in memory.
- [1.36/bare, 'name: bellwether-state$', 2]
- [1.36/bare, 'emptyDir: \{medium: Memory, sizeLimit: 1Mi\}', 1]
- [1.36/label-off, 'bellwether-state|STATE_DIR|volumeMounts|volumes:', 0]
- [1.36/bare, 'NEVER_LEAD|APP_HEALTH|CONTAINER_NAME', 2]
# `pod` reads the pod's own status. It needs a token, and the name of the sidecar's container.
- [1.36/bare, 'value: "pod"', 1]
- [1.36/shop, 'value: "pod"', 1]
- [1.36/classic-sidecar, 'value: "pod"|BELLWETHER_CONTAINER_NAME', 2]
- [1.36/label-off, 'APP_HEALTH|CONTAINER_NAME', 0]
- [1.36/everything, 'name: BELLWETHER_APP_HEALTH', 6]
# On OpenShift the chart's own ids are omitted, because OpenShift would refuse them. Ids from the values stay.
- [1.36/bare, 'runAs(User|Group): |fsGroup: ', 9]
- [openshift/bare, 'runAs(User|Group): |fsGroup: ', 0]
- [openshift/bare, 'seccompProfile', 0]
- [openshift/statefulset, 'runAsUser: 1000$|fsGroup: 1000$', 4]
# The pods prefer different nodes, and keep the scheduler's default spread over zones.
- [1.36/bare, 'topologyKey: kubernetes.io/hostname|topologySpreadConstraints', 1]
- [1.36/shop, 'topologyKey: kubernetes.io/hostname|topologySpreadConstraints', 1]
# On the node's network, two pods must not share a node, because they use the same ports.
- [1.36/host-network, 'requiredDuringSchedulingIgnoredDuringExecution:', 1]
- [1.36/bare, 'requiredDuringSchedulingIgnoredDuringExecution:', 0]
# With a Lease as the lock there is nothing for etcd. The rights are for one Lease, and for pods only as the label and the health need.
- [1.36/lease, '[Ee]tcd|ETCD|2379', 0]
- [1.36/lease-alone, '[Ee]tcd|ETCD|2379', 0]
# Twice: the replicas' sidecar, and that of the pod for `helm test`. Arguments, because an older sidecar ignores unknown variables.
- [1.36/lease, '^ +- --lock=lease$', 2]
- [1.36/lease, '^ +- --lease-name=night-shift\.lock$', 2]
- [1.36/lease-alone, '^ +- --lease-name=demo-bellwether$', 2]
- [1.28/lease, '^ +- --lock=lease$', 1]
- [1.28/lease, 'helm.sh/hook: test', 0]
- [1.36/lease, 'BELLWETHER_LOCK|BELLWETHER_LEASE', 0]
- [1.36/bare, '--lock|--lease', 0]
# The chart has no Lease object: Helm would remove the holder with each upgrade, and delete the object with the release.
- [1.36/lease, 'kind: Lease$', 0]
- [1.36/lease, 'resourceNames: \["night-shift\.lock"\]', 1]
- [1.36/lease, 'resources: \[pods\]', 2]
- [1.36/lease-alone, 'kind: (ServiceAccount|Role|RoleBinding)$|serviceAccountToken:', 7]
- [1.36/lease-alone, 'resources: \[pods\]|resources: \[events\]', 0]
- [1.36/lease, 'kind: ValidatingAdmissionPolicy$', 2]
- [1.36/lease-alone, 'kind: ValidatingAdmissionPolicy$', 1]
- [1.29/lease, 'kind: ValidatingAdmissionPolicy$', 0]
- [1.36/lease, 'kind: FlowSchema$', 1]
- [1.28/lease, 'kind: FlowSchema$', 0]
- [1.36/lease, 'verbs: \[.*delete', 1]
- [1.36/lease-alone, 'verbs: \[.*delete', 0]
- [1.36/lease, 'verbs: \[list, watch, update\]', 1]
- [1.36/lease, 'port: 6443', 1]
# A queue is in etcd, and cannot store the state of a process. Twice: the sidecar, and the pod for `helm test`.
- [1.36/queue, '--lock=queue', 2]
- [1.36/queue, 'name: BELLWETHER_ETCD_ENDPOINTS', 2]
- [1.36/queue, 'STATE_DIR|bellwether-state', 0]
# The security context of one container must not get into another.
- [1.36/everything, 'runAsUser: 1001', 1]
# Where two values feed one field, the more specific one counts, and no key appears twice. The pod for `helm test` keeps its fields.
- [1.36/overlaps, '^      (automountServiceAccountToken|enableServiceLinks): true$', 2]
- [1.36/overlaps, '^      (automountServiceAccountToken|enableServiceLinks): false$', 0]
- [1.36/overlaps, 'value: "web"$|name: etcd-password$', 4]
- [1.36/overlaps, 'secretKeyRef|path: /livez|type: ClusterIP', 0]
- [1.36/overlaps, 'tier: ""$|team: routing$|type: LoadBalancer$', 3]
- [1.36/overlaps, 'team: common$', 9]
- [1.36/overlaps, 'allowPrivilegeEscalation: false$', 3]
# With PostgreSQL: the replicas and the observer of `helm test` get the URL and the files, and there is no etcd.
- [1.36/postgres, '--lock=postgres', 2]
- [1.36/postgres, 'name: (BELLWETHER_POSTGRES_URL|BELLWETHER_POSTGRES_PASSWORD_FILE|PGSSLROOTCERT|PGSSLMODE)$', 8]
- [1.36/postgres, 'name: bellwether-postgres$', 4]
- [1.36/postgres, 'ETCD|etcd-trial|2379|leases', 0]
# Values that ask for nothing new give a sidecar that an older image accepts.
- [1.36/bare, '--priority|--prefer-after|leader-port|--forward|ADVERTISE', 0]
- [1.36/everything, '^ +- --(priority=100|prefer-after=5m)$', 2]
# Only the replicas have the leader port, not the pod for `helm test`. Their grace period has its 5 s.
- [1.36/leader-port, '^ +- --(leader-port=\[::\]:4042|forward=8080)$|BELLWETHER_ADVERTISE', 3]
- [1.36/leader-port, 'terminationGracePeriodSeconds: 35$', 1]
# HTTP raises the default limit of memory.
- [1.36/leader-port, '--forward-protocol=http$|memory: 384Mi$', 2]
- [1.36/bare, '384Mi', 0]
# The NetworkPolicy allows it for clients, and between the replicas in both directions.
- [1.36/leader-port, ' port: 4042', 3]
# A Service finds the named port of a native sidecar from Kubernetes 1.33 on. Before, it has the number and selects a label.
- [1.33/leader-port, 'targetPort: leader-port$', 1]
- [1.33/leader-port, 'bellwether.dev/(role|leader-port)', 0]
- [1.30/leader-port, 'targetPort: 4042$|bellwether.dev/leader-port: "4042"$', 3]
- [1.28/leader-port, 'targetPort: leader-port$', 1]
# Only a native sidecar with the leader port resigns in a hook.
- [1.36/leader-port, '^ +- --if-leader$', 1]
- [1.28/leader-port, '--if-leader', 0]
- [1.36/bare, '--if-leader', 0]
# Also without the role label, a copy of the pod must not lead.
- [1.36/label-off, 'name: BELLWETHER_POD_ELECTION$', 1]
# The observer in the test pod is no such copy.
- [1.36/lease, 'name: BELLWETHER_POD_ELECTION$', 1]
# Without a workload there are no replicas. An account that the chart does not own gets the rights and the policies.
- [1.36/no-workload, 'kind: (Deployment|StatefulSet|PodDisruptionBudget|MutatingAdmissionPolicy)$', 0]
- [1.36/no-workload, '^    name: "web"$', 1]
- [1.36/no-workload, 'serviceaccount:demo:web', 2]
- [1.36/no-workload, 'targetPort: web$', 1]
- [1.36/injection, 'serviceaccount:demo:web.*serviceaccount:demo:worker', 1]
- [1.36/injection, 'kind: MutatingAdmissionPolicy(Binding)?$', 2]
- [1.36/injection, 'v1beta1', 0]
# Each installation of the trial etcd has its own cluster id.
- [1.36/bare, 'cluster-token=.*\$\(DEMO_BELLWETHER_ETCD_TRIAL_SERVICE_HOST\)$|enableServiceLinks: true', 2]
# The default deputy needs only two variables, which an older image ignores. It leaves the grace period as it is.
- [1.36/bare, 'fieldPath: status.(podIP|hostIP)', 2]
- [1.36/shop, 'fieldPath: status.(podIP|hostIP)', 2]
- [1.36/injection, 'JSONPatch.*status.podIP.*status.hostIP', 1]
- [1.36/bare, 'terminationGracePeriodSeconds: 30$', 1]
- [1.36/bare, '(?i)failover|heartbeat|session-ttl|4043|LEASE_TTL', 0]
# The observer of `helm test` gets the timings of a deputy that the values ask for, but no port.
- [1.36/deputy, '^ +- --failover-time=3s$', 2]
- [1.36/deputy, 'name: BELLWETHER_FAILOVER_TIME$', 2]
- [1.36/deputy, '^ +- --heartbeat-port=\[::\]:4043$|containerPort: 4043$|fieldPath: status.podIP', 3]
- [1.36/deputy, 'fieldPath: spec.nodeName', 1]
# The chart's own NetworkPolicy allows the heartbeat in both directions, and the other one only in the direction that the values name.
- [1.36/deputy, ' port: 4043', 3]
- [1.36/deputy, 'policyTypes: \[Ingress\]$', 1]
# The grace period lasts until a stopping deputy has tried to release.
- [1.36/deputy, 'terminationGracePeriodSeconds: 35$', 1]
- [1.36/deputy-slow, 'terminationGracePeriodSeconds: 61$', 1]
# The deputy alone isolates no pod, and a lease from the values stays.
- [1.36/deputy-injection, 'NetworkPolicy|"5m"', 0]
- [1.36/deputy-injection, 'JSONPatch.*"--failover-time=4s".*"--heartbeat-port=\[::\]:14043".*"--session-ttl=20s".*status.podIP', 1]
# A wrapped container has the sidecar's ports and probes. The only sidecar is that of `helm test`.
- [1.36/exec, '- (exec|run)$|copy-binary', 3]
- [1.36/exec, 'name: (leader-port|heartbeat)$|gate=rollout', 3]
- [1.28/exec, 'restartPolicy: Always|preStop', 0]
- [1.30/exec, 'targetPort: leader-port', 1]
