#!/usr/bin/env bash
# Installs ROOT/bin/grpcurl for the test of the recipes. With micromamba it takes conda-forge's build, which needs seconds.
# Otherwise it builds the Go module.
#
# usage: xtask/install/grpcurl.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
#
# A version that is already installed is kept.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}
VERSION=1.9.3

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'grpcurl: %s\n' "$*"; }
fail() { printf 'grpcurl: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
packaged_program grpcurl "grpcurl=$VERSION" grpcurl "github.com/fullstorydev/grpcurl/cmd/grpcurl@v$VERSION"
