# An unchanged program that runs on one of two pods, with the leader lock in a Lease: docs/exec-kubernetes.md.
# Replace the two images, the command after `--`, its port and its health check.
#
#   kubectl apply --namespace NAMESPACE --filename manifests/exec.yaml
#
# The admission policies at the end limit what Bellwether's token can change, in each namespace that has this file. They need Kubernetes
# 1.30 and a cluster administrator. To go without them, add --selector app.kubernetes.io/component!=policy to `kubectl apply`. Add it to
# `kubectl delete` too while another namespace has this file.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: singleton
  labels: {bellwether.dev/election: singleton, bellwether.dev/lease: singleton, bellwether.dev/policy: singleton}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: singleton}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [singleton], verbs: [get, list, watch, update]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, patch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: singleton}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: singleton}
subjects: [{kind: ServiceAccount, name: singleton}]
---
apiVersion: v1
kind: Service
metadata: {name: singleton-leader}
spec:
  # Standbys are ready too, but nothing listens there.
  selector: {bellwether.dev/election: singleton, bellwether.dev/role: leader}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: singleton}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {bellwether.dev/election: singleton}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: singleton}
spec:
  replicas: 2
  selector: {matchLabels: {bellwether.dev/election: singleton}}
  template:
    metadata:
      labels: {bellwether.dev/election: singleton}
      # Otherwise the emptyDir keeps the cluster autoscaler from removing the node.
      annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: bellwether-binary}
    spec:
      serviceAccountName: singleton
      # Keep it 5 seconds above --drain-timeout.
      terminationGracePeriodSeconds: 30
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {matchLabels: {bellwether.dev/election: singleton}}
      volumes: [{name: bellwether-binary, emptyDir: {}}]
      initContainers:
        - name: bellwether
          image: bellwether:0.7.0
          args: [copy-binary, /shared]
          volumeMounts: [{name: bellwether-binary, mountPath: /shared}]
          resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {memory: 96Mi}}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      containers:
        - name: app
          image: busybox:1.37
          command:
            - /bellwether
            - exec
            - --election=singleton
            - --lock=lease
            - --telemetry=[::]:4041
            - --app-health=pod
            - --container-name=app
            - --drain-timeout=25s
            # Only the program gets SIGTERM, as it would from the kubelet.
            - --kill-mode=mixed
            - --command-health=http://localhost:8080/
            - --
          args: [sh, -c, cd /dev/shm && hostname > index.html && exec httpd -f -p 8080]
          env:
            - {name: BELLWETHER_IDENTITY, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: BELLWETHER_POD_REVISION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}}
            - {name: BELLWETHER_POD_ELECTION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['bellwether.dev/election']"}}}
          ports: [{name: http, containerPort: 8080}, {name: telemetry, containerPort: 4041}]
          # The kubelet probes Bellwether, because the program does not run on a standby.
          livenessProbe: {httpGet: {path: /livez, port: telemetry}, timeoutSeconds: 5}
          # This probe only stops a rollout with wrong settings. Slow responses must not take the leader out of its Service.
          readinessProbe: {httpGet: {path: "/readyz?gate=rollout", port: telemetry}, periodSeconds: 5, failureThreshold: 1000}
          volumeMounts: [{name: bellwether-binary, mountPath: /bellwether, subPath: bellwether, readOnly: true}]
          resources: {requests: {cpu: 20m, memory: 32Mi}, limits: {memory: 128Mi}}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
# scripts/render-manifests.sh writes the rest of this file.
# yamllint disable
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  labels: {app.kubernetes.io/component: policy}
  name: sidecars-singleton.bellwether.dev
spec:
  failurePolicy: Fail
  # Each account with this label is a parameter of the policy. The API server has all accounts in its cache anyway.
  paramKind: {apiVersion: v1, kind: ServiceAccount}
  matchConstraints:
    # A patch is an UPDATE here. Other operations and the sub-resources need rights that the sidecar's Role does not give.
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods]
        scope: Namespaced
  matchConditions:
    - name: asked-by-the-sidecar
      expression: request.userInfo.username == 'system:serviceaccount:' + params.metadata.namespace + ':' + params.metadata.name
  variables:
    # The pod to which the token of the request is bound. A token that was created by hand, or is from a Secret, is not bound to a pod.
    - name: extra
      expression: "has(request.userInfo.extra) ? request.userInfo.extra : {}"
    - name: podName
      expression: >-
        'authentication.kubernetes.io/pod-name' in variables.extra ? variables.extra['authentication.kubernetes.io/pod-name'][0] : ''
    - name: podUid
      expression: >-
        'authentication.kubernetes.io/pod-uid' in variables.extra ? variables.extra['authentication.kubernetes.io/pod-uid'][0] : ''
    # Compares name and uid, because the next pod of a StatefulSet has the same name.
    - name: own
      expression: >-
        variables.podName != '' && object.metadata.name == variables.podName && object.metadata.uid == variables.podUid
    - name: labelsBefore
      expression: "has(oldObject.metadata.labels) ? oldObject.metadata.labels : {}"
    - name: labelsAfter
      expression: "has(object.metadata.labels) ? object.metadata.labels : {}"
    - name: annotationsBefore
      expression: "has(oldObject.metadata.annotations) ? oldObject.metadata.annotations : {}"
    - name: annotationsAfter
      expression: "has(object.metadata.annotations) ? object.metadata.annotations : {}"
    - name: costKeys
      expression: "['controller.kubernetes.io/pod-deletion-cost', 'bellwether.dev/deletion-cost']"
    # Keys of labels and annotations that other admission rules set. This policy sees their changes as a part of the sidecar's patch.
    - name: allowedKeys
      expression: '[]'
    # OpenShift writes these annotations during each update of a pod.
    - name: openShiftKeys
      expression: "['openshift.io/scc', 'security.openshift.io/validated-scc-subject-type']"
    - name: advice
      expression: "'If another admission rule sets it, add the key to the variable allowedKeys of this policy'"
    - name: changedLabels
      expression: >-
        variables.labelsBefore.filter(key, !(key in variables.labelsAfter)) + variables.labelsAfter.filter(key,
        !(key in variables.labelsBefore) || variables.labelsBefore[key] != variables.labelsAfter[key])
    - name: changedAnnotations
      expression: >-
        variables.annotationsBefore.filter(key, !(key in variables.annotationsAfter)) + variables.annotationsAfter.filter(key,
        !(key in variables.annotationsBefore) || variables.annotationsBefore[key] != variables.annotationsAfter[key])
    - name: refusedLabels
      expression: >-
        variables.changedLabels.filter(key, !(key in ['bellwether.dev/role', 'bellwether.dev/election', 'bellwether.dev/lock'] || key in variables.allowedKeys))
    - name: refusedAnnotations
      expression: >-
        variables.changedAnnotations.filter(key, !(key in ['bellwether.dev/term', 'bellwether.dev/store'] || key in variables.costKeys || key in variables.allowedKeys
        || key in variables.openShiftKeys))
    # The second annotation says which deletion cost this sidecar has set.
    - name: costWasAbsentOrOwn
      expression: >-
        !('controller.kubernetes.io/pod-deletion-cost' in variables.annotationsBefore)
        || ('bellwether.dev/deletion-cost' in variables.annotationsBefore && variables.annotationsBefore['bellwether.dev/deletion-cost']
        == variables.annotationsBefore['controller.kubernetes.io/pod-deletion-cost'] + ',bellwether.dev/role')
    - name: costIsOfALeader
      expression: >-
        'bellwether.dev/role' in variables.labelsAfter && variables.labelsAfter['bellwether.dev/role'] == 'leader'
        && variables.costKeys.all(key, key in variables.annotationsAfter)
        && variables.annotationsAfter['controller.kubernetes.io/pod-deletion-cost'].matches('^1[0-9]{9}$')
        && variables.annotationsAfter['bellwether.dev/deletion-cost']
        == variables.annotationsAfter['controller.kubernetes.io/pod-deletion-cost'] + ',bellwether.dev/role'
  # The API server answers a refusal with 422 (Invalid). So the sidecar can distinguish it from missing rights, which are a 403.
  validations:
    - expression: variables.podName != '' && variables.podUid != ''
      message: this token is not bound to a pod, so it may not change pods
    - expression: >-
        ('bellwether.dev/election' in variables.labelsBefore && variables.labelsBefore['bellwether.dev/election'] == params.metadata.labels['bellwether.dev/election'])
        || (variables.own && !('bellwether.dev/election' in variables.labelsBefore))
      message: this pod does not belong to the election in the label of the service account
    - expression: >-
        'bellwether.dev/election' in variables.labelsAfter && variables.labelsAfter['bellwether.dev/election'] == params.metadata.labels['bellwether.dev/election']
      message: the label bellwether.dev/election must be the same as on the service account
    # On another pod, the role label may be removed. It may also stay if it is not the leader's value, because a new leader writes its term
    # into the annotation of its predecessor's pod.
    - expression: >-
        !('bellwether.dev/role' in variables.labelsAfter)
        || (variables.own && variables.labelsAfter['bellwether.dev/role'] in ['leader', 'follower'])
        || ('bellwether.dev/role' in variables.labelsBefore && variables.labelsBefore['bellwether.dev/role'] == variables.labelsAfter['bellwether.dev/role']
        && variables.labelsAfter['bellwether.dev/role'] != 'leader')
      message: >-
        the label bellwether.dev/role may only be set on the sidecar's own pod, to leader or follower, and removed from other pods
    - expression: >-
        !('bellwether.dev/lock' in variables.changedLabels)
        || (variables.own && 'bellwether.dev/lock' in variables.labelsAfter && variables.labelsAfter['bellwether.dev/lock'].matches('^[0-9a-f]{16}$'))
      message: the label bellwether.dev/lock may only be set on the sidecar's own pod, to 16 hexadecimal digits
    - expression: >-
        !('bellwether.dev/store' in variables.changedAnnotations) || (variables.own && 'bellwether.dev/store' in variables.annotationsAfter
        && variables.annotationsAfter['bellwether.dev/store'].matches('^[0-9a-f]{16}(,[0-9a-f]{16})*$'))
      message: the annotation bellwether.dev/store may only be set on the sidecar's own pod, to a list of hashes
    - expression: size(variables.refusedLabels) == 0
      messageExpression: >-
        'the label ' + variables.refusedLabels[0] + ' may not change. ' + variables.advice
      message: no label except those of the sidecar may change
    - expression: size(variables.refusedAnnotations) == 0
      messageExpression: >-
        'the annotation ' + variables.refusedAnnotations[0] + ' may not change. ' + variables.advice
      message: no annotation except those of the sidecar may change
    - expression: >-
        variables.costKeys.all(key, key in variables.annotationsAfter
        ? key in variables.annotationsBefore && variables.annotationsBefore[key] == variables.annotationsAfter[key]
        : !(key in variables.annotationsBefore))
        || (variables.own && variables.costWasAbsentOrOwn
        && (variables.costIsOfALeader || variables.costKeys.all(key, !(key in variables.annotationsAfter))))
      message: a sidecar may only set a leader's deletion cost on its own pod, and only change or remove one that it has set
    # A value that another writer set may stay until the sidecar has a term to write.
    - expression: >-
        !('bellwether.dev/term' in variables.annotationsAfter)
        || variables.annotationsAfter['bellwether.dev/term'].matches('^[0-9]{1,20}/[0-9]{1,20}$')
        || ('bellwether.dev/term' in variables.annotationsBefore
        && variables.annotationsBefore['bellwether.dev/term'] == variables.annotationsAfter['bellwether.dev/term'])
      message: the annotation bellwether.dev/term must be <epoch>/<term>, two numbers
    - expression: >-
        (has(object.metadata.finalizers) ? object.metadata.finalizers : [])
        == (has(oldObject.metadata.finalizers) ? oldObject.metadata.finalizers : [])
      message: finalizers may not change
    - expression: >-
        has(object.metadata.ownerReferences) == has(oldObject.metadata.ownerReferences)
        && (!has(object.metadata.ownerReferences) || object.metadata.ownerReferences == oldObject.metadata.ownerReferences)
      message: owners may not change
    - expression: >-
        (has(object.metadata.generateName) ? object.metadata.generateName : '')
        == (has(oldObject.metadata.generateName) ? oldObject.metadata.generateName : '')
      message: generateName may not change
    - expression: object.spec == oldObject.spec
      message: the pod's spec may not change
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  labels: {app.kubernetes.io/component: policy}
  name: leases-singleton.bellwether.dev
spec:
  failurePolicy: Fail
  # Each account with this label is a parameter of the policy. The API server has all accounts in its cache anyway.
  paramKind: {apiVersion: v1, kind: ServiceAccount}
  matchConstraints:
    resourceRules:
      - apiGroups: [coordination.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [leases]
        scope: Namespaced
  matchConditions:
    - name: asked-by-the-sidecar
      expression: request.userInfo.username == 'system:serviceaccount:' + params.metadata.namespace + ':' + params.metadata.name
  variables:
    - name: extra
      expression: "has(request.userInfo.extra) ? request.userInfo.extra : {}"
    - name: isDeletion
      expression: request.operation == 'DELETE'
    - name: name
      expression: "variables.isDeletion ? oldObject.metadata.name : object.metadata.name"
    - name: lease
      expression: >-
        params.metadata.labels['bellwether.dev/lease']
    - name: leaseLabel
      expression: >-
        params.metadata.labels['bellwether.dev/lease']
    - name: election
      expression: >-
        params.metadata.labels[?'bellwether.dev/election'].orValue(variables.lease)
    # The whole name is compared, because the name of another election's Lease may begin in the same way.
    - name: suffix
      expression: "variables.name.startsWith(variables.lease) ? variables.name.substring(size(variables.lease)) : ''"
    - name: isClaimOrSession
      expression: variables.suffix.matches('^[.](lock[.][0-9a-f]{32}[.][0-9]{1,4}|session[.][0-9a-f]{16})$')
    # A number follows only if a '-' stands for a '_' of the job's name.
    - name: isJob
      expression: variables.suffix.matches('^[.]once[.]([a-z0-9-]+|[a-z0-9]+-[a-z0-9-]+[.][0-9a-f]{1,16})$')
    - name: recordKeys
      expression: "['bellwether.dev/election', 'bellwether.dev/once', 'bellwether.dev/record', 'bellwether.dev/writes']"
    - name: labelKeys
      expression: "['election', 'job', 'lease', 'kind', 'session', 'name-hash'].map(key, 'bellwether.dev/' + key)"
    # Keys of labels and annotations that other admission rules set. They do not count for the size.
    - name: allowedKeys
      expression: '[]'
    - name: labelsAfter
      expression: "object != null && has(object.metadata.labels) ? object.metadata.labels : {}"
    - name: annotationsAfter
      expression: "object != null && has(object.metadata.annotations) ? object.metadata.annotations : {}"
    - name: holderAfter
      expression: "object == null ? '' : string(object.?spec.?holderIdentity.orValue(''))"
    - name: foreignBytesAfter
      expression: >-
        ([object == null ? 0 : size(bytes(string(dyn(object).?spec.?preferredHolder.orValue(''))))]
        + variables.labelsAfter.map(key, key in variables.labelKeys || key in variables.allowedKeys
        ? 0 : size(key) + size(variables.labelsAfter[key]))
        + variables.annotationsAfter.map(key, key in variables.recordKeys || key in variables.allowedKeys
        ? 0 : size(key) + size(bytes(string(variables.annotationsAfter[key]))))).sum()
    # For each entry: 1 if it is a sidecar's, and about its size. The fields of a Lease have three levels, so a deeper one counts as too large.
    - name: managedAfter
      expression: >-
        [[0, 0]] + (object == null ? [] : dyn(object.metadata).?managedFields.orValue([])).map(entry,
        [entry.?manager.orValue('') in ['bellwether', 'bellwether-standby'] ? 1 : 0, 150 + size(entry.?apiVersion.orValue('')) + [entry.?fieldsV1.orValue({})].map(top,
        top.map(a, 6 + size(a) + top[a].map(b, 6 + size(b) + top[a][b].map(c, 6 + size(c) + size(top[a][b][c]) * 10000).sum()).sum()).sum())[0]])
    - name: foreignManagedAfter
      expression: "variables.managedAfter.map(entry, entry[0] == 1 ? 0 : entry[1]).sum()"
    - name: labelsBefore
      expression: "oldObject != null && has(oldObject.metadata.labels) ? oldObject.metadata.labels : {}"
    - name: annotationsBefore
      expression: "oldObject != null && has(oldObject.metadata.annotations) ? oldObject.metadata.annotations : {}"
    - name: holderBefore
      expression: "oldObject == null ? '' : string(oldObject.?spec.?holderIdentity.orValue(''))"
    - name: foreignBytesBefore
      expression: >-
        ([oldObject == null ? 0 : size(bytes(string(dyn(oldObject).?spec.?preferredHolder.orValue(''))))]
        + variables.labelsBefore.map(key, key in variables.labelKeys || key in variables.allowedKeys
        ? 0 : size(key) + size(variables.labelsBefore[key]))
        + variables.annotationsBefore.map(key, key in variables.recordKeys || key in variables.allowedKeys
        ? 0 : size(key) + size(bytes(string(variables.annotationsBefore[key]))))).sum()
    # For each entry: 1 if it is a sidecar's, and about its size. The fields of a Lease have three levels, so a deeper one counts as too large.
    - name: managedBefore
      expression: >-
        [[0, 0]] + (oldObject == null ? [] : dyn(oldObject.metadata).?managedFields.orValue([])).map(entry,
        [entry.?manager.orValue('') in ['bellwether', 'bellwether-standby'] ? 1 : 0, 150 + size(entry.?apiVersion.orValue('')) + [entry.?fieldsV1.orValue({})].map(top,
        top.map(a, 6 + size(a) + top[a].map(b, 6 + size(b) + top[a][b].map(c, 6 + size(c) + size(top[a][b][c]) * 10000).sum()).sum()).sum())[0]])
    - name: foreignManagedBefore
      expression: "variables.managedBefore.map(entry, entry[0] == 1 ? 0 : entry[1]).sum()"
    - name: finalizersBefore
      expression: "oldObject != null && has(oldObject.metadata.finalizers) ? oldObject.metadata.finalizers : []"
    - name: isOwned
      expression: oldObject != null && has(oldObject.metadata.ownerReferences)
  # The API server answers a refusal with 422 (Invalid). So the sidecar can distinguish it from missing rights, which are a 403.
  validations:
    - expression: "'authentication.kubernetes.io/pod-uid' in variables.extra"
      message: this token is not bound to a pod, so it may not write a Lease
    - expression: variables.isDeletion || variables.isClaimOrSession || variables.isJob || variables.name == variables.lease
      message: no Lease may be written except the one that bellwether.dev/lease on the service account names, and those of its jobs, named locks and shards
    - expression: "!variables.isDeletion || variables.isClaimOrSession"
      message: no Lease may be deleted except those of the election's named locks and shards
    # Sidecars find the Leases of their election by these labels.
    - expression: >-
        variables.labelsAfter[?'bellwether.dev/lease'].orValue(variables.leaseLabel) == variables.leaseLabel
        && variables.labelsAfter[?'bellwether.dev/election'].orValue(variables.election) == variables.election
      messageExpression: >-
        'no label may name another election: bellwether.dev/election must be ' + variables.election
        + ', and bellwether.dev/lease must be ' + variables.leaseLabel
      message: no label may name another election
    # The lock of another election can have the name of a job's Lease or of a claim, but it never has these labels.
    - expression: >-
        ((variables.isDeletion ? [] : [variables.labelsAfter]) + (oldObject == null ? [] : [variables.labelsBefore])).all(labels,
        (!variables.isJob || ('bellwether.dev/job' in labels && 'bellwether.dev/election' in labels))
        && (!variables.isClaimOrSession || labels[?'bellwether.dev/lease'].orValue('') == variables.leaseLabel))
      message: this Lease lacks the labels of the election's jobs or named locks, so it may belong to another election
    # Every sidecar has the right to create. RBAC is asked for the others, because they may come from any Role.
    - expression: >-
        request.operation != 'CREATE' || !(variables.isJob || variables.isClaimOrSession)
        || authorizer.group('coordination.k8s.io').resource('leases').namespace(request.namespace).name(variables.name)
        .check(variables.isJob ? 'update' : 'delete').allowed()
      message: this account lacks the rights for jobs (rbac.jobs) or for named locks (rbac.locks), so it may not create their Leases
    # The longest names give a record of 4 kB and a holder of 270 bytes. The rest is room for later versions.
    - expression: >-
        variables.recordKeys.map(key, size(bytes(string(variables.annotationsAfter[?key].orValue(''))))).sum() <= 8192
        && (size(bytes(variables.holderAfter)) <= 512 || variables.holderAfter == variables.holderBefore)
      message: the record is too large. A sidecar writes at most 8192 bytes, and a holder of at most 512
    # A sidecar adds nothing else, but other admission rules may. What another tool has written may stay, whatever its size.
    - expression: variables.foreignBytesAfter <= 4096 || variables.foreignBytesAfter <= variables.foreignBytesBefore
      message: >-
        other labels and annotations may not grow beyond 4096 bytes. If another admission rule sets them, add their keys to
        the variable allowedKeys of this policy
    # The API server stores any managedFields that a writer sends. The entry of a sidecar has less than 1 kB.
    - expression: >-
        variables.managedAfter.map(entry, entry[0] == 1 ? entry[1] : 0).sum() <= 4096
        && (variables.foreignManagedAfter <= 4096 || variables.foreignManagedAfter <= variables.foreignManagedBefore)
      message: managedFields may not grow beyond 4096 bytes
    # A finalizer could block the deletion of the namespace. With an owner that does not exist, Kubernetes would delete the lock.
    - expression: >-
        variables.isDeletion || (has(object.metadata.finalizers) ? object.metadata.finalizers : []) == variables.finalizersBefore
      message: finalizers may not change
    - expression: >-
        variables.isDeletion || (has(object.metadata.ownerReferences) == variables.isOwned
        && (!variables.isOwned || object.metadata.ownerReferences == oldObject.metadata.ownerReferences))
      message: owners may not change
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  labels: {app.kubernetes.io/component: policy}
  name: sidecars-singleton.bellwether.dev
spec:
  policyName: sidecars-singleton.bellwether.dev
  validationActions: [Deny]
  # The accounts in the namespace of the changed object.
  paramRef:
    selector:
      matchExpressions:
        - {key: bellwether.dev/election, operator: Exists}
        - {key: bellwether.dev/policy, operator: In, values: [singleton]}
    parameterNotFoundAction: Allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  labels: {app.kubernetes.io/component: policy}
  name: leases-singleton.bellwether.dev
spec:
  policyName: leases-singleton.bellwether.dev
  validationActions: [Deny]
  # The accounts in the namespace of the changed object.
  paramRef:
    selector:
      matchExpressions:
        - {key: bellwether.dev/lease, operator: Exists}
        - {key: bellwether.dev/policy, operator: In, values: [singleton]}
    parameterNotFoundAction: Allow
