#!/usr/bin/env bash
# Builds the latest release from its commit, for the upgrade tests.
: "${root:?}"

# This is 0.3.0, although 0.4.0 is newer. Only with 0.3.0 do the tests meet a sidecar that knows neither moved leases nor
# deputies, and that refuses all newer parameters of the packages.
readonly latest_release=40be6a8
# A commit whose test programs in tests/clients/actors use all four calls of the packages of that release.
readonly actors_for_release=65568a45
# The packages of 0.4.0 are tested too, with their own actors.
readonly release_0_4=055d90e

# Uses the crates that were compiled for the tests. For that it needs their target folder, their profile and their
# features. An example gets the features of the dev-dependencies, and does not replace today's program. The core gets another
# profile: with the same version and profile, cargo would take today's crates for those of the release.
fill_released() {
  local folder=$1 source=$1/source target=${CARGO_TARGET_DIR:-$root/target}
  if ! git -C "$root" cat-file -e "$latest_release^{commit}" 2>/dev/null; then
    say "scripts/tools.sh: this clone has no commit $latest_release, the latest release: fetch the whole history"
    return 1
  fi
  say "building the latest release, once"
  mkdir "$source"
  git -C "$root" archive "$latest_release" | tar -x -C "$source" &&
    printf '\n[[example]]\nname = "released"\npath = "src/main.rs"\n' >>"$source/Cargo.toml" &&
    PROTOC=$(find_protoc) cargo build --quiet --locked --workspace --example released \
      --config 'profile.dev.package."*".debug=false' --config build.incremental=false --config 'profile.dev.lto="off"' \
      --config 'profile.dev.package."*".debug-assertions=false' --config 'profile.dev.package."*".overflow-checks=false' \
      --config profile.dev.package.bellwether-core.debug=false \
      --manifest-path "$source/Cargo.toml" --target-dir "$target" || return 1
  mv "$target/debug/examples/released" "$folder/bellwether" && mv "$source/charts" "$folder/charts" && rm -rf "$source"
}

find_released() {
  local found=${BELLWETHER_RELEASED:-}
  if [[ -z $found ]]; then
    found=$(cached "released-$latest_release" fill_released) || return 1
    # The packages need no build, so a folder that lacks them is not built again.
    [[ -d $found/clients ]] || git -C "$root" archive "$latest_release" clients | tar -x -C "$found" || return 1
    [[ -d $found/tests ]] || git -C "$root" archive "$actors_for_release" tests/clients/actors | tar -x -C "$found" || return 1
    [[ -d $found/0.4 ]] ||
      git -C "$root" archive --prefix=0.4/ "$release_0_4" clients tests/clients/actors | tar -x -C "$found" || return 1
  fi
  printf '%s\n' "$found"
}
