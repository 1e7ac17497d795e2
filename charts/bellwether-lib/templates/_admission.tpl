{{/*
Policies with their bindings, for limits that RBAC cannot express. Empty if they are off or the cluster does not have the kind.
*/}}
{{- define "bellwether.admissionPolicy" -}}
{{- include "bellwether.checkArguments" . -}}
{{- if include "bellwether.hasPolicies" . -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- $policies := list -}}
{{- if $settings.labelled -}}
  {{- $policies = append $policies (include "bellwether.podPolicy" (list . $settings)) -}}
{{- end -}}
{{- if eq $settings.lock "lease" -}}
  {{- $policies = append $policies (include "bellwether.leasePolicy" (list . $settings)) -}}
{{- end -}}
{{- join "\n---\n" $policies -}}
{{- end -}}
{{- end }}

{{/* Empty if the policies are off or the cluster does not have the kind. */}}
{{- define "bellwether.hasPolicies" -}}
{{- if .config.admissionPolicy.enabled -}}
{{- include "bellwether.has" (dict "root" .root "kind" "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy" "since" "1.30") -}}
{{- end -}}
{{- end }}

{{/* The condition for requests that the policies limit. Takes the settings. */}}
{{- define "bellwether.askedBySidecar" -}}
{{- range $index, $account := .limitedAccounts -}}
{{ if $index }} || {{ end }}request.userInfo.username == 'system:serviceaccount:{{ $.namespace }}:{{ $account }}'
{{- end -}}
{{- end }}

{{/* The end of a refusal that an application gets if it shares its account with the sidecar. Takes the settings. */}}
{{- define "bellwether.sharedAccountAdvice" -}}
{{- if rest .limitedAccounts -}}
. If the application itself needs this change, set admissionPolicy.allAccounts to false
{{- end -}}
{{- end }}

{{/* Applies a policy to everything that it matches. Takes a list of the arguments and the policy's name. */}}
{{- define "bellwether.policyBinding" -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ index . 1 | quote }}
  labels:
    {{- include "bellwether.labels" (index . 0) | nindent 4 }}
spec:
  policyName: {{ index . 1 | quote }}
  validationActions: [Deny]
{{- end }}

{{/*
RBAC limits verbs and kinds, not fields: the right to patch pods includes the image of every pod in the namespace. This policy
limits the fields. Takes a list of the arguments and the settings.
*/}}
{{- define "bellwether.podPolicy" -}}
{{- $settings := index . 1 -}}
{{- /* Each release in each namespace gets its own name, because neither part contains a dot. */ -}}
{{- $name := printf "%s.%s.bellwether.dev" $settings.name $settings.namespace -}}
{{- $role := printf "'%s'" $settings.key -}}
{{- $election := printf "'%s'" $settings.electionKey -}}
{{- $lock := printf "'%s'" $settings.lockLabelKey -}}
{{- $store := printf "'%s'" $settings.storeKey -}}
{{- $term := printf "'%s'" $settings.termKey -}}
{{- $cost := "'controller.kubernetes.io/pod-deletion-cost'" -}}
{{- $receipt := "'bellwether.dev/deletion-cost'" -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "bellwether.labels" (index . 0) | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    # A patch is an UPDATE here. Other operations and the sub-resources need rights that the sidecar's Role does not give.
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods]
        scope: Namespaced
    # The policy does not apply to other namespaces, and cannot block requests there.
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ $settings.namespace | quote }}
  matchConditions:
    - name: asked-by-the-sidecar
      expression: {{ include "bellwether.askedBySidecar" $settings }}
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
      expression: "[{{ $cost }}, {{ $receipt }}]"
    # Keys of labels and annotations that other admission rules set. This policy sees their changes as a part of the sidecar's patch.
    - name: allowedKeys
      expression: {{ (index . 0).config.admissionPolicy.allowedKeys | default list | toJson | squote }}
    # OpenShift writes these annotations during each update of a pod.
    - name: openShiftKeys
      expression: "['openshift.io/scc', 'security.openshift.io/validated-scc-subject-type']"
    - name: advice
      expression: "'If another admission rule sets it, add the key to admissionPolicy.allowedKeys{{ include "bellwether.sharedAccountAdvice" $settings }}'"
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
        variables.changedLabels.filter(key, !(key in [{{ $role }}, {{ $election }}, {{ $lock }}] || key in variables.allowedKeys))
    - name: refusedAnnotations
      expression: >-
        variables.changedAnnotations.filter(key, !(key in [{{ $term }}, {{ $store }}] || key in variables.costKeys || key in variables.allowedKeys
        || key in variables.openShiftKeys))
    # The second annotation says which deletion cost this sidecar has set.
    - name: costWasAbsentOrOwn
      expression: >-
        !({{ $cost }} in variables.annotationsBefore)
        || ({{ $receipt }} in variables.annotationsBefore && variables.annotationsBefore[{{ $receipt }}]
        == variables.annotationsBefore[{{ $cost }}] + ',{{ $settings.key }}')
    - name: costIsOfALeader
      expression: >-
        {{ $role }} in variables.labelsAfter && variables.labelsAfter[{{ $role }}] == '{{ $settings.leader }}'
        && variables.costKeys.all(key, key in variables.annotationsAfter)
        && variables.annotationsAfter[{{ $cost }}].matches('^1[0-9]{9}$')
        && variables.annotationsAfter[{{ $receipt }}]
        == variables.annotationsAfter[{{ $cost }}] + ',{{ $settings.key }}'
  # The API server answers a refusal with 422 (Invalid). So the sidecar can distinguish it from missing rights, which are a 403.
  validations:
    - expression: variables.podName != '' && variables.podUid != ''
      message: this token is not bound to a pod, so it may not change pods
    - expression: >-
        ({{ $election }} in variables.labelsBefore && variables.labelsBefore[{{ $election }}] == '{{ $settings.election }}')
        || (variables.own && !({{ $election }} in variables.labelsBefore))
      message: this pod does not belong to the election {{ $settings.election }}{{ include "bellwether.sharedAccountAdvice" $settings }}
    - expression: >-
        {{ $election }} in variables.labelsAfter && variables.labelsAfter[{{ $election }}] == '{{ $settings.election }}'
      message: the label {{ $settings.electionKey }} must be {{ $settings.election }}{{ include "bellwether.sharedAccountAdvice" $settings }}
    # On another pod, the role label may be removed. It may also stay if it is not the leader's value, because a new leader writes its term
    # into the annotation of its predecessor's pod.
    - expression: >-
        !({{ $role }} in variables.labelsAfter)
        || (variables.own && variables.labelsAfter[{{ $role }}] in [{{ printf "'%s'" $settings.leader }}
        {{- with $settings.follower }}, {{ printf "'%s'" . }}{{ end }}])
        || ({{ $role }} in variables.labelsBefore && variables.labelsBefore[{{ $role }}] == variables.labelsAfter[{{ $role }}]
        && variables.labelsAfter[{{ $role }}] != '{{ $settings.leader }}')
      message: >-
        the label {{ $settings.key }} may only be set on the sidecar's own pod, to {{ $settings.leader }}
        {{- with $settings.follower }} or {{ . }}{{ end }}, and removed from other pods
    - expression: >-
        !({{ $lock }} in variables.changedLabels)
        || (variables.own && {{ $lock }} in variables.labelsAfter && variables.labelsAfter[{{ $lock }}].matches('^[0-9a-f]{16}$'))
      message: the label {{ $settings.lockLabelKey }} may only be set on the sidecar's own pod, to 16 hexadecimal digits
    - expression: >-
        !({{ $store }} in variables.changedAnnotations) || (variables.own && {{ $store }} in variables.annotationsAfter
        && variables.annotationsAfter[{{ $store }}].matches('^[0-9a-f]{16}(,[0-9a-f]{16})*$'))
      message: the annotation {{ $settings.storeKey }} may only be set on the sidecar's own pod, to a list of hashes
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
        !({{ $term }} in variables.annotationsAfter)
        || variables.annotationsAfter[{{ $term }}].matches('^[0-9]{1,20}/[0-9]{1,20}$')
        || ({{ $term }} in variables.annotationsBefore
        && variables.annotationsBefore[{{ $term }}] == variables.annotationsAfter[{{ $term }}])
      message: the annotation {{ $settings.termKey }} must be <epoch>/<term>, two numbers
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
{{ include "bellwether.policyBinding" (list (index . 0) $name) }}
{{- end }}
