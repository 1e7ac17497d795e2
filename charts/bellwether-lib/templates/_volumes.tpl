{{/* Items of the pod's `volumes`: the token, the store's certificates and password, the state. Only the sidecar mounts them. */}}
{{- define "bellwether.volumes" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- if $settings.wraps -}}
- name: bellwether-binary
  emptyDir: {}
{{ end -}}
{{- if $settings.hasToken -}}
{{ include "bellwether.tokenVolume" . }}
{{ end -}}
{{- with include "bellwether.etcdVolumes" . -}}
{{ . }}
{{ end -}}
{{- if eq (include "bellwether.keepsState" .) "true" -}}
- name: bellwether-state
  # In memory, so that a slow disk cannot delay the sidecar, and the state is deleted with the pod, whose name is the identity.
  emptyDir: {medium: Memory, sizeLimit: 1Mi}
{{- end -}}
{{- end }}

{{- define "bellwether.tokenVolume" -}}
- name: bellwether-token
  projected:
    # Readable for every user, but only the sidecar mounts this volume. With 0440 the sidecar could read it only with an fsGroup, which
    # would also change the owner of the application's volumes.
    defaultMode: 0444
    sources:
      - serviceAccountToken:
          path: token
          # Not the usual 3607: API servers treat that number as an old client's, and issue a token that is valid for a year.
          expirationSeconds: 3600
      - configMap:
          name: kube-root-ca.crt
          items: [{key: ca.crt, path: ca.crt}]
      - downwardAPI:
          items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]
{{- end }}

{{/* The store that has files: `etcd` or `postgres`. */}}
{{- define "bellwether.storeOfFiles" -}}
{{- eq (include "bellwether.lockKind" .) "postgres" | ternary "postgres" "etcd" -}}
{{- end }}

{{/*
One volume for all files of etcd or of PostgreSQL. Rotated Secrets appear in it. The sidecar checks etcd's files every ten seconds, and
reads PostgreSQL's for each new connection.
*/}}
{{- define "bellwether.etcdVolumes" -}}
{{- include "bellwether.checkArguments" . -}}
{{- $store := include "bellwether.storeOfFiles" . -}}
{{- $sources := include (printf "bellwether.%sFileSources" $store) . | fromYamlArray -}}
{{- if $sources -}}
- name: bellwether-{{ $store }}
  projected:
    # Readable for every user, as the token: only the sidecar mounts this volume.
    defaultMode: 0444
    sources:
      {{- toYaml $sources | nindent 6 }}
{{- end -}}
{{- end }}

{{- define "bellwether.etcdFileSources" -}}
{{- $ca := .config.etcd.tls.ca -}}
{{- $client := .config.etcd.tls.client -}}
{{- $auth := .config.etcd.auth -}}
{{- $sources := list -}}
{{- with $ca.existingSecret -}}
  {{- $sources = append $sources (dict "secret" (dict "name" . "items" (list (dict "key" $ca.key "path" "ca.crt")))) -}}
{{- end -}}
{{- with $ca.existingConfigMap -}}
  {{- $sources = append $sources (dict "configMap" (dict "name" . "items" (list (dict "key" $ca.key "path" "ca.crt")))) -}}
{{- end -}}
{{- with $client.existingSecret -}}
  {{- $items := list (dict "key" $client.certKey "path" "tls.crt") (dict "key" $client.keyKey "path" "tls.key") -}}
  {{- $sources = append $sources (dict "secret" (dict "name" . "items" $items)) -}}
{{- end -}}
{{- with $auth.existingSecret -}}
  {{- $sources = append $sources (dict "secret" (dict "name" . "items" (list (dict "key" $auth.passwordKey "path" "password")))) -}}
{{- end -}}
{{- toYaml $sources -}}
{{- end }}

{{/* The sidecar's volume mounts. Takes a list of the arguments and the settings. */}}
{{- define "bellwether.mounts" -}}
{{- $mounts := include "bellwether.etcdMounts" (index . 0) | fromYamlArray -}}
{{- if (index . 1).hasToken -}}
  {{- $mounts = prepend $mounts (dict "name" "bellwether-token" "mountPath" "/var/run/secrets/kubernetes.io/serviceaccount" "readOnly" true) -}}
{{- end -}}
{{- if eq (include "bellwether.keepsState" (index . 0)) "true" -}}
  {{- $mounts = append $mounts (dict "name" "bellwether-state" "mountPath" (include "bellwether.stateDir" .)) -}}
{{- end -}}
{{- if include "bellwether.execName" (index . 0) -}}
  {{- /* The same path as in the sidecar's image, so that the probes and the manual's commands work in both. */ -}}
  {{- $mounts = append $mounts (dict "name" "bellwether-binary" "mountPath" "/bellwether" "subPath" "bellwether" "readOnly" true) -}}
{{- end -}}
{{- toYaml $mounts -}}
{{- end }}

{{/* The folder for the sidecar's state. It is not /run/bellwether, which may have a socket that the application shares. */}}
{{- define "bellwether.stateDir" -}}
/run/bellwether-state
{{- end }}

{{- define "bellwether.etcdMounts" -}}
{{- include "bellwether.checkArguments" . -}}
{{- $store := include "bellwether.storeOfFiles" . -}}
{{- if include (printf "bellwether.%sFileSources" $store) . | fromYamlArray -}}
- name: bellwether-{{ $store }}
  mountPath: /etc/bellwether/{{ $store }}
  readOnly: true
{{- end -}}
{{- end }}
