#!/usr/bin/env bash
# Builds the sidecar and the demo and runs the demo in place of this shell, so that Ctrl-C and signals reach it.
#
#   scripts/demo.sh LOCK ARGUMENT…      arguments for the demo
#
# Only the server of this lock is fetched. ETCD, KUBERNETES and POSTGRES choose other tools of scripts/tools.sh.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

tools=(protoc)
case ${1:-} in
  file) ;;
  etcd | queue) tools+=("${ETCD:-etcd}") ;;
  postgres) tools+=("${POSTGRES:-postgres}") ;;
  lease) tools+=("${ETCD:-etcd}" "${KUBERNETES:-kubernetes}") ;;
  *)
    echo "LOCK=${1:-} is not a lock: choose file, postgres, lease, etcd or queue" >&2
    exit 64
    ;;
esac

# With the features of the tests, so that `make test` compiles none of this again. Cargo adds the features that only tests ask for
# when it builds an example. The switches of `sabotage` do nothing without a variable, which the demo's sidecars never get.
scripts/tools.sh with protoc -- cargo build --locked --workspace --features sabotage --bin bellwether --bin demo --example shared_servers
exec scripts/tools.sh with "${tools[@]}" -- "${CARGO_TARGET_DIR:-target}/debug/demo" --lock "$@"
