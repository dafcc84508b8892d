#!/usr/bin/env bash
# Installs ROOT/bin/oauth2-proxy for the tests of external authentication. With micromamba it takes conda-forge's static
# build, which needs seconds. Otherwise it builds the Go module.
#
# usage: xtask/install/oauth2-proxy.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
#
# A version that is already installed is kept.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}
PACKAGE=oauth2-proxy=7.15.1
MODULE=github.com/oauth2-proxy/oauth2-proxy/v7@v7.15.6

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'oauth2-proxy: %s\n' "$*"; }
fail() { printf 'oauth2-proxy: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
packaged_program oauth2-proxy "$PACKAGE" oauth2-proxy "$MODULE"
