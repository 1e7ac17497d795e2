#!/usr/bin/env bash
# Builds the tests, runs them in parallel, and ends with one line: "N passed, N failed, N skipped". A test is skipped if it
# could not show its claim on this machine (tests/harness/support/src/skip.rs).
#
#   scripts/test.sh [--part PART] [--list] ARGUMENT…
#
# PART is check, main, slow, soak or release: see tests/programs.txt. Without it, the arguments select from main and slow. They are
# those of `cargo nextest list`. With --list, the script only builds and names the tests.
#
# Variables: ETCD=etcd-3.6, KUBERNETES=kubernetes-newest and POSTGRES=postgres-17 choose other tools of scripts/tools.sh.
# RUN has options that only `cargo nextest run` takes, such as `--stress-count 20`.
# ALLOWED_SKIPS names a file with the only reasons for which a test may be skipped.
# The time of each test is written to target/junit/PART.xml.
# The exit code is 0 only if there were tests and all passed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# PGHOST and its kin may name a database that no test must touch.
unset "${!PG@}"

part=any
if [[ ${1:-} == --part ]]; then
  part=${2:?--part needs a name}
  shift 2
fi
lists=no
if [[ ${1:-} == --list ]]; then
  lists=yes
  shift
fi
if [[ ! $part =~ ^(check|main|slow|any|soak|release)$ ]]; then
  echo "scripts/test.sh: --part is check, main, slow, soak or release, not $part" >&2
  exit 2
fi
if [[ -n ${BELLWETHER_BIN:-} ]]; then echo "BELLWETHER_BIN is set, so the tests run $BELLWETHER_BIN" >&2; fi
readonly selections=$#
targets=$(scripts/test_table.py targets "$part")
# shellcheck disable=SC2086 # one argument for each line
set -- $targets "$@"
read -ra run_options <<<"${RUN:-}"

# The profiles of .config/nextest.toml say how the tests run.
profile=default node_profile=node
if [[ $part == soak ]]; then
  profile=soak node_profile=node-soak
  export BELLWETHER_CLUSTER_IPV6=1
  # A long test of the core is marked as ignored, so that a plain `cargo test` leaves it out.
  set -- --run-ignored all "$@"
fi
readonly profile node_profile

# The tools that the chosen tests need, one per line.
needed=
needs() { grep -qxF "$1" <<<"$needed"; }

# with_tools COMMAND…: if a tool with `?` cannot be had, the tests that need it say so, and the others run.
with_tools() {
  local tool tools=("${ETCD:-etcd}") kubernetes=${KUBERNETES:-kubernetes}
  for tool in $needed; do
    case $tool in
      shared-server | rust-example) ;;
      kubernetes | cluster) tools+=("${kubernetes/kubernetes/$tool}?") ;;
      # A version that was asked for must be there: otherwise the tests would pass with the machine's.
      postgres) if [[ ${POSTGRES:-postgres} == postgres ]]; then tools+=('postgres?'); else tools+=("$POSTGRES"); fi ;;
      *) tools+=("$tool?") ;;
    esac
  done
  scripts/tools.sh with protoc nextest "${tools[@]}" -- "$@"
}

work=$(mktemp -d)
readonly work
export SKIPPED_TESTS=$work/skipped POSTGRES_TEMPLATE=$work/postgres
touch "$SKIPPED_TESTS"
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

# The sabotage feature lets tests turn one protection off, to show that they then fail (crates/types/src/protections.rs).
readonly of_all=(--workspace --locked --features sabotage)
readonly target=${CARGO_TARGET_DIR:-target}
readonly helpers=$target/debug/examples
code=0

# The part is each profile's default filter, so that a filter among the arguments selects within it.
filter=$(scripts/test_table.py filter "$part")
cat >"$work/part.toml" <<SETTINGS
[profile.$profile]
default-filter = '($filter) - binary(=node)'
junit.path = '$work/$part.xml'
[profile.$node_profile]
default-filter = '($filter) & binary(=node)'
junit.path = '$work/$part-nodes.xml'
SETTINGS
readonly of_part=("${of_all[@]}" --tool-config-file "part:$work/part.toml")

# list PROFILE ARGUMENT…: builds the tests, and names those that the arguments choose.
list() { scripts/tools.sh with protoc nextest -- cargo nextest list "${of_part[@]}" --message-format oneline --profile "$@"; }

# nextest PROFILE ARGUMENT…: runs tests. The array `beside` has a command that starts servers and then runs the tests.
beside=()
nextest() { with_tools "${beside[@]}" cargo nextest run "${of_part[@]}" --cargo-quiet "${run_options[@]}" --profile "$@" 2>&1; }

# The scenarios on two real Kubernetes nodes. They have the machine to themselves: on a busy one, a kubelet can take
# minutes to start a pod.
# shellcheck disable=SC2329 # in_background calls it
nodes() {
  local why
  # Without arguments it says whether this machine can run a cluster.
  if ! why=$(with_tools "$helpers/cluster" 2>&1); then
    why=${why#*Error: }
    why="no real nodes: ${why%%$'\n'*}" awk '{ print $0 "\t" ENVIRON["why"] }' "$work/scenarios" >>"$SKIPPED_TESTS"
    return
  fi
  # The bounds of `make soak` are those of the shipped program. A debug build can take 50 ms more for a handover.
  if [[ $part == soak && -z ${BELLWETHER_IMAGE:-} ]]; then
    BELLWETHER_IMAGE=$(scripts/tools.sh with protoc auditable -- scripts/image-files.sh)
    export BELLWETHER_IMAGE
  fi
  # The nodes' files are in the folder that this script removes, also when it is interrupted.
  beside=(env TMPDIR="$work" "$helpers/cluster" "$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)")
  nextest "$node_profile" "$@"
}

# The tools of a whole part are fetched while its tests are compiled.
if [[ $selections -eq 0 && $lists == no ]]; then
  needed=$(scripts/test_table.py tools "$part")
  in_background with_tools true
fi
list "$profile" "$@" >"$work/tests" || {
  code=$?
  # The exit code of wrong usage.
  if [[ $code -eq 2 ]]; then echo "The arguments only choose tests. Other options of nextest go into RUN, as in RUN=--no-capture." >&2; fi
  exit "$code"
}
list "$node_profile" --cargo-quiet "$@" >"$work/scenarios"
if [[ $lists == yes ]]; then
  cat "$work"/{tests,scenarios}
  exit
fi
if [[ ! -s $work/tests && ! -s $work/scenarios ]]; then
  echo "No test matches. The tests in modules named soak run only with: make soak ONLY=NAME" >&2
  exit 1
fi
if [[ $selections -eq 0 ]]; then
  cat "$work"/{tests,scenarios} | scripts/test_table.py verify "$part"
  wait_for_job
fi
needed=$(cat "$work"/{tests,scenarios} | scripts/test_table.py tools)
examples=()
if needs shared-server; then examples+=(--example shared_servers); fi
if needs rust-example; then examples+=(--example leader); fi
if needs cluster; then examples+=(--example cluster); fi
if [[ ${#examples[@]} -gt 0 ]]; then with_tools cargo build --quiet "${of_all[@]}" "${examples[@]}"; fi

# All tests share one API server.
if needs shared-server; then beside=("$helpers/shared_servers"); fi
if [[ -s $work/tests ]]; then nextest "$profile" "$@" || code=$?; fi
if [[ -s $work/scenarios ]]; then
  echo 'The scenarios on real nodes run now. Their output follows when all have ended.'
  in_background nodes "$@" >"$work/nodes.log" 2>&1
  wait_for_job || code=$?
  cat "$work/nodes.log"
fi

if [[ $code -ne 0 ]]; then echo "cargo nextest ended with exit code $code"; fi
shopt -s nullglob
reports=("$work"/*.xml)
for report in "${reports[@]}"; do install -D -m 644 -t "$target/junit" "$report"; done
scripts/test_report.py "$SKIPPED_TESTS" "${reports[@]}"
exit "$code"
