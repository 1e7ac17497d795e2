#!/usr/bin/env bash
# Builds the tests, runs them in parallel, and ends with one line: "N passed, N failed, N skipped". A test is skipped if it
# could not show its claim on this machine (tests/support/src/skip.rs).
#
#   scripts/test.sh [--profile NAME] ARGUMENT…      a profile of .config/nextest.toml; arguments for `cargo nextest run`
#   scripts/test.sh --part main|slow                one of the two parts of the default profile
#
# Variables: ETCD=etcd-3.6, KUBERNETES=kubernetes-newest and POSTGRES=postgres-17 choose other tools of scripts/tools.sh.
# The exit code is 0 only if there were tests and all passed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# PGHOST and its kin may name a database that no test must touch.
unset "${!PG@}"

profile=default
if [[ ${1:-} == --profile ]]; then
  profile=$2
  shift 2
fi

# The main part must build and pass in 15 minutes on two cores with empty caches. It has these programs and the unit tests of the
# libraries, without the tests that take the most processor time. The slow part is all the rest, so no test is in neither.
readonly main_programs=(core seeds proof cli http file etcd lease postgres stores kubernetes faults leader_port once work)
readonly slow_tests='binary(seeds) & test(/^controls::|^profiles::the_same_seed_/)
  | binary(postgres) & test(/^failovers::/)
  | binary(kubernetes) & test(/^charts::|^chart_rendering::|^policy::|^manifests::|^api_server_faults::/) - test(/^charts::helm_installs_/)
  | binary(faults) & test(/^succession::|^stalled_disk::|^mixed::/)
  | binary(leader_port) & test(/^released::|^clients::/)'
part=
if [[ ${1:-} == --part ]]; then
  part=$2
  main="(kind(lib)$(printf ' | binary(=%s)' "${main_programs[@]}")) - ($slow_tests)"
  case $part in
    main) set -- --lib "${main_programs[@]/#/--test=}" -E "$main" ;;
    slow) set -- -E "not ($main)" ;;
    *) echo "scripts/test.sh: --part is main or slow, not $part" >&2 && exit 2 ;;
  esac
fi

# runs PROGRAM ARGUMENT…: whether these arguments run the tests in tests/PROGRAM…. They do, unless they select only
# other tests.
runs() {
  local program=$1 told=no
  shift
  while [[ $# -gt 0 && $1 != -- ]]; do
    case $1 in
      "--test=$program"* | --tests | --all-targets) return 0 ;;
      --test)
        [[ ${2:-} != "$program"* ]] || return 0
        told=yes
        ;;
      --test=* | --lib | --bin | --bin=* | --bins | --example | --example=* | --examples) told=yes ;;
    esac
    shift
  done
  [[ $told == no ]]
}

# The tools that only some tests need. If one of them cannot be had, those tests fail and say so, and the others run.
readonly kubernetes=${KUBERNETES:-kubernetes}
# A version that was asked for must be there: otherwise the tests would pass with the machine's.
postgres=${POSTGRES:-postgres}
if [[ $postgres == postgres ]]; then postgres='postgres?'; fi
tools=("${ETCD:-etcd}")
servers=no
if runs kubernetes "$@" || runs lease "$@" || runs conformance "$@"; then
  servers=yes
  tools+=("$kubernetes?" 'helm?')
fi
# `--lib` also selects the library tests of tests/support, which need these tools.
if runs faults "$@" || runs conformance "$@" || [[ " $* " == *" --lib "* ]]; then tools+=('faults?'); fi
if [[ $profile != check ]] && runs faults "$@"; then tools+=("$kubernetes?" "$postgres"); fi
if [[ $profile == soak ]] && runs faults "$@"; then tools+=('released?'); fi
if [[ $part != main ]] && runs leader_port "$@"; then tools+=('released?'); fi
if [[ $profile == soak ]] && runs node "$@"; then tools+=('lint?'); fi
if runs manifests "$@"; then tools+=('kubectl?'); fi
if [[ $profile == release ]]; then tools+=('helm?' 'faults?' 'wheel?' 'npm?' 'crane?'); fi
if runs peers "$@"; then tools+=('peers?' 'faults?'); fi
if runs postgres "$@" || runs peers "$@" || runs conformance "$@" || runs once "$@" || runs work "$@"; then tools+=("$postgres"); fi
if runs stores "$@"; then tools+=("$kubernetes?" "$postgres"); fi
if runs leader_port "$@"; then tools+=('clients?' "$postgres"); fi
if runs clients "$@"; then tools+=('npm?' 'recipes?' 'released?' 'redis-server?'); fi
if runs once "$@"; then tools+=("$kubernetes?"); fi
if runs postgres "$@" || runs stores "$@"; then tools+=('pgbouncer?'); fi
nodes=no
if [[ $profile == default || $profile == soak ]] && runs node "$@"; then
  nodes=yes
  tools+=("$kubernetes?" 'helm?' "${kubernetes/kubernetes/cluster}?" 'faults?' 'released?' "$postgres")
fi
node_profile=node
if [[ $profile == soak ]]; then
  node_profile=node-soak
  export BELLWETHER_CLUSTER_IPV6=1
fi
readonly tools servers nodes node_profile
with_tools() { scripts/tools.sh with protoc nextest "${tools[@]}" -- "$@"; }

work=$(mktemp -d)
readonly work
export SKIPPED_TESTS=$work/skipped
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
readonly programs=${CARGO_TARGET_DIR:-target}/debug/examples
code=0

# nextest PROFILE ARGUMENT…: runs tests. The array `beside` has a command that starts servers and then runs the tests.
beside=()
nextest() {
  local profile=$1
  shift
  with_tools "${beside[@]}" cargo nextest run "${of_all[@]}" --profile "$profile" --no-tests pass "$@" 2>&1
}

# The scenarios on two real Kubernetes nodes. They mostly wait, so they run beside the other tests.
# shellcheck disable=SC2329 # in_background calls it
nodes() {
  local why
  # Without arguments it says whether this machine can run a cluster.
  if ! why=$(with_tools "$programs/cluster" 2>&1); then
    why=${why#*Error: }
    why="no real nodes: ${why%%$'\n'*}" awk '{ print $NF "\t" ENVIRON["why"] }' "$work/scenarios" >"$work/not-started"
    return
  fi
  # The bounds of `make soak` are those of the shipped program. A debug build can take 50 ms more for a handover.
  if [[ $profile == soak && -z ${BELLWETHER_IMAGE:-} ]]; then
    BELLWETHER_IMAGE=$(scripts/tools.sh with protoc -- scripts/image-stages.sh)
    export BELLWETHER_IMAGE
  fi
  # The nodes' files are in the folder that this script removes, also when it is interrupted.
  beside=(env TMPDIR="$work" "$programs/cluster" "$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)")
  nextest "$node_profile" "$@"
}

# selects_nodes ARGUMENT…: whether the arguments select such a scenario, and lists them in a file. If an argument is for `run`
# only, all scenarios count as one.
selects_nodes() {
  scripts/tools.sh with nextest -- cargo nextest list "${of_all[@]}" --profile "$node_profile" --message-format oneline "$@" \
    >"$work/scenarios" 2>/dev/null || echo tests/node >"$work/scenarios"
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
if [[ $nodes == yes ]] && selects_nodes "$@"; then
  in_background nodes "$@" >"$work/nodes.log" 2>&1
  # Some tests of `make soak` compare durations with bounds, which they would miss next to a cluster.
  if [[ $profile == soak ]]; then wait_for_job || code=$?; fi
fi
# All tests share one API server.
if [[ $servers == yes ]]; then beside=("$programs/shared_servers"); fi
nextest "$profile" "$@" | tee "$work/log" || code=${PIPESTATUS[0]}
if [[ -n $job ]]; then wait_for_job || code=$?; fi
if [[ -f $work/nodes.log ]]; then cat "$work/nodes.log"; fi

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
echo "$passed passed, $failed failed, $skipped skipped"
exit "$code"
