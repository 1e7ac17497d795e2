#!/usr/bin/env bash
# Pushes the image and the charts of a release to a registry, and collects the release's files.
#
#   scripts/publish.sh REGISTRY OUTPUT FOLDER…      each FOLDER is what `make dist` wrote for one architecture
#
#   REGISTRY/bellwether:VERSION          one image for all these architectures
#   REGISTRY/charts/bellwether[-lib]     the charts, which name that image
#   OUTPUT/files                         the files of all architectures, those charts, and SHA256SUMS
#   OUTPUT/subjects                      the digests of the files, the image and the charts, for the provenance
#
# REGISTRY_USER and REGISTRY_TOKEN log in. Needed: crane and helm-4 (scripts/tools.sh). A run that failed can be repeated.
set -euo pipefail
shopt -s inherit_errexit
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

die() {
  printf 'scripts/publish.sh: %s\n' "$*" >&2
  exit 1
}

[[ $# -ge 3 ]] || die "usage: scripts/publish.sh REGISTRY OUTPUT FOLDER…"
# An account's name may have capitals, and an image's name may not.
readonly registry=${1,,} output=$2 folders=("${@:3}")
[[ $registry =~ ^[a-z0-9.-]+(:[0-9]+)?(/[a-z0-9._-]+)*$ ]] ||
  die "REGISTRY is \"$1\": write a host and a path without a scheme, as in registry.example.com/team"
version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml" | head -n 1)
work=$(mktemp -d)
readonly version work image=$registry/bellwether files=$work/files
trap 'rm -rf "$work"' EXIT

# For a moment, ghcr.io may not find what it has just accepted. Helm reads its manifest back in the middle of a push.
retry() {
  local pause
  for pause in 1 4 15; do
    if "$@"; then return; fi
    printf 'scripts/publish.sh: trying again in %s s\n' "$pause" >&2
    sleep "$pause"
  done
  "$@"
}

# The token is stored only in the folder that this script removes.
log_in() {
  [[ -n ${REGISTRY_TOKEN:-} ]] || return 0
  export DOCKER_CONFIG=$work/login HELM_REGISTRY_CONFIG=$work/login/config.json
  crane auth login "${registry%%/*}" --username "${REGISTRY_USER:?REGISTRY_TOKEN needs it}" --password-stdin <<<"$REGISTRY_TOKEN"
}

# The SBOM and the client packages have the same names in each folder, and their bytes may differ. Those of the first
# folder are kept.
collect_files() {
  local folder
  mkdir "$files"
  for folder in "${folders[@]}"; do
    compgen -G "$folder/bellwether-$version-image-*.tar" >/dev/null || die "$folder has no image of version $version: run make dist"
    (cd "$folder" && sha256sum --check --strict --quiet SHA256SUMS) || die "$folder differs from its SHA256SUMS: run make dist again"
    tar --create --directory "$folder" --exclude SHA256SUMS . | tar --extract --directory "$files" --skip-old-files
  done
}

# Nodes keep an image that they have pulled, so a version must never get other contents.
push_image() {
  local archive pushed published manifests=()
  for archive in "$files/bellwether-$version"-image-*.tar; do
    pushed=$(crane digest --tarball "$archive")
    # This sets no tag. It creates the repository, so that the registry can say that the version is missing.
    crane push "$archive" "$image@$pushed"
    if published=$(crane manifest "$image:$version" 2>&1); then
      [[ $published == *"$pushed"* ]] || die "$image:$version exists with other contents: release a new version"
    elif [[ $published != *MANIFEST_UNKNOWN* ]]; then
      die "cannot tell whether $image:$version exists, so try again: $published"
    fi
    manifests+=(--manifest "$image@$pushed")
  done
  # The images have Docker's media types, so their list has one, too.
  retry crane index append --docker-empty-base "${manifests[@]}" --tag "$image:$version"
}

push_charts() {
  local chart flags=()
  cp -R "$root/charts" "$work/charts"
  printf '{{- define "bellwether.releaseRegistry" -}}\n%s\n{{- end }}\n' "$registry" >"$work/charts/bellwether-lib/templates/_release.tpl"
  helm-4 package "$work"/charts/{bellwether,bellwether-lib} --destination "$files"
  # crane does the same by itself.
  if [[ $registry == localhost:* ]]; then flags=(--plain-http); fi
  for chart in bellwether bellwether-lib; do
    retry helm-4 push "$files/$chart-$version.tgz" "oci://$registry/charts" "${flags[@]}"
  done
}

write_checksums() {
  local name digest
  (cd "$files" && sha256sum -- * >"$work/subjects")
  cp "$work/subjects" "$files/SHA256SUMS"
  for name in "$image" "$registry"/charts/bellwether{,-lib}; do
    digest=$(retry crane digest "$name:$version")
    printf '%s  %s\n' "${digest#sha256:}" "$name" >>"$work/subjects"
  done
}

for step in log_in collect_files push_image push_charts write_checksums; do "$step"; done
mkdir -p "$output"
rm -rf "$output/files"
mv "$files" "$work/subjects" "$output/"
