#!/usr/bin/env bash
# Installs conda-forge's build of Traefik as ROOT/bin/traefik, for the benchmarks. Needs micromamba.
#
# usage: xtask/install/traefik.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
#
# A version that is already installed is kept.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}
PACKAGE=traefik=3.7.1

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'traefik: %s\n' "$*"; }
fail() { printf 'traefik: error: %s\n' "$*" >&2; exit 1; }

from_conda() { conda_programs "$PACKAGE" traefik || fail "cannot install $PACKAGE: install micromamba, or set TRAEFIK to a Traefik binary"; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
once traefik "$PACKAGE" from_conda
