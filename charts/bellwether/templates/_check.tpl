{{/*
Ends the rendering if values contradict each other. Includes the library's checks. Takes a list of the root and the arguments.
*/}}
{{- define "bellwether.app.check" -}}
{{- $root := index . 0 -}}
{{- $faults := list -}}
{{- $kinds := eq $root.Values.workload.kind "None" | ternary (list "noWorkload") (list "container" "workload") -}}
{{- range $kind := concat $kinds (list "volume" "service" "injection") -}}
  {{- $faults = concat $faults (include (printf "bellwether.app.%sFaults" $kind) $root | fromYamlArray) -}}
{{- end -}}
{{- if $faults -}}
  {{- include "bellwether.failOn" (concat $faults (include "bellwether.faults" (index . 1) | fromYamlArray)) -}}
{{- end -}}
{{- $_ := include "bellwether.settings" (index . 1) -}}
{{- end }}

{{- define "bellwether.app.containerFaults" -}}
{{- $faults := list -}}
{{- if empty .Values.containers -}}
  {{- $faults = append $faults "containers is empty: add your container" -}}
{{- end -}}
{{- $names := list .Values.sidecar.name -}}
{{- range concat .Values.initContainers .Values.containers -}}
  {{- if has .name $names -}}
    {{- $faults = append $faults (printf "two containers have the name %q%s: use a different name for each" .name (eq .name $.Values.sidecar.name | ternary ", the sidecar's name" "")) -}}
  {{- end -}}
  {{- $names = append $names .name -}}
{{- end -}}
{{- range concat .Values.initContainers .Values.containers -}}
  {{- $as := include "bellwether.app.user" (list $ .) | fromYaml -}}
  {{- if and $as.rootRefused (eq (toString $as.user) "0") -}}
    {{- $fix := hasKey (.securityContext | default dict) "runAsNonRoot" | ternary "remove runAsNonRoot from its securityContext" "set restrictContainers to false" -}}
    {{- $faults = append $faults (printf "container %q has runAsUser 0 and runAsNonRoot true, so Kubernetes would not create it (CreateContainerConfigError): %s" .name $fix) -}}
  {{- end -}}
{{- end -}}
{{- $apiPorts := include "bellwether.apiPorts" (dict "config" .Values) | fromYamlArray | toStrings -}}
{{- $leaderPort := include "bellwether.leaderPort" (dict "config" .Values) | fromYaml -}}
{{- $heartbeat := (include "bellwether.deputy" (dict "config" .Values) | fromYaml).port -}}
{{- range .Values.containers -}}
  {{- $container := .name -}}
  {{- range .ports -}}
    {{- if eq (int .containerPort) (int $.Values.telemetry.port) -}}
      {{- $faults = append $faults (printf "container %q and the sidecar's telemetry both listen on port %d, but the containers of a pod share one network: change telemetry.port" $container (int .containerPort)) -}}
    {{- end -}}
    {{- if has (int .containerPort | toString) $apiPorts -}}
      {{- $faults = append $faults (printf "container %q and the sidecar's local API both listen on port %d, but the containers of a pod share one network: change http.listen, as in [localhost:4400]" $container (int .containerPort)) -}}
    {{- end -}}
    {{- if and $leaderPort (eq (int .containerPort) (int $leaderPort.port)) -}}
      {{- $faults = append $faults (printf "container %q and the leader port both listen on port %d, but the containers of a pod share one network: change leaderPort.port" $container (int .containerPort)) -}}
    {{- end -}}
    {{- if and $heartbeat (eq (int .containerPort) (int $heartbeat)) (eq (.protocol | default "TCP") "TCP") -}}
      {{- $faults = append $faults (printf "container %q and the sidecar's heartbeat both listen on port %d, but the containers of a pod share one network: change heartbeat.port" $container (int .containerPort)) -}}
    {{- end -}}
    {{- if or (has .name (list "telemetry" "leader-api")) (and $leaderPort (eq (toString .name) "leader-port")) (and $heartbeat (eq (toString .name) "heartbeat")) -}}
      {{- $faults = append $faults (printf "container %q has a port with the name %q, which is a port of the sidecar: rename it" $container .name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{- define "bellwether.app.volumeFaults" -}}
{{- $arguments := dict "root" . "config" .Values "isComplete" true -}}
{{- $faults := list -}}
{{- range $volume := .Values.volumes -}}
  {{- range include "bellwether.mounts" (list $arguments (dict "hasToken" (eq (include "bellwether.hasToken" $arguments) "true"))) | fromYamlArray -}}
    {{- if eq .name $volume.name -}}
      {{- $faults = append $faults (printf "volumes has %q, which is a volume of the sidecar: rename it" .name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{- define "bellwether.app.workloadFaults" -}}
{{- $workload := .Values.workload -}}
{{- $faults := list -}}
{{- if eq $workload.kind "Deployment" -}}
  {{- if $workload.volumeClaimTemplates -}}
    {{- $faults = append $faults "workload.volumeClaimTemplates is set, but a Deployment has none: set workload.kind to StatefulSet, or use volumes" -}}
  {{- end -}}
  {{- if $workload.persistentVolumeClaimRetentionPolicy -}}
    {{- $faults = append $faults "workload.persistentVolumeClaimRetentionPolicy is set, but a Deployment has none: remove it, or set workload.kind to StatefulSet" -}}
  {{- end -}}
  {{- if eq ($workload.strategy.type | default "") "OnDelete" -}}
    {{- $faults = append $faults "workload.strategy.type is OnDelete, which only a StatefulSet supports: use RollingUpdate or Recreate" -}}
  {{- end -}}
{{- else if eq ($workload.strategy.type | default "") "Recreate" -}}
  {{- $faults = append $faults "workload.strategy.type is Recreate, which only a Deployment supports: use RollingUpdate or OnDelete" -}}
{{- end -}}
{{- $lock := include "bellwether.lockKind" (dict "config" .Values) -}}
{{- if and .Values.networkPolicy.etcdTo (not (include "bellwether.usesEtcd" (dict "config" .Values))) -}}
  {{- $faults = append $faults (printf "networkPolicy.etcdTo is set, but lock.kind is %s, which uses no etcd: remove networkPolicy.etcdTo, or set lock.kind to etcd" $lock) -}}
{{- end -}}
{{- if and .Values.networkPolicy.postgresTo (ne $lock "postgres") -}}
  {{- $faults = append $faults (printf "networkPolicy.postgresTo is set, but lock.kind is %s: remove networkPolicy.postgresTo, or set lock.kind to postgres" $lock) -}}
{{- end -}}
{{- if and .Values.hostNetwork .Values.networkPolicy.enabled -}}
  {{- $faults = append $faults "networkPolicy.enabled has no effect with hostNetwork, because the pods use the node's network: set one of them to false" -}}
{{- end -}}
{{- $labels := include "bellwether.app.selectorLabels" (list . "replica") | fromYaml -}}
{{- $_ := set $labels .Values.label.electionKey "" -}}
{{- $_ := set $labels (include "bellwether.keyOf" (list "lock" .Values.label.electionKey)) "" -}}
{{- $_ := set $labels (.Values.label.key | default (get (include "bellwether.presets" . | fromYaml) .Values.label.preset).key) "" -}}
{{- range $key, $_ := merge (dict) .Values.podLabels .Values.commonLabels -}}
  {{- if hasKey $labels $key -}}
    {{- $faults = append $faults (printf "podLabels or commonLabels has %q, which the chart or the sidecar sets: remove it" $key) -}}
  {{- end -}}
{{- end -}}
{{- if hasKey .Values.podAnnotations .Values.label.termAnnotationKey -}}
  {{- $faults = append $faults (printf "podAnnotations has %q, which the sidecar sets: remove it" .Values.label.termAnnotationKey) -}}
{{- end -}}
{{- $own := dict "serviceAccountName" "serviceAccount.name" "imagePullSecrets" "image.pullSecrets" "securityContext" "podSecurityContext" -}}
{{- range list "terminationGracePeriodSeconds" "hostNetwork" "dnsPolicy" "nodeSelector" "affinity" "tolerations" "topologySpreadConstraints" "priorityClassName" "runtimeClassName" "initContainers" "containers" "volumes" -}}
  {{- $_ := set $own . . -}}
{{- end -}}
{{- range $field, $_ := .Values.extraPodSpec -}}
  {{- with get $own $field -}}
    {{- $more := eq $field "serviceAccountName" | ternary ", and set serviceAccount.create to false if the account exists" "" -}}
    {{- $faults = append $faults (printf "extraPodSpec has %s, for which the chart has its own value: move it to %s%s" $field . $more) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{- define "bellwether.app.noWorkloadFaults" -}}
{{- $values := .Values -}}
{{- $faults := list -}}
{{- $set := dict
  "containers" (and $values.containers (or (gt (len $values.containers) 1) (ne (first $values.containers).name "poller")))
  "replicas" (not (has (toString $values.replicas) (list "3" "<nil>")))
  "networkPolicy.enabled" $values.networkPolicy.enabled
  "podDisruptionBudget.minAvailable" $values.podDisruptionBudget.minAvailable
-}}
{{- range list "initContainers" "podLabels" "podAnnotations" "dnsPolicy" "affinity" "priorityClassName" "runtimeClassName" "extraPodSpec" -}}
  {{- $_ := set $set . (get $values .) -}}
{{- end -}}
{{- range list "annotations" "strategy" "minReadySeconds" "volumeClaimTemplates" "persistentVolumeClaimRetentionPolicy" -}}
  {{- $_ := set $set (printf "workload.%s" .) (get $values.workload .) -}}
{{- end -}}
{{- range $value, $isSet := $set -}}
  {{- if $isSet -}}
    {{- $faults = append $faults (printf "%s is set, but workload.kind is None, so this release has no pods for it: remove it, and set it in your own workload" $value) -}}
  {{- end -}}
{{- end -}}
{{- if eq (include "bellwether.app.onTrial" .) "true" -}}
  {{- range $key, $value := include "bellwether.app.selectorLabels" (list . "etcd-trial") | fromYaml -}}
    {{- if ne (dig $key $value $values.commonLabels) $value -}}
      {{- $faults = append $faults (printf "commonLabels has %q, which selects the trial etcd's pod: remove it" $key) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if ($values.exec).container -}}
  {{- $faults = append $faults "exec.container is set, but workload.kind is None, and neither injection nor a pasted sidecar can wrap a command: let this chart create the workload, or use the library chart or the plain manifest in docs/exec-kubernetes.md" -}}
{{- end -}}
{{- if or (not $values.serviceAccount.create) (eq $values.serviceAccount.name "default") -}}
  {{- $faults = append $faults "serviceAccount names an existing account, but with workload.kind None the release needs its own, for `helm test`: remove serviceAccount.create and serviceAccount.name, and name your workload's account in rbac.serviceAccounts" -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{- define "bellwether.app.injectionFaults" -}}
{{- $faults := list -}}
{{- if .Values.injection.enabled -}}
  {{- if ne .Values.workload.kind "None" -}}
    {{- $faults = append $faults (printf "injection.enabled is true, but workload.kind is %s, whose pods have the sidecar already: set workload.kind to None, or injection.enabled to false" .Values.workload.kind) -}}
  {{- end -}}
  {{- if not (include "bellwether.app.injectionApi" .) -}}
    {{- $faults = append $faults (printf "injection.enabled is true, but this cluster (Kubernetes %s) has no MutatingAdmissionPolicy, which needs 1.36, or 1.34 with the feature gate of that name and admissionregistration.k8s.io/v1beta1: set injection.enabled to false, and paste the sidecar from the notes of `helm install`. For `helm template`, name the cluster's API with --kube-version or --api-versions admissionregistration.k8s.io/v1beta1/MutatingAdmissionPolicy" .Capabilities.KubeVersion.Version) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{- define "bellwether.app.serviceFaults" -}}
{{- $faults := list -}}
{{- $names := list -}}
{{- range .Values.containers -}}
  {{- range .ports -}}{{- $names = append $names .name -}}{{- end -}}
{{- end -}}
{{- if and .Values.service.leader.enabled (ne .Values.workload.kind "None") -}}
  {{- range .Values.service.leader.ports -}}
    {{- if and (kindIs "string" .targetPort) (not (has .targetPort $names)) -}}
      {{- $faults = append $faults (printf "service.leader.ports has the targetPort %q, but no container has a port with this name: use the name or number of a container's port" .targetPort) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and (eq .Values.workload.kind "StatefulSet") (not .Values.service.headless.enabled) (empty .Values.service.headless.name) -}}
  {{- $faults = append $faults "service.headless.enabled is false, but a StatefulSet needs a headless Service: set service.headless.name to an existing one" -}}
{{- end -}}
{{- if and (eq .Values.workload.kind "StatefulSet") .Values.service.headless.enabled -}}
  {{- $name := include "bellwether.app.headlessName" . -}}
  {{- $faults = concat $faults (include "bellwether.serviceNameFaults" (list . $name "service.headless.name") | fromYamlArray) -}}
{{- end -}}
{{- if eq (include "bellwether.app.onTrial" .) "true" -}}
  {{- $name := include "bellwether.app.trialName" . -}}
  {{- $faults = concat $faults (include "bellwether.serviceNameFaults" (list . $name "fullnameOverride") | fromYamlArray) -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}
