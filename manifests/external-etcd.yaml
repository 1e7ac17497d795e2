# yamllint disable-file
# Rendered from charts/bellwether by scripts/render-manifests.sh. Do not edit: change the chart, or that script.
# A poller in three replicas, each with the sidecar, for your own etcd with mutual TLS. Replace the poller with your containers, and
# put your endpoints into BELLWETHER_ETCD_ENDPOINTS. The certificates come from a Secret:
#
#   kubectl create secret generic demo-etcd-client --namespace NAMESPACE --from-file ca.crt --from-file tls.crt --from-file tls.key
#   kubectl apply --namespace NAMESPACE --filename manifests/external-etcd.yaml
#
# The admission policies at the end limit what the token of a sidecar can change, in each namespace that has this file. They need Kubernetes
# 1.30 and a cluster administrator. To go without them, add --selector app.kubernetes.io/component!=policy to `kubectl apply`. Add it to
# `kubectl delete` too while another namespace has this file.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "demo-bellwether"
  labels:
    app.kubernetes.io/component: replica
    app.kubernetes.io/instance: demo
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
spec:
  maxUnavailable: 1
  # A pod that is not healthy does not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/component: replica
      app.kubernetes.io/instance: demo
      app.kubernetes.io/name: bellwether
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "demo-bellwether"
  labels:
    bellwether.dev/election: demo-bellwether
    bellwether.dev/policy: demo-bellwether
    app.kubernetes.io/instance: demo
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: "demo-bellwether-pod-label"
  labels:
    app.kubernetes.io/instance: demo
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
rules:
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
  name: "demo-bellwether-pod-label"
  labels:
    app.kubernetes.io/instance: demo
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: "demo-bellwether-pod-label"
subjects:
  - kind: ServiceAccount
    name: "demo-bellwether"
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
  name: "demo-bellwether-leader"
  labels:
    app.kubernetes.io/instance: demo
    app.kubernetes.io/name: bellwether
    app.kubernetes.io/version: 0.7.0
spec:
  type: ClusterIP
  selector:
    "bellwether.dev/election": "demo-bellwether"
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
  name: "demo-bellwether"
  labels:
    app.kubernetes.io/instance: demo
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
      app.kubernetes.io/instance: "demo"
      app.kubernetes.io/component: replica
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels:
        # No version labels. Otherwise every new version of the chart would replace all pods, and so the leader.
        app.kubernetes.io/name: "bellwether"
        app.kubernetes.io/instance: "demo"
        app.kubernetes.io/component: replica
        "bellwether.dev/election": "demo-bellwether"
    spec:
      serviceAccountName: "demo-bellwether"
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
                  app.kubernetes.io/instance: demo
                  app.kubernetes.io/name: bellwether
              topologyKey: topology.kubernetes.io/zone
            weight: 100
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  bellwether.dev/election: demo-bellwether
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
              value: "demo-bellwether"
            - name: BELLWETHER_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: BELLWETHER_ETCD_ENDPOINTS
              value: "https://etcd-0.etcd:2379,https://etcd-1.etcd:2379,https://etcd-2.etcd:2379"
            - name: BELLWETHER_ETCD_CA_FILE
              value: "/etc/bellwether/etcd/ca.crt"
            - name: BELLWETHER_ETCD_CERT_FILE
              value: "/etc/bellwether/etcd/tls.crt"
            - name: BELLWETHER_ETCD_KEY_FILE
              value: "/etc/bellwether/etcd/tls.key"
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
            - mountPath: /etc/bellwether/etcd
              name: bellwether-etcd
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
        - name: bellwether-etcd
          projected:
            # Readable for every user, as the token: only the sidecar mounts this volume.
            defaultMode: 0444
            sources:
              - secret:
                  items:
                  - key: ca.crt
                    path: ca.crt
                  name: demo-etcd-client
              - secret:
                  items:
                  - key: tls.crt
                    path: tls.crt
                  - key: tls.key
                    path: tls.key
                  name: demo-etcd-client
        - name: bellwether-state
          # In memory, so that a slow disk cannot delay the sidecar, and the state is deleted with the pod, whose name is the identity.
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  labels: {app.kubernetes.io/component: policy}
  name: sidecars-demo-bellwether.bellwether.dev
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
kind: ValidatingAdmissionPolicyBinding
metadata:
  labels: {app.kubernetes.io/component: policy}
  name: sidecars-demo-bellwether.bellwether.dev
spec:
  policyName: sidecars-demo-bellwether.bellwether.dev
  validationActions: [Deny]
  # The accounts in the namespace of the changed object.
  paramRef:
    selector:
      matchExpressions:
        - {key: bellwether.dev/election, operator: Exists}
        - {key: bellwether.dev/policy, operator: In, values: [demo-bellwether]}
    parameterNotFoundAction: Allow
