#!/usr/bin/env bash
# Installs ROOT/bin/oras, which pushes the files of a release to a registry.
#
# usage: xtask/install/oras.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'oras: %s\n' "$*"; }
fail() { printf 'oras: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
packaged_program oras oras=1.2.3 oras oras.land/oras/cmd/oras@v1.3.6
