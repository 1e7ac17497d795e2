#!/usr/bin/env bash
# The etcd servers of the demo and the tests.

fill_etcd_debian() {
  unpack_debs "$1" etcd-server && works "$1/usr/bin/etcd"
}

fill_etcd_current() {
  need_go etcd "put etcd on the PATH or name it in BELLWETHER_ETCD" || return 1
  say "building etcd from Go modules, once; this takes a few minutes"
  go_build "$1" etcd '' . && works "$1/etcd"
}

find_etcd() {
  first works "${BELLWETHER_ETCD:-}" "$(type -P etcd)" "${KUBEBUILDER_ASSETS:-/nonexistent}/etcd" ||
    cached "etcd-$(release)/usr/bin/etcd" fill_etcd_debian || find_etcd_3_6
}

find_etcd_3_6() {
  cached "etcd-$(module_version etcd go.etcd.io/etcd/server/v3)/etcd" fill_etcd_current
}
