{{/* The name of an image. `global.imageRegistry` is for one that names no registry itself, in `registry` or in `repository`. */}}
{{- define "bellwether.image" -}}
{{- $image := .config.image -}}
{{- $registry := $image.registry -}}
{{- if not (or $registry (regexMatch "^([^/]*[.:][^/]*|localhost)/" $image.repository)) -}}
  {{- $registry = include "bellwether.globalRegistry" . -}}
  {{- if and (not $registry) (eq $image.repository "bellwether") -}}
    {{- $registry = include "bellwether.releaseRegistry" . -}}
  {{- end -}}
{{- end -}}
{{- if and $registry (contains ":" $image.repository) -}}
  {{- include "bellwether.failOn" (list (printf "an image has the registry %q, but its repository %q names a registry too: remove one of the two" $registry $image.repository)) -}}
{{- end -}}
{{- $repository := list $registry $image.repository | compact | join "/" -}}
{{- if $image.digest -}}
  {{- printf "%s@%s" $repository $image.digest -}}
{{- else -}}
  {{- printf "%s:%s" $repository ($image.tag | default (include "bellwether.appVersion" .)) -}}
{{- end -}}
{{- end }}

{{- define "bellwether.globalRegistry" -}}
{{- (.config.global | default dict).imageRegistry | default "" | toString | trimSuffix "/" -}}
{{- end }}

{{/* The items of a pod's `imagePullSecrets`. Some charts write those of `global.imagePullSecrets` as names, others as `{name: …}`. */}}
{{- define "bellwether.pullSecrets" -}}
{{- $secrets := .config.image.pullSecrets | default list -}}
{{- $global := (.config.global | default dict).imagePullSecrets | default list -}}
{{- range kindIs "slice" $global | ternary $global (list $global) -}}
  {{- $secrets = append $secrets (kindIs "map" . | ternary . (dict "name" .)) -}}
{{- end -}}
{{- uniq $secrets | toYaml -}}
{{- end }}

{{/* No schema checks `global`, because all charts of a release share it. */}}
{{- define "bellwether.imageFaults" -}}
{{- $faults := list -}}
{{- $registry := include "bellwether.globalRegistry" (first .) -}}
{{- if not (regexMatch "^([a-zA-Z0-9.-]+(:[0-9]+)?(/[a-z0-9._/-]+)?)?$" $registry) -}}
  {{- $faults = append $faults (printf "global.imageRegistry is %q, with which no image's name can begin: write a host without a scheme, as in registry.example.com/team" $registry) -}}
{{- end -}}
{{- range include "bellwether.pullSecrets" (first .) | fromYamlArray -}}
  {{- if not (and .name (kindIs "string" .name)) -}}
    {{- $faults = append $faults "global.imagePullSecrets has an item that is not the name of a Secret: write [regcred] or [{name: regcred}]" -}}
  {{- end -}}
{{- end -}}
{{- uniq $faults | toYaml -}}
{{- end }}
