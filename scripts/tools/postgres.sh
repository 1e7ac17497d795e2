#!/usr/bin/env bash
# PostgreSQL and PgBouncer.
: "${cache:?}"

readonly postgres_versions=([13]=13.23 [14]=14.23 [15]=15.18 [16]=16.14 [17]=17.10)
readonly postgres_programs=(postgres initdb psql pg_basebackup)

# postgres_works FOLDER
postgres_works() {
  local program
  for program in "${postgres_programs[@]}"; do
    works "$1/$program" || return 1
  done
}

# Leaves out the libraries for compiled queries (LLVM): they are a hundred megabytes.
fill_postgres() {
  local folder=$1 server libraries bin program
  server=$(with_package_list apt_depends postgresql | grep -oE '^postgresql-[0-9]+$' | head -n 1) || return 1
  mapfile -t libraries < <(libraries_of "$server" | grep -vE '^lib(llvm|z3)')
  unpack_debs "$folder" "$server" "${server/-/-client-}" "${libraries[@]}" || return 1
  bin=usr/lib/postgresql/${server##*-}/bin
  for program in "${postgres_programs[@]}"; do wrap_unpacked "$folder" "$program" "$bin/$program"; done
  postgres_works "$folder"
}

# Prints a folder. Debian keeps each version of the server in its own folder, which is not on the PATH.
find_postgres() {
  local on_path installed
  on_path=$(readlink -f "$(type -P postgres)") || on_path=
  mapfile -t installed < <(printf '%s\n' /usr/lib/postgresql/*/bin | sort -rV)
  first postgres_works "${BELLWETHER_POSTGRES:-}" "${on_path%/*}" "${installed[@]}" ||
    cached_for_all "postgres-$(release)" fill_postgres ||
    missing PostgreSQL "name in BELLWETHER_POSTGRES a folder with ${postgres_programs[*]}"
}

# fill_postgres_version FOLDER VERSION
fill_postgres_version() { unpack_conda "$1" --installed-as "$cache/postgres-$2" "postgresql=$2" && postgres_works "$1/bin"; }

# find_postgres_version MAJOR
find_postgres_version() {
  local version=${postgres_versions[$1]}
  cached_for_all "postgres-$version/bin" fill_postgres_version "$version" || missing "PostgreSQL $version"
}

find_pgbouncer() {
  first works "${BELLWETHER_PGBOUNCER:-}" "$(PATH=$PATH:/usr/sbin type -P pgbouncer)" ||
    cached_for_all "pgbouncer-$(release)/pgbouncer" fill_debian_program pgbouncer pgbouncer ||
    missing pgbouncer "name it in BELLWETHER_PGBOUNCER"
}
