{{/*
The settings of a sidecar's container as the program sees them, by the names of their flags. A flag takes precedence over its variable.
Variables of psql keep their names. A value that is not in the container names its source, as `<secret NAME KEY>`. Takes a list of the
root and the container.
*/}}
{{- define "bellwether.settingsOf" -}}
{{- $variables := dict -}}
{{- $settings := dict -}}
{{- range (last .).env -}}
  {{- $value := include "bellwether.expanded" (list (.value | default "") $variables) -}}
  {{- range $kind, $source := .valueFrom -}}
    {{- $value = printf "<%s %s>" (trimSuffix "KeyRef" $kind) ($source.fieldPath | default (printf "%v %v" $source.name $source.key)) -}}
    {{- $value = eq $value "<fieldRef metadata.namespace>" | ternary (first $).Release.Namespace $value -}}
  {{- end -}}
  {{- $_ := set $variables .name $value -}}
  {{- $_ := set $settings (hasPrefix "BELLWETHER_" .name | ternary (trimPrefix "BELLWETHER_" .name | lower | replace "_" "-") .name) $value -}}
{{- end -}}
{{- range $flag, $value := include "bellwether.flags" (last .).args | fromYaml -}}
  {{- $_ := set $settings $flag (include "bellwether.expanded" (list $value $variables)) -}}
{{- end -}}
{{- toYaml $settings -}}
{{- end }}

{{/* A text with each `$(NAME)` replaced, as the kubelet does. Takes a list of the text and the variables. */}}
{{- define "bellwether.expanded" -}}
{{- $text := toString (first .) -}}
{{- range $name, $value := last . -}}
  {{- $text = replace (printf "$(%s)" $name) $value $text -}}
{{- end -}}
{{- $text -}}
{{- end }}

{{/*
What a sidecar's settings say about PostgreSQL: `database`, `schema` and `ports`. If the URL is in a Secret, they come only from the
variables of psql. Takes the result of `settingsOf`.
*/}}
{{- define "bellwether.postgresOf" -}}
{{- $text := get . "postgres-url" -}}
{{- $given := dict -}}
{{- $ports := list -}}
{{- $url := "^[^/= ]+://(?:([^:@/?]*)[^/?]*@)?([^/?]*)/?([^?]*)[?]?(.*)$" -}}
{{- if regexMatch $url $text -}}
  {{- $given = dict "user" (regexReplaceAll $url $text "${1}") "dbname" (regexReplaceAll $url $text "${3}") -}}
  {{- range regexReplaceAll $url $text "${2}" | splitList "," -}}
    {{- $ports = append $ports (regexFind ":[0-9]+$" . | trimPrefix ":") -}}
  {{- end -}}
  {{- $text = regexReplaceAll $url $text "${4}" -}}
{{- end -}}
{{- range regexFindAll "[A-Za-z_]+ *= *('[^']*'|[^& ]*)" $text -1 -}}
  {{- $pair := splitn "=" 2 . -}}
  {{- $_ := set $given (trim $pair._0) (trim $pair._1 | trimAll "'") -}}
{{- end -}}
{{- $ports = concat $ports ($given.port | default "" | splitList ",") | compact | default (get . "PGPORT" | splitList ",") -}}
{{- $user := hasPrefix "<" $text | ternary "" (coalesce $given.username $given.user .PGUSER) -}}
{{- $path := $given.options | default .PGOPTIONS | default "" | replace "%3D" "=" | regexFind "search_path=[A-Za-z0-9_]+" -}}
database: {{ coalesce $given.database $given.dbname .PGDATABASE $user | default "" | quote }}
schema: {{ coalesce $given.schema $given.currentSchema $given.search_path $given.schema_search_path (trimPrefix "search_path=" $path) "public" | quote }}
ports:
{{- range $ports }}
{{- if int . }}
  - {{ int . }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The lock that a sidecar's settings give: its `kind`, its full `name` in words, and the `parts` of that name by their flags. Takes the
result of `settingsOf`.
*/}}
{{- define "bellwether.lockOf" -}}
{{- $kind := .lock | default "etcd" -}}
{{- $parts := pick . "namespace" "election" -}}
{{- $name := "" -}}
{{- if eq $kind "lease" -}}
  {{- $parts = pick . "namespace" "lease-name" -}}
  {{- $name = printf "the Lease %s/%s" .namespace (get . "lease-name") -}}
{{- else if eq $kind "postgres" -}}
  {{- $parts = merge $parts (omit (include "bellwether.postgresOf" . | fromYaml) "ports") -}}
  {{- $name = printf "the row %s/%s in %s.bellwether%s" .namespace .election $parts.schema (empty $parts.database | ternary "" (printf " of the database %s" $parts.database)) -}}
{{- else -}}
  {{- $_ := set $parts "lock-key" (get . "lock-key" | default (printf "/bellwether/%s/%s" .namespace .election)) -}}
  {{- $name = printf "the key %s" (get $parts "lock-key") -}}
{{- end -}}
{{- dict "kind" $kind "name" $name "parts" $parts | toYaml -}}
{{- end }}
