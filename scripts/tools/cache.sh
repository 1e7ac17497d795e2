#!/usr/bin/env bash
# The cache has one folder for each tool. The folder's name has the tool's version, so clones at different commits can
# share the cache.
: "${root:?}"

cache=${BELLWETHER_CACHE:-${XDG_CACHE_HOME:-${HOME:-$root/target}/.cache}/bellwether}/tools
readonly cache_for_all=/var/cache/bellwether/tools

# cached NAME[/PATH] FUNCTION [ARGUMENT…]: prints the path of the folder NAME in the cache, or of PATH in it. The first
# time, FUNCTION FOLDER ARGUMENT… fills the folder under another name, and it is moved when it is complete. A lock makes
# parallel callers wait for the first.
cached() {
  local name=${1%%/*} fill=$2 folder=$cache/${1%%/*}
  if [[ ! -d $folder ]]; then
    mkdir -p "$cache"
    (
      flock 9
      if [[ ! -d $folder ]]; then
        local work=$cache/.$name.partial
        rm -rf "$work" # A caller that was killed may have left it.
        mkdir "$work"
        # shellcheck disable=SC2064 # expand it now, because the variable is local
        trap "rm -rf '$work'" EXIT
        # Bash ignores -e where the caller is part of a condition, so && must stop at an error.
        "$fill" "$work" "${@:3}" >&2 && mv "$work" "$folder"
      fi
    ) 9>"$cache/.$name.lock" || return 1
  fi
  printf '%s\n' "$cache/$1"
}

# Like `cached`, for servers that refuse to run as root. Root's tests start them as another user, who cannot enter root's home.
cached_for_all() {
  if [[ $EUID -eq 0 ]]; then (umask 022 && cache=$cache_for_all cached "$@"); else cached "$@"; fi
}

clean_cache() {
  rm -rf "$cache"
  if [[ $EUID -eq 0 ]]; then rm -rf "$cache_for_all"; fi
}

# digest: a short hash of stdin, for the name of a cached folder.
digest() { sha256sum | cut -c1-12; }

# release: prints debian-12 or ubuntu-24.04, for the name of a cached folder. Packages of one release do not run on another.
release() {
  # shellcheck disable=SC1091 # not ours
  (. /etc/os-release && printf '%s-%s' "$ID" "${VERSION_ID:-rolling}")
}
