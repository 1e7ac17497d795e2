#!/usr/bin/env bash
# Checks the alert rules and runs their tests with promtool.
#
#   scripts/check-rules.sh               check the rules and run their tests
#   scripts/check-rules.sh --self-test   break one alert at a time, and check that its tests fail
#
# The self-test breaks an alert in four ways: it never fires; it does not wait (its `for:` is removed); it waits for 55
# minutes; it treats all elections of a namespace as one.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly rules=charts/bellwether/rules/bellwether.yaml
readonly tests=charts/bellwether/rules/tests

die() {
  printf 'scripts/check-rules.sh: %s\n' "$*" >&2
  exit 1
}

# Prints promtool's output only when it fails.
check_rules() {
  local said
  said=$(promtool check rules "$rules" 2>&1) || die "$said"
  said=$(promtool test rules "$tests"/*.yaml 2>&1) || die "$said"
}

# alerts FILE: the names of all alerts in it.
alerts() { sed -n 's/^      - alert: //p' "$1"; }

# spoil HOW ALERT: the rules from stdin, with that alert broken in that way.
spoil() {
  awk -v how="$1" -v alert="$2" '
    /^      - (alert|record): / { inside = ($3 == alert) }
    inside && how == "never" && /^        expr: \|/ { print "        expr: vector(0) > 1"; skipping = 1; next }
    skipping && /^          / { next }
    { skipping = 0 }
    inside && how == "hasty" && /^        for: / { next }
    inside && how == "patient" && /^        for: / { sub(/[0-9]+m/, "55m") }
    inside && how == "blind" { gsub(/\(namespace, election/, "(namespace") }
    { print }
  '
}

self_test() {
  local how alert own tried=0 missed=()
  # The tests name the rules by a relative path.
  cp -R "$tests" "$folder/tests"
  for alert in $(alerts "$rules"); do
    # Only the test files that name the alert run: they must find the fault without the others.
    mapfile -t own < <(grep -l "$alert" "$folder"/tests/*.yaml)
    [[ ${#own[@]} -gt 0 ]] || die "$alert: no test names it"
    for how in never hasty patient blind; do
      spoil "$how" "$alert" <"$rules" >"$folder/${rules##*/}"
      if cmp -s "$rules" "$folder/${rules##*/}"; then continue; fi
      tried=$((tried + 1))
      promtool check rules "$folder/${rules##*/}" >/dev/null 2>&1 || die "$alert, $how: promtool cannot read it"
      if promtool test rules "${own[@]}" >/dev/null 2>&1; then missed+=("$alert, $how"); fi
    done
  done
  [[ $tried -ge $(alerts "$rules" | wc -l) ]] || die "the self-test spoiled only $tried rules"
  if [[ ${#missed[@]} -gt 0 ]]; then
    printf 'the tests do not miss: %s\n' "${missed[@]}" >&2
    exit 1
  fi
  printf '%d spoiled rules, all found\n' "$tried"
}

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
case ${1:-} in
  '') check_rules ;;
  --self-test) self_test ;;
  *) die "usage: scripts/check-rules.sh [--self-test]" ;;
esac
