#!/usr/bin/env bash
# Builds the static binary that the image carries. It runs in the Dockerfile's builder, or on this machine.
#
#   scripts/static-build.sh binary ARCH         builds the binary and prints its path
#   scripts/static-build.sh dependencies ARCH   builds only the dependencies; needs only the manifests
#   scripts/static-build.sh architecture ARCH   prints the architecture's name in images; also takes that of `uname -m`
#   scripts/static-build.sh triple ARCH         prints Rust's name of the architecture
#   scripts/static-build.sh packages ARCH       prints the Debian packages that the build needs besides Rust
#   scripts/static-build.sh auditable           prints the crate and version of cargo-auditable, for `cargo install`
#
# ARCH as in BuildKit's TARGETARCH: amd64 or arm64. Needed: the Rust target, cargo-auditable, and protoc (PROTOC or on the PATH).
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

say() { printf '%s\n' "$*" >&2; }
die() {
  say "scripts/static-build.sh: $*"
  exit 1
}
usage() { die "usage: scripts/static-build.sh binary|dependencies|architecture|triple|packages amd64|arm64, or auditable"; }

# Rust's name for an architecture. The argument is the name that dpkg and BuildKit use.
triple_of() {
  case $1 in
    amd64) echo x86_64-unknown-linux-gnu ;;
    arm64) echo aarch64-unknown-linux-gnu ;;
    *) die "unknown architecture: $1 (amd64 or arm64)" ;;
  esac
}

# The prefix of the cross compiler's programs, as Debian names them.
cross_prefix_of() {
  case $1 in
    amd64) echo x86_64-linux-gnu ;;
    arm64) echo aarch64-linux-gnu ;;
    *) die "unknown architecture: $1 (amd64 or arm64)" ;;
  esac
}

architecture() {
  case $1 in
    amd64 | x86_64) echo amd64 ;;
    arm64 | aarch64) echo arm64 ;;
    *) die "unknown architecture: $1 (amd64 or arm64)" ;;
  esac
}

is_native() { [[ $(triple_of "$1") == "$(uname -m)"-* ]]; }

packages() {
  local prefix
  prefix=$(cross_prefix_of "$1")
  # The build script of etcd-client calls protoc, which needs the types that libprotobuf-dev has.
  echo protobuf-compiler libprotobuf-dev
  if is_native "$1"; then
    echo gcc libc6-dev
  else
    # Debian writes package names with '-' where the programs have '_'.
    echo "gcc-${prefix//_/-}" "libc6-dev-$1-cross"
  fi
}

# Packed relocations save half a megabyte. The glibc inside the binary must read them, which it does from 2.36 on. The
# linker of Debian 12 cannot write them for arm64.
can_pack_relocations() {
  [[ $1 == amd64 ]] && printf '%s\n' 'glibc 2.36' "$(getconf GNU_LIBC_VERSION)" | sort --version-sort --check=quiet
}

# settle ARCH: sets the variables that cargo needs to build a static binary for ARCH.
settle() {
  local arch=$1 triple variable
  triple=$(triple_of "$arch")
  variable=${triple//-/_}
  # The flags are for one target, so that build scripts and macros, which run on this machine, are built as usual. The
  # caller's RUSTFLAGS are removed: cargo would use them instead of these flags, and the binary would not be static.
  unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS
  local flags='-C target-feature=+crt-static'
  if can_pack_relocations "$arch"; then flags+=' -C link-arg=-Wl,-z,pack-relative-relocs'; fi
  export "CARGO_TARGET_${variable^^}_RUSTFLAGS=$flags"
  if ! is_native "$arch"; then
    local compiler
    compiler=$(cross_prefix_of "$arch")-gcc
    type -P "$compiler" >/dev/null || die "no $compiler: install $(packages "$arch" | xargs)"
    export "CARGO_TARGET_${variable^^}_LINKER=$compiler" # links
    export "CC_${variable}=$compiler"                    # compiles the C and assembly of ring
  fi
}

# cargo-auditable writes the list of crates into the binary, because a scanner finds no package database in the image.
build() {
  settle "$1"
  cargo auditable build --release --locked --bin bellwether --target "$(triple_of "$1")" >&2
}

# Writes an empty file for each source that the manifests name or cargo expects, so that the dependencies can be built
# without our sources. In the image they are a separate layer, which comes from the cache until a manifest changes.
dependencies() {
  [[ ! -e src ]] || die "there are sources here: 'dependencies' is for a folder that has only the manifests"
  local manifest source sources=(src/lib.rs src/main.rs)
  for manifest in Cargo.toml packaging/Cargo.toml {benches,examples,tests/harness}/*/Cargo.toml; do
    while IFS= read -r source; do
      sources+=("$(dirname "$manifest")/$source")
    done < <(sed -n 's/^path *= *"\(.*\.rs\)"$/\1/p' "$manifest")
  done
  for manifest in packaging/Cargo.toml {benches,crates,examples,tests/harness}/*/Cargo.toml; do sources+=("${manifest%Cargo.toml}src/lib.rs"); done
  for source in "${sources[@]}"; do
    mkdir -p "$(dirname "$source")"
    echo '#![allow(dead_code, missing_docs)] fn main() {}' >"$source"
  done
  build "$1"
  # Cargo compares time stamps, and the real sources may be older than what was built from the empty ones.
  cargo clean --quiet --release --locked --workspace --target "$(triple_of "$1")"
  # The other empty sources stay: cargo wants every source that a manifest names, even if it does not build it.
  rm -r src crates/*/src
}

binary() {
  build "$1"
  printf '%s\n' "${CARGO_TARGET_DIR:-target}/$(triple_of "$1")/release/bellwether"
}

case $#:${1:-} in
  2:binary | 2:dependencies | 2:architecture | 2:packages) "$1" "$2" ;;
  2:triple) triple_of "$2" ;;
  1:auditable) echo cargo-auditable@0.7.8 ;;
  *) usage ;;
esac
