#!/usr/bin/env bash
# The programs with which tests cut networks and make system calls fail.

# find_fault_program PROGRAM PACKAGE: prints VARIABLE=path.
find_fault_program() {
  local program=$1 variable=BELLWETHER_${1^^} found
  found=$(first debian_program_works "${!variable:-}" "$(PATH=$PATH:/usr/sbin:/sbin type -P "$program")" ||
    cached "$program-$(release)/$program" fill_debian_program "$@" || missing "$program" "name it in $variable") || return 1
  printf '%s=%s\n' "$variable" "$found"
}

find_faults() { find_fault_program ip iproute2 && find_fault_program nft nftables && find_fault_program strace strace; }
