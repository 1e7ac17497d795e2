#!/usr/bin/env bash
# Packs a folder as an image archive for `docker load`. It needs crane (scripts/tools.sh), and no image builder.
#
#   scripts/image-archive.sh NAME:TAG ARCH FOLDER ARCHIVE [CONFIG]
#
# CONFIG is a JSON object that says how the image is run: the field `config` of the OCI image configuration. The default
# is the sidecar's, from packaging/image.json. The variables VERSION, REVISION, CREATED and SOURCE fill its labels, like
# the build arguments of the Dockerfile. The same files, arguments and variables give the same archive.
set -euo pipefail
scripts=$(dirname "${BASH_SOURCE[0]}")

die() {
  printf 'scripts/image-archive.sh: %s\n' "$*" >&2
  exit 1
}

sidecar_config() {
  local config variable value
  config=$(<"$scripts/../packaging/image.json")
  for variable in VERSION REVISION CREATED SOURCE; do
    value=${!variable:-}
    value=${value//\\/'\u005c'}
    config=${config//"\${$variable}"/"${value//\"/'\u0022'}"}
  done
  printf '%s\n' "$config"
}

# Docker and containerd read a name without a registry as one of docker.io. Podman would load it as one of localhost.
full_name() {
  if [[ $1 != */* ]]; then
    echo "docker.io/library/$1"
  elif [[ ${1%%/*} == *[.:]* || $1 == localhost/* ]]; then
    echo "$1"
  else
    echo "docker.io/$1"
  fi
}

[[ $# -eq 4 || $# -eq 5 ]] || die "usage: scripts/image-archive.sh NAME:TAG ARCH FOLDER ARCHIVE [CONFIG]"
readonly name=$1 folder=$3 archive=$4 created=${CREATED:-1970-01-01T00:00:00Z}
arch=$("$scripts/static-build.sh" architecture "$2")
config=${5:-$(sidecar_config)}
# A colon before the last slash belongs to the port of a registry.
[[ ${name##*/} == ?*:?* && $name != *@* ]] || die "\"$name\" is not NAME:TAG, such as bellwether:0.7.0"
[[ -d $folder && -n $(ls -A "$folder") ]] || die "$folder is empty, or is no folder"

# The work folder is next to the archive, so that a rename can put the complete archive into its place.
work=$(mktemp -d "$archive.XXXXXX") registry=
trap 'rm -rf "$work"; if [[ -n $registry ]]; then kill "$registry"; fi' EXIT

find "$folder/" -mindepth 1 -printf '%P\0' | LC_ALL=C sort -z |
  tar --create --directory "$folder" --format=ustar --mtime="$created" --owner=0 --group=0 --numeric-owner \
    --mode=u=rwX,go=rX,a-s --no-recursion --null --files-from - >"$work/layer.tar"
# crane would compress at the fastest level, and the image would be a tenth larger.
gzip --keep --no-name "$work/layer.tar"

# crane can configure an image only in a registry, so it serves one on a free port. The image is read back by its
# digest, because other users of this machine can write to that registry.
exec 3< <(exec crane registry serve --address 127.0.0.1:0 2>&1)
read -r started <&3
[[ $started == *'serving on port '* ]] || die "crane did not start a registry: $started"
registry=$!

# crane logs each upload, so its log is shown only after a failure. It must not run the user's credential helpers.
run_crane() { HOME=$work DOCKER_CONFIG=$work crane "$@" 2>"$work/log" || die "crane $1: $(<"$work/log")"; }

image=$(run_crane append --new_layer "$work/layer.tar.gz" --new_tag "127.0.0.1:${started##* }/image")
# The flags of `crane mutate` cannot set the creation time, the stop signal or an empty label.
image=$(run_crane edit config "$image" <<JSON
{
  "os": "linux", "architecture": "$arch", "created": "$created", "config": $config,
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$work/layer.tar" | cut -d ' ' -f 1)"]}
}
JSON
)
# `crane pull` would name the image after the registry.
run_crane mutate "$image" --tag "$(full_name "$name")" --output "$work/image.tar"
mv --no-target-directory "$work/image.tar" "$archive"
