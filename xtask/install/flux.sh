#!/usr/bin/env bash
# Builds three controllers of Flux from their Go modules:
#
#   ROOT/bin/flux/NAME-controller    for source, helm and kustomize
#   ROOT/bin/flux/crds               their CRDs
#
# usage: xtask/install/flux.sh ROOT
set -euo pipefail

ROOT=${1:?usage: xtask/install/flux.sh ROOT}
MODULES=(source-controller@v1.10.3 helm-controller@v1.7.3 kustomize-controller@v1.10.3)

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'flux: %s\n' "$*"; }
fail() { printf 'flux: error: %s\n' "$*" >&2; exit 1; }

build() {
  local module
  for module in "${MODULES[@]}"; do
    go_main "$ROOT/bin/flux/${module%@*}" "github.com/fluxcd/$module" .
    install -D -m 644 -t "$ROOT/bin/flux/crds" "$(go_source "github.com/fluxcd/$module")"/config/crd/bases/*.yaml
  done
}

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
find_go
skip_optimisation
once flux "${MODULES[*]}" build
