#!/usr/bin/env bash
# Starts or stops a local Kubernetes cluster. See docs/development/testing.md#the-test-cluster.
#
# usage: cluster.sh up|down HAPTIC_CLUSTER HAPTIC
#
#   HAPTIC_CLUSTER  the program that xtask/install/cluster.sh built
#   HAPTIC          the haptic binary, which is mounted into the images `haptic` and `haptic-haproxy`
#
# environment: HAPTIC_HAPROXY_DIR, the HAProxy binaries for those images; default ${HAPTIC_CACHE:-$HOME/.cache/haptic}/haproxy/bin
set -euo pipefail

action=${1:?usage: cluster.sh up|down HAPTIC_CLUSTER HAPTIC}
program=${2:?usage: cluster.sh up|down HAPTIC_CLUSTER HAPTIC}
haptic=${3:?usage: cluster.sh up|down HAPTIC_CLUSTER HAPTIC}
cache=${HAPTIC_CACHE:-$HOME/.cache/haptic}
haproxies=${HAPTIC_HAPROXY_DIR:-$cache/haproxy/bin}
# Pods run as unprivileged users, which cannot enter root's home directory.
dir=${TMPDIR:-/tmp}/haptic-cluster-$(id -u)

# Prints the directory of a HAProxy binary. The binary finds its libraries by this absolute path.
home_of() { dirname "$(realpath "$haproxies/haproxy-$1")"; }

images() {
  local version home every
  every='"/haptic": "'$haptic'"'
  printf '{\n'
  for version in 3.0 3.2 3.4; do
    [ -e "$haproxies/haproxy-$version" ] || { echo "error: $haproxies/haproxy-$version is missing: run make haproxies" >&2; exit 1; }
    home=$(home_of "$version")
    every+=', "/opt/haproxy/'$version'": "'$home'", "'$home'": "'$home'"'
    printf '"haptic-haproxy:%s": {"entrypoint": ["/haptic"], "args": ["agent"], "user": 65532, ' "$version"
    printf '"env": {"PATH": "/opt/haproxy:/usr/local/bin:/usr/bin:/bin"}, '
    printf '"binds": {"/haptic": "%s", "/opt/haproxy": "%s", "%s": "%s"}},\n' "$haptic" "$home" "$home" "$home"
  done
  printf '"haptic": {"entrypoint": ["/haptic"], "user": 65532, "binds": {%s}}\n}\n' "$every"
}

case $action in
  up)
    mkdir -p "$cache"
    images >"$cache/cluster-images.json"
    "$program" up --dir "$dir" --images "$cache/cluster-images.json" --detach | tee "$cache/cluster.json"
    cat <<TEXT

The cluster is running, with the images haptic, haptic-haproxy (3.0, 3.2, 3.4) and demo. To use it:

  export KUBECONFIG=$dir/kubeconfig
  $program kubectl get nodes

Deploy the example with "make cluster-shop". Stop the cluster with "make cluster-down".
TEXT
    ;;
  down) "$program" down --dir "$dir" ;;
  *) echo "error: unknown action $action: use up or down" >&2; exit 2 ;;
esac
