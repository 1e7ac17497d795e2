#!/usr/bin/env bash
# `make soak`: repeats the tests that find more the longer they run, with many trials and new seeds. No round starts
# after DURATION (90s, 10m, 2h). The first failure ends the run; the seeds are in the output.
#
#   scripts/soak.sh DURATION ARGUMENT…      arguments for scripts/test.sh
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# seconds_of DURATION
seconds_of() {
  case $1 in
    *[!0-9smh]* | '' | [smh]* | *[smh]?*) ;;
    *s) echo "${1%s}" && return ;;
    *m) echo $((${1%m} * 60)) && return ;;
    *h) echo $((${1%h} * 3600)) && return ;;
  esac
  echo "DURATION=$1 is not a duration: write 90s, 10m or 2h" >&2
  return 1
}

duration=$(seconds_of "${1:-}")
shift
round=0
while [[ $round -eq 0 || $SECONDS -lt $duration ]]; do
  echo "== round $((round + 1)), after $SECONDS s of $duration"
  BELLWETHER_SOAK=$round scripts/test.sh --part soak "$@"
  round=$((round + 1))
done
echo "$round rounds without a failure"
