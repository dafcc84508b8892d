#!/usr/bin/env bash
# Installs the pinned version of cargo-deny as ROOT/bin/cargo-deny. Uses the conda-forge build if micromamba is
# available, and otherwise compiles it, which takes several minutes.
#
# usage: xtask/install/cargo-deny.sh ROOT
set -euo pipefail

ROOT=${1:?usage: xtask/install/cargo-deny.sh ROOT}
VERSION=0.19.0

is_installed() { [ "$("$ROOT/bin/cargo-deny" --version 2>/dev/null)" = "cargo-deny $VERSION" ]; }

is_installed && exit 0
echo "installing cargo-deny $VERSION in $ROOT"
if command -v micromamba >/dev/null; then
  micromamba create --quiet --yes --prefix "$ROOT" --channel conda-forge "cargo-deny=$VERSION" </dev/null ||
    echo "warning: micromamba failed; compiling cargo-deny instead" >&2
fi
if ! is_installed; then
  echo "compiling cargo-deny; this takes several minutes"
  env -u CARGO_TARGET_DIR cargo install --quiet --locked --debug --force --root "$ROOT" --version "$VERSION" cargo-deny
fi
is_installed || { echo "error: cargo-deny does not run: try $ROOT/bin/cargo-deny --version" >&2; exit 1; }
