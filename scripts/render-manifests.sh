#!/usr/bin/env bash
# Renders the plain manifests of manifests/ from the chart, for `make generate`.
#
#   scripts/render-manifests.sh FOLDER    the folder that has charts/ and manifests/
#
# Helm's labels and the namespace are removed, so that the manifests can be applied to any namespace. Needs helm-4 on the
# PATH. Another version of Helm may render the same in another order.
set -euo pipefail
shopt -s inherit_errexit
cd "${1:?usage: scripts/render-manifests.sh FOLDER}"

# A placeholder for the namespace. The script removes it wherever it is known to occur, and fails if one is left.
readonly namespace=the-namespace
# The oldest Kubernetes that the manifests support: they need native sidecars and admission policies.
readonly kubernetes=1.30.0

die() {
  printf 'scripts/render-manifests.sh: %s\n' "$*" >&2
  exit 1
}

# render RELEASE [ARGUMENT…]: renders the chart, without the labels, comments and commands that only Helm uses.
render() {
  helm-4 template "$1" charts/bellwether --namespace "$namespace" --kube-version "$kubernetes" --skip-tests "${@:2}" |
    sed -E \
      -e '/^# Source: /d' \
      -e '/name: BELLWETHER_TRIAL_ETCD_RECOVERY$/{n;s/value: .*/value: ""/}' \
      -e '/^ *(helm\.sh\/chart|app\.kubernetes\.io\/managed-by): /d' \
      -e '/^[[:space:]]*$/d'
}

# Objects without a namespace go to the one of `kubectl apply --namespace`. Kubernetes then looks for a binding's
# subjects in the binding's own namespace, and a Service's short name is enough inside it.
without_namespace() {
  sed -E -e "/^ *namespace: \"$namespace\"\$/d" -e "s/\\.$namespace\\.svc//"
}

# Adds the labels that the policies read: the election of a service account, the Lease that it may write, and its own policies.
with_account_labels() {
  awk -v election="$1" -v lease="$2" '
    /^---/ { account = 0 }
    /^kind: ServiceAccount$/ { account = 1 }
    { print }
    account && /^  labels:$/ { print "    bellwether.dev/election: " election; print "    bellwether.dev/policy: " election }
    account && /^  labels:$/ && lease { print "    bellwether.dev/lease: " lease }'
}

# workload RELEASE [ARGUMENT…]: renders the workload. The chart's policies are for one namespace, so it gets others.
workload() {
  local lease=
  if [[ " $* " == *' lock.kind=lease '* ]]; then lease=$1-bellwether; fi
  render "$@" --set admissionPolicy.enabled=false | without_namespace | with_account_labels "$1-bellwether" "$lease"
  own_policy "$1-bellwether" "$lease"
}

# The chart's policies contain the names of one release's service account, election and Lease. These policies read the
# names from the service account instead.
policy() {
  # shellcheck disable=SC2016 # `matches` has a $
  render policy --set fullnameOverride=the-account,election.name=the-election,lock.kind=lease,lock.leaseName=the-lease \
    --show-only templates/admissionpolicy.yaml | sed -E \
    -e "/^    # The policy does not apply to other namespaces/,/^        kubernetes\\.io\\/metadata\\.name: \"$namespace\"\$/d" \
    -e "s/^(.*): \"the-account\\.$namespace\\.bellwether\\.dev\"\$/\\1: sidecars.bellwether.dev/" \
    -e "s/^(.*): \"lease\\.the-account\\.$namespace\\.bellwether\\.dev\"\$/\\1: leases.bellwether.dev/" \
    -e "s/'system:serviceaccount:$namespace:the-account'/'system:serviceaccount:' + params.metadata.namespace + ':' + params.metadata.name/" \
    -e "s/'the-lease'/params.metadata.labels['bellwether.dev\\/lease']/g" \
    -e '/message: /s/except the-lease and/except the one that bellwether.dev\/lease on the service account names, and/' \
    -e "/^        'the-election'\$/s/'.*/params.metadata.labels[?'bellwether.dev\\/election'].orValue(variables.lease)/" \
    -e "s/'the-election'/params.metadata.labels['bellwether.dev\\/election']/" \
    -e '/message: /s/the election the-election/the election in the label of the service account/' \
    -e '/message: /s/must be the-election/must be the same as on the service account/' \
    -e 's/admissionPolicy\.allowedKeys/the variable allowedKeys of this policy/' \
    -e '/^  labels:$/d' -e '/^    app\.kubernetes\.io\//d' \
    -e 's/^  failurePolicy: Fail$/&\n  # Each account with this label is a parameter of the policy. The API server has all accounts in its cache anyway.\n  paramKind: {apiVersion: v1, kind: ServiceAccount}/' \
    -e 's/^  validationActions: .*$/&\n  # The accounts in the namespace of the changed object.\n  paramRef:\n    selector:\n      matchExpressions:\n        - {key: bellwether.dev\/election, operator: Exists}\n    parameterNotFoundAction: Allow/' |
    sed -e '/^  policyName: leases\./,$ s/{key: bellwether.dev\/election,/{key: bellwether.dev\/lease,/'
}

# own_policy NAME LEASE: the same policies for the accounts of one file, and without the second if LEASE is empty. They have their own
# names, so that whoever deletes the file's objects does not delete the policies of all other workloads.
own_policy() {
  policy | awk -v lease="$2" '
    /^---/ { head = ""; named = 0 }
    !named { head = head $0 "\n" }
    named && kept { print }
    !named && /^  name: / { named = 1; kept = lease || $2 !~ /^leases/; if (kept) printf "%s", head }' | sed -E \
    -e "s/^(  (name|policyName): (sidecars|leases))\\./\\1-$1./" \
    -e 's/^metadata:$/&\n  labels: {app.kubernetes.io\/component: policy}/' \
    -e "s/^        - \\{key: .*, operator: Exists\\}\$/&\\n        - {key: bellwether.dev\\/policy, operator: In, values: [$1]}/"
}

# manifests/exec.yaml is written by hand, up to this line.
readonly rendered_from_here='# scripts/render-manifests.sh writes the rest of this file.'

write_exec() {
  local text
  text=$(sed "/^${rendered_from_here//\//\\/}\$/q" manifests/exec.yaml && echo '# yamllint disable' && own_policy singleton singleton)
  echo "$text" >manifests/exec.yaml
}

# Kustomize cannot write names into the alerts' expressions, so users replace two placeholders. These are in upper case, which
# the API server refuses in a name.
monitoring() {
  render the-election --set workload.kind=None,election.name=the-election,lock.kind=lease \
    --set 'metrics.podMonitor.enabled=true,metrics.podMonitor.labels.release=prometheus' \
    --set 'metrics.prometheusRule.enabled=true,metrics.prometheusRule.labels.release=prometheus' \
    --show-only templates/podmonitor.yaml --show-only templates/monitoring-prometheusrule.yaml |
    sed -E -e "s/: (the-election|$namespace)\$/: \"\\1\"/" -e "s/$namespace/NAMESPACE/g" -e 's/the-election/WORKLOAD/g'
}

# write FILE COMMENT: writes the comment and the manifest from stdin. Fails if the manifest still has a placeholder.
write() {
  local file=$1 comment=$2 text
  text=$(cat)
  [[ -n $text ]] || die "$file: nothing was rendered"
  if grep -nE "$namespace|the-account|the-election|the-lease|[Hh]elm" <<<"$text" >&2; then
    die "$file: the lines above should not be there; this script has to learn about them"
  fi
  {
    echo '# yamllint disable-file'
    echo '# Rendered from charts/bellwether by scripts/render-manifests.sh. Do not edit: change the chart, or that script.'
    sed 's/^/# /; s/ $//' <<<"$comment"
    echo "$text"
  } >"manifests/$file"
}

render_all() {
  local mutual_tls=(
    --set "etcd.endpoints={https://etcd-0.etcd:2379,https://etcd-1.etcd:2379,https://etcd-2.etcd:2379}"
    --set etcd.tls.ca.existingSecret=demo-etcd-client
    --set etcd.tls.client.existingSecret=demo-etcd-client
  )
  # shellcheck disable=SC2016 # Markdown
  local policies='

The admission policies at the end limit what the token of a sidecar can change, in each namespace that has this file. They need Kubernetes
1.30 and a cluster administrator. To go without them, add --selector app.kubernetes.io/component!=policy to `kubectl apply`. Add it to
`kubectl delete` too while another namespace has this file.'
  workload trial --set etcd.trial.enabled=true |
    write trial.yaml 'A poller in three replicas, each with the sidecar, and one etcd member. Only for trying things out.

  kubectl create namespace trial
  kubectl apply --namespace trial --filename manifests/trial.yaml
  kubectl get pods --namespace trial --label-columns bellwether.dev/role --watch

It works in any namespace, also in one that enforces the restricted Pod Security Standard. etcd needs a default StorageClass.'"$policies"
  workload demo "${mutual_tls[@]}" | write external-etcd.yaml 'A poller in three replicas, each with the sidecar, for your own etcd with mutual TLS. Replace the poller with your containers, and
put your endpoints into BELLWETHER_ETCD_ENDPOINTS. The certificates come from a Secret:

  kubectl create secret generic demo-etcd-client --namespace NAMESPACE --from-file ca.crt --from-file tls.crt --from-file tls.key
  kubectl apply --namespace NAMESPACE --filename manifests/external-etcd.yaml'"$policies"
  workload lease --set lock.kind=lease | write lease.yaml 'A poller in three replicas, each with the sidecar, without an etcd: the lock is a Lease object of Kubernetes, which the sidecars
create. Replace the poller with your containers.

  kubectl apply --namespace NAMESPACE --filename manifests/lease.yaml
  kubectl get lease --namespace NAMESPACE lease-bellwether'"$policies"
  write_exec
  render example --set fullnameOverride=example,etcd.trial.enabled=true --show-only templates/etcd-trial.yaml | without_namespace |
    write examples/etcd/etcd.yaml 'One etcd member, only for trying things out. It needs a default StorageClass.'
  monitoring | write monitoring.yaml 'A PodMonitor and the alerts for the workload WORKLOAD in the namespace NAMESPACE. They need the Prometheus Operator.
"Alerts" in docs/add-to-a-workload.md has the command that fills in both names.'
  policy | write policy.yaml 'Limits what a sidecar may change in pods: only the role label, the term annotation, and its own lock label and deletion cost, and
only on pods of its election. It may set the leader value only on its own pod. Without the policy, the right to patch pods includes their
images. If the lock is a Lease, a second policy limits which Lease the sidecar may write, with which labels and of what size.
An administrator applies this once per cluster. It needs Kubernetes 1.30:

  kubectl apply --filename manifests/policy.yaml

The policy applies to the service accounts with the label bellwether.dev/election, in every namespace. The label names the one
election of the account. trial.yaml, external-etcd.yaml, lease.yaml and the components set it. The label bellwether.dev/lease names
the Lease that the account may write, in addition to those of its jobs and named locks. lease.yaml and components/lease set it.'
}

render_all
