#!/usr/bin/env bash
# Checks the packages in clients/, and the programs in their languages: tests, examples and recipes. `make lint` runs all
# checks. It writes nothing into the checkout.
#
#   scripts/tools.sh with lint node-tools recipes jvm -- scripts/lint-clients.sh python|node|go|java|versions
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Each checker runs, even after another one has failed.
code=0
try() { "$@" || code=1; }

# files PATTERN…: one per line, also those that are not committed yet.
files() {
  local file
  git ls-files --cached --others --exclude-standard -- "$@" | while read -r file; do
    if [[ -f $file ]]; then printf '%s\n' "$file"; fi
  done
}

# ruff_checks ARGUMENT…
ruff_checks() {
  try ruff check --quiet --no-cache "$@"
  try ruff format --quiet --no-cache --diff "$@"
}

check_python() {
  local settings=clients/python/pyproject.toml sources recipe
  # Two runs, because ruff sorts the package's import as local in its tests, and as that of a library elsewhere.
  ruff_checks clients/python
  mapfile -t sources < <(files {examples,tests/clients,tests/locks}/'*.py')
  ruff_checks --config "$settings" "${sources[@]}"
  export MYPYPATH=clients/python
  local mypy=(lint-python -m mypy --config-file "$settings" --strict --cache-dir "$work/mypy" --no-error-summary
    --python-executable "$(type -P recipes-python)")
  mapfile -t sources < <(files {clients,examples,tests/clients,tests/locks}/'*.py' ':!examples/recipes')
  try "${mypy[@]}" "${sources[@]}"
  # One run each, because their files have the same names. Celery and APScheduler have no types.
  for recipe in examples/recipes/*/requirements.txt; do
    try "${mypy[@]}" --disable-error-code import-untyped --allow-subclassing-any --allow-untyped-decorators "${recipe%/*}"
  done
}

check_node() {
  local programs
  mapfile -t programs < <(files 'examples/*.mjs')
  # A copy, because imports are looked up in a node_modules above each file.
  files clients/node 'examples/*.mjs' 'examples/*.json' 'tests/clients/*js' | xargs cp --parents --target-directory "$work"
  cd "$work"
  mkdir node_modules
  ln -s "$BELLWETHER_NODE_TOOLS"/* "$BELLWETHER_RECIPES_NODE"/* node_modules/
  ln -s ../clients/node node_modules/bellwether-client
  PATH=$BELLWETHER_NODE_TOOLS/.bin:$PATH
  mv clients/node/biome.json .
  try biome ci --error-on-warnings --colors=off clients examples tests
  # This writes the types as they are packed, and the examples are checked against those.
  try tsc --project clients/node --noEmit false
  local tsc=(tsc --noEmit --checkJs --strict --skipLibCheck --module nodenext --target es2025 --lib es2025 --types node)
  try "${tsc[@]}" "${programs[@]}"
  # The actor declares no types. The package's own tests are left to Biome, because they pass wrong types on purpose.
  try "${tsc[@]}" --noImplicitAny false --useUnknownInCatchVariables false tests/clients/actors/*.mjs
}

# go_checks FOLDER PACKAGE…
go_checks() {
  try go -C "$1" vet "${@:2}"
  try env --chdir "$1" staticcheck "${@:2}"
}

check_go() {
  local unformatted module
  unformatted=$(files {clients,examples,tests}/'*.go' | xargs gofmt -l)
  if [[ -n $unformatted ]]; then
    printf 'run gofmt -w %s\n' "${unformatted//$'\n'/ }"
    code=1
  fi
  # With the flags of scripts/tools.sh, the standard library is in Go's cache already.
  export CGO_ENABLED=0 GOWORK=off GOFLAGS="-trimpath -buildvcs=false '-gcflags=all=-N -l -dwarf=false'"
  for module in $(files {clients,examples,tests}/'*go.mod'); do go_checks "${module%/*}" ./...; done
  go_checks . tests/leader_port/slow/clients/*.go
}

check_java() {
  local sources
  mapfile -t sources < <(files {clients,examples,tests/clients}/'*.java')
  if ! java-format --dry-run --set-exit-if-changed "${sources[@]}"; then
    echo "format these files with: scripts/tools.sh with jvm -- java-format --replace FILE…"
    code=1
  fi
  # The manifests of some jars name others that Maven has not fetched, so their paths are not checked.
  try javac --release 25 -encoding UTF-8 -proc:none -Xlint:all,-path -Xdoclint:all,-missing -Werror \
    -cp "$BELLWETHER_JVM/spring-boot-3/*" -d "$work" "${sources[@]}"
}

# has FILE TEXT
has() { grep -qF -- "$2" "$1" || { printf '%s: expected %s, as in Cargo.toml\n' "$1" "$2" && code=1; }; }

# A Go module has no version of its own, but the modules that need it name one.
check_versions() {
  local version file
  version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
  has clients/python/pyproject.toml "version = \"$version\""
  has clients/node/package.json "\"version\": \"$version\""
  for file in {clients/jvm,examples/recipes/*}/pom.xml; do has "$file" "<version>$version</version>"; done
  for file in examples/recipes/*/requirements.txt; do has "$file" "bellwether-client==$version"; done
  for file in examples/recipes/*/package.json; do has "$file" "\"bellwether-client\": \"$version\""; done
  for file in $(files {examples,tests/clients}/'*go.mod'); do has "$file" "bellwether.dev/clients/go v$version"; done
}

case ${1:-} in
  python) check_python ;;
  node) check_node ;;
  go) check_go ;;
  java) check_java ;;
  versions) check_versions ;;
  *) echo "usage: scripts/lint-clients.sh python|node|go|java|versions" >&2 && code=2 ;;
esac
exit "$code"
