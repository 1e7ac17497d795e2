#!/usr/bin/env bash
# Builds the tests, runs them in parallel, and ends with one line: "N passed, N failed, N skipped". A test is skipped if it
# could not show its claim on this machine (tests/support/src/skip.rs).
#
#   scripts/test.sh [--part PART] [--list] ARGUMENT…
#
# PART is quick, main, slow, soak or release: see tests/programs.txt. Without it, the arguments select from main and slow. They are
# for `cargo nextest run`. With --list, the script only builds and names the tests.
#
# Variables: ETCD=etcd-3.6, KUBERNETES=kubernetes-newest and POSTGRES=postgres-17 choose other tools of scripts/tools.sh.
# ALLOWED_SKIPS names a file with the only reasons for which a test may be skipped.
# The exit code is 0 only if there were tests and all passed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# PGHOST and its kin may name a database that no test must touch.
unset "${!PG@}"

part=any
if [[ ${1:-} == --part ]]; then
  part=$2
  shift 2
fi
lists=no
if [[ ${1:-} == --list ]]; then
  lists=yes
  shift
fi
# A part needs the tools of the parts before it.
declare -rA order=([quick]=0 [main]=1 [slow]=2 [any]=2 [release]=2 [soak]=3)
[[ -v order[$part] ]] || { echo "scripts/test.sh: --part is quick, main, slow, soak or release, not $part" >&2 && exit 2; }

# The rows of the table, without comments.
rows() { grep -Ev '^(#|$)' tests/programs.txt; }

# programs COLUMN VALUE: nextest's filter for the programs with this word in the column `part`, `check` or `tools`.
programs() {
  local name
  local -A row
  printf '(none()'
  while read -r name 'row[part]' 'row[check]' 'row[tools]'; do
    [[ " ${row[$1]} " == *" $2 "* ]] || continue
    if [[ $name == lib:* ]]; then printf ' | kind(lib) & package(%s)' "${name#lib:}"; else printf ' | kind(test) & binary(=%s)' "$name"; fi
  done < <(rows)
  printf ')'
}

quick='test(/(^|::)quick::/)' slow='test(/(^|::)slow::/)' soak='test(/(^|::)soak::/)' trials='test(/(^|::)trials::/)'

main="($(programs part main) - $slow - $soak)"
release="($(programs part release) - $slow - $soak)"
case $part in
  quick) filter="$main & ($(programs check all) | $(programs check quick) & $quick)" ;;
  main) filter=$main ;;
  # All the rest, so no test is in no part.
  slow) filter="all() - $main - $release - $soak" ;;
  any) filter="all() - $release - $soak" ;;
  soak) filter="$soak | $trials" ;;
  release) filter=$release ;;
esac

# These parts name their programs, so that cargo builds no others.
targets=()
while read -r name its_part check _; do
  if [[ $part == quick && $check != - || $part != slow && $part == "$its_part" ]]; then
    if [[ $name != lib:* ]]; then targets+=("--test=$name"); elif [[ ${targets[*]} != *--lib* ]]; then targets+=(--lib); fi
  fi
done < <(rows)
set -- "${targets[@]}" "$@"

# builds PROGRAM ARGUMENT…: whether cargo builds this program with these arguments. It does, unless they name only others.
builds() {
  local wanted=--test=$1 argument told=no
  if [[ $1 == lib:* ]]; then wanted=--lib; fi
  shift
  while [[ $# -gt 0 && $1 != -- ]]; do
    argument=$1
    if [[ $1 == --test ]]; then argument+="=${2:-}"; fi
    case $argument in
      "$wanted" | --tests | --all-targets) return 0 ;;
      --test=* | --lib | --bin | --bin=* | --bins | --example | --example=* | --examples) told=yes ;;
    esac
    shift
  done
  [[ $told == no ]]
}

declare -A needed=()
while read -r name its_part _ its_tools; do
  if [[ $its_part == release && $part != release ]] || ! builds "$name" "$@"; then continue; fi
  for tool in $its_tools; do
    if [[ $tool != *:* || ${order[$part]} -ge ${order[${tool%:*}]} ]]; then needed[${tool#*:}]=yes; fi
  done
done < <(rows)
readonly servers=${needed[shared-server]:-no} nodes=${needed[cluster]:-no} kubernetes=${KUBERNETES:-kubernetes}

# If a tool with `?` cannot be had, the tests that need it say so, and the others run.
tools=("${ETCD:-etcd}")
for tool in $(printf '%s\n' "${!needed[@]}" | sort); do
  case $tool in
    shared-server) ;;
    kubernetes | cluster) tools+=("${kubernetes/kubernetes/$tool}?") ;;
    # A version that was asked for must be there: otherwise the tests would pass with the machine's.
    postgres) if [[ ${POSTGRES:-postgres} == postgres ]]; then tools+=('postgres?'); else tools+=("$POSTGRES"); fi ;;
    *) tools+=("$tool?") ;;
  esac
done
# The profiles of .config/nextest.toml say how the tests run.
profile=default node_profile=node
if [[ $part == soak ]]; then
  profile=soak node_profile=node-soak
  export BELLWETHER_CLUSTER_IPV6=1
  # A long test of the core is marked as ignored, so that a plain `cargo test` leaves it out.
  set -- --run-ignored all "$@"
fi
readonly tools profile node_profile
with_tools() { scripts/tools.sh with protoc nextest "${tools[@]}" -- "$@"; }

work=$(mktemp -d)
readonly work
export SKIPPED_TESTS=$work/skipped POSTGRES_TEMPLATE=$work/postgres
touch "$SKIPPED_TESTS" "$work/not-started"
# The background job, while there is one. It has its own process group, so that all its processes end with this script.
job=
# Those of the nodes may write for another moment.
trap 'if [[ -n $job ]]; then kill -- "-$job" 2>/dev/null || true; fi; rm -rf "$work" 2>/dev/null || { sleep 2; rm -rf "$work"; }' EXIT
in_background() {
  set -m
  "$@" &
  job=$!
  set +m
}
wait_for_job() {
  local code=0
  wait "$job" || code=$?
  job=
  return "$code"
}
if [[ -t 1 ]]; then export CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-always}; fi

# The sabotage feature lets tests turn one protection off, to show that they then fail (core/src/protections.rs).
readonly of_all=(--workspace --locked --features sabotage)
readonly helpers=${CARGO_TARGET_DIR:-target}/debug/examples
code=0

# The part is each profile's default filter, so that a filter among the arguments selects within it.
on_nodes=$(programs tools cluster)
printf "profile.%s.default-filter = '(%s) %s %s'\n" "$profile" "$filter" - "$on_nodes" "$node_profile" "$filter" '&' "$on_nodes" \
  >"$work/part.toml"
readonly of_part=("${of_all[@]}" --tool-config-file "part:$work/part.toml")

# list PROFILE ARGUMENT…
list() { scripts/tools.sh with protoc nextest -- cargo nextest list "${of_part[@]}" --message-format oneline --profile "$@"; }
if [[ $lists == yes ]]; then
  list "$profile" "$@"
  list "$node_profile" "$@"
  exit
fi

# nextest PROFILE ARGUMENT…: runs tests. The array `beside` has a command that starts servers and then runs the tests.
beside=()
nextest() {
  local its_profile=$1
  shift
  with_tools "${beside[@]}" cargo nextest run "${of_part[@]}" --profile "$its_profile" --no-tests pass "$@" 2>&1
}

# The scenarios on two real Kubernetes nodes. They have the machine to themselves: on a busy one, a kubelet can take
# minutes to start a pod.
# shellcheck disable=SC2329 # in_background calls it
nodes() {
  local why
  # Without arguments it says whether this machine can run a cluster.
  if ! why=$(with_tools "$helpers/cluster" 2>&1); then
    why=${why#*Error: }
    why="no real nodes: ${why%%$'\n'*}" awk '{ print $NF "\t" ENVIRON["why"] }' "$work/scenarios" >"$work/not-started"
    return
  fi
  # The bounds of `make soak` are those of the shipped program. A debug build can take 50 ms more for a handover.
  if [[ $part == soak && -z ${BELLWETHER_IMAGE:-} ]]; then
    BELLWETHER_IMAGE=$(scripts/tools.sh with protoc -- scripts/image-files.sh)
    export BELLWETHER_IMAGE
  fi
  # The nodes' files are in the folder that this script removes, also when it is interrupted.
  beside=(env TMPDIR="$work" "$helpers/cluster" "$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)")
  nextest "$node_profile" "$@"
}

# selects_nodes ARGUMENT…: whether the arguments select such a scenario, and lists them in a file. If an argument is for `run`
# only, all scenarios count as one.
selects_nodes() {
  list "$node_profile" "$@" >"$work/scenarios" 2>/dev/null || echo tests/node >"$work/scenarios"
  [[ -s $work/scenarios ]]
}

# Tools are fetched while the tests are compiled.
in_background with_tools true
scripts/tools.sh with protoc nextest -- cargo nextest run "${of_all[@]}" --no-run "$@"
examples=()
if [[ $servers == yes ]]; then examples+=(--example shared_servers); fi
if [[ $nodes == yes ]]; then examples+=(--example cluster); fi
if [[ ${#examples[@]} -gt 0 ]]; then scripts/tools.sh with protoc -- cargo build --quiet "${of_all[@]}" "${examples[@]}"; fi
wait_for_job

# nextest shows no progress bar in a pipe, and a person would see nothing for minutes.
if [[ -t 1 ]]; then export NEXTEST_STATUS_LEVEL=${NEXTEST_STATUS_LEVEL:-pass}; fi
# All tests share one API server.
if [[ $servers == yes ]]; then beside=("$helpers/shared_servers"); fi
nextest "$profile" "$@" | tee "$work/log" || code=${PIPESTATUS[0]}
if [[ $nodes == yes ]] && selects_nodes "$@"; then
  echo 'The scenarios on real nodes run now. Their output follows when all have ended.'
  in_background nodes "$@" >"$work/nodes.log" 2>&1
  wait_for_job || code=$?
  cat "$work/nodes.log"
fi

# Each run ends with: "Summary [ 12.3s] 20 tests run: 18 passed (1 slow), 1 failed, 1 timed out, 3 skipped".
read -r passed failed < <(cat "$work"/*log | sed 's/\x1b\[[0-9;]*m//g' | awk '
  /^ *Summary \[/ {
    for (i = 2; i <= NF; i++) {
      if ($i ~ /^passed/) passed += $(i - 1)
      if ($i ~ /^failed/ || $i ~ /^timed/) failed += $(i - 1)
    }
  }
  END { print passed + 0, failed + 0 }')
# nextest counts a test that has skipped itself as passed.
passed=$((passed - $(wc -l <"$SKIPPED_TESTS")))
skipped=$(cat "$SKIPPED_TESTS" "$work/not-started" | wc -l)
echo
awk -F '\t' '{ tests[$2] = tests[$2] "\n    " $1 } END { for (why in tests) print "skipped: " why tests[why] }' \
  "$SKIPPED_TESTS" "$work/not-started"
if [[ $code -ne 0 && $failed -eq 0 ]]; then
  echo "cargo nextest ended with exit code $code"
elif [[ $passed -eq 0 && $failed -eq 0 ]]; then
  echo "no test has shown anything"
  code=1
fi
if [[ -n ${ALLOWED_SKIPS:-} ]] && ! awk -F '\t' -v list="$ALLOWED_SKIPS" '
  FILENAME == list && !ENVIRON["GITHUB_ACTIONS"] { sub(/^outside of GitHub: /, "") }
  FILENAME == list { if (!/^(#|$)/) allowed[$0]; next }
  { for (start in allowed) if (index($2, start) == 1) next }
  { print "must not be skipped, because " list " lacks this reason: " $1 ": " $2; found = 1 }
  END { exit found }' "$ALLOWED_SKIPS" "$SKIPPED_TESTS" "$work/not-started"; then
  code=1
fi
echo "$passed passed, $failed failed, $skipped skipped"
exit "$code"
