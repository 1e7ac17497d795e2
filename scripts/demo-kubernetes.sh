#!/usr/bin/env bash
# Starts two real Kubernetes nodes on this machine, installs the chart, and opens a shell to try it. Everything is
# removed when the shell ends. Without a terminal it deletes the leader's pod, shows the next leader, and ends.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

say() { printf '%s\n' "$*"; }

# The first call builds the programs, starts the nodes, and runs this script again with `inside`.
if [[ ${1:-} != inside ]]; then
  say "Building; the first time this takes some minutes."
  cargo build --quiet --locked --package bellwether --package support --bin bellwether --example cluster
  cluster=${CARGO_TARGET_DIR:-target}/debug/examples/cluster
  "$cluster" # says why, where it cannot be
  say "Starting two nodes."
  exec "$cluster" "$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)" "${BASH_SOURCE[0]}" inside
fi

KUBECONFIG=$(<"$BELLWETHER_CLUSTER/server")/admin.kubeconfig
export KUBECONFIG PATH=$BELLWETHER_KUBE_ASSETS:$BELLWETHER_HELM_BIN:$PATH
readonly pods=(kubectl get pods --label-columns bellwether.dev/role --output wide)

# These nodes have no StorageClass.
readonly store=etcd.trial.enabled=true,etcd.trial.persistence.enabled=false
say "\$ helm install demo charts/bellwether --set $store"
helm-4 install demo charts/bellwether --set "$store" --wait --timeout 3m >/dev/null 2>&1
until [[ -n $(kubectl get pods --selector bellwether.dev/role=leader --output name) ]]; do sleep 0.2; done
"${pods[@]}"

leader() { kubectl get pods --selector bellwether.dev/role=leader --output 'jsonpath={.items[0].metadata.name}'; }
if [[ ! -t 0 ]]; then
  old=$(leader)
  say "\$ kubectl delete pod $old"
  kubectl delete pod "$old"
  until new=$(leader 2>/dev/null) && [[ $new != "$old" ]]; do sleep 0.1; done
  "${pods[@]}"
  exit
fi

cat <<'HELP'

kubectl and helm talk to this cluster. Try:
  pods                                              who leads
  kubectl delete pod "$(leader)"                    another one leads
  kubectl exec "$(leader)" -c bellwether -- /bellwether resign
  kubectl rollout restart deployment demo-bellwether
  kubectl drain node-1 --delete-emptydir-data --pod-selector bellwether.dev/election
  kubectl logs -l bellwether.dev/election=demo-bellwether -c poller --prefix --follow
  exit                                              stops everything
HELP
rc=$BELLWETHER_CLUSTER/bashrc
{
  declare -f leader
  printf 'pods() { %s; }\n' "${pods[*]}"
  # shellcheck disable=SC2016 # for the shell that reads it
  printf 'helm() { helm-4 "$@"; }\nPS1="bellwether demo \\$ "\n'
} >"$rc"
exec bash --noprofile --rcfile "$rc" -i
