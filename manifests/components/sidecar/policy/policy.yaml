# yamllint disable-file
# `make generate` writes this file from the templates of charts/bellwether-lib, which explain each rule. Do not edit it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: WORKLOAD-bellwether-pods
spec:
  paramKind:
    apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups:
      - ''
      apiVersions:
      - v1
      operations:
      - UPDATE
      resources:
      - pods
      scope: Namespaced
  matchConditions:
  - name: asked-by-the-sidecar
    expression: params.?subjects.orValue([]).exists(subject, subject.kind == 'ServiceAccount' && request.userInfo.username == 'system:serviceaccount:'
      + subject.?namespace.orValue(params.metadata.namespace) + ':' + subject.name) && (!authorizer.requestResource.check('update').allowed())
  variables:
  - name: allowedKeys
    expression: '[]'
  - name: extra
    expression: 'has(request.userInfo.extra) ? request.userInfo.extra : {}'
  - name: podName
    expression: '''authentication.kubernetes.io/pod-name'' in variables.extra ? variables.extra[''authentication.kubernetes.io/pod-name''][0]
      : '''''
  - name: podUid
    expression: '''authentication.kubernetes.io/pod-uid'' in variables.extra ? variables.extra[''authentication.kubernetes.io/pod-uid''][0]
      : '''''
  - name: own
    expression: variables.podName != '' && object.metadata.name == variables.podName && object.metadata.uid == variables.podUid
  - name: labelsBefore
    expression: 'has(oldObject.metadata.labels) ? oldObject.metadata.labels : {}'
  - name: labelsAfter
    expression: 'has(object.metadata.labels) ? object.metadata.labels : {}'
  - name: annotationsBefore
    expression: 'has(oldObject.metadata.annotations) ? oldObject.metadata.annotations : {}'
  - name: annotationsAfter
    expression: 'has(object.metadata.annotations) ? object.metadata.annotations : {}'
  - name: costKeys
    expression: '[''controller.kubernetes.io/pod-deletion-cost'', ''bellwether.dev/deletion-cost'']'
  - name: openShiftKeys
    expression: '[''openshift.io/scc'', ''security.openshift.io/validated-scc-subject-type'']'
  - name: advice
    expression: '''If another admission rule sets it, add the key to the variable allowedKeys of this policy. If the application itself
      needs this change, give it a Role of its own, as in manifests/README.md#the-policy'''
  - name: changedLabels
    expression: variables.labelsBefore.filter(key, !(key in variables.labelsAfter)) + variables.labelsAfter.filter(key, !(key in variables.labelsBefore)
      || variables.labelsBefore[key] != variables.labelsAfter[key])
  - name: changedAnnotations
    expression: variables.annotationsBefore.filter(key, !(key in variables.annotationsAfter)) + variables.annotationsAfter.filter(key,
      !(key in variables.annotationsBefore) || variables.annotationsBefore[key] != variables.annotationsAfter[key])
  - name: refusedLabels
    expression: variables.changedLabels.filter(key, !(key in ['bellwether.dev/role', 'bellwether.dev/election', 'bellwether.dev/lock']
      || key in variables.allowedKeys))
  - name: refusedAnnotations
    expression: variables.changedAnnotations.filter(key, !(key in ['bellwether.dev/term', 'bellwether.dev/store'] || key in variables.costKeys
      || key in variables.allowedKeys || key in variables.openShiftKeys))
  - name: costWasAbsentOrOwn
    expression: '!(''controller.kubernetes.io/pod-deletion-cost'' in variables.annotationsBefore) || (''bellwether.dev/deletion-cost''
      in variables.annotationsBefore && variables.annotationsBefore[''bellwether.dev/deletion-cost''] == variables.annotationsBefore[''controller.kubernetes.io/pod-deletion-cost'']
      + '',bellwether.dev/role'')'
  - name: costIsOfALeader
    expression: '''bellwether.dev/role'' in variables.labelsAfter && variables.labelsAfter[''bellwether.dev/role''] == ''leader'' &&
      variables.costKeys.all(key, key in variables.annotationsAfter) && variables.annotationsAfter[''controller.kubernetes.io/pod-deletion-cost''].matches(''^1[0-9]{9}$'')
      && variables.annotationsAfter[''bellwether.dev/deletion-cost''] == variables.annotationsAfter[''controller.kubernetes.io/pod-deletion-cost'']
      + '',bellwether.dev/role'''
  validations:
  - expression: variables.podName != '' && variables.podUid != ''
    message: this token is not bound to a pod, so it may not change pods
  - expression: ('bellwether.dev/election' in variables.labelsBefore && variables.labelsBefore['bellwether.dev/election'] == params.metadata.labels['bellwether.dev/election'])
      || (variables.own && !('bellwether.dev/election' in variables.labelsBefore))
    message: this pod does not belong to the sidecar's election. If the application itself needs this change, give it a Role of its
      own, as in manifests/README.md#the-policy
  - expression: '''bellwether.dev/election'' in variables.labelsAfter && variables.labelsAfter[''bellwether.dev/election''] == params.metadata.labels[''bellwether.dev/election'']'
    message: the label bellwether.dev/election must be the sidecar's election. If the application itself needs this change, give it
      a Role of its own, as in manifests/README.md#the-policy
  - expression: '!(''bellwether.dev/role'' in variables.labelsAfter) || (variables.own && variables.labelsAfter[''bellwether.dev/role'']
      in [''leader'', ''follower'']) || (''bellwether.dev/role'' in variables.labelsBefore && variables.labelsBefore[''bellwether.dev/role'']
      == variables.labelsAfter[''bellwether.dev/role''] && variables.labelsAfter[''bellwether.dev/role''] != ''leader'')'
    message: the label bellwether.dev/role may only be set on the sidecar's own pod, to leader or follower, and removed from other pods
  - expression: '!(''bellwether.dev/lock'' in variables.changedLabels) || (variables.own && ''bellwether.dev/lock'' in variables.labelsAfter
      && variables.labelsAfter[''bellwether.dev/lock''].matches(''^[0-9a-f]{16}$''))'
    message: the label bellwether.dev/lock may only be set on the sidecar's own pod, to 16 hexadecimal digits
  - expression: '!(''bellwether.dev/store'' in variables.changedAnnotations) || (variables.own && ''bellwether.dev/store'' in variables.annotationsAfter
      && variables.annotationsAfter[''bellwether.dev/store''].matches(''^[0-9a-f]{16}(,[0-9a-f]{16})*$''))'
    message: the annotation bellwether.dev/store may only be set on the sidecar's own pod, to a list of hashes
  - expression: size(variables.refusedLabels) == 0
    messageExpression: '''the label '' + variables.refusedLabels[0] + '' may not change. '' + variables.advice'
    message: no label except those of the sidecar may change
  - expression: size(variables.refusedAnnotations) == 0
    messageExpression: '''the annotation '' + variables.refusedAnnotations[0] + '' may not change. '' + variables.advice'
    message: no annotation except those of the sidecar may change
  - expression: 'variables.costKeys.all(key, key in variables.annotationsAfter ? key in variables.annotationsBefore && variables.annotationsBefore[key]
      == variables.annotationsAfter[key] : !(key in variables.annotationsBefore)) || (variables.own && variables.costWasAbsentOrOwn
      && (variables.costIsOfALeader || variables.costKeys.all(key, !(key in variables.annotationsAfter))))'
    message: a sidecar may only set a leader's deletion cost on its own pod, and only change or remove one that it has set
  - expression: '!(''bellwether.dev/term'' in variables.annotationsAfter) || variables.annotationsAfter[''bellwether.dev/term''].matches(''^[0-9]{1,20}/[0-9]{1,20}$'')
      || (''bellwether.dev/term'' in variables.annotationsBefore && variables.annotationsBefore[''bellwether.dev/term''] == variables.annotationsAfter[''bellwether.dev/term''])'
    message: the annotation bellwether.dev/term must be <epoch>/<term>, two numbers
  - expression: '(has(object.metadata.finalizers) ? object.metadata.finalizers : []) == (has(oldObject.metadata.finalizers) ? oldObject.metadata.finalizers
      : [])'
    message: finalizers may not change
  - expression: has(object.metadata.ownerReferences) == has(oldObject.metadata.ownerReferences) && (!has(object.metadata.ownerReferences)
      || object.metadata.ownerReferences == oldObject.metadata.ownerReferences)
    message: owners may not change
  - expression: '(has(object.metadata.generateName) ? object.metadata.generateName : '''') == (has(oldObject.metadata.generateName)
      ? oldObject.metadata.generateName : '''')'
    message: generateName may not change
  - expression: object.spec == oldObject.spec
    message: the pod's spec may not change
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: WORKLOAD-bellwether-pods
spec:
  policyName: WORKLOAD-bellwether-pods
  validationActions:
  - Deny
  paramRef:
    selector:
      matchLabels:
        bellwether.dev/workload: WORKLOAD
        bellwether.dev/namespace: NONE
      matchExpressions:
      - key: bellwether.dev/lease
        operator: DoesNotExist
    parameterNotFoundAction: Allow
