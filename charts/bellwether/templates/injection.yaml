{{- include "bellwether.app.completeValues" . -}}
{{- if .Values.injection.enabled -}}
{{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ -}}
{{- $settings := include "bellwether.settings" $bellwether | fromYaml -}}
{{- $parts := include "bellwether.app.podParts" $bellwether | fromYaml -}}
{{- $lists := omit $parts.spec "terminationGracePeriodSeconds" -}}
{{- /* A classic sidecar would keep a Job from ending. Every cluster with this kind of policy has native ones. */ -}}
{{- $only := dict -}}
{{- if not $settings.native -}}
  {{- $config := deepCopy $bellwether.config -}}
  {{- $_ := set $config.sidecar "mode" "native" -}}
  {{- $_ := set $lists "initContainers" (include "bellwether.initContainers" (set (omit $bellwether "config") "config" $config) | fromYamlArray) -}}
  {{- $only = dict "containers" `object.spec.restartPolicy == "Always"` "initContainers" `object.spec.restartPolicy != "Always"` -}}
{{- end -}}
{{- $name := printf "injection.%s.%s.bellwether.dev" $settings.name $settings.namespace -}}
{{- $sidecars := printf "(object.spec.?initContainers.orValue([]) + object.spec.containers).filter(it, it.name == '%s')" $settings.container -}}
apiVersion: {{ include "bellwether.app.injectionApi" . }}
kind: MutatingAdmissionPolicy
metadata:
  name: {{ quote $name }}
  labels:
    {{- include "bellwether.labels" $bellwether | nindent 4 }}
spec:
  failurePolicy: Fail
  # Another rule may set the label or the account after this one has run.
  reinvocationPolicy: IfNeeded
  matchConstraints:
    {{- include "bellwether.app.newPods" $settings | nindent 4 }}
  matchConditions:
    - name: has-no-sidecar
      expression: size({{ $sidecars }}) == 0
    - name: has-the-rights
      expression: object.spec.?serviceAccountName.orValue('') in {{ toJson $settings.accounts }}
  # The sidecar is appended, so that it starts after the pod's own init containers have ended.
  mutations:
    {{- range $list, $items := $lists }}
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          {{- with get $only $list }}
          !({{ . }}) ? [] :
          {{- end }}
          (size(object.spec.?{{ $list }}.orValue([])) > 0 ? [] : [JSONPatch{op: "add", path: "/spec/{{ $list }}", value: []}])
          {{- range $items }}
          {{- $add := printf `[JSONPatch{op: "add", path: "/spec/%s/-", value: %s}]` $list (include "bellwether.app.cel" .) }}
          {{- /* The application may share a volume with the sidecar, but two sidecars must not share their state. */}}
          {{- if or (eq $list "imagePullSecrets") (and (eq $list "volumes") (not (hasPrefix "bellwether-" .name))) }}
          + (object.spec.?{{ $list }}.orValue([]).exists(it, it.?name.orValue("") == {{ toJson .name }}) ? [] : {{ $add }})
          {{- else if and (eq $list "volumes") (ne .name "bellwether-state") }}
          {{- /*
          A workload whose container mounts the token or the store's files must declare that volume. Without a source it is an emptyDir,
          which gets the content here. A token with a source stays. Other files may be of another store, so that pod is refused.
          */}}
          {{- $named := printf "object.spec.?volumes.orValue([]).exists(it, it.name == %s" (toJson .name) }}
          + ({{ $named }} && has(it.emptyDir))
          ? [JSONPatch{op: "replace", path: "/spec/volumes/" + string(object.spec.volumes.map(it, string(it.name)).indexOf({{ toJson .name }})),
          value: {{ include "bellwether.app.cel" . }}}]
          : {{ if eq .name "bellwether-token" }}{{ $named }}) ? [] : {{ end }}{{ $add }})
          {{- else }}
          + {{ $add }}
          {{- end }}
          {{- end }}
    {{- end }}
    {{- with $parts.spec.terminationGracePeriodSeconds }}
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          object.spec.terminationGracePeriodSeconds >= {{ int64 . }} ? []
          : [JSONPatch{op: "add", path: "/spec/terminationGracePeriodSeconds", value: {{ int64 . }}}]
    {{- end }}
    {{- with $parts.metadata.annotations }}
    # A pod has one set of these annotations, and the application's own stays.
    - patchType: JSONPatch
      jsonPatch:
        expression: >-
          "prometheus.io/scrape" in object.metadata.?annotations.orValue({}) ? []
          : (size(object.metadata.?annotations.orValue({})) > 0 ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}])
          {{- range $key, $value := . }}
          + [JSONPatch{op: "add", path: "/metadata/annotations/{{ replace "/" "~1" $key }}", value: {{ toJson $value }}}]
          {{- end }}
    {{- end }}
---
apiVersion: {{ include "bellwether.app.injectionApi" . }}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {{ quote $name }}
  labels:
    {{- include "bellwether.labels" $bellwether | nindent 4 }}
spec:
  policyName: {{ quote $name }}
---
# A mutating policy cannot say why it has left a pod alone. This one refuses such a pod, which would never take part in the election.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ quote $name }}
  labels:
    {{- include "bellwether.labels" $bellwether | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    {{- include "bellwether.app.newPods" $settings | nindent 4 }}
  variables:
    - name: sidecars
      expression: {{ $sidecars }}
    - name: account
      expression: object.spec.?serviceAccountName.orValue('default')
  validations:
    - expression: size(variables.sidecars) > 0 || variables.account != 'default'
      message: >-
        this pod has the label of the election {{ $settings.election }}, but the service account default, which must not get the sidecar's
        rights. Set serviceAccountName to {{ join " or " $settings.accounts }}
    - expression: size(variables.sidecars) > 0 || variables.account in {{ toJson $settings.accounts }}
      messageExpression: >-
        'this pod has the label of the election {{ $settings.election }}, but its service account ' + variables.account
        + ' lacks the rights of the sidecar. Add it to rbac.serviceAccounts of the release {{ .Release.Name }}'
    - expression: size(variables.sidecars) > 0
      message: the policy that adds the sidecar is not active yet. Create the pod again in some seconds
    - expression: >-
        variables.sidecars.all(sidecar, sidecar.?env.orValue([]).all(it,
        it.name != 'BELLWETHER_ELECTION' || !has(it.value) || it.value == '{{ $settings.election }}'))
      message: >-
        this pod has the label of the election {{ $settings.election }}, but its container {{ $settings.container }} is the sidecar of
        another election. Remove the label or that container
---
{{ include "bellwether.policyBinding" (list $bellwether $name) }}
{{- end }}
