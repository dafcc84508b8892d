#!/usr/bin/env bash
# Installs ROOT/bin/actionlint from conda-forge, or else builds its Go module.
#
# usage: xtask/install/actionlint.sh ROOT
set -euo pipefail

ROOT=${1:?usage: xtask/install/actionlint.sh ROOT}
VERSION=1.7.12

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'actionlint: %s\n' "$*"; }
fail() { printf 'actionlint: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
packaged_program actionlint "actionlint=$VERSION" actionlint "github.com/rhysd/actionlint/cmd/actionlint@v$VERSION"
