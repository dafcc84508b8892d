#!/usr/bin/env bash
# Installs both major versions of Helm for the chart tests, from conda-forge or else from pinned Go modules:
#
#   ROOT/bin/helm3    Helm 3
#   ROOT/bin/helm4    Helm 4
#
# usage: xtask/install/helm.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
#
# Versions that are already installed are kept. Each Go build takes several minutes on two cores.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}
HELM3=helm.sh/helm/v3/cmd/helm@v3.22.0
HELM4=helm.sh/helm/v4/cmd/helm@v4.3.1
# The Kubernetes version that `helm template` assumes without a cluster. It matches tests/cluster; the default is 1.20.
KUBERNETES_MINOR=37

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'helm: %s\n' "$*"; }
fail() { printf 'helm: error: %s\n' "$*" >&2; exit 1; }

# Prints the linker flags that set Helm's own version and its default Kubernetes version.
stamps() {
  local base=$1 version=$2 package
  printf -- '-X %s/internal/version.version=%s' "$base" "$version"
  shift 2
  for package in "$@"; do
    printf -- ' -X %s.k8sVersionMajor=1 -X %s.k8sVersionMinor=%s' "$package" "$package" "$KUBERNETES_MINOR"
  done
}

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
v3=helm.sh/helm/v3
v4=helm.sh/helm/v4
packaged_program helm3 kubernetes-helm=3.19.0 helm "$HELM3" "$(stamps $v3 "${HELM3#*@}" $v3/pkg/lint/rules $v3/pkg/chartutil)"
packaged_program helm4 kubernetes-helm=4.2.0 helm "$HELM4" "$(stamps $v4 "${HELM4#*@}")"
