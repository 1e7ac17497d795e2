#!/usr/bin/env bash
# Builds the sidecar and the demo and runs the demo in place of this shell, so that Ctrl-C and signals reach it.
#
#   scripts/demo.sh LOCK ARGUMENT…      arguments for the demo
#
# Only the server of this lock is fetched. ETCD, KUBERNETES and POSTGRES choose other tools of scripts/tools.sh.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

tools=(protoc)
features=
case ${1:-} in
  file) ;;
  etcd | queue) tools+=("${ETCD:-etcd}") ;;
  postgres) tools+=("${POSTGRES:-postgres}") ;;
  lease) tools+=("${ETCD:-etcd}" "${KUBERNETES:-kubernetes}") features=support/kubernetes ;;
  *)
    echo "LOCK=${1:-} is not a lock: choose file, postgres, lease, etcd or queue" >&2
    exit 64
    ;;
esac

# Without the tests' sabotage feature, so that the demo shows the released code.
scripts/tools.sh with protoc -- cargo build --locked --package bellwether --package demo --bins --features "$features"
exec scripts/tools.sh with "${tools[@]}" -- "${CARGO_TARGET_DIR:-target}/debug/demo" --lock "$@"
