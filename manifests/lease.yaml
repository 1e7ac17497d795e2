# yamllint disable-file
# Rendered from charts/bellwether by scripts/render-manifests.sh. Do not edit: change the chart, or that script.
# A poller in three replicas, each with the sidecar, without an etcd: the lock is a Lease object of Kubernetes, which the sidecars
# create. Replace the poller with your containers.
#
#   kubectl apply --namespace NAMESPACE --filename manifests/lease.yaml
#   kubectl get lease --namespace NAMESPACE lease-bellwether
#
# The admission policies at the end limit what the token of a sidecar can change, in each namespace that has this file. They need Kubernetes
# 1.30 and a cluster administrator. To go without them, add --selector app.kubernetes.io/component!=policy to `kubectl apply`. Add it to
# `kubectl delete` too while another namespace has this file.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "lease-bellwether"
  labels:
    app.kubernetes.io/component: replica
    app.kubernetes.io/instance: lease
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
spec:
  maxUnavailable: 1
  # A pod that is not healthy does not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/component: replica
      app.kubernetes.io/instance: lease
      app.kubernetes.io/name: bellwether
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "lease-bellwether"
  labels:
    bellwether.dev/election: lease-bellwether
    bellwether.dev/policy: lease-bellwether
    bellwether.dev/lease: lease-bellwether
    app.kubernetes.io/instance: lease
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "lease-bellwether-sidecar"
  labels:
    app.kubernetes.io/instance: lease
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
rules:
  # Only the Lease that is the lock. RBAC cannot limit `create` to a name: the admission policy does that.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: ["lease-bellwether"]
    verbs: [get, list, watch, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  # For the sidecar's own pod, whose status also shows whether the application runs, and for the election's pods with the leader's label.
  # There are no rights to update, create or delete, and none for sub-resources: `pods` does not include pods/exec,
  # pods/ephemeralcontainers, pods/status or pods/resize.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: "lease-bellwether-sidecar"
  labels:
    app.kubernetes.io/instance: lease
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: "lease-bellwether-sidecar"
subjects:
  - kind: ServiceAccount
    name: "lease-bellwether"
---
# Routes to the pod with the leader's label. It does not stop a former leader from acting.
#  * A lost node cannot remove the label from its pod. The next leader removes it as soon as it leads. If it cannot,
#    or if no replica can lead, the endpoint stays until Kubernetes marks the node as lost: 40 to 50 s.
#  * Established connections are not cut when the label moves to another pod.
#  * While no replica leads, no pod has the label: connections are refused, or time out.
#  * A leader's pod that is ending is not ready, but leads until its application has ended. publishNotReadyAddresses is not set for this,
#    because the Service would also keep the pod of a lost node, and one that fails its probe.
# So the application behind this Service must ask its own sidecar, and check the term where it matters.
apiVersion: v1
kind: Service
metadata:
  name: "lease-bellwether-leader"
  labels:
    app.kubernetes.io/instance: lease
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
spec:
  type: ClusterIP
  selector:
    "bellwether.dev/election": "lease-bellwether"
    "bellwether.dev/role": "leader"
  ports:
    - name: http
      port: 8080
      protocol: TCP
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: "lease-bellwether"
  labels:
    app.kubernetes.io/instance: lease
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
    app.kubernetes.io/component: replica
spec:
  replicas: 3
  minReadySeconds: 0
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: "bellwether"
      app.kubernetes.io/instance: "lease"
      app.kubernetes.io/component: replica
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels:
        # No version labels. Otherwise every new version of the chart would replace all pods, and so the leader.
        app.kubernetes.io/name: "bellwether"
        app.kubernetes.io/instance: "lease"
        app.kubernetes.io/component: replica
        "bellwether.dev/election": "lease-bellwether"
    spec:
      serviceAccountName: "lease-bellwether"
      # Only the sidecar has the token, from its own volume.
      automountServiceAccountToken: false
      # A Service with the name "bellwether" would add variables to the containers that look like the sidecar's settings.
      enableServiceLinks: false
      # The sidecar needs 15 s of this time to release the lock. The application ends first, in the remaining time.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      dnsPolicy: ClusterFirst
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: replica
                  app.kubernetes.io/instance: lease
                  app.kubernetes.io/name: bellwether
              topologyKey: topology.kubernetes.io/zone
            weight: 100
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  bellwether.dev/election: lease-bellwether
              topologyKey: kubernetes.io/hostname
            weight: 100
      initContainers:
        # The last one: it starts after the application's init containers have ended, and the application starts when it listens.
        - name: "bellwether"
          image: "bellwether:0.7.0"
          imagePullPolicy: IfNotPresent
          # Makes it a native sidecar, which keeps running next to the containers.
          restartPolicy: Always
          args:
            - run
            - --lock=lease
            - --lease-name=lease-bellwether
          env:
            - name: BELLWETHER_IDENTITY
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: BELLWETHER_POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: BELLWETHER_POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # A pod has one of these labels: from a Deployment, from a StatefulSet or DaemonSet, or from Argo Rollouts.
            - name: POD_TEMPLATE_HASH
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}
            - name: CONTROLLER_REVISION_HASH
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['controller-revision-hash']"}}
            - name: ARGO_ROLLOUTS_REVISION
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['rollouts-pod-template-hash']"}}
            - name: BELLWETHER_POD_REVISION
              value: $(POD_TEMPLATE_HASH)$(CONTROLLER_REVISION_HASH)$(ARGO_ROLLOUTS_REVISION)
            # Empty in a copy from `kubectl debug --copy-to`, which has no labels. The sidecar then only observes.
            - name: BELLWETHER_POD_ELECTION
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['bellwether.dev/election']"}}
            # Empty unless the pod is a Job's. Such a pod leads only while no other pod can.
            - name: BELLWETHER_POD_JOB
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['batch.kubernetes.io/job-name']"}}
            - name: BELLWETHER_ELECTION
              value: "lease-bellwether"
            - name: BELLWETHER_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: BELLWETHER_APP_HEALTH
              value: "pod"
            - name: BELLWETHER_CONTAINER_NAME
              value: "bellwether"
            - name: BELLWETHER_STATE_DIR
              value: "/run/bellwether-state"
            # With these two addresses, a deputy is the default: docs/deputy.md.
            - name: BELLWETHER_POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: BELLWETHER_NODE_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
            - name: BELLWETHER_TELEMETRY
              value: "[::]:4041"
            - name: BELLWETHER_LOG_FORMAT
              value: auto
            - name: BELLWETHER_LOG_LEVEL
              value: info
            - name: BELLWETHER_POD_LABEL
              value: "on"
            # Key and values instead of the preset's name, so that the label always matches the Service that selects it and the policy.
            - name: BELLWETHER_LABEL_KEY
              value: "bellwether.dev/role"
            - name: BELLWETHER_LABEL_LEADER
              value: "leader"
            - name: BELLWETHER_LABEL_FOLLOWER
              value: "follower"
            - name: BELLWETHER_ELECTION_LABEL_KEY
              value: "bellwether.dev/election"
            - name: BELLWETHER_TERM_ANNOTATION_KEY
              value: "bellwether.dev/term"
          ports:
            - name: telemetry
              containerPort: 4041
              protocol: TCP
          startupProbe:
            exec:
              command:
              - /bellwether
              - probe
              - readyz
              - --telemetry=127.0.0.1:4041
            failureThreshold: 60
            periodSeconds: 1
            timeoutSeconds: 10
          livenessProbe:
            failureThreshold: 3
            httpGet:
              path: /livez
              port: telemetry
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            # It stops a rollout whose pods could not lead. Standbys pass it, too.
            httpGet:
              path: /readyz?gate=rollout
              port: telemetry
            # A shorter period records more warnings on terminating pods. A longer one can keep a pod unready after a restart.
            periodSeconds: 5
            timeoutSeconds: 5
            # A sidecar that is slow to respond must not remove a ready application from its Services.
            failureThreshold: 1000
          resources:
            limits:
              memory: 96Mi
            requests:
              cpu: 10m
              memory: 16Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
            runAsGroup: 65532
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile:
              type: RuntimeDefault
          # `kubectl describe pod` then shows why the sidecar refused its configuration.
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              name: bellwether-token
              readOnly: true
            - mountPath: /run/bellwether-state
              name: bellwether-state
      containers:
        - args:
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
          command:
          - sh
          - -c
          env:
          - name: POD_NAME
            valueFrom:
              fieldRef:
                fieldPath: metadata.name
          - name: SIDECAR
            value: http://localhost:4040
          image: busybox:1.37
          name: poller
          ports:
          - containerPort: 8080
            name: http
          resources:
            limits:
              memory: 32Mi
            requests:
              cpu: 10m
              memory: 8Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
            runAsGroup: 65534
            runAsNonRoot: true
            runAsUser: 65534
      volumes:
        - name: bellwether-token
          projected:
            # Readable for every user, but only the sidecar mounts this volume. With 0440 the sidecar could read it only with an fsGroup, which
            # would also change the owner of the application's volumes.
            defaultMode: 0444
            sources:
              - serviceAccountToken:
                  path: token
                  # Not the usual 3607: API servers treat that number as an old client's, and issue a token that is valid for a year.
                  expirationSeconds: 3600
              - configMap:
                  name: kube-root-ca.crt
                  items: [{key: ca.crt, path: ca.crt}]
              - downwardAPI:
                  items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]
        - name: bellwether-state
          # In memory, so that a slow disk cannot delay the sidecar, and the state is deleted with the pod, whose name is the identity.
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  labels: {app.kubernetes.io/component: policy}
  name: sidecars-lease-bellwether.bellwether.dev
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
  name: leases-lease-bellwether.bellwether.dev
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
  name: sidecars-lease-bellwether.bellwether.dev
spec:
  policyName: sidecars-lease-bellwether.bellwether.dev
  validationActions: [Deny]
  # The accounts in the namespace of the changed object.
  paramRef:
    selector:
      matchExpressions:
        - {key: bellwether.dev/election, operator: Exists}
        - {key: bellwether.dev/policy, operator: In, values: [lease-bellwether]}
    parameterNotFoundAction: Allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  labels: {app.kubernetes.io/component: policy}
  name: leases-lease-bellwether.bellwether.dev
spec:
  policyName: leases-lease-bellwether.bellwether.dev
  validationActions: [Deny]
  # The accounts in the namespace of the changed object.
  paramRef:
    selector:
      matchExpressions:
        - {key: bellwether.dev/lease, operator: Exists}
        - {key: bellwether.dev/policy, operator: In, values: [lease-bellwether]}
    parameterNotFoundAction: Allow
