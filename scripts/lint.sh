#!/usr/bin/env bash
# All checks that do not run Bellwether. `make lint` calls this script and puts the tools on the PATH. Every check runs,
# even after a failure; the exit code is 1 if any failed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d) texts=
# Ctrl-C does not reach the background jobs of a script.
trap 'if [[ -n $texts ]]; then kill "$texts" 2>/dev/null || true; fi; rm -rf "$work"' EXIT

check() {
  local name=$1
  shift
  printf '== %s\n' "$name"
  "$@" || printf '%s\n' "$name" >>"$work/failed"
}

scripts=()
while IFS= read -r file; do
  if [[ -f $file && $(head -n 1 "$file") == '#!'*sh ]]; then scripts+=("$file"); fi
done < <(git ls-files --cached --others --exclude-standard -- scripts packaging .ci)

check_rust() {
  check "formatting" cargo fmt --all --check
  check "clippy, with the switches tests use" \
    cargo clippy --workspace --all-targets --locked --features sabotage,fuzz/program --quiet -- -D warnings
  # CONTRIBUTING.md allows `cargo test` without that feature, so the code must compile without it, too.
  check "clippy, without those switches" cargo clippy --workspace --all-targets --locked --quiet -- -D warnings
  check "no circle of imports" scripts/check_imports.py
  check "planted circles are found" scripts/check_imports.py --self-test
  check "the parts of the lock in etcd" scripts/check_etcd_lock.py
  # Advisories come from a database on the network, so lint does not check them: `make advisories` does.
  check "licences, sources and banned crates" cargo-deny --log-level warn --locked check bans licenses sources
  # nextest does not run the examples in comments.
  check "the example on the election's first page" cargo test --doc --package bellwether-election --locked --quiet
}

check_texts() {
  check "shell scripts" shellcheck --severity=style "${scripts[@]}" examples/fencing/s3.sh
  check "Python" ruff check --no-cache scripts/*.py tests/leader_port/slow/*/*.py tests/peers/singletons/*.py
  check "types of Python" lint-python -m mypy --cache-dir "$work/mypy" --disallow-untyped-defs --ignore-missing-imports \
    --no-error-summary scripts/*.py
  check "Python package, examples and recipes" scripts/lint-clients.sh python
  check "Node.js package, examples and recipes" scripts/lint-clients.sh node
  check "Go package, examples and recipes" scripts/lint-clients.sh go
  check "JVM library, examples and recipe" scripts/lint-clients.sh java
  check "versions of the packages" scripts/lint-clients.sh versions
  check "YAML" yamllint --strict .
  check "charts, manifests, rules, dashboard, Dockerfile" scripts/lint-charts.sh
  check "their checks bite" scripts/lint-charts.sh --self-test
  check "each flag and reason is in the test of agreement" lint-python scripts/check_agreement.py
  check "workflows" actionlint
  check "links and anchors" scripts/check-links.sh
  check "spelling" typos --quiet
}

# Both groups take minutes, and neither keeps two cores busy, so they run in parallel.
check_texts >"$work/texts" 2>&1 &
texts=$!
check_rust
wait "$texts"
texts=
cat "$work/texts"

echo
if [[ -s $work/failed ]]; then
  sed 's/^/lint failed: /' "$work/failed"
  exit 1
fi
echo "lint passed"
