#!/usr/bin/env bash
# The programs that Bellwether is compared with.
: "${root:?}"

readonly go_electors=(client-go etcd-election etcd-mutex etcd-recipe handler)

fill_electors_go() {
  need_go electors || return 1
  say "building the programs that Bellwether is compared with from Go modules, once; this takes a few minutes"
  go_build "$1" electors '' "${go_electors[@]/#/./}"
}

fill_electors_javascript() {
  local folder=$1
  say "fetching the JavaScript elector's packages"
  cp "$root"/benches/electors/javascript/* "$folder/" &&
    (cd "$folder" && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error)
}

# wrk exits with 1 even for -v, so this looks at the output.
wrk_works() { [[ $("$1" -v 2>&1 || true) == wrk* ]]; }

fill_wrk() { fill_debian_program "$1" wrk wrk || wrk_works "$1/wrk"; }

find_wrk() {
  type -P wrk || cached "wrk-$(release)/wrk" fill_wrk || missing wrk
}

# Prints one NAME=value per line.
find_electors() {
  local found
  found=$(type -P node) || die "there is no node: install Node.js 26 or newer"
  printf 'BELLWETHER_NODE=%s\n' "$found"
  found=$(cached "electors-go-$(find "$root/benches/electors/go" -type f -print0 | sort -z |
    xargs -0 cat | digest)" fill_electors_go) || return 1
  printf 'BELLWETHER_ELECTORS_GO=%s\n' "$found"
  found=$(cached "electors-javascript-$(cat "$root"/benches/electors/javascript/* | digest)" \
    fill_electors_javascript) || return 1
  printf 'BELLWETHER_ELECTORS_JAVASCRIPT=%s\n' "$found"
  type -P taskset >/dev/null || die "there is no taskset: install util-linux"
  found=$(find_wrk) || return 1
  printf 'PATH=%s:%s\n' "${found%/*}" "$PATH"
}

fill_shedlock() {
  local folder=$1 source=$root/benches/electors/java
  type -P javac jar mvn >/dev/null || die "ShedLock needs javac, jar and mvn: install JDK 25 and Maven 3.10"
  say "fetching ShedLock, and building the electors in Java, once"
  mvn --quiet --batch-mode --file "$source/pom.xml" dependency:copy-dependencies -DoutputDirectory="$folder" &&
    javac -cp "$folder/*" -d "$folder/classes" "$source"/*.java &&
    jar --create --file "$folder/electors.jar" -C "$folder/classes" . && rm -r "$folder/classes"
}

find_shedlock() { cached "shedlock-$(cat "$root"/benches/electors/java/*.{java,xml} | digest)" fill_shedlock; }
