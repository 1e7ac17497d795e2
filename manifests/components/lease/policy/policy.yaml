# yamllint disable-file
# `make generate` writes this file from the templates of charts/bellwether-lib, which explain each rule. Do not edit it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: WORKLOAD-bellwether-leases
spec:
  paramKind:
    apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups:
      - coordination.k8s.io
      apiVersions:
      - v1
      operations:
      - CREATE
      - UPDATE
      - DELETE
      resources:
      - leases
      scope: Namespaced
  matchConditions:
  - name: asked-by-the-sidecar
    expression: 'params.?subjects.orValue([]).exists(subject, subject.kind == ''ServiceAccount'' && request.userInfo.username == ''system:serviceaccount:''
      + subject.?namespace.orValue(params.metadata.namespace) + '':'' + subject.name) && (request.name == params.metadata.labels[''bellwether.dev/lease'']
      || !authorizer.requestResource.check(authorizer.group(''coordination.k8s.io'').resource(''leases'').namespace(request.namespace).check(''update'').allowed()
      ? ''patch'' : ''update'').allowed())'
  variables:
  - name: allowedKeys
    expression: '[]'
  - name: extra
    expression: 'has(request.userInfo.extra) ? request.userInfo.extra : {}'
  - name: isDeletion
    expression: request.operation == 'DELETE'
  - name: name
    expression: 'variables.isDeletion ? oldObject.metadata.name : object.metadata.name'
  - name: lease
    expression: params.metadata.labels['bellwether.dev/lease']
  - name: leaseLabel
    expression: params.metadata.labels['bellwether.dev/lease']
  - name: election
    expression: params.metadata.labels['bellwether.dev/election']
  - name: suffix
    expression: 'variables.name.startsWith(variables.lease) ? variables.name.substring(size(variables.lease)) : '''''
  - name: isClaimOrSession
    expression: variables.suffix.matches('^[.](lock[.][0-9a-f]{32}[.][0-9]{1,4}|session[.][0-9a-f]{16})$')
  - name: isJob
    expression: variables.suffix.matches('^[.]once[.]([a-z0-9-]+|[a-z0-9]+-[a-z0-9-]+[.][0-9a-f]{1,16})$')
  - name: recordKeys
    expression: '[''bellwether.dev/election'', ''bellwether.dev/once'', ''bellwether.dev/record'', ''bellwether.dev/writes'']'
  - name: labelKeys
    expression: '[''election'', ''job'', ''lease'', ''kind'', ''session'', ''name-hash''].map(key, ''bellwether.dev/'' + key)'
  - name: labelsAfter
    expression: 'object != null && has(object.metadata.labels) ? object.metadata.labels : {}'
  - name: annotationsAfter
    expression: 'object != null && has(object.metadata.annotations) ? object.metadata.annotations : {}'
  - name: holderAfter
    expression: 'object == null ? '''' : string(object.?spec.?holderIdentity.orValue(''''))'
  - name: foreignBytesAfter
    expression: '([object == null ? 0 : size(bytes(string(dyn(object).?spec.?preferredHolder.orValue(''''))))] + variables.labelsAfter.map(key,
      key in variables.labelKeys || key in variables.allowedKeys ? 0 : size(key) + size(variables.labelsAfter[key])) + variables.annotationsAfter.map(key,
      key in variables.recordKeys || key in variables.allowedKeys ? 0 : size(key) + size(bytes(string(variables.annotationsAfter[key]))))).sum()'
  - name: managedAfter
    expression: '[[0, 0]] + (object == null ? [] : dyn(object.metadata).?managedFields.orValue([])).map(entry, [entry.?manager.orValue('''')
      in [''bellwether'', ''bellwether-standby''] ? 1 : 0, 150 + size(entry.?apiVersion.orValue('''')) + [entry.?fieldsV1.orValue({})].map(top,
      top.map(a, 6 + size(a) + top[a].map(b, 6 + size(b) + top[a][b].map(c, 6 + size(c) + size(top[a][b][c]) * 10000).sum()).sum()).sum())[0]])'
  - name: foreignManagedAfter
    expression: 'variables.managedAfter.map(entry, entry[0] == 1 ? 0 : entry[1]).sum()'
  - name: labelsBefore
    expression: 'oldObject != null && has(oldObject.metadata.labels) ? oldObject.metadata.labels : {}'
  - name: annotationsBefore
    expression: 'oldObject != null && has(oldObject.metadata.annotations) ? oldObject.metadata.annotations : {}'
  - name: holderBefore
    expression: 'oldObject == null ? '''' : string(oldObject.?spec.?holderIdentity.orValue(''''))'
  - name: foreignBytesBefore
    expression: '([oldObject == null ? 0 : size(bytes(string(dyn(oldObject).?spec.?preferredHolder.orValue(''''))))] + variables.labelsBefore.map(key,
      key in variables.labelKeys || key in variables.allowedKeys ? 0 : size(key) + size(variables.labelsBefore[key])) + variables.annotationsBefore.map(key,
      key in variables.recordKeys || key in variables.allowedKeys ? 0 : size(key) + size(bytes(string(variables.annotationsBefore[key]))))).sum()'
  - name: managedBefore
    expression: '[[0, 0]] + (oldObject == null ? [] : dyn(oldObject.metadata).?managedFields.orValue([])).map(entry, [entry.?manager.orValue('''')
      in [''bellwether'', ''bellwether-standby''] ? 1 : 0, 150 + size(entry.?apiVersion.orValue('''')) + [entry.?fieldsV1.orValue({})].map(top,
      top.map(a, 6 + size(a) + top[a].map(b, 6 + size(b) + top[a][b].map(c, 6 + size(c) + size(top[a][b][c]) * 10000).sum()).sum()).sum())[0]])'
  - name: foreignManagedBefore
    expression: 'variables.managedBefore.map(entry, entry[0] == 1 ? 0 : entry[1]).sum()'
  - name: finalizersBefore
    expression: 'oldObject != null && has(oldObject.metadata.finalizers) ? oldObject.metadata.finalizers : []'
  - name: isOwned
    expression: oldObject != null && has(oldObject.metadata.ownerReferences)
  validations:
  - expression: '''authentication.kubernetes.io/pod-uid'' in variables.extra'
    message: this token is not bound to a pod, so it may not write a Lease
  - expression: variables.isDeletion || variables.isClaimOrSession || variables.isJob || variables.name == variables.lease
    message: no Lease may be written except the election's lock and those of its jobs, named locks and shards. If the application itself
      needs this change, give it a Role of its own, as in manifests/README.md#the-policy
  - expression: '!variables.isDeletion || variables.isClaimOrSession'
    message: no Lease may be deleted except those of the election's named locks and shards
  - expression: variables.labelsAfter[?'bellwether.dev/lease'].orValue(variables.leaseLabel) == variables.leaseLabel && variables.labelsAfter[?'bellwether.dev/election'].orValue(variables.election)
      == variables.election
    messageExpression: '''no label may name another election: bellwether.dev/election must be '' + variables.election + '', and bellwether.dev/lease
      must be '' + variables.leaseLabel'
    message: no label may name another election
  - expression: '((variables.isDeletion ? [] : [variables.labelsAfter]) + (oldObject == null ? [] : [variables.labelsBefore])).all(labels,
      (!variables.isJob || (''bellwether.dev/job'' in labels && ''bellwether.dev/election'' in labels)) && (!variables.isClaimOrSession
      || labels[?''bellwether.dev/lease''].orValue('''') == variables.leaseLabel))'
    message: this Lease lacks the labels of the election's jobs or named locks, so it may belong to another election
  - expression: 'request.operation != ''CREATE'' || !(variables.isJob || variables.isClaimOrSession) || authorizer.group(''coordination.k8s.io'').resource(''leases'').namespace(request.namespace).name(variables.name)
      .check(variables.isJob ? ''update'' : ''delete'').allowed()'
    message: this account lacks the rights for jobs (rbac.jobs) or for named locks (rbac.locks), so it may not create their Leases
  - expression: variables.recordKeys.map(key, size(bytes(string(variables.annotationsAfter[?key].orValue(''))))).sum() <= 8192 && (size(bytes(variables.holderAfter))
      <= 512 || variables.holderAfter == variables.holderBefore)
    message: the record is too large. A sidecar writes at most 8192 bytes, and a holder of at most 512
  - expression: variables.foreignBytesAfter <= 4096 || variables.foreignBytesAfter <= variables.foreignBytesBefore
    message: other labels and annotations may not grow beyond 4096 bytes. If another admission rule sets them, add their keys to the
      variable allowedKeys of this policy
  - expression: 'variables.managedAfter.map(entry, entry[0] == 1 ? entry[1] : 0).sum() <= 4096 && (variables.foreignManagedAfter <=
      4096 || variables.foreignManagedAfter <= variables.foreignManagedBefore)'
    message: managedFields may not grow beyond 4096 bytes
  - expression: 'variables.isDeletion || (has(object.metadata.finalizers) ? object.metadata.finalizers : []) == variables.finalizersBefore'
    message: finalizers may not change
  - expression: variables.isDeletion || (has(object.metadata.ownerReferences) == variables.isOwned && (!variables.isOwned || object.metadata.ownerReferences
      == oldObject.metadata.ownerReferences))
    message: owners may not change
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: WORKLOAD-bellwether-leases
spec:
  policyName: WORKLOAD-bellwether-leases
  validationActions:
  - Deny
  paramRef:
    selector:
      matchLabels:
        bellwether.dev/workload: WORKLOAD
        bellwether.dev/namespace: NONE
      matchExpressions:
      - key: bellwether.dev/lease
        operator: Exists
    parameterNotFoundAction: Allow
