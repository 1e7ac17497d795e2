{{/* The values for PostgreSQL, under short names. */}}
{{- define "bellwether.postgres" -}}
{{- $given := .config.postgres -}}
url: {{ quote $given.url }}
urlSecret: {{ quote $given.existingSecret }}
urlKey: {{ quote $given.urlKey }}
passwordSecret: {{ quote $given.auth.existingSecret }}
passwordKey: {{ quote $given.auth.passwordKey }}
caSecret: {{ quote $given.tls.ca.existingSecret }}
caConfigMap: {{ quote $given.tls.ca.existingConfigMap }}
caKey: {{ quote $given.tls.ca.key }}
{{- end }}

{{- define "bellwether.postgresFaults" -}}
{{- $postgres := include "bellwether.postgres" (index . 0) | fromYaml -}}
{{- $lock := (index . 1).lock -}}
{{- $faults := list -}}
{{- if ne $lock "postgres" -}}
  {{- range $value, $set := dict
    "postgres.url" $postgres.url
    "postgres.existingSecret" $postgres.urlSecret
    "postgres.auth.existingSecret" $postgres.passwordSecret
    "postgres.tls.ca" (or $postgres.caSecret $postgres.caConfigMap)
  -}}
    {{- if $set -}}
      {{- $faults = append $faults (printf "%s is set, but lock.kind is %s: remove it, or set lock.kind to postgres" $value $lock) -}}
    {{- end -}}
  {{- end -}}
{{- else -}}
  {{- if not (or $postgres.url $postgres.urlSecret) -}}
    {{- $faults = append $faults "lock.kind is postgres, but postgres.url is empty: set it, as in postgres://bellwether@db.shop:5432/shop, or name a Secret with the URL in postgres.existingSecret" -}}
  {{- else if and $postgres.url $postgres.urlSecret -}}
    {{- $faults = append $faults "postgres sets both url and existingSecret: keep one of them" -}}
  {{- end -}}
  {{- if regexMatch "://[^/@]*:.*@|password *=" $postgres.url -}}
    {{- $faults = append $faults "postgres.url contains a password, which everyone who may read pods would see: use postgres.auth.existingSecret, or put the whole URL into postgres.existingSecret" -}}
  {{- end -}}
  {{- if and $postgres.caSecret $postgres.caConfigMap -}}
    {{- $faults = append $faults "postgres.tls.ca sets both existingSecret and existingConfigMap: keep one of them" -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{/* The sidecar's variables for the connection. */}}
{{- define "bellwether.postgresEnv" -}}
{{- $postgres := include "bellwether.postgres" . | fromYaml -}}
- name: BELLWETHER_POSTGRES_URL
{{- if $postgres.urlSecret }}
  valueFrom: {secretKeyRef: {name: {{ quote $postgres.urlSecret }}, key: {{ quote $postgres.urlKey }}}}
{{- else }}
  value: {{ quote $postgres.url }}
{{- end }}
{{- if $postgres.passwordSecret }}
- name: BELLWETHER_POSTGRES_PASSWORD_FILE
  value: /etc/bellwether/postgres/password
{{- end }}
{{- if or $postgres.caSecret $postgres.caConfigMap }}
- name: PGSSLROOTCERT
  value: /etc/bellwether/postgres/ca.crt
# An sslmode in the URL takes precedence.
- name: PGSSLMODE
  value: verify-full
{{- end }}
{{- end }}

{{- define "bellwether.postgresFileSources" -}}
{{- $postgres := include "bellwether.postgres" . | fromYaml -}}
{{- $ca := list (dict "key" $postgres.caKey "path" "ca.crt") -}}
{{- $sources := list -}}
{{- with $postgres.caSecret -}}
  {{- $sources = append $sources (dict "secret" (dict "name" . "items" $ca)) -}}
{{- end -}}
{{- with $postgres.caConfigMap -}}
  {{- $sources = append $sources (dict "configMap" (dict "name" . "items" $ca)) -}}
{{- end -}}
{{- with $postgres.passwordSecret -}}
  {{- $sources = append $sources (dict "secret" (dict "name" . "items" (list (dict "key" $postgres.passwordKey "path" "password")))) -}}
{{- end -}}
{{- toYaml $sources -}}
{{- end }}
