{{/*
RBAC can limit `update` to a Lease by its name, but not `create`. Without this policy a sidecar could create a Lease with the name
of another election's lock, and that election would have no leader. And the rights for jobs, named locks and shards cover every
Lease of the namespace. Takes a list of the arguments and the settings.
*/}}
{{- define "bellwether.leasePolicy" -}}
{{- $settings := index . 1 -}}
{{- /* One part more than the name of a pod policy, so that it cannot be the name of another release's pod policy. */ -}}
{{- $name := printf "lease.%s.%s.bellwether.dev" $settings.name $settings.namespace -}}
{{- /* The sidecar shortens a name that does not fit into a label in the same way. */ -}}
{{- $label := le (len $settings.lease) 63 | ternary $settings.lease (sha256sum $settings.lease | trunc 32) -}}
{{- /* The sidecar's own flags override the values, and it labels the Leases of jobs with the name that it uses. */ -}}
{{- $election := (include "bellwether.flags" (index . 0).config.sidecar.extraArgs | fromYaml).election | default $settings.election -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "bellwether.labels" (index . 0) | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [coordination.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE, DELETE]
        resources: [leases]
        scope: Namespaced
    # The policy does not apply to other namespaces, and cannot block requests there.
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ $settings.namespace | quote }}
  matchConditions:
    - name: asked-by-the-sidecar
      expression: {{ include "bellwether.askedBySidecar" $settings }}
  variables:
    - name: extra
      expression: "has(request.userInfo.extra) ? request.userInfo.extra : {}"
    - name: isDeletion
      expression: request.operation == 'DELETE'
    - name: name
      expression: "variables.isDeletion ? oldObject.metadata.name : object.metadata.name"
    - name: lease
      expression: >-
        '{{ $settings.lease }}'
    - name: leaseLabel
      expression: >-
        '{{ $label }}'
    - name: election
      expression: >-
        '{{ $election }}'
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
      expression: {{ (index . 0).config.admissionPolicy.allowedKeys | default list | toJson | squote }}
    {{- range $when, $object := dict "Before" "oldObject" "After" "object" }}
    {{- include "bellwether.leaseParts" (list $when $object) | trim | nindent 4 }}
    {{- end }}
    - name: finalizersBefore
      expression: "oldObject != null && has(oldObject.metadata.finalizers) ? oldObject.metadata.finalizers : []"
    - name: isOwned
      expression: oldObject != null && has(oldObject.metadata.ownerReferences)
  # The API server answers a refusal with 422 (Invalid). So the sidecar can distinguish it from missing rights, which are a 403.
  validations:
    - expression: "'authentication.kubernetes.io/pod-uid' in variables.extra"
      message: this token is not bound to a pod, so it may not write a Lease
    - expression: variables.isDeletion || variables.isClaimOrSession || variables.isJob || variables.name == variables.lease
      message: no Lease may be written except {{ $settings.lease }} and those of its jobs, named locks and shards{{ include "bellwether.sharedAccountAdvice" $settings }}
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
        admissionPolicy.allowedKeys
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
{{ include "bellwether.policyBinding" (list (index . 0) $name) }}
{{- end }}

{{/* The policy's variables about the Lease before or after the request. Takes a list of the end of their names, and the object in CEL. */}}
{{- define "bellwether.leaseParts" -}}
{{- $when := first . -}}
{{- $object := last . -}}
{{- range $field := list "labels" "annotations" }}
- name: {{ $field }}{{ $when }}
  expression: "{{ $object }} != null && has({{ $object }}.metadata.{{ $field }}) ? {{ $object }}.metadata.{{ $field }} : {}"
{{- end }}
- name: holder{{ $when }}
  expression: "{{ $object }} == null ? '' : string({{ $object }}.?spec.?holderIdentity.orValue(''))"
- name: foreignBytes{{ $when }}
  expression: >-
    ([{{ $object }} == null ? 0 : size(bytes(string(dyn({{ $object }}).?spec.?preferredHolder.orValue(''))))]
    + variables.labels{{ $when }}.map(key, key in variables.labelKeys || key in variables.allowedKeys
    ? 0 : size(key) + size(variables.labels{{ $when }}[key]))
    + variables.annotations{{ $when }}.map(key, key in variables.recordKeys || key in variables.allowedKeys
    ? 0 : size(key) + size(bytes(string(variables.annotations{{ $when }}[key]))))).sum()
# For each entry: 1 if it is a sidecar's, and about its size. The fields of a Lease have three levels, so a deeper one counts as too large.
- name: managed{{ $when }}
  expression: >-
    [[0, 0]] + ({{ $object }} == null ? [] : dyn({{ $object }}.metadata).?managedFields.orValue([])).map(entry,
    [entry.?manager.orValue('') in ['bellwether', 'bellwether-standby'] ? 1 : 0, 150 + size(entry.?apiVersion.orValue('')) + [entry.?fieldsV1.orValue({})].map(top,
    top.map(a, 6 + size(a) + top[a].map(b, 6 + size(b) + top[a][b].map(c, 6 + size(c) + size(top[a][b][c]) * 10000).sum()).sum()).sum())[0]])
- name: foreignManaged{{ $when }}
  expression: "variables.managed{{ $when }}.map(entry, entry[0] == 1 ? 0 : entry[1]).sum()"
{{- end }}
