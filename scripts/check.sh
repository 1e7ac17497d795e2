#!/usr/bin/env bash
# `make check`: formatting, one pass of clippy, and the fastest tests. tests/programs.txt says which.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

cargo fmt --all --check
cargo clippy --workspace --all-targets --locked --features sabotage --quiet -- -D warnings
BELLWETHER_SEEDS=5 BELLWETHER_TRIALS=5 scripts/test.sh --part check "$@"
