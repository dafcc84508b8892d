#!/usr/bin/env bash
# Builds ROOT/bin/kube-router from its Go module. The test cluster enforces NetworkPolicies with it.
#
# usage: xtask/install/kube-router.sh ROOT
set -euo pipefail

ROOT=${1:?usage: xtask/install/kube-router.sh ROOT}
MODULE=github.com/cloudnativelabs/kube-router/v2@v2.12.1

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'kube-router: %s\n' "$*"; }
fail() { printf 'kube-router: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
find_go
skip_optimisation
once kube-router "$MODULE" go_main "$ROOT/bin/kube-router" "$MODULE" ./cmd/kube-router
