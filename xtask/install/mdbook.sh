#!/usr/bin/env bash
# Installs the pinned version of mdBook as ROOT/bin/mdbook. Uses the conda-forge build if micromamba is available, and
# otherwise compiles it.
#
# usage: xtask/install/mdbook.sh ROOT
set -euo pipefail

ROOT=${1:?usage: xtask/install/mdbook.sh ROOT}
VERSION=0.5.2

say() { printf 'mdbook: %s\n' "$*"; }
fail() { printf 'mdbook: error: %s\n' "$*" >&2; exit 1; }
# shellcheck source=xtask/install/go.sh
. "$(dirname "$0")/go.sh"

is_installed() { [ "$("$ROOT/bin/mdbook" --version 2>/dev/null)" = "mdbook v$VERSION" ]; }

compile() {
  "$(dirname "$0")/../scripts/prerequisites.sh" build
  say "compiling version $VERSION; this usually takes about 2 minutes on two cores"
  env -u CARGO_TARGET_DIR CARGO_PROFILE_RELEASE_OPT_LEVEL=1 "${CARGO:-cargo}" install --quiet --locked --force --root "$ROOT" \
    --no-default-features --features search --version "$VERSION" mdbook
}

is_installed && exit 0
mkdir -p "$ROOT/bin"
conda_programs "mdbook=$VERSION" mdbook || compile
is_installed || fail "it does not run: try $ROOT/bin/mdbook --version"
