#!/usr/bin/env bash
# Builds all files of the image, and prints their folder. The Dockerfile runs this script, too, so an image has the same
# files whether Docker or scripts/image-archive.sh packs it.
#
#   scripts/image-files.sh [ARCH]      amd64 or arm64, by default this machine's
#
# It needs what scripts/static-build.sh needs.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

arch=$(scripts/static-build.sh architecture "${1:-$(uname -m)}")
readonly arch folder=${CARGO_TARGET_DIR:-$PWD/target}/image/$arch
# The previous files stay complete for programs that read them, until the new ones are moved into their place.
readonly image=$folder/root partial=$folder/root.partial

mkdir -p "$folder"
# Two builds at the same time, such as `make soak` and `make image-archive`, would remove each other's files.
exec 9>"$folder/lock"
flock 9
# After a failed build the previous files are removed, so that they are not taken for new ones.
trap 'if (($? != 0)); then rm -rf "$image"; fi' EXIT

binary=$(scripts/static-build.sh binary "$arch")
rm -rf "$partial"
mkdir -p "$partial/licenses"
cp "$binary" "$partial/"
cp LICENSE "$partial/licenses/"
scripts/third-party-licenses.sh "$arch" >"$partial/licenses/THIRD-PARTY-LICENSES"
# The image's user owns none of the files, and must read them whatever the builder's umask is.
chmod -R u=rwX,go=rX "$partial"
rm -rf "$image"
mv "$partial" "$image"
printf '%s\n' "$image"
