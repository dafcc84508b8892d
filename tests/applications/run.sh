#!/usr/bin/env bash
# Installs MinIO from conda-forge and the clients from PyPI, and runs the tests of this directory.
#
# usage: run.sh [TEST...]      `make test-applications` sets the environment.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")"
ROOT=${HAPTIC_REGISTRY_TOOLS_DIR%/bin}
PACKAGE=minio-server=2025.01.20.14.49.07
VENV=$HAPTIC_CACHE/applications

# shellcheck source=xtask/install/go.sh
. ../../xtask/install/go.sh

say() { printf 'applications: %s\n' "$*"; }
fail() { printf 'applications: error: %s\n' "$*" >&2; exit 1; }

from_conda() { conda_programs "$PACKAGE" minio || fail "cannot install $PACKAGE: install micromamba"; }

mkdir -p "$ROOT/bin"
once minio "$PACKAGE" from_conda
if ! cmp -s requirements.txt "$VENV/installed"; then
  python3 -m venv --clear "$VENV"
  "$VENV/bin/pip" install --quiet --disable-pip-version-check --requirement requirements.txt
  cp requirements.txt "$VENV/installed"
fi
no_proxy='*' NO_PROXY='*' exec "$VENV/bin/python" -B -m unittest --verbose "$@"
