#!/usr/bin/env bash
# The messages and checks that all installers use.

say() { printf '%s\n' "$*" >&2; }
die() {
  say "scripts/tools.sh: $*"
  exit 1
}

# missing WHAT [ELSE]: fails, and tells the user to install WHAT, or to do ELSE.
missing() {
  say "scripts/tools.sh: there is no $1, and it could not be fetched: install it${2:+, or $2}"
  return 1
}

# works PROGRAM
works() { "$1" --version >/dev/null 2>&1; }

# first CHECK CANDIDATE…: prints the first candidate for which CHECK succeeds. Empty ones are skipped.
first() {
  local found
  for found in "${@:2}"; do
    if [[ -n $found ]] && "$1" "$found"; then
      printf '%s\n' "$found"
      return
    fi
  done
  return 1
}

# at_least OLDEST VERSION
at_least() { [[ $(printf '%s\n' "$1" "$2" | sort -V | head -n 1) == "$1" ]]; }

# write_script FILE: writes a shell script with the commands on stdin. They find the script's folder in $here, because a
# cached folder is moved after it was filled.
write_script() {
  # shellcheck disable=SC2016 # the script expands it
  { printf '#!/bin/sh\nhere=$(dirname "$(readlink -f "$0")")\n' && cat; } >"$1" && chmod +x "$1"
}
