#!/usr/bin/env bash
# Builds the test cluster of tests/cluster, and installs the Kubernetes programs that it runs:
#
#   ROOT/bin/haptic-cluster    a link to the build of the current sources, ROOT/bin/cluster-DIGEST/haptic-cluster
#
# usage: xtask/install/cluster.sh [ROOT [vet|test]]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
#
# It then runs `go vet` or the Go tests of tests/cluster, if one of them is named.
#
# An existing build of the same sources is reused. etcd, containerd and the CNI plugins come from Debian, and Kubernetes from
# conda-forge. Without micromamba, the version in go.mod is built, which takes ten more minutes on two cores. As root, this also
# installs the system's packages that the nodes need.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}
SOURCE=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../tests/cluster" && pwd)
PACKAGED_KUBERNETES=1.34.3
# conda-forge and Debian 12 have etcd 3.4, with which the API server cannot stream lists.
ETCD_SUITE=trixie
# Debian 13 has neither containerd 2 nor a plugin for host ports that uses nftables.
RUNTIME_SUITE=sid
KUBERNETES_PROGRAMS=(kube-apiserver kube-controller-manager kube-scheduler kube-proxy kubelet kubectl)
RUNTIME_FILES=(bin/containerd bin/containerd-shim-runc-v2 lib/cni/ptp lib/cni/host-local lib/cni/loopback lib/cni/portmap)
# Each pair is a program of the system and its Debian package.
HELPERS=(nft:nftables conntrack:conntrack crun:crun ip:iproute2)
# Builds of other sources are kept this long, because other worktrees may use them.
KEEP_DAYS=2

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"
# shellcheck source=xtask/install/debian.sh
. "$(dirname "${BASH_SOURCE[0]}")/debian.sh"

say() { printf 'cluster: %s\n' "$*"; }
fail() { printf 'cluster: error: %s\n' "$*" >&2; exit 1; }

find_helpers() {
  local missing=() pair
  for pair in "${HELPERS[@]}"; do
    if ! PATH=$PATH:/usr/sbin:/sbin command -v "${pair%%:*}" >/dev/null; then missing+=("${pair##*:}"); fi
  done
  if [ ${#missing[@]} = 0 ]; then return; fi
  install_packages "${missing[@]}"
  for pair in "${HELPERS[@]}"; do
    PATH=$PATH:/usr/sbin:/sbin command -v "${pair%%:*}" >/dev/null ||
      say "${pair%%:*} is missing, and the cluster cannot start without it: install the package ${pair##*:}"
  done
}

# Hashes all inputs of the cluster's build, which excludes the tests, haptic-traffic and cert-manager.
digest() {
  (cd "$SOURCE" && {
    "$GO" env GOVERSION GOARCH
    cat "$ROOT"/{kubelet,etcd,containerd}.version
    sed -n '/^build()/,/^}/p' "$SCRIPT"
    find . -type f \( -name '*.go' -o -name go.mod -o -name go.sum \) ! -name '*_test.go' ! -path './cmd/haptic-traffic/*' ! -path './cmd/cert-manager/*' -print0 |
      LC_ALL=C sort -z | xargs -0 sha256sum
  }) | sha256sum | cut -c1-16
}

install_kubernetes() {
  local version=$1 stamp=k8s.io/component-base/version
  conda_programs "kubernetes-server=$PACKAGED_KUBERNETES" kube-apiserver kube-controller-manager kube-scheduler &&
    conda_programs "kubernetes-node=$PACKAGED_KUBERNETES" kube-proxy kubelet &&
    conda_programs "kubernetes-client=$PACKAGED_KUBERNETES" kubectl && return
  say "building Kubernetes $version; this takes about ten minutes"
  # Helm and others read the version; without these the server has none.
  "$GO" build -C "$SOURCE" -o "$ROOT/bin/" \
    -ldflags="-s -w -X $stamp.gitVersion=$version -X $stamp.gitMajor=1 -X $stamp.gitMinor=$(cut -d. -f2 <<<"$version") -X $stamp.gitTreeState=clean" \
    "${KUBERNETES_PROGRAMS[@]/#/k8s.io/kubernetes/cmd/}" || fail "cannot build Kubernetes"
}

# install_from_suite SUITE PACKAGES FILE...: installs programs, whose paths below /usr are given, without their packages.
install_from_suite() {
  local suite=$1 packages=$2 apt=$ROOT/.apt file
  shift 2
  command -v apt-get >/dev/null || fail "the cluster needs apt-get, to download $packages from Debian"
  say "downloading $packages from Debian $suite"
  [ -s "$KEYRING" ] || install_packages debian-archive-keyring
  ARCH=$(dpkg --print-architecture) MIRROR=$(archive)
  prepare_apt "$suite" "$apt"
  # shellcheck disable=SC2086
  if ! apt-get "${APT[@]}" -qq update </dev/null || ! download "$apt/debs" $packages; then
    fail "cannot download $packages: run this again, or set DEBIAN_MIRROR"
  fi

  for file in "$apt"/debs/*.deb; do dpkg-deb -x "$file" "$apt/tree"; done
  for file in "$@"; do mv -f "$apt/tree/usr/$file" "$ROOT/bin/"; done
  rm -rf "$apt"
  "$ROOT/bin/${1##*/}" --version >/dev/null || fail "${1##*/} does not run: try $ROOT/bin/${1##*/} --version"
}

build() {
  local into=$1
  cd "$SOURCE"
  "$GO" build -ldflags='-s -w' -o "$into/haptic-pod" ./cmd/haptic-pod
  "$GO" build -ldflags='-s -w' -o "$into/haptic-cluster" .
  cd "$ROOT/bin"
  ln etcd "${KUBERNETES_PROGRAMS[@]}" "${RUNTIME_FILES[@]##*/}" "$into"
}

install() {
  local name started=$SECONDS work log child
  name=cluster-$(digest)
  if [ -x "$ROOT/bin/$name/haptic-cluster" ]; then
    touch "$ROOT/bin/$name"
    ln -sfn "$name/haptic-cluster" "$ROOT/bin/haptic-cluster"
    say "haptic-cluster is already built ($name)"
    return
  fi
  say "building haptic-cluster; the first build takes several minutes"
  work=$(mktemp -d "$ROOT/bin/.cluster-XXXXXX")
  log=$ROOT/haptic-cluster.log
  (build "$work") >"$log" 2>&1 </dev/null &
  child=$!
  while kill -0 "$child" 2>/dev/null; do
    # Returns early when the build finishes.
    timeout 15 tail --pid="$child" -f /dev/null 2>/dev/null || true
    if kill -0 "$child" 2>/dev/null; then
      say "haptic-cluster: $((SECONDS - started)) s, $(grep -c '^go: downloading' "$log" || true) modules downloaded"
    fi
  done
  wait "$child" || { tail -n 20 "$log" >&2; rm -rf "$work"; fail "cannot build haptic-cluster; see $log"; }
  rm -f "$log"
  chmod 755 "$work"
  # Installs the directory atomically. If a concurrent build of the same sources finished first, that one is kept.
  mv -T "$work" "$ROOT/bin/$name" 2>/dev/null || rm -rf "$work"
  ln -sfn "$name/haptic-cluster" "$ROOT/bin/haptic-cluster"
  find "$ROOT/bin" -mindepth 1 -maxdepth 1 -type d -name 'cluster-*' ! -name "$name" -mtime "+$KEEP_DAYS" -exec rm -rf {} +
  say "built haptic-cluster in $((SECONDS - started)) s"
}

SCRIPT=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/$(basename "${BASH_SOURCE[0]}")
mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
find_go
skip_optimisation
find_helpers
kubernetes=$(sed -n 's/^\tk8s.io\/kubernetes \(v[0-9.]*\).*/\1/p' "$SOURCE/go.mod")
[ -n "$kubernetes" ] || fail "go.mod names no version of k8s.io/kubernetes"
once kubelet "$PACKAGED_KUBERNETES $kubernetes" install_kubernetes "$kubernetes"
once etcd "$ETCD_SUITE" install_from_suite "$ETCD_SUITE" etcd-server bin/etcd
once containerd "$RUNTIME_SUITE" install_from_suite "$RUNTIME_SUITE" "containerd containernetworking-plugins" "${RUNTIME_FILES[@]}"
install
cd "$SOURCE"
case ${2:-} in
  vet) "$GO" vet ./... ;;
  test) HAPTIC_CLUSTER=$(realpath "$ROOT/bin/haptic-cluster") "$GO" test -vet=off -count=1 -parallel 4 ./... ;;
esac
