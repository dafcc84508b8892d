#!/usr/bin/env bash
# Builds the tools for the plugin source tests, from pinned Go modules:
#
#   ROOT/bin/registry    the CNCF Distribution registry
#   ROOT/bin/cosign      Sigstore's cosign
#
# usage: install-registry-tools.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
#
# Versions that are already installed are kept. Each build takes several minutes on two cores.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}
REGISTRY=github.com/distribution/distribution/v3/cmd/registry@v3.1.2
# The version of conda-forge, 3.0.4, cannot sign a bundle with an Ed25519 key.
COSIGN=github.com/sigstore/cosign/v3/cmd/cosign@v3.1.3
# The oldest Go that both modules support.
GO_MINOR=26

# shellcheck source=tests/tools/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'registry tools: %s\n' "$*"; }
fail() { printf 'registry tools: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
GO=
find_go
go_program registry "$REGISTRY"
go_program cosign "$COSIGN"
