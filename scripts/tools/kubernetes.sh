#!/usr/bin/env bash
# The control plane of Kubernetes, the programs of its nodes, and Helm.
: "${root:?}"

# The oldest kube-apiserver that is accepted from the machine: the sidecar is compiled against this version's API.
readonly kubernetes_oldest=1.33
# These are the newest versions that conda-forge has.
readonly kubernetes_packaged=1.34.3 cni_plugins=1.3.0
readonly helm_3=3.19.0 helm_4=4.2.0

# --- the control plane ------------------------------------------------------------------------------------------------

# kubernetes_works FOLDER: whether it has all three programs, and they run and are not too old. If not, prints the
# reason.
kubernetes_works() {
  local folder=$1 program version
  for program in kube-apiserver kube-controller-manager kubectl; do
    if [[ ! -x $folder/$program ]]; then
      say "scripts/tools.sh: not using $folder: it has no $program"
      return 1
    fi
  done
  if ! version=$("$folder/kube-apiserver" --version 2>/dev/null) ||
    ! "$folder/kube-controller-manager" --version >/dev/null 2>&1 ||
    ! "$folder/kubectl" version --client >/dev/null 2>&1; then
    say "scripts/tools.sh: not using $folder: a program in it does not run"
    return 1
  fi
  version=${version##*v} # of "Kubernetes v1.36.3"
  if ! at_least "$kubernetes_oldest" "$version"; then
    say "scripts/tools.sh: not using $folder: its kube-apiserver is $version, older than $kubernetes_oldest"
    return 1
  fi
}

# A plain `go build` gives a program no version: /version would say v0.0.0, and Helm would refuse the charts.
kubernetes_linker_flags() {
  local version=k8s.io/component-base/version minor=${1#*.}
  printf -- '-X %s.gitVersion=v%s -X %s.gitMajor=%s -X %s.gitMinor=%s' \
    "$version" "$1" "$version" "${1%%.*}" "$version" "${minor%%.*}"
}

# build_kubernetes FOLDER PROGRAM…
build_kubernetes() {
  local folder=$1 flags
  shift
  flags=$(kubernetes_linker_flags "$(module_version kubernetes k8s.io/kubernetes)")
  go_build "$folder" kubernetes "$flags" "${@/#/k8s.io/kubernetes/cmd/}"
}

fill_kubernetes() {
  local folder=$1
  unpack_conda "$folder" "kubernetes-server=$kubernetes_packaged" "kubernetes-client=$kubernetes_packaged" &&
    mv "$folder"/kubernetes-server/bin/{kube-apiserver,kube-controller-manager,kube-scheduler} \
      "$folder/kubernetes-client/bin/kubectl" "$folder/" && rm -rf "$folder"/kubernetes-* && kubernetes_works "$folder"
}

fill_kubernetes_newest() {
  need_go kubernetes "name in KUBEBUILDER_ASSETS a folder with kube-apiserver, kube-controller-manager, kubectl" || return 1
  say "building kube-apiserver, kube-controller-manager, kube-scheduler and kubectl from Go modules, once; on two cores" \
    "this takes up to a quarter of an hour"
  build_kubernetes "$1" kube-apiserver kube-controller-manager kube-scheduler kubectl && kubernetes_works "$1"
}

find_kubernetes() {
  local apiserver
  apiserver=$(type -P kube-apiserver || true)
  first kubernetes_works "${BELLWETHER_KUBE_ASSETS:-}" "${KUBEBUILDER_ASSETS:-}" "${apiserver%/*}" ||
    cached "kubernetes-$kubernetes_packaged" fill_kubernetes || find_kubernetes_newest
}

find_kubernetes_newest() {
  cached "kubernetes-$(module_version kubernetes k8s.io/kubernetes)${1:+/$1}" fill_kubernetes_newest
}

# kubectl always has the pinned version, because the output of `kubectl kustomize` is compared.
find_kubectl() {
  cached "kubernetes-$kubernetes_packaged/kubectl" fill_kubernetes || find_kubernetes_newest kubectl
}

# --- the nodes --------------------------------------------------------------------------------------------------------

# runc needs libseccomp. It is linked statically, so that runc runs on any machine.
build_runc() {
  local folder=$1 library
  unpack_debs "$folder/seccomp" libseccomp-dev || return 1
  library=$(find "$folder/seccomp" -name libseccomp.a) || return 1
  cat >"$folder/seccomp/pkg-config" <<PKG_CONFIG
#!/bin/sh
case \$1 in
  --cflags) echo "-I$folder/seccomp/usr/include" ;;
  --libs) echo "-L${library%/*} -lseccomp" ;;
esac
PKG_CONFIG
  chmod +x "$folder/seccomp/pkg-config"
  CGO_ENABLED=1 PKG_CONFIG=$folder/seccomp/pkg-config \
    go_build_with "$folder" runc -tags 'seccomp netgo osusergo' -ldflags '-s -w -extldflags -static' tool &&
    "$folder/runc" --version >/dev/null
}

fill_cluster_newest() {
  local folder=$1 kubernetes
  need_go kubernetes && need_go containerd && need_go runc && kubernetes=$(find_kubernetes_newest) || return 1
  say "building kubelet, containerd and the other programs of a Kubernetes node from Go modules, once; on two cores this takes" \
    "up to ten minutes"
  mkdir "$folder/seccomp" "$folder/debian"
  unpack_debs "$folder/debian" busybox-static && take_programs "$folder/debian" "$folder" busybox &&
    ln "$kubernetes/kube-scheduler" "$folder/" && build_kubernetes "$folder" kube-proxy kubelet &&
    go_build "$folder" containerd '' tool && build_runc "$folder" && rm -rf "$folder/debian" "$folder/seccomp"
}

fill_cluster() {
  local folder=$1 program kubernetes
  kubernetes=$(cached "kubernetes-$kubernetes_packaged" fill_kubernetes) || return 1
  mkdir "$folder/debian"
  unpack_conda "$folder" "kubernetes-node=$kubernetes_packaged" "cni-plugins=$cni_plugins" &&
    ln "$kubernetes/kube-scheduler" "$folder/kubernetes-node/bin"/{kube-proxy,kubelet} \
      "$folder"/cni-plugins/lib/cni/{host-local,loopback,ptp} "$folder/" &&
    unpack_debs "$folder/debian" busybox-static containerd runc &&
    take_programs "$folder/debian" "$folder" busybox containerd containerd-shim-runc-v2 ctr runc &&
    rm -rf "$folder"/{kubernetes-node,cni-plugins,debian} || return 1
  for program in containerd ctr kube-proxy kube-scheduler kubelet runc; do
    "$folder/$program" --version >/dev/null || return 1
  done
}

find_cluster() {
  local found=${BELLWETHER_CLUSTER_BIN:-}
  if [[ -n $found && -x $found/kubelet ]]; then
    printf '%s\n' "$found"
  else
    cached "cluster-$kubernetes_packaged-$(release)" fill_cluster || find_cluster_newest
  fi
}

find_cluster_newest() {
  cached "cluster-$(cat "$root"/scripts/go/{containerd,kubernetes,runc}/go.sum | digest)" fill_cluster_newest
}

# --- Helm -------------------------------------------------------------------------------------------------------------

fill_helm() {
  local folder=$1 version
  for version in "$helm_3" "$helm_4"; do
    unpack_conda "$folder/$version" "kubernetes-helm=$version" &&
      mv "$folder/$version/kubernetes-helm/bin/helm" "$folder/helm-${version%%.*}" && rm -rf "${folder:?}/$version" || return 1
  done
  helm_works "$folder"
}

helm_works() {
  "$1/helm-3" version --template '{{.Version}}' 2>/dev/null | grep -q '^v3\.' &&
    "$1/helm-4" version --template '{{.Version}}' 2>/dev/null | grep -q '^v4\.'
}

find_helm() {
  first helm_works "${BELLWETHER_HELM_BIN:-}" || cached "helm-$helm_3-$helm_4" fill_helm ||
    missing Helm "name in BELLWETHER_HELM_BIN a folder with helm-3 and helm-4"
}
