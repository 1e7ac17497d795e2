#!/usr/bin/env bash
# The programs that tests run next to a sidecar. They share an election, store what its leader writes, send traffic to
# the leader, migrate a database, or run under `bellwether exec`.
: "${root:?}"

readonly minio=2025.01.20.14.49.07
readonly client_packages=(grpcio==1.86.1 gunicorn==27.0.1 requests==2.34.2)
readonly migrations=$root/tests/peers/migrations

fill_minio() {
  unpack_conda "$1" "minio-server=$minio" && "$1/minio-server/bin/minio" --version >/dev/null
}

fill_etcdctl() { unpack_debs "$1" etcd-client && "$1/usr/bin/etcdctl" version >/dev/null; }

find_etcdctl() { type -P etcdctl >/dev/null || cached "etcdctl-$(release)/usr/bin" fill_etcdctl || missing etcdctl; }

# Prints folders for the PATH, one per line.
find_peers() {
  cached "minio-$minio/minio-server/bin" fill_minio || return 1
  find_etcdctl || return 1
  debian_program_if_missing curl && debian_program_if_missing haproxy || return 1
  # Another program of this name has other flags.
  [[ $(arping -V 2>/dev/null) == *iputils* ]] || debian_program arping iputils-arping
}

find_jq() { debian_program_if_missing jq; }

# Unlike that of wrap_python, this Python saves its bytecode, so that later tests start sooner.
fill_clients_python() {
  pip_install "$1/python" "${client_packages[@]}" && write_script "$1/clients-python" <<'WRAPPER'
PYTHONPATH=$here/python exec python3 "$@"
WRAPPER
}

# Prints folders for the PATH, one per line.
find_clients() {
  debian_program_if_missing curl && debian_program nginx || return 1
  cached "clients-python-$({ python3 -V && printf '%s\n' "${client_packages[@]}"; } | digest)" fill_clients_python
}

fill_migrations() {
  local folder=$1
  type -P java mvn >/dev/null || die "Flyway needs java and mvn: install JDK 25 and Maven 3.10"
  fill_python "$folder" migrations-python --requirement "$migrations/requirements.txt" || return 1
  python3 -m compileall -qq "$folder/python"
  say "fetching Flyway"
  mvn --quiet --batch-mode --file "$migrations/pom.xml" dependency:copy-dependencies -DoutputDirectory="$folder/jars" ||
    return 1
  # By default Flyway asks the internet for a newer version.
  write_script "$folder/bin/flyway" <<'WRAPPER'
REDGATE_DISABLE_TELEMETRY=true exec java -XX:TieredStopAtLevel=1 -cp "$here/../jars/*" \
  org.flywaydb.commandline.Main -skipCheckForUpdate "$@"
WRAPPER
}

find_migrations() {
  cached "migrations-$({ python3 -V && cat "$migrations"/{requirements.txt,pom.xml}; } | digest)/bin" fill_migrations
}

fill_supercronic() { need_go supercronic && go_build_quickly "$1" supercronic tool; }

find_supercronic() { cached "supercronic-$(digest <"$root/scripts/go/supercronic/go.sum")" fill_supercronic; }
