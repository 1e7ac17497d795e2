#!/usr/bin/env bash
# Builds the latest release from its commit, for the upgrade tests.
: "${root:?}"

# 0.6.0.
readonly latest_release=4c098b97

# fill_release FOLDER COMMIT
#
# Uses the crates that were compiled for the tests, where the release has the same versions. For that it needs their target
# folder, their profile and their features.
# An example gets the features of the dev-dependencies, and does not replace today's program. Its other crates have other
# names than today's. With the same name, version and profile, cargo would take today's crate for that of the release.
fill_release() {
  local folder=$1 commit=$2 source=$1/source target=${CARGO_TARGET_DIR:-$root/target}
  if ! git -C "$root" cat-file -e "$commit^{commit}" 2>/dev/null; then
    say "scripts/tools.sh: this clone has no commit $commit, an earlier release: fetch the whole history"
    return 1
  fi
  say "building the release $commit, once"
  mkdir "$source"
  git -C "$root" archive "$commit" | tar -x -C "$source" &&
    printf '\n[[example]]\nname = "released"\npath = "src/main.rs"\n' >>"$source/Cargo.toml" &&
    PROTOC=$(find_protoc) cargo build --quiet --locked --workspace --example released \
      --config 'profile.dev.package."*".debug=false' --config build.incremental=false --config 'profile.dev.lto="off"' \
      --config 'profile.dev.package."*".debug-assertions=false' --config 'profile.dev.package."*".overflow-checks=false' \
      --manifest-path "$source/Cargo.toml" --target-dir "$target" || return 1
  mv "$target/debug/examples/released" "$folder/bellwether" && mv "$source"/{charts,clients,manifests} "$folder" && rm -rf "$source" &&
    git -C "$root" archive "$commit" tests/clients/actors | tar -x -C "$folder"
}

find_released() {
  local found=${BELLWETHER_RELEASED:-}
  [[ -n $found ]] || found=$(cached "released-$latest_release" fill_release "$latest_release") || return 1
  printf '%s\n' "$found"
}
