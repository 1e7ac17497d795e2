{{/*
With exec.container there is no sidecar: that container runs its command under `bellwether exec`, and gets the sidecar's flags,
variables, ports, mounts and probes. A caller that wraps the container puts the pod's containers into the dict, as `podContainers`.
*/}}

{{/* The name of the wrapped container, or nothing. */}}
{{- define "bellwether.execName" -}}
{{- (.config.exec).container | default "" -}}
{{- end }}

{{/* The wrapped container as the user has written it, or nothing. */}}
{{- define "bellwether.execOriginal" -}}
{{- range .podContainers -}}
  {{- if eq (toString .name) (include "bellwether.execName" $) }}{{ toYaml . }}{{ end -}}
{{- end -}}
{{- end }}

{{/* The templates for single parts of a pod cannot change the user's container. */}}
{{- define "bellwether.checkCallerWraps" -}}
{{- if and (include "bellwether.execName" .) (not .podContainers) -}}
  {{- include "bellwether.failOn" (list "exec.container is set, but this chart includes the parts of the pod one by one, so the program would run on every replica: pass the whole workload to the template bellwether.workload, as in docs/exec-kubernetes.md") -}}
{{- end -}}
{{- end }}

{{/* The init container that copies the binary. */}}
{{- define "bellwether.execInitContainer" -}}
name: {{ .config.sidecar.name | quote }}
args: [copy-binary, /shared]
volumeMounts:
  - {name: bellwether-binary, mountPath: /shared}
{{ pick (include "bellwether.sidecar" . | fromYaml) "image" "imagePullPolicy" "resources" "securityContext" "terminationMessagePolicy" | toYaml }}
{{- end }}

{{/*
A pod's annotations, with the volume of the binary among those that the cluster autoscaler may evict. It removes no node with another
emptyDir on disk. In memory, the binary would count against the pod's memory limits. kubectl drain needs --delete-emptydir-data for it.
Takes a list of the arguments and the annotations.
*/}}
{{- define "bellwether.withEvictableBinary" -}}
{{- $annotations := deepCopy (last .) -}}
{{- if include "bellwether.execName" (first .) -}}
  {{- $key := "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" -}}
  {{- $volumes := get $annotations $key | default "" | toString | splitList "," -}}
  {{- $_ := set $annotations $key (append $volumes "bellwether-binary" | compact | uniq | join ",") -}}
{{- end -}}
{{- toYaml $annotations -}}
{{- end }}

{{/*
The flags that `bellwether exec` has besides the sidecar's, as a list. The kubelet signals only a container's first process, so the
default kill mode is `mixed`. Bellwether refuses that mode with a drain timeout of 4 s or less. The flag also overrides
BELLWETHER_KILL_MODE from envFrom or the image, which a chart cannot see. Takes a list of the arguments and the settings.
*/}}
{{- define "bellwether.execArguments" -}}
{{- $config := (first .).config -}}
{{- $extra := include "bellwether.extraSettings" $config.sidecar | fromYaml -}}
{{- $drain := include "bellwether.milliseconds" (dict "text" (get $extra "drain-timeout") "default" (int64 (last .).timings.drainTimeout)) -}}
{{- with $config.exec.killMode | default (and (gt (int64 $drain) 4000) (not (hasKey $extra "kill-mode")) "mixed") }}
- --kill-mode={{ . }}
{{- end }}
{{- with $config.exec.restart }}
- --restart={{ . }}
{{- end }}
{{- range (include "bellwether.commandHealth" (include "bellwether.execOriginal" (first .) | fromYaml) | fromYaml).args }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The containers, of which the one in exec.container is wrapped. Takes a list of the arguments and the containers. */}}
{{- define "bellwether.wrappedContainers" -}}
{{- $arguments := first . -}}
{{- $containers := deepCopy (last .) -}}
{{- range $container := $containers -}}
  {{- if eq (toString .name) (include "bellwether.execName" $arguments) -}}
    {{- $sidecar := include "bellwether.sidecar" $arguments | fromYaml -}}
    {{- $_ := set $sidecar "env" (concat $sidecar.env (include "bellwether.commandHealth" . | fromYaml).env) -}}
    {{- $settings := include "bellwether.settings" $arguments | fromYaml -}}
    {{- $flags := concat (rest $sidecar.args) (include "bellwether.execArguments" (list $arguments $settings) | fromYamlArray) -}}
    {{- $_ := set . "args" (concat (list "exec") $flags (list "--") .command (.args | default list)) -}}
    {{- $_ := set . "command" (list "/bellwether") -}}
    {{- $_ := set . "terminationMessagePolicy" (.terminationMessagePolicy | default $sidecar.terminationMessagePolicy) -}}
    {{- range $field := list "env" "ports" "volumeMounts" -}}
      {{- $items := get $container $field | default list -}}
      {{- range get $sidecar $field -}}
        {{- if not (has . $items) }}{{ $items = append $items . }}{{ end -}}
      {{- end -}}
      {{- $_ := set $container $field $items -}}
    {{- end -}}
    {{- range $probe := list "startupProbe" "livenessProbe" "readinessProbe" -}}
      {{- $_ := unset $container $probe -}}
      {{- with get $sidecar $probe }}{{ $_ := set $container $probe . }}{{ end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $containers -}}
{{- end }}

{{/* Takes a list of the arguments and the settings. */}}
{{- define "bellwether.execFaults" -}}
{{- $arguments := first . -}}
{{- $config := $arguments.config -}}
{{- $faults := list -}}
{{- if (last .).wraps -}}
  {{- $extra := include "bellwether.extraSettings" $config.sidecar | fromYaml -}}
  {{- if or $config.election.neverLead (include "bellwether.neverLeads" (dict "args" $config.sidecar.extraArgs "env" $config.sidecar.extraEnv)) -}}
    {{- $faults = append $faults "exec.container and election.neverLead are both set, so the program would never run: remove one of them" -}}
  {{- end -}}
  {{- if and (eq ($config.exec.killMode | default "") "mixed") (le (int64 (last .).timings.drainTimeout) 4000) -}}
    {{- $faults = append $faults "exec.killMode is mixed, but timings.drainTimeout leaves a job no time: set it to 4s more than your longest job needs, or remove it" -}}
  {{- end -}}
  {{- if eq $config.sidecar.mode "native" -}}
    {{- $faults = append $faults "sidecar.mode is native, but with exec.container the pod has no sidecar: remove sidecar.mode" -}}
  {{- end -}}
  {{- if not (regexMatch "^(pod([?].*)?)?$" ($config.appHealth.target | default "")) -}}
    {{- $faults = append $faults "appHealth.target is a probe, which a replica must pass before it leads, but the program of exec.container starts only on the leader: remove appHealth.target, and give the container a livenessProbe" -}}
  {{- end -}}
  {{- range $flag, $_ := include "bellwether.flags" (include "bellwether.execArguments" . | fromYamlArray) | fromYaml -}}
    {{- if hasKey $extra $flag -}}
      {{- $source := get (dict "kill-mode" "exec.killMode" "restart" "exec.restart") $flag | default "the container's livenessProbe" -}}
      {{- $faults = append $faults (printf "sidecar.extraArgs or sidecar.extraEnv sets --%s, which the chart takes from %s: remove one of them" $flag $source) -}}
    {{- end -}}
  {{- end -}}
  {{- $container := include "bellwether.execOriginal" $arguments | fromYaml -}}
  {{- if $container -}}
    {{- $phrases := concat (include "bellwether.execContainerFaults" $container | fromYamlArray) (include "bellwether.commandHealth" $container | fromYaml).faults (include "bellwether.execConflicts" . | fromYamlArray) -}}
    {{- range $phrases -}}
      {{- $faults = append $faults (printf "the container %q (exec.container) %s" $container.name .) -}}
    {{- end -}}
  {{- else if $arguments.podContainers -}}
    {{- $names := list -}}
    {{- range $arguments.podContainers }}{{ $names = append $names .name }}{{ end -}}
    {{- $faults = append $faults (printf "exec.container is %q, but the pod has no such container: choose one of %s" $config.exec.container (join ", " $names)) -}}
  {{- end -}}
{{- else -}}
  {{- range $value, $set := $config.exec -}}
    {{- if $set -}}
      {{- $faults = append $faults (printf "exec.%s is set, but exec.container is empty, so your program would run on every replica: set exec.container to the name of its container, or remove exec.%s" $value $value) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{/* Why a container cannot be wrapped, as a list of phrases. Takes the container. */}}
{{- define "bellwether.execContainerFaults" -}}
{{- $faults := list -}}
{{- if not .command -}}
  {{- $faults = append $faults (printf "has no `command`, and a chart cannot read the entrypoint of an image: set `command` to the image's ENTRYPOINT%s. To see it, run: docker inspect --format '{{json .Config.Entrypoint}} {{json .Config.Cmd}}' %v" (empty .args | ternary " followed by its CMD" ", or rename `args` to `command` if the image has none") .image) -}}
{{- else if not (and (kindIs "slice" .command) (kindIs "slice" (.args | default list))) -}}
  {{- $faults = append $faults "has a `command` or `args` that is not a list: write for example [celery, worker]" -}}
{{- else if regexMatch "^([^ ]*/)?bellwether (exec|run)( |$)" (concat .command (.args | default list) | join " ") -}}
  {{- $faults = append $faults "starts Bellwether itself, so the pod would join the election twice: set `command` to your program alone" -}}
{{- end -}}
{{- if .readinessProbe -}}
  {{- $faults = append $faults "has a readinessProbe, which would block every rollout, because the program does not run on a standby: remove the probe. Standbys are then ready, so send clients to the leader's Service (service.leader), not to a Service that selects all pods" -}}
{{- end -}}
{{- if (.lifecycle).postStart -}}
  {{- $faults = append $faults "has a postStart hook, which Kubernetes would run on every standby, and not when the program starts: move its work into `command` or an init container" -}}
{{- end -}}
{{- if .stdin -}}
  {{- $faults = append $faults "sets stdin, but the program's standard input is /dev/null: remove stdin" -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{/*
The variables and mounts of the wrapped container that Bellwether cannot share, as a list of phrases. All of Bellwether's settings must be
in its values, where the checks of an upgrade and `helm test` find them. Takes a list of the arguments and the settings.
*/}}
{{- define "bellwether.execConflicts" -}}
{{- $container := include "bellwether.execOriginal" (first .) | fromYaml -}}
{{- $sidecar := (first .).config.sidecar -}}
{{- $faults := list -}}
{{- $variables := dict -}}
{{- range concat (include "bellwether.ownEnv" . | fromYamlArray) ($sidecar.extraEnv | default list) (include "bellwether.commandHealth" $container | fromYaml).env -}}
  {{- $_ := set $variables .name . -}}
{{- end -}}
{{- range $container.env -}}
  {{- if hasKey $variables .name -}}
    {{- if not (deepEqual . (get $variables .name)) -}}
      {{- $faults = append $faults (printf "sets the variable %s, which the chart sets for Bellwether in the same container: remove or rename it" .name) -}}
    {{- end -}}
  {{- else if or (hasPrefix "BELLWETHER_" .name) (and (eq (last $).lock "postgres") (regexMatch "^PG(HOST|PORT|DATABASE|USER|PASS|OPTIONS|SERVICE|SSL)" .name)) -}}
    {{- $faults = append $faults (printf "sets the variable %s, which Bellwether would take for a setting of its own: move it to sidecar.extraEnv if it is meant for both, or else start the program with `env %s=…`" .name .name) -}}
  {{- end -}}
{{- end -}}
{{- range $mount := concat (include "bellwether.mounts" . | fromYamlArray) ($sidecar.extraVolumeMounts | default list) -}}
  {{- range $container.volumeMounts -}}
    {{- $own := printf "%s/" (clean (toString .mountPath)) -}}
    {{- $needed := printf "%s/" $mount.mountPath -}}
    {{- if and (or (eq $own $needed) (and $mount.subPath (hasPrefix $needed $own))) (not (deepEqual . $mount)) -}}
      {{- $faults = append $faults (printf "mounts a volume at %s, but Bellwether needs %s for the volume %s: use another path" .mountPath $mount.mountPath $mount.name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{/* For NOTES.txt. Takes a list of the arguments and the settings. */}}
{{- define "bellwether.execNotes" -}}
{{- $settings := last . -}}
{{- with include "bellwether.execOriginal" (first .) | fromYaml }}

NOTE: the program of the container {{ .name }} runs only on the leader: see docs/exec-kubernetes.md.
  * The program can read Bellwether's credentials for the store{{ if $settings.hasToken }} and its token for the Kubernetes API{{ end }}.
  * Standbys are ready without the program, so a rollout succeeds even if the new program fails. Check the leader's log afterwards.
  {{- if .ports }}
  * A Service that selects all pods also sends clients to standbys, where nothing listens. Use the leader's Service (service.leader).
  {{- end }}
  {{- if .livenessProbe }}
  * Bellwether runs the livenessProbe while the program runs.{{ if .startupProbe }} Of the startupProbe, it uses only the time that it allows.{{ end }}
  {{- else if not (hasKey (include "bellwether.extraSettings" (first $).config.sidecar | fromYaml) "command-health") }}
  * The container has no livenessProbe, so a program that hangs is not replaced.
  {{- end }}
  {{- if (.lifecycle).preStop }}
  * The preStop hook runs whenever a pod ends, also on a standby. It does not run when only leadership moves.
  {{- end }}
  {{- if eq $settings.lock "postgres" }}
  * The program and Bellwether share psql's variables: those from envFrom and the image, and PGSSLMODE and PGSSLROOTCERT from
    postgres.tls.ca. Name the database and the schema in Bellwether's URL, so that no variable can change the lock.
  {{- end }}
{{- end -}}
{{- end }}
