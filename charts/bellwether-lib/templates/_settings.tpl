{{/*
The settings that the values give, with names and defaults filled in, as YAML for fromYaml. Contradictions end the rendering.
Nearly every template needs them, so they are computed once for each set of inputs. The checks see only the keys that are picked here.
*/}}
{{- define "bellwether.settings" -}}
{{- include "bellwether.checkArguments" . -}}
{{- $inputs := pick . "config" "isComplete" "name" "hostNetwork" "replicas" "podContainers" "podGraceSeconds" "otherStores" "trialRecovery" -}}
{{- $key := include "bellwether.cacheKey" (list .root "settings" $inputs) -}}
{{- if not (hasKey .root $key) -}}
  {{- $arguments := set $inputs "root" .root -}}
  {{- include "bellwether.failOn" (include "bellwether.faults" $arguments | fromYamlArray) -}}
  {{- $_ := set .root $key (include "bellwether.uncheckedSettings" $arguments) -}}
{{- end -}}
{{- get .root $key -}}
{{- end }}

{{/*
The key under which a result is cached in the root, which all files of one chart share. Unlike the values, the root is never shared with
another subchart. A caller may change its dict between two templates, or pass a changed copy of the root, so the key is a hash of the
inputs. Takes a list of the root, a name for the result, and its other inputs.
*/}}
{{- define "bellwether.cacheKey" -}}
bellwether.{{ list (first .).Release (first .).Chart.Name (rest .) | mustToJson | sha256sum }}
{{- end }}

{{/*
Contradictions in the values, as a list of sentences. The schema has already checked types and spelling. These checks compare
several values, or a value with the cluster.
*/}}
{{- define "bellwether.faults" -}}
{{- $both := list . (include "bellwether.uncheckedSettings" . | fromYaml) -}}
{{- $faults := list -}}
{{- $kinds := list "version" "image" "lock" "postgres" "election" "timing" "sidecar" "service" "leaderPort" "deputy" "exec" "budget" -}}
{{- if (last $both).usesEtcd -}}
  {{- $kinds = append $kinds "etcd" -}}
{{- end -}}
{{- range $kind := $kinds -}}
  {{- $faults = concat $faults (include (printf "bellwether.%sFaults" $kind) $both | fromYamlArray) -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{- define "bellwether.uncheckedSettings" -}}
{{- $config := .config -}}
{{- $version := .root.Capabilities.KubeVersion.Version -}}
{{- $label := $config.label -}}
{{- $preset := get (include "bellwether.presets" . | fromYaml) $label.preset -}}
{{- $deputy := include "bellwether.deputy" . | fromYaml -}}
{{- $wrapped := include "bellwether.execName" . -}}
{{- $settings := dict
  "name" (include "bellwether.name" .)
  "namespace" .root.Release.Namespace
  "election" ($config.election.name | default (include "bellwether.name" .))
  "lock" (include "bellwether.lockKind" .)
  "usesEtcd" (not (empty (include "bellwether.usesEtcd" .)))
  "lease" (include "bellwether.leaseName" .)
  "container" ($wrapped | default $config.sidecar.name)
  "wraps" (not (empty $wrapped))
  "serviceAccount" (include "bellwether.serviceAccountName" .)
  "labelled" $label.enabled
  "hasToken" (eq (include "bellwether.hasToken" .) "true")
  "electionKey" $label.electionKey
  "lockLabelKey" (include "bellwether.keyOf" (list "lock" $label.electionKey))
  "storeKey" (include "bellwether.keyOf" (list "store" $label.electionKey))
  "termKey" $label.termAnnotationKey
  "key" ($label.key | default $preset.key)
  "leader" ($label.leader | default $preset.leader)
  "follower" (kindIs "string" $label.follower | ternary $label.follower $preset.follower)
  "tls" (hasPrefix "https://" ($config.etcd.endpoints | default list | first | default "" | lower))
  "native" (eq $config.sidecar.mode "native" | or (and (eq $config.sidecar.mode "auto") (semverCompare ">=1.29-0" $version)) | and (empty $wrapped))
  "timings" (include "bellwether.timings" (merge (pick $deputy "leaseTtl") $config.timings) | fromYaml)
  "deputy" $deputy
  "defaultHeartbeatPort" (include "bellwether.defaultHeartbeatPort" .)
  "apiPorts" (include "bellwether.apiPorts" . | fromYamlArray)
  "leaderPort" (include "bellwether.leaderPort" . | fromYaml)
-}}
{{- /* The port that a NetworkPolicy must allow. A wrapped program and a queue get no default deputy. */ -}}
{{- $mayHaveDefault := not (or $settings.wraps (eq $settings.lock "queue")) -}}
{{- $_ := set $settings "heartbeatPort" ($deputy.port | default ($mayHaveDefault | ternary $settings.defaultHeartbeatPort "")) -}}
{{- $others := $config.rbac.serviceAccounts | default list -}}
{{- $_ := set $settings "accounts" (prepend $others $settings.serviceAccount | uniq) -}}
{{- $_ := set $settings "limitedAccounts" (eq (toString $config.admissionPolicy.allAccounts) "false" | ternary (list $settings.serviceAccount) $settings.accounts) -}}
{{- $drainSeconds := div (add (int64 $settings.timings.drainTimeout) 999) 1000 -}}
{{- /* A stopping sidecar keeps its leader port open for 3 s, because Services still send to it. Open connections then get 2 s. */ -}}
{{- $_ := set $settings "releaseSeconds" (add $drainSeconds 5 (empty $settings.leaderPort | ternary 0 5)) -}}
{{- $grace := $config.terminationGracePeriodSeconds -}}
{{- /* With a deputy, a release is tried for another drain timeout, or until two attempts after the promise. That replaces the 5 s. */ -}}
{{- $timings := $settings.timings -}}
{{- $lastRelease := max $timings.drainTimeout (add $timings.failoverTime (mul 2 $timings.attemptTimeout)) -}}
{{- $spare := empty $deputy | ternary 15 (add 10 (max 5 (div (add $lastRelease 999) 1000))) -}}
{{- $_ := set $settings "graceSeconds" (ternary (add $settings.releaseSeconds $spare) $grace (kindIs "invalid" $grace)) -}}
{{- if $wrapped -}}
  {{- $_ := set $timings "stopTimeout" (include "bellwether.stopTimeout" (list $timings $config.sidecar) | int64) -}}
  {{- /* Without Bellwether the program would have the pod's whole grace period, so by default it gets all that the release leaves. */ -}}
  {{- if not $config.timings.drainTimeout -}}
    {{- $unused := sub (max $settings.graceSeconds .podGraceSeconds) $settings.releaseSeconds | max 0 -}}
    {{- $_ := set $timings "drainTimeout" (add $timings.drainTimeout (mul 1000 $unused)) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $settings -}}
{{- end }}

{{/*
Whether the sidecar talks to the API server and so has a token for it. The default health check alone gives it none, because users turn the
label off in order to have no token. An option of that check shows that the user wants it.
*/}}
{{- define "bellwether.hasToken" -}}
{{- $health := .config.appHealth -}}
{{- $checksPod := or (hasPrefix "pod?" $health.target) (and (eq $health.target "pod") (not (empty $health.containers))) -}}
{{- or .config.label.enabled (eq (include "bellwether.lockKind" .) "lease") $checksPod -}}
{{- end }}

{{/* Ends the rendering with a list of faults, unless it is empty. */}}
{{- define "bellwether.failOn" -}}
{{- if . -}}
  {{- fail (printf "\n\nThese values are not valid:\n  * %s\n" (join "\n  * " .)) -}}
{{- end -}}
{{- end }}

{{/*
Each template that a chart may include begins with this one, directly or through `settings`. It reports a caller's mistakes in words, and
completes the values once for each dict.
*/}}
{{- define "bellwether.checkArguments" -}}
{{- if not (and (kindIs "map" .) (hasKey . "root") (hasKey . "config")) -}}
  {{- fail "bellwether-lib: pass one dict, as in: include \"bellwether.volumes\" (dict \"root\" $ \"config\" .Values.bellwether)" -}}
{{- end -}}
{{- if not (kindIs "map" .config) -}}
  {{- fail "bellwether-lib: \"config\" is empty. Add `alias: bellwether` to the dependency in Chart.yaml, and pass .Values.bellwether" -}}
{{- end -}}
{{- if not .isComplete -}}
  {{- /* Helm adds `global` to the values of every dependency, so a group that is missing beside it was null. */ -}}
  {{- range $key := list "image" "election" "etcd" "timings" "label" "http" "telemetry" "appHealth" "stateDir" "log" "sidecar" "serviceAccount" "rbac" "admissionPolicy" "service" "metrics" -}}
    {{- if not (or (kindIs "map" (get $.config $key)) (and (hasKey $.config "global") (empty (get $.config $key)))) -}}
      {{- fail (printf "bellwether-lib: \"config\" has no %q. Pass all values of the dependency (.Values.bellwether), which include the defaults" $key) -}}
    {{- end -}}
  {{- end -}}
  {{- include "bellwether.completeValues" (list .config .root "bellwether.valueRules") -}}
  {{- $_ := set . "isComplete" true -}}
{{- end -}}
{{- end }}

{{/*
Changes the values in place, so that no other template meets a missing key, null or a template, and refuses a text that has the wrong form.
Helm deletes a default whose value the user sets to null, and `helm upgrade --reuse-values` lacks the defaults that a new version has added.
Takes a list of the values, the root, and the name of the template with their rules, which scripts/chart_values.py explains.
*/}}
{{- define "bellwether.completeValues" -}}
{{- $root := index . 1 -}}
{{- /* In an umbrella chart, the application chart of 0.6.0 may be the caller, and it passes no root. */ -}}
{{- $cache := kindIs "map" $root | ternary $root (dict "Chart" dict) -}}
{{- $inputs := list $cache (last .) (first .) -}}
{{- if not (hasKey $cache (include "bellwether.cacheKey" $inputs)) -}}
  {{- $group := dict "values" (first .) "rules" (include (last .) . | fromJson) "path" "" "forms" (include "bellwether.forms" . | fromYaml) "root" $root -}}
  {{- range $key := list "imageRegistry" "imagePullSecrets" -}}
    {{- include "bellwether.fillIn" (list $root ($group.values.global | default dict) $key true) -}}
  {{- end -}}
  {{- include "bellwether.failOn" (include "bellwether.completeGroup" $group | fromYamlArray) -}}
  {{- /* The values have changed, so this is the key of the completed ones. */ -}}
  {{- $_ := set $cache (include "bellwether.cacheKey" $inputs) true -}}
{{- end -}}
{{- end }}

{{/*
Renders the templates in one value of a map, in place. Other texts than addresses and the names of Secrets stay as they are, because
they may be templates for another program. Takes a list of the root, the map, the key, and whether the whole value is such a name.
*/}}
{{- define "bellwether.fillIn" -}}
{{- $root := first . -}}
{{- $key := index . 2 -}}
{{- $value := index (index . 1) $key -}}
{{- $isName := or (last .) (has $key (list "secret" "secretRef" "secretKeyRef")) -}}
{{- if not (contains "{{" (toString $value)) -}}
{{- else if kindIs "map" $value -}}
  {{- range $field, $_ := $value -}}
    {{- include "bellwether.fillIn" (list $root $value $field $isName) -}}
  {{- end -}}
{{- else if kindIs "slice" $value -}}
  {{- $items := list -}}
  {{- range $value -}}
    {{- $holder := dict "item" . -}}
    {{- include "bellwether.fillIn" (list $root $holder "item" $isName) -}}
    {{- $items = append $items $holder.item -}}
  {{- end -}}
  {{- $_ := set (index . 1) $key $items -}}
{{- else if $isName -}}
  {{- $_ := set (index . 1) $key (tpl $value $root) -}}
{{- end -}}
{{- end }}

{{/* Returns the faults as items of a list. `isUnset` says that the whole group was null, and not single values of it. */}}
{{- define "bellwether.completeGroup" -}}
{{- $values := .values -}}
{{- range $key, $rule := .rules -}}
  {{- if not $rule.group -}}
    {{- include "bellwether.fillIn" (list $.root $values $key $rule.isTemplate) -}}
  {{- end -}}
  {{- $value := index $values $key -}}
  {{- $isUnset := kindIs "invalid" $value -}}
  {{- if $rule.group -}}
    {{- $_ := set $values $key ($value | default dict) -}}
    {{- include "bellwether.completeGroup" (dict "values" (get $values $key) "rules" $rule.group "path" (print $.path $key ".") "forms" $.forms "root" $.root "isUnset" $isUnset) -}}
  {{- else if $isUnset -}}
    {{- $differs := and (hasKey $rule "ifNull") (not $.isUnset) (or (not $rule.beside) (get $values $rule.beside)) -}}
    {{- $_ := set $values $key (empty $differs | ternary $rule.default $rule.ifNull) -}}
  {{- else if and (kindIs "map" $value) (not $rule.keepsNulls) -}}
    {{- include "bellwether.dropNulls" $value -}}
  {{- else if and $rule.form (not (deepEqual $value $rule.default)) -}}
    {{- $form := get $.forms $rule.form -}}
    {{- range kindIs "slice" $value | ternary $value (list $value) -}}
      {{- if and (kindIs "string" .) (not (regexMatch (printf "^(%s)$" (first $form)) .)) }}
- {{ printf "%s%s %s %q, which %s" $.path $key (kindIs "slice" $value | ternary "has" "is") . (last $form) | toJson }}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Helm leaves a null for which there is no default. Kubernetes would take it for an empty label, or for a limit of 0. */}}
{{- define "bellwether.dropNulls" -}}
{{- range $key, $value := . -}}
  {{- if kindIs "invalid" $value -}}
    {{- $_ := unset $ $key -}}
  {{- else if kindIs "map" $value -}}
    {{- include "bellwether.dropNulls" $value -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* The TCP ports of the local API. */}}
{{- define "bellwether.apiPorts" -}}
{{- $ports := list -}}
{{- range .config.http.listen -}}
  {{- if not (hasPrefix "unix:" .) -}}
    {{- $ports = append $ports (regexFind "[0-9]+$" . | int) -}}
  {{- end -}}
{{- else -}}
  {{- $ports = list 4040 -}}
{{- end -}}
{{- $ports | uniq | toYaml -}}
{{- end }}

{{- define "bellwether.electionFaults" -}}
{{- $config := (index . 0).config -}}
{{- $settings := index . 1 -}}
{{- $faults := list -}}
{{- if $settings.labelled -}}
  {{- if eq $settings.leader $settings.follower -}}
    {{- $faults = append $faults (printf "label.leader and label.follower are both %q, so the label would not show the leader: use two different values" $settings.leader) -}}
  {{- end -}}
  {{- if eq $settings.key $settings.electionKey -}}
    {{- $faults = append $faults (printf "label.key and label.electionKey are both %q, but the role and the election need separate labels: use two different keys" $settings.key) -}}
  {{- end -}}
  {{- if eq $settings.key $settings.lockLabelKey -}}
    {{- $faults = append $faults (printf "label.key is %q, but in that label the sidecar shows which lock it uses: use another key" $settings.key) -}}
  {{- end -}}
  {{- if eq $settings.termKey $settings.storeKey -}}
    {{- $faults = append $faults (printf "label.termAnnotationKey is %q, but in that annotation the sidecar shows which store it uses: use another key" $settings.termKey) -}}
  {{- end -}}
{{- end -}}
{{- range $value := list "priority" "preferAfter" -}}
  {{- if and (get $config.election $value) (eq $settings.lock "queue") -}}
    {{- $faults = append $faults (printf "election.%s is set, but lock.kind is queue, in which the oldest key leads: remove it, or use another lock" $value) -}}
  {{- end -}}
  {{- if and (get $config.election $value) $config.election.neverLead -}}
    {{- $faults = append $faults (printf "election.%s and election.neverLead are both set, but a sidecar that never leads is no candidate: remove one of them" $value) -}}
  {{- end -}}
{{- end -}}
{{- with $config.election.preferAfter -}}
  {{- $after := include "bellwether.milliseconds" (dict "text" .) | int64 -}}
  {{- if or (lt $after 1000) (gt $after 86400000) -}}
    {{- $faults = append $faults (printf "election.preferAfter is %s: use 1s to 24h, or leave it empty" .) -}}
  {{- end -}}
{{- end -}}
{{- if has "default" ($config.rbac.serviceAccounts | default list) -}}
  {{- $faults = append $faults "rbac.serviceAccounts has \"default\", so all pods that name no account would get the rights: give the workload a service account of its own, and name that" -}}
{{- end -}}
{{- if and $config.admissionPolicy.allAccounts (not $config.admissionPolicy.enabled) -}}
  {{- $faults = append $faults "admissionPolicy.allAccounts is true, but admissionPolicy.enabled is false, so no account is limited: remove admissionPolicy.allAccounts, or set admissionPolicy.enabled to true" -}}
{{- end -}}
{{- if $settings.hasToken -}}
  {{- if and (not $config.serviceAccount.create) (empty $config.serviceAccount.name) -}}
    {{- $faults = append $faults "serviceAccount.create is false and serviceAccount.name is empty, so the rights and the policy would be for the namespace's service account \"default\", which pods use by default: set serviceAccount.name" -}}
  {{- end -}}
  {{- if and (not $config.serviceAccount.create) (eq $config.serviceAccount.name "default") -}}
    {{- $faults = append $faults "serviceAccount.name is \"default\", so all pods that use it by default would get the rights: use a service account that is only for this election" -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{- define "bellwether.etcdFaults" -}}
{{- $etcd := (index . 0).config.etcd -}}
{{- $tls := (index . 1).tls -}}
{{- $ca := $etcd.tls.ca -}}
{{- $client := $etcd.tls.client -}}
{{- $auth := $etcd.auth -}}
{{- $faults := list -}}
{{- if empty $etcd.endpoints -}}
  {{- $choices := list
    "etcd.endpoints={http://etcd.etcd:2379}, with the URLs of your etcd's members"
    "lock.kind=lease, for a Kubernetes Lease, which needs no other server"
    "lock.kind=postgres,postgres.url=postgres://bellwether@db.shop:5432/shop, with the URL of your PostgreSQL"
  -}}
  {{- $choices = concat $choices ((first .).otherStores | default list) -}}
  {{- $faults = append $faults (printf "etcd.endpoints is empty, so the leader lock has no store. Set one of these:\n      %s" (join "\n      " $choices)) -}}
{{- end -}}
{{- range $etcd.endpoints -}}
  {{- if contains "@" . -}}
    {{- $faults = append $faults "etcd.endpoints contains credentials: use etcd.auth, which reads them from a Secret" -}}
  {{- end -}}
  {{- if ne $tls (hasPrefix "https://" (lower .)) -}}
    {{- $faults = append $faults "etcd.endpoints mixes http and https, but the certificates apply to all members or none: use one of the two for all" -}}
  {{- end -}}
{{- end -}}
{{- if ne (len $etcd.endpoints) (len (uniq $etcd.endpoints)) -}}
  {{- $faults = append $faults "etcd.endpoints lists a member twice: remove one of the two" -}}
{{- end -}}
{{- $authorities := compact (list $ca.existingSecret $ca.existingConfigMap $ca.file) -}}
{{- if gt (len $authorities) 1 -}}
  {{- $faults = append $faults "etcd.tls.ca sets more than one of existingSecret, existingConfigMap and file: keep one of them" -}}
{{- end -}}
{{- if and $tls (empty $authorities) -}}
  {{- $faults = append $faults "etcd.endpoints use https, but etcd.tls.ca is empty: set etcd.tls.ca.existingSecret or existingConfigMap, with the certificate of the CA that signed etcd's certificates" -}}
{{- end -}}
{{- if and $etcd.endpoints (not $tls) (or $authorities $client.existingSecret $client.certFile $client.keyFile $etcd.tls.serverName) -}}
  {{- $faults = append $faults "etcd.tls is set, but etcd.endpoints use http: change them to https://, or remove etcd.tls" -}}
{{- end -}}
{{- if ne (empty $client.certFile) (empty $client.keyFile) -}}
  {{- $faults = append $faults "etcd.tls.client sets only one of certFile and keyFile: set both" -}}
{{- end -}}
{{- if and $client.existingSecret $client.certFile -}}
  {{- $faults = append $faults "etcd.tls.client sets both existingSecret and certFile: keep one of them" -}}
{{- end -}}
{{- if and $auth.existingSecret $auth.passwordFile -}}
  {{- $faults = append $faults "etcd.auth sets both existingSecret and passwordFile: keep one of them" -}}
{{- else if and $auth.passwordFile (not $auth.user) -}}
  {{- $faults = append $faults "etcd.auth.passwordFile has no user: set etcd.auth.user" -}}
{{- else if and $auth.user (not (or $auth.existingSecret $auth.passwordFile)) -}}
  {{- $faults = append $faults "etcd.auth.user has no password: set etcd.auth.existingSecret to a Secret with the password, or set etcd.auth.passwordFile" -}}
{{- end -}}
{{- toYaml (uniq $faults) -}}
{{- end }}

{{/* The program has the same rules. charts/checks/timings.yaml has the cases on which both must agree. */}}
{{- define "bellwether.timingFaults" -}}
{{- $settings := index . 1 -}}
{{- $timings := $settings.timings -}}
{{- $ttl := int64 $timings.leaseTtl -}}
{{- $faults := list -}}
{{- if or (lt $ttl 2000) (gt $ttl 3600000) (mod $ttl 1000) -}}
  {{- $faults = append $faults (printf "timings.leaseTtl is %s: use whole seconds from 2s to 1h" (include "bellwether.span" $ttl)) -}}
{{- end -}}
{{- $given := (index . 0).config.timings -}}
{{- /* The user's own flags and variables may make a pair of timings fit that does not fit in the values. */ -}}
{{- $own := include "bellwether.extraSettings" (index . 0).config.sidecar | fromYaml -}}
{{- $session := include "bellwether.milliseconds" (dict "text" $given.sessionTtl "default" (min $ttl (empty $settings.deputy | ternary $ttl 15000))) | int64 -}}
{{- if and $given.sessionTtl (or (lt $session 2000) (gt $session 3600000) (mod $session 1000)) -}}
  {{- $faults = append $faults (printf "timings.sessionTtl is %s: use whole seconds from 2s to 1h" $given.sessionTtl) -}}
{{- else if and (not (pick $own "session-ttl" "safety-margin" "lease-ttl")) $given.safetyMargin (ne $session $ttl) (lt (sub $session $timings.safetyMargin) 600) -}}
  {{- $faults = append $faults (printf "timings.safetyMargin %s leaves too little of timings.sessionTtl %s, of which a renewal needs 600ms: raise timings.sessionTtl, or lower the margin" $given.safetyMargin (include "bellwether.span" $session)) -}}
{{- end -}}
{{- if and (not (pick $own "keepalive-interval" "lease-ttl")) (eq $settings.lock "lease") (lt (int64 $timings.keepaliveInterval) 1000) -}}
  {{- $faults = append $faults (printf "timings.keepaliveInterval is %s, but the renewals of a Lease must be at least 1s apart: raise it, or raise timings.leaseTtl to 3s or more" (include "bellwether.span" $timings.keepaliveInterval)) -}}
{{- end -}}
{{- $health := (index . 0).config.appHealth -}}
{{- $probe := dict -}}
{{- /* The default and the least. */ -}}
{{- range $key, $times := dict "interval" (list 2000 100) "timeout" (list 1000 10) "startGrace" (list 30000 0) -}}
  {{- $time := include "bellwether.milliseconds" (dict "text" (get $health $key) "default" (first $times)) | int64 -}}
  {{- $_ := set $probe $key $time -}}
  {{- if or (lt $time (last $times)) (gt $time 3600000) -}}
    {{- $faults = append $faults (printf "appHealth.%s is %s: use %s to 1h" $key (get $health $key) (include "bellwether.span" (last $times))) -}}
  {{- end -}}
{{- end -}}
{{- if and (not (pick $own "app-health-interval" "app-health-timeout")) (gt $probe.timeout $probe.interval) -}}
  {{- $faults = append $faults (printf "appHealth.timeout %s > appHealth.interval %s, but a probe must end before the next begins: lower the timeout, or raise the interval" (include "bellwether.span" $probe.timeout) (include "bellwether.span" $probe.interval)) -}}
{{- end -}}
{{- range $key := list "keepaliveInterval" "attemptTimeout" "safetyMargin" -}}
  {{- if lt (int64 (get $timings $key)) 10 -}}
    {{- $faults = append $faults (printf "timings.%s is %s: use at least 10ms" $key (include "bellwether.span" (get $timings $key))) -}}
  {{- end -}}
{{- end -}}
{{- $sum := add (int64 $timings.keepaliveInterval) (mul 2 (int64 $timings.attemptTimeout)) (int64 $timings.safetyMargin) -}}
{{- if gt $sum $ttl -}}
  {{- $faults = append $faults (printf "timings.leaseTtl is too short for two attempts at a renewal: keepaliveInterval %s + 2 × attemptTimeout %s + safetyMargin %s = %s > %s. Raise leaseTtl, or lower the others"
    (include "bellwether.span" $timings.keepaliveInterval) (include "bellwether.span" $timings.attemptTimeout) (include "bellwether.span" $timings.safetyMargin)
    (include "bellwether.span" $sum) (include "bellwether.span" $ttl)) -}}
{{- else if gt (add $sum $timings.stopTimeout) $ttl -}}
  {{- $faults = append $faults (printf "timings.leaseTtl %s is too short for exec.container, whose program must be dead before the lock expires: a renewal and the safety margin take %s, and --stop-timeout takes %s. Raise timings.leaseTtl, or lower the others"
    (include "bellwether.span" $ttl) (include "bellwether.span" $sum) (include "bellwether.span" $timings.stopTimeout)) -}}
{{- end -}}
{{- if gt (int64 $timings.answerValidity) (int64 $timings.drainTimeout) -}}
  {{- $faults = append $faults (printf "timings.answerValidity %s > drainTimeout %s, but a release must wait until the last answer has expired: raise drainTimeout, or lower answerValidity"
    (include "bellwether.span" $timings.answerValidity) (include "bellwether.span" $timings.drainTimeout)) -}}
{{- end -}}
{{- if lt (int64 $settings.graceSeconds) (int64 $settings.releaseSeconds) -}}
  {{- $faults = append $faults (printf "terminationGracePeriodSeconds %d is too short to release the lock: timings.drainTimeout %s + 5s%s = %ds, plus the time that the application needs. Raise it, or set it to null"
    (int64 $settings.graceSeconds) (include "bellwether.span" $timings.drainTimeout) (empty $settings.leaderPort | ternary "" " + 5s for the leader port") (int64 $settings.releaseSeconds)) -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{- define "bellwether.sidecarFaults" -}}
{{- $root := (index . 0).root -}}
{{- $config := (index . 0).config -}}
{{- $settings := index . 1 -}}
{{- $faults := list -}}
{{- if and (eq $config.sidecar.mode "native") (semverCompare "<1.28-0" $root.Capabilities.KubeVersion.Version) -}}
  {{- $faults = append $faults (printf "sidecar.mode is native, but Kubernetes %s has no native sidecars: use classic or auto" $root.Capabilities.KubeVersion.Version) -}}
{{- end -}}
{{- $health := $config.appHealth -}}
{{- if and (empty $health.target) (or $health.interval $health.timeout $health.startGrace) -}}
  {{- $faults = append $faults "appHealth.target is empty, so interval, timeout and startGrace have no effect: set appHealth.target, or remove them" -}}
{{- end -}}
{{- $pod := regexMatch "^pod([?]|$)" ($health.target | default "") -}}
{{- if and $health.containers (not (hasPrefix "pod?" (include "bellwether.appHealthTarget" (first .)))) -}}
  {{- $faults = append $faults "appHealth.containers has no effect, because the sidecar does not check its pod. That needs appHealth.target: pod, no election.neverLead, and no health check in sidecar.extraArgs or extraEnv: correct those, or remove appHealth.containers" -}}
{{- end -}}
{{- if and $pod (or $health.interval $health.timeout $health.startGrace) -}}
  {{- $faults = append $faults "appHealth.interval, timeout and startGrace are for probes, but appHealth.target is pod, which has none: use a probe, as in http://localhost:8080/healthz, or remove them" -}}
{{- end -}}
{{- if and $config.election.neverLead $health.target (ne ($health.target | default "") "pod") -}}
  {{- $faults = append $faults "appHealth.target and election.neverLead are both set, but a sidecar that never leads does not check the application: remove one of them" -}}
{{- end -}}
{{- if or (hasPrefix "127." $config.telemetry.host) (eq $config.telemetry.host "[::1]") -}}
  {{- $faults = append $faults (printf "telemetry.host is %s, but the kubelet connects to the pod's address, and would restart the sidecar again and again: use [::] or 0.0.0.0" $config.telemetry.host) -}}
{{- end -}}
{{- range $port := $settings.apiPorts -}}
  {{- if eq (int $port) (int $config.telemetry.port) -}}
    {{- $faults = append $faults (printf "http.listen and telemetry.port both use port %d: use two different ports" (int $port)) -}}
  {{- end -}}
{{- end -}}
{{- range include "bellwether.optionalArguments" (list (index . 0) $settings) | fromYamlArray -}}
  {{- $flag := regexFind "^[^=]*" . -}}
  {{- range $config.sidecar.extraArgs -}}
    {{- if eq (toString . | regexFind "^[^=]*") $flag -}}
      {{- $faults = append $faults (printf "sidecar.extraArgs has %s, which the chart sets itself: remove it%s" $flag (include "bellwether.valueInstead" $flag)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $own := list -}}
{{- range include "bellwether.ownEnv" (list (index . 0) $settings) | fromYamlArray -}}
  {{- $own = append $own .name -}}
{{- end -}}
{{- range $config.sidecar.extraEnv -}}
  {{- if has .name $own -}}
    {{- $faults = append $faults (printf "sidecar.extraEnv sets %s, which the chart sets itself: remove it%s" .name (include "bellwether.valueInstead" .name)) -}}
  {{- end -}}
{{- end -}}
{{- range $mount := $config.sidecar.extraVolumeMounts -}}
  {{- range include "bellwether.mounts" $ | fromYamlArray -}}
    {{- if eq .mountPath $mount.mountPath -}}
      {{- $faults = append $faults (printf "sidecar.extraVolumeMounts has the path %s, where the sidecar mounts %s: use another path" .mountPath .name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $context := $config.sidecar.securityContext | default dict -}}
{{- if and $context.runAsNonRoot (eq (toString $context.runAsUser) "0") -}}
  {{- $faults = append $faults "sidecar.securityContext has runAsUser 0 and runAsNonRoot true, so Kubernetes would not create the sidecar: use another user, or set sidecar.securityContext.runAsNonRoot to false" -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}
