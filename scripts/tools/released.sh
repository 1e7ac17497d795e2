#!/usr/bin/env bash
# Builds earlier releases from their commits, for the upgrade tests.
: "${root:?}"

# 0.6.0.
readonly latest_release=4c098b97
# 0.3.0, the oldest sidecar that the client libraries support. It refuses all their newer parameters, and moves no leases.
readonly oldest_release=40be6a8
# A commit whose test programs in tests/clients/actors use all four calls of the libraries of that release.
readonly actors_for_oldest_release=65568a45

# fill_release FOLDER COMMIT COMMIT_OF_ACTORS
#
# Uses the crates that were compiled for the tests, where the release has the same versions. For that it needs their target
# folder, their profile and their features.
# An example gets the features of the dev-dependencies, and does not replace today's program. The core gets another
# profile: with the same version and profile, cargo would take today's crates for those of the release.
fill_release() {
  local folder=$1 commit=$2 actors=$3 source=$1/source target=${CARGO_TARGET_DIR:-$root/target}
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
      --config profile.dev.package.bellwether-core.debug=false \
      --manifest-path "$source/Cargo.toml" --target-dir "$target" || return 1
  mv "$target/debug/examples/released" "$folder/bellwether" && mv "$source"/{charts,clients,manifests} "$folder" && rm -rf "$source" &&
    git -C "$root" archive "$actors" tests/clients/actors | tar -x -C "$folder"
}

find_released() {
  local found=${BELLWETHER_RELEASED:-}
  [[ -n $found ]] || found=$(cached "released-$latest_release" fill_release "$latest_release" "$latest_release") || return 1
  printf '%s\n' "$found"
}

find_oldest_release() { cached "released-$oldest_release" fill_release "$oldest_release" "$actors_for_oldest_release"; }
