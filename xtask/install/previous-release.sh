#!/usr/bin/env bash
# Builds the previous release from git history, for the upgrade test and for benchmarks:
#
#   ROOT/haptic    its binary
#   ROOT/charts    its charts, with their libraries and CRDs
#
# usage: xtask/install/previous-release.sh ROOT [PROFILE]
#
# PROFILE is `dev` (the default) or `release`. An existing build of the same commit is reused.
set -euo pipefail

COMMIT=aab0179d7ddb1bad645f1f0b254968119c27f0f8
ROOT=${1:?usage: xtask/install/previous-release.sh ROOT [PROFILE]}
PROFILE=${2:-dev}
REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)

say() { printf 'previous release: %s\n' "$*"; }
fail() { printf 'previous release: error: %s\n' "$*" >&2; exit 1; }

if [ "$(cat "$ROOT/commit" 2>/dev/null)" = "$COMMIT" ]; then
  say "${COMMIT:0:7} is already built"
  exit
fi
git -C "$REPOSITORY" cat-file -e "$COMMIT" 2>/dev/null ||
  fail "commit ${COMMIT:0:7} is not in this clone: run git fetch --unshallow"

say "building ${COMMIT:0:7}; this takes several minutes"
mkdir -p "$ROOT"
work=$(mktemp -d "$ROOT/.build-XXXXXX")
trap 'rm -rf "$work"' EXIT
git -C "$REPOSITORY" archive "$COMMIT" | tar -x --touch -C "$work"
cd "$work"

# The release has its own Rust version and dependencies, so it can share nothing with the current build.
unset RUSTUP_TOOLCHAIN
if [ "$PROFILE" = dev ]; then target=build-debug; else target=build; fi
make "$target" CARGO_TARGET_DIR="$work/target" CARGO_INCREMENTAL=0

rm -rf "$ROOT/charts" "$ROOT/haptic"
cp "target/${PROFILE/dev/debug}/haptic" "$ROOT/haptic"
cp -RL charts "$ROOT/charts"
echo "$COMMIT" >"$ROOT/commit"
say "built ${COMMIT:0:7} in $SECONDS s"
