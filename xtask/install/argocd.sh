#!/usr/bin/env bash
# Installs ROOT/bin/argocd from conda-forge. The same program is Argo CD's controller and its repository server.
#
# usage: xtask/install/argocd.sh ROOT
set -euo pipefail

ROOT=${1:?usage: xtask/install/argocd.sh ROOT}
PACKAGE=argocd-cli=3.4.3

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'argocd: %s\n' "$*"; }
fail() { printf 'argocd: error: %s\n' "$*" >&2; exit 1; }
install_package() { conda_programs "$PACKAGE" argocd || fail "cannot install $PACKAGE: install micromamba, and run this again"; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
once argocd "$PACKAGE" install_package
