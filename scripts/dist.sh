#!/usr/bin/env bash
# Builds everything that a release consists of, tests it, and prints the folder.
#
#   scripts/dist.sh [ARCH]      amd64 or arm64, by default this machine's
#
# Wherever the program is, it is the static binary of the image. Needed: protoc, cargo-auditable, cargo-deb,
# cargo-cyclonedx, helm-4, wheel-python and node-tools (scripts/tools.sh). With the same home and cache folders, the same
# commit gives the same files, except for the charts and the SBOM, which have the time in them. Files for another
# architecture are not tested.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

arch=$(scripts/static-build.sh architecture "${1:-$(uname -m)}")
triple=$(scripts/static-build.sh triple "$arch")
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
committed_at=$(git log -1 --format=%ct)
readonly arch triple version committed_at

# Cargo.toml names the files of the Debian package in this folder.
readonly files=target/dist/files
readonly release=target/dist/bellwether-$version

say() { printf '%s\n' "$*" >&2; }

# What the tar archive, the Debian package and the wheel contain.
collect_files() {
  local image
  image=$(scripts/image-files.sh "$arch")
  cp "$image/bellwether" "$image"/licenses/* packaging/systemd/{bellwether.env,bellwether.service,user.conf} "$files/"
  cargo run --quiet --locked --package packaging -- "$files"
}

write_archive() {
  local name=bellwether-$version-linux-$arch
  tar --create --directory "$files" --transform "s,^\.,$name," --sort=name --mtime="@$committed_at" \
    --owner=0 --group=0 --numeric-owner . | gzip --no-name --best >"$release/$name.tar.gz"
}

write_debian_package() {
  # Not exported: cargo would build crates with C code again.
  SOURCE_DATE_EPOCH=$committed_at cargo deb --quiet --locked --no-build --no-strip --target "$triple" --output "$release/"
}

# pip copies a wheel's scripts to the PATH. The program is static, so one wheel serves every Python, with glibc or musl.
write_wheel() {
  local name=bellwether_sidecar-$version machine=${triple%%-*} tree=target/dist/wheel
  local info=$tree/$name.dist-info
  install -D --target-directory "$tree/$name.data/scripts" "$files/bellwether"
  install -D --target-directory "$info/licenses" "$files"/{LICENSE,THIRD-PARTY-LICENSES}
  sed "s/@VERSION@/$version/" packaging/wheel/METADATA >"$info/METADATA"
  sed "s/@MACHINE@/$machine/" packaging/wheel/WHEEL >"$info/WHEEL"
  # The wheel records the modes, which must not depend on the umask.
  chmod 644 "$info"/{METADATA,WHEEL,licenses/*}
  SOURCE_DATE_EPOCH=$committed_at wheel-python -m wheel pack --dest-dir "$release" "$tree"
}

write_clients() { scripts/pack-clients.py "$release"; }

write_image() {
  local archive
  archive=$(make --silent --no-print-directory image-archive ARCH="$arch")
  cp "$archive" "$release/bellwether-$version-image-$arch.tar"
}

# cargo-cyclonedx writes a file next to each manifest of the workspace, so it works on a copy of the sources. The
# references in the SBOM must not name that folder.
write_sbom() {
  local sources=target/dist/sources
  mkdir "$sources"
  # Git also lists a deleted file, until its deletion is staged.
  git ls-files -z --cached --others --exclude-standard | tar --create --ignore-failed-read --null --files-from - |
    tar --extract --directory "$sources"
  cargo cyclonedx --quiet --format json --spec-version 1.5 --no-build-deps --target "$triple" \
    --manifest-path "$sources/Cargo.toml" --override-filename sbom
  sed "s,path+file://[^\"# ]*,bellwether,g" "$sources/sbom.json" >"$release/bellwether-$version.cdx.json"
}

write_charts() {
  helm-4 package charts/bellwether charts/bellwether-lib --destination "$release"
}

rm -rf target/dist
mkdir -p "$files" "$release"
for step in write_clients collect_files write_archive write_debian_package write_wheel write_image write_charts write_sbom; do
  say "dist: ${step//_/ }"
  "$step" >&2 # some tools print the path of their package
done
(cd "$release" && sha256sum -- * >SHA256SUMS)
if [[ $triple == "$(uname -m)"-* ]]; then
  BELLWETHER_RELEASE=$PWD/$release BELLWETHER_IMAGE=$PWD/target/image/$arch/root \
    scripts/test.sh --part release >&2
fi
printf '%s\n' "$release"
