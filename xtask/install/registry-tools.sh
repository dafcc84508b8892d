#!/usr/bin/env bash
# Installs the tools for the plugin source tests, from Debian and conda-forge or else from pinned Go modules:
#
#   ROOT/bin/registry    the CNCF Distribution registry
#   ROOT/bin/cosign      Sigstore's cosign
#
# usage: xtask/install/registry-tools.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
#
# Versions that are already installed are kept. Each Go build takes several minutes on two cores.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}
REGISTRY=github.com/distribution/distribution/v3/cmd/registry@v3.1.2
COSIGN=github.com/sigstore/cosign/v3/cmd/cosign@v3.1.3

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'registry tools: %s\n' "$*"; }
fail() { printf 'registry tools: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
install_registry() { debian_program docker-registry /usr/bin/docker-registry registry || go_program registry "$REGISTRY"; }
once registry "$REGISTRY" install_registry
if [ "${HAPTIC_LONG_TESTS:-}" = 1 ]; then
  # The packaged version cannot sign a bundle with an Ed25519 key.
  go_program cosign "$COSIGN"
else
  packaged_program cosign cosign=3.0.4 cosign "$COSIGN"
fi
