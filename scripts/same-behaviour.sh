#!/usr/bin/env bash
# Plays the same seeds of all simulated worlds with two commits, and lists the runs that differ.
#
#   scripts/same-behaviour.sh SEEDS BASE [COMMIT]
#
# Without COMMIT it compares BASE with the working tree. Exit code 1: some runs differ. 2: the comparison was not possible.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

seeds=$1 base=$2 commit=${3:-}
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
builds=$target/same-behaviour
work=$(mktemp -d) background=
# Ctrl-C does not reach the background jobs of a script.
trap 'if [[ -n $background ]]; then kill "$background" 2>/dev/null || true; fi; rm -rf "$work"' EXIT

die() {
  printf 'make same-behaviour: %s\n' "$*" >&2
  exit 2
}

# resolve VARIABLE REVISION
resolve() {
  git rev-parse --quiet --verify "$2^{commit}" || die "$1=$2 is not a commit: name one, such as $1=main"
  git cat-file -e "$2:scripts/same-behaviour.sh" 2>/dev/null ||
    die "$1=$2 has another kind of digest: choose a commit that has scripts/same-behaviour.sh"
}

# build SOURCE TARGET PROGRAM
build() {
  cargo build --quiet --locked --profile simulate --package simulation --bin simulate --manifest-path "$1/Cargo.toml" \
    --target-dir "$2" || die "the simulation does not compile"
  cp "$2/simulate/simulate" "$3"
}

# Keeps the program of each commit, because a refactoring compares with the same base many times.
build_commit() {
  [[ ! -x $builds/$1 ]] || return 0
  echo "building ${1:0:8}" >&2
  mkdir -p "$work/$1"
  # With the commit's own times on the files, Cargo would take the build of another commit for up to date.
  git archive "$1" | tar --extract --touch --directory "$work/$1"
  build "$work/$1" "$builds/target" "$builds/$1"
}

base=$(resolve BASE "$base")
if [[ -n $commit ]]; then
  commit=$(resolve COMMIT "$commit")
  build_commit "$commit"
  changed=$builds/$commit
else
  echo "building the working tree" >&2
  changed=$work/simulate
  build . "$target" "$changed"
fi
build_commit "$base"

echo "playing the seeds" >&2
"$builds/$base" --digests --seeds "$seeds" >"$work/before" &
background=$!
"$changed" --digests --seeds "$seeds" >"$work/after" || die "the simulation has failed"
wait "$background" || die "the simulation of BASE has failed"
background=

# A run that only one side has counts as different.
sort "$work/before" "$work/after" | uniq --unique | sed 's/  #.*//' | uniq >"$work/different"
runs=$(wc -l <"$work/after")
if [[ -s $work/different ]]; then
  echo "$(wc -l <"$work/different") of $runs runs differ. One of each world and lock:"
  awk -F ' SEED=' '!seen[$1]++ { print "  " $0 }' "$work/different"
  exit 1
fi
echo "all $runs runs are the same"
