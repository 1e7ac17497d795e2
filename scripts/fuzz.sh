#!/usr/bin/env bash
# `make fuzz`: runs the fuzzers of the leader port (tests/harness/fuzz), one after another. It needs only Rust and a C++ compiler.
#
#   scripts/fuzz.sh DURATION [FUZZER…]    runs each fuzzer for 90s, 15m or 2h; they are requests, responses and frames
#   scripts/fuzz.sh FILE FUZZER           checks one saved input again
#
# Each fuzzer keeps its corpus in target/fuzzers/FUZZER, and continues from it. The first input that violates a property is saved
# there too, and ends the run.
set -euo pipefail

die() {
  printf 'scripts/fuzz.sh: %s\n' "$*" >&2
  exit 2
}

declare -rA seconds=([s]=1 [m]=60 [h]=3600)
if [[ ${1:-} =~ ^([1-9][0-9]*)([smh])$ ]]; then
  # Short inputs are enough, because they can repeat a part of themselves. Those that do so are slow, and get fewer mutations.
  arguments=("-max_total_time=$((BASH_REMATCH[1] * ${seconds[${BASH_REMATCH[2]}]}))" -max_len=512 -entropic_scale_per_exec_time=1
    -dict=dictionary -verbosity=0 -print_funcs=0 -print_final_stats=1 corpus)
elif [[ $# -eq 2 && -f $1 ]]; then
  arguments=("$(realpath "$1")")
else
  die "give a duration such as 90s, 15m or 2h, or a saved input and its fuzzer"
fi
shift
readonly fuzzers=(requests responses frames)
[[ $# -gt 0 ]] || set -- "${fuzzers[@]}"
for fuzzer; do
  [[ " ${fuzzers[*]} " == *" $fuzzer "* ]] || die "there is no fuzzer $fuzzer, only: ${fuzzers[*]}"
done
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# LLVM reports branches and comparisons to libFuzzer. With --target, cargo does not apply these flags to build scripts.
flags=(-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-{level=3,inline-8bit-counters,pc-table,trace-compares})
host=$(rustc --print host-tuple)
RUSTFLAGS="${flags[*]} ${RUSTFLAGS:-}" cargo build --locked --profile fuzz --target "$host" --package fuzz \
  --features program,libfuzzer-sys/link_libfuzzer
target=$(realpath "${CARGO_TARGET_DIR:-target}")

for fuzzer; do
  echo "== $fuzzer"
  mkdir -p "$target/fuzzers/$fuzzer"
  cd "$target/fuzzers/$fuzzer"
  # No input needs a second, so one that takes a minute has found an endless loop.
  FUZZER=$fuzzer "$target/$host/fuzz/fuzz" -timeout=60 "-artifact_prefix=$PWD/" "${arguments[@]}"
done
echo "no property was violated"
