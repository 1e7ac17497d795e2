#!/usr/bin/env bash
# Builds Rust programs that no package has.

# build_crates FOLDER CRATE@VERSION…
build_crates() {
  say "building ${*:2}, once; this takes some minutes"
  # The programs share a target folder, because they share dependencies.
  CARGO_TARGET_DIR=$1/target CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_LTO=off \
    nice cargo install --locked --quiet --root "$@" && rm -rf "$1/target"
}
