#!/usr/bin/env bash
# Lists the image's files with their sizes in bytes, and fails when their sum is above the limit.
#
#   scripts/image-contents.sh [ARCH]    ARCH: amd64 or arm64. Builds the files first, unless BELLWETHER_IMAGE
#                                       names a folder that has them
#
# The image has no other files: its last stage starts from scratch.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly bytes_most=16000000 # room for another libc or architecture, but not for a large new dependency

folder=${BELLWETHER_IMAGE:-$(scripts/image-files.sh "$@")}
total=0
while read -r bytes mode path; do
  printf '%10d  %s  /%s\n' "$bytes" "$mode" "$path"
  total=$((total + bytes))
done < <(find "$folder" ! -type d -printf '%s %M %P\n' | sort -k 3)
printf '%10d  in all; at most %d\n' "$total" "$bytes_most"
if ((total == 0)); then
  echo "scripts/image-contents.sh: the image is empty" >&2
  exit 1
fi
if ((total > bytes_most)); then
  echo "scripts/image-contents.sh: the image is too large" >&2
  exit 1
fi
