{{/* Each file begins with this template, directly or through `arguments`, because Helm chooses the order of the files. Takes the root. */}}
{{- define "bellwether.app.completeValues" -}}
{{- include "bellwether.completeValues" (list .Values . "bellwether.app.valueRules") -}}
{{- end }}

{{- define "bellwether.app.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- if .Values.fullnameOverride -}}
  {{- .Values.fullnameOverride | trunc 52 | trimSuffix "-" -}}
{{- else if contains $name .Release.Name -}}
  {{- .Release.Name | trunc 52 | trimSuffix "-" -}}
{{- else -}}
  {{- printf "%s-%s" .Release.Name $name | trunc 52 | trimSuffix "-" -}}
{{- end -}}
{{- end }}

{{/*
A name derived from the full name: 52 characters at most, whatever the suffix. Two releases whose long names start alike would get
the same one. So if another release has the object, the name gets a hash, and keeps it from then on. Not every long name has a hash,
because an existing release must keep its names: another trial etcd is another lock. Takes a list of the root, the suffix, and the
kind of an object of `v1` that has the name.
*/}}
{{- define "bellwether.app.derivedName" -}}
{{- $root := index . 0 -}}
{{- $kind := index . 2 -}}
{{- $full := include "bellwether.app.fullname" $root -}}
{{- $name := include "bellwether.app.withSuffix" (list $full (index . 1)) -}}
{{- /* A name that was cut after a "-" has 51 characters. */ -}}
{{- if ge (len $name) 51 -}}
  {{- $hashed := include "bellwether.app.withSuffix" (list $full (printf "%s-%s" (sha256sum $full | trunc 8) (index . 1))) -}}
  {{- $own := include "bellwether.app.instance" $root -}}
  {{- $owner := lookup "v1" $kind $root.Release.Namespace $name | dig "metadata" "labels" "app.kubernetes.io/instance" $own -}}
  {{- if or (ne $owner $own) (lookup "v1" $kind $root.Release.Namespace $hashed) -}}
    {{- $name = $hashed -}}
  {{- end -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{/* Cuts a name so that it has at most 52 characters with its suffix. Takes a list of both. */}}
{{- define "bellwether.app.withSuffix" -}}
{{- printf "%s-%s" (first . | trunc (sub 51 (len (last .)) | int) | trimSuffix "-") (last .) -}}
{{- end }}

{{/*
The release's name in labels. A release named "null" from an older chart has an empty one, and keeps it: a selector cannot change.
*/}}
{{- define "bellwether.app.instance" -}}
{{- $workload := dict -}}
{{- if and (eq .Release.Name "null") (ne .Values.workload.kind "None") -}}
  {{- $workload = lookup "apps/v1" .Values.workload.kind .Release.Namespace (include "bellwether.app.fullname" .) -}}
{{- end -}}
{{- dig "spec" "selector" "matchLabels" "app.kubernetes.io/instance" .Release.Name $workload -}}
{{- end }}

{{/* A key of commonLabels replaces the chart's. Flux and Kustomize refuse a map that has a key twice. */}}
{{- define "bellwether.app.labels" -}}
{{- $own := dict
  "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-")
  "app.kubernetes.io/name" (default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-")
  "app.kubernetes.io/instance" (include "bellwether.app.instance" .)
  "app.kubernetes.io/version" .Chart.AppVersion
  "app.kubernetes.io/managed-by" .Release.Service
-}}
{{- range $key, $value := .Values.commonLabels -}}
  {{- $_ := set $own $key $value -}}
{{- end -}}
{{- toYaml $own -}}
{{- end }}

{{/* The selector labels of one kind of pod. Takes a list of the root and the component: replica, etcd-trial, test or pod-parts. */}}
{{- define "bellwether.app.selectorLabels" -}}
{{- $root := index . 0 -}}
app.kubernetes.io/name: {{ default $root.Chart.Name $root.Values.nameOverride | trunc 63 | trimSuffix "-" | quote }}
app.kubernetes.io/instance: {{ include "bellwether.app.instance" $root | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{/* Labels of one kind of pod and of the objects that belong to it. Takes the same list. */}}
{{- define "bellwether.app.componentLabels" -}}
{{ omit (include "bellwether.app.labels" (index . 0) | fromYaml) "app.kubernetes.io/component" | toYaml }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{/*
The arguments for the library's templates, which are computed once for all files. The caller adds the root:
  {{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ }}
They have the values, with the trial member's endpoint and the ports of the leader's Service filled in.
*/}}
{{- define "bellwether.app.arguments" -}}
{{- $key := include "bellwether.cacheKey" (list . "arguments") -}}
{{- if not (hasKey . $key) -}}
  {{- $_ := set . $key (include "bellwether.app.uncachedArguments" .) -}}
{{- end -}}
{{- get . $key -}}
{{- end }}

{{- define "bellwether.app.uncachedArguments" -}}
{{- include "bellwether.app.completeValues" . -}}
{{- $config := deepCopy .Values.AsMap -}}
{{- if eq (include "bellwether.app.onTrial" .) "true" -}}
  {{- $endpoint := printf "http://%s.%s.svc:2379" (include "bellwether.app.trialName" .) .Release.Namespace -}}
  {{- $_ := set $config.etcd "endpoints" (list $endpoint) -}}
{{- end -}}
{{- $hasWorkload := ne .Values.workload.kind "None" -}}
{{- if $hasWorkload -}}
  {{- include "bellwether.completeServicePorts" (list $config .Values.containers) -}}
{{- else -}}
  {{- $_ := set $config.podDisruptionBudget "enabled" false -}}
{{- end -}}
{{- $arguments := dict
  "config" $config
  "isComplete" true
  "name" (include "bellwether.app.fullname" .)
  "labels" (include "bellwether.app.labels" . | fromYaml)
  "podContainers" ($hasWorkload | ternary .Values.containers list)
  "replicas" .Values.replicas
  "hostNetwork" .Values.hostNetwork
  "runAsRoot" (eq (toString .Values.podSecurityContext.runAsUser) "0")
  "otherStores" (include "bellwether.app.trialChoices" . | fromYamlArray)
-}}
{{- /* The check is here because every template that a contradiction could break uses these arguments. */ -}}
{{- include "bellwether.app.check" (list . (merge (dict "root" .) $arguments)) -}}
{{- if eq (include "bellwether.app.onTrial" .) "true" -}}
  {{- $_ := set $arguments "trialRecovery" (include "bellwether.app.trialRecovery" (merge (dict "root" .) $arguments)) -}}
{{- end -}}
{{- toJson $arguments -}}
{{- end }}

{{- define "bellwether.app.onTrial" -}}
{{- and (empty .Values.etcd.endpoints) .Values.etcd.trial.enabled (eq (include "bellwether.usesEtcd" (dict "config" .Values)) "true") -}}
{{- end }}

{{/* Not empty if the trial etcd has a volume claim. */}}
{{- define "bellwether.app.trialHasVolume" -}}
{{- if ne (toString .Values.etcd.trial.persistence.enabled) "false" }}true{{ end -}}
{{- end }}

{{/*
The end of the refusal of values without a store, as a list of lines. A StatefulSet's volume claims cannot change, and a trial etcd that
was installed without a choice has one only if the values ask for it.
*/}}
{{- define "bellwether.app.trialChoices" -}}
{{- $prefix := include "bellwether.app.valuePrefix" . -}}
{{- $volume := .Values.etcd.trial.persistence.enabled | default false -}}
- etcd.trial.enabled=true, for a single etcd member that is only for trying Bellwether out
- If this release already runs a trial etcd, keep it and its lock with --set {{ $prefix }}etcd.trial.enabled=true,{{ $prefix }}etcd.trial.persistence.enabled={{ $volume }}
{{- end }}

{{/* What comes before this chart's values in `--set`: empty, or in an umbrella chart the subchart's name and a dot. */}}
{{- define "bellwether.app.valuePrefix" -}}
{{- range regexFindAll "/charts/[^/]+" .Template.BasePath -1 }}{{ base . }}.{{ end -}}
{{- end }}

{{- define "bellwether.app.trialName" -}}
{{- include "bellwether.app.derivedName" (list . "etcd-trial" "Service") -}}
{{- end }}

{{- define "bellwether.app.podPartsName" -}}
{{- include "bellwether.app.derivedName" (list . "pod-parts" "ConfigMap") -}}
{{- end }}

{{- define "bellwether.app.restricted" -}}
{{- .Values.restrictContainers -}}
{{- end }}

{{/* The pod's security context. It holds for every container that does not override it; the sidecar overrides all of it. */}}
{{- define "bellwether.app.podSecurityContext" -}}
{{- $context := .Values.podSecurityContext -}}
{{- if ne (include "bellwether.app.restricted" .) "true" -}}
  {{- $context = omit $context "runAsNonRoot" -}}
{{- end -}}
{{- include "bellwether.withoutOwnProfile" (list . $context) -}}
{{- end }}

{{/*
The containers of the values. If they are to be restricted, those without a security context get the default one. The chart's own
poller has an id because its image runs as root; on OpenShift that id is omitted. Only its image gets `global.imageRegistry`. Takes a list
of the root and the containers.
*/}}
{{- define "bellwether.app.containers" -}}
{{- $root := index . 0 -}}
{{- $restricted := eq (include "bellwether.app.restricted" $root) "true" -}}
{{- $containers := list -}}
{{- range index . 1 -}}
  {{- $container := deepCopy . -}}
  {{- if and $restricted (not (hasKey $container "securityContext")) -}}
    {{- $_ := set $container "securityContext" $root.Values.containerSecurityContext -}}
  {{- end -}}
  {{- if and (eq .name "poller") $container.securityContext -}}
    {{- $_ := set $container "securityContext" (include "bellwether.securityContext" (dict "root" $root "context" $container.securityContext "id" 65534) | fromYaml) -}}
  {{- end -}}
  {{- if and (eq .name "poller") (regexMatch "^busybox:" (toString .image)) -}}
    {{- $_ := set $container "image" (list (include "bellwether.globalRegistry" (dict "config" $root.Values)) .image | compact | join "/") -}}
  {{- end -}}
  {{- $containers = append $containers $container -}}
{{- end -}}
{{- toYaml $containers -}}
{{- end }}

{{/*
The user of a container of the values, as the kubelet sees it. `user` is its id, or `image` if the image decides. `rootRefused` is
whether the id may not be 0. Takes a list of the root and the container.
*/}}
{{- define "bellwether.app.user" -}}
{{- $root := index . 0 -}}
{{- $pod := include "bellwether.app.podSecurityContext" $root | fromYaml -}}
{{- $own := (first (include "bellwether.app.containers" (list $root (list (index . 1))) | fromYamlArray)).securityContext | default dict -}}
{{- $user := get (hasKey $own "runAsUser" | ternary $own $pod) "runAsUser" -}}
user: {{ kindIs "float64" $user | ternary $user "image" }}
rootRefused: {{ get (hasKey $own "runAsNonRoot" | ternary $own $pod) "runAsNonRoot" | default false }}
{{- end }}

{{/* A constraint without a labelSelector counts this release's pods. */}}
{{- define "bellwether.app.topologySpreadConstraints" -}}
{{- $own := dict "labelSelector" (dict "matchLabels" (include "bellwether.app.selectorLabels" (list . "replica") | fromYaml)) -}}
{{- $constraints := list -}}
{{- range .Values.topologySpreadConstraints -}}
  {{- if hasKey . "labelSelector" -}}
    {{- $constraints = append $constraints . -}}
  {{- else -}}
    {{- $constraints = append $constraints (merge (deepCopy .) $own) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $constraints -}}
{{- end }}

{{/*
What this chart adds to the user's affinity, before the library adds its preference for different nodes.

Zones are a preference: as a spread constraint they would keep the scheduler from spreading pods over nodes without a zone.

On the node's network, two pods of a release cannot share a node, because they use the same ports. This needs its own rule, because
before Kubernetes 1.34 the scheduler ignores the ports of native sidecars.
*/}}
{{- define "bellwether.app.affinity" -}}
{{- $affinity := deepCopy .Values.affinity -}}
{{- if not (hasKey $affinity "podAntiAffinity") -}}
  {{- $own := dict "matchLabels" (include "bellwether.app.selectorLabels" (list . "replica") | fromYaml) -}}
  {{- $zone := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $own) -}}
  {{- $apart := dict "preferredDuringSchedulingIgnoredDuringExecution" (list $zone) -}}
  {{- $node := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $own -}}
  {{- if .Values.hostNetwork -}}
    {{- $_ := set $apart "requiredDuringSchedulingIgnoredDuringExecution" (list $node) -}}
  {{- end -}}
  {{- $_ := set $affinity "podAntiAffinity" $apart -}}
{{- end -}}
{{- toYaml $affinity -}}
{{- end }}

{{- define "bellwether.app.headlessName" -}}
{{- .Values.service.headless.name | default (include "bellwether.app.derivedName" (list . "pods" "Service")) -}}
{{- end }}

{{/*
Not empty if the pods may get the proxy of a service mesh: the cluster has a mesh's API, or the pods have one of its keys. The labels
of the namespace would be more exact, but not every user who installs may read them.
*/}}
{{- define "bellwether.app.mayBeInMesh" -}}
{{- $signs := printf "%v %v" .Capabilities.APIVersions (keys .Values.podLabels .Values.podAnnotations) -}}
{{- regexFind "(istio[.]io|linkerd[.]io|kuma[.]io|consul[.]hashicorp[.]com)/" $signs -}}
{{- end }}
