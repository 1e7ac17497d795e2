#!/usr/bin/env bash
# Builds programs from the Go modules that scripts/go pins.
: "${root:?}"

# module_version MODULE PATH: the version that scripts/go/MODULE/go.mod pins for PATH, without the v.
module_version() {
  awk -v path="$2" '{ sub(/^require /, "") } $1 == path && $2 ~ /^v/ { print substr($2, 2); exit }' \
    "$root/scripts/go/$1/go.mod"
}

# module_folder MODULE
module_folder() {
  if [[ $1 == electors ]]; then echo "$root/benches/electors/go"; else echo "$root/scripts/go/$1"; fi
}

# need_go MODULE [ELSE]: whether the machine has a Go that can build MODULE. If not, tells the user to install it, or to
# do ELSE.
need_go() {
  local folder else=${2:+, or $2} needed have
  folder=$(module_folder "$1")
  needed=$(awk '$1 == "go" { print $2 }' "$folder/go.mod")
  if ! command -v go >/dev/null; then
    say "scripts/tools.sh: there is no Go to build $1: install Go $needed or newer$else"
    return 1
  fi
  # In the module's folder, Go may switch to the toolchain that go.mod asks for.
  have=$(cd "$folder" && go env GOVERSION 2>/dev/null) || have=$(cd / && go env GOVERSION)
  if ! at_least "go$needed" "$have"; then
    say "scripts/tools.sh: this is $have, too old to build $1: install Go $needed or newer$else"
    return 1
  fi
}

# go_build FOLDER MODULE LINKER_FLAGS PACKAGE…: builds the programs of MODULE into FOLDER. Call need_go first. The
# compiled packages stay in Go's own build cache.
go_build() {
  local folder=$1 module=$2 flags=$3
  shift 3
  CGO_ENABLED=0 go_build_with "$folder" "$module" -ldflags "-s -w $flags" "$@"
}

# go_build_quickly FOLDER MODULE PACKAGE…: without optimization, for programs that run for a moment.
go_build_quickly() { go_build "$1" "$2" '' -gcflags 'all=-N -l -dwarf=false' "${@:3}"; }

# go_build_with FOLDER MODULE ARGUMENT…: like go_build, with any arguments of `go build` before the packages.
go_build_with() {
  local folder=$1 module=$2 jobs
  shift 2
  # The compiler takes up to 1 GiB for each of the largest packages, so at most four run at a time.
  jobs=$(nproc)
  if [[ $jobs -gt 4 ]]; then jobs=4; fi
  (cd "$(module_folder "$module")" && GOWORK=off nice go build -p "$jobs" -mod=readonly -trimpath -buildvcs=false \
    -o "$folder/" "$@" 2> >(grep -v '^go: downloading' >&2))
}
