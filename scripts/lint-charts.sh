#!/usr/bin/env bash
# Checks what goes to a cluster: charts, manifests, rules, dashboard, Dockerfile. scripts/lint.sh calls it. By hand:
#
#   scripts/tools.sh with helm kubectl lint -- scripts/lint-charts.sh [--self-test | --write]
#
# --self-test gives each check a bad input, and fails unless the check finds it. --write updates the generated files.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if [[ $* == --self-test ]]; then exec lint-python scripts/lint_charts_self_test.py; fi
exec lint-python scripts/lint_charts.py "$@"
