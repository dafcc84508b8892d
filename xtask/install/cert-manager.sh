#!/usr/bin/env bash
# Builds cert-manager from the Go module that tests/cluster/go.mod pins:
#
#   ROOT/bin/cert-manager/cert-manager    its controllers, for the image `cert-manager`
#   ROOT/bin/cert-manager/crds            its CRDs
#   ROOT/bin/cert-manager/deploy.yaml     the pod that runs the image
#
# usage: xtask/install/cert-manager.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'cert-manager: %s\n' "$*"; }
fail() { printf 'cert-manager: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin/cert-manager"
target=$(cd "$ROOT/bin/cert-manager" && pwd)
find_go
skip_optimisation
cd "$(dirname "${BASH_SOURCE[0]}")/../../tests/cluster"
"$GO" build -ldflags='-s -w' -o "$target/cert-manager" ./cmd/cert-manager || fail "cannot build cert-manager"
install -D -m 644 -t "$target/crds" "$("$GO" list -m -f '{{.Dir}}' github.com/cert-manager/cert-manager)"/deploy/crds/*.yaml
install -m 644 -t "$target" cmd/cert-manager/deploy.yaml
say "installed in $target"
