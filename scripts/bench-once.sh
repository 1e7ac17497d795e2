#!/usr/bin/env bash
# `make bench-once`: measures what a scheduled run costs with Bellwether on etcd, a file and PostgreSQL, and with
# ShedLock on PostgreSQL. All write to the disk of the temporary folder, and wait until the data is on it.
#
#   scripts/bench-once.sh [RUNS]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly release=${CARGO_TARGET_DIR:-target}/release

cargo build --quiet --locked --release --bin bellwether --example once
scripts/tools.sh with postgres shedlock -- "$release/examples/once" "$release/bellwether" "${1:-1000}"
