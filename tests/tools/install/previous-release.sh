#!/usr/bin/env bash
# Builds the previous release from git history, for the upgrade test and for benchmarks:
#
#   ROOT/haptic    its binary
#   ROOT/charts    its charts, with their libraries and CRDs
#
# usage: tests/tools/install/previous-release.sh ROOT [PROFILE]      with the environment of the Makefile
#
# PROFILE is `dev` (the default, after `make build-debug`) or `release`.
#
# The build embeds the release's own plugins. Its dependencies keep the released versions. While those are all current,
# `dev` also enables their current features, to reuse CARGO_TARGET_DIR. An existing build of the same commit is reused.
set -euo pipefail

COMMIT=b5dcb92217ca6954eb3951541cc069fcfbc548eb
ROOT=${1:?usage: tests/tools/install/previous-release.sh ROOT [PROFILE]}
PROFILE=${2:-dev}
REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)

say() { printf 'previous release: %s\n' "$*"; }
fail() { printf 'previous release: error: %s\n' "$*" >&2; exit 1; }

if [ "$(cat "$ROOT/commit" 2>/dev/null)" = "$COMMIT" ]; then
  say "${COMMIT:0:7} is already built"
  exit
fi
[ -d "${CARGO_TARGET_DIR:-}" ] || fail "CARGO_TARGET_DIR is not a directory: run make previous-release"
git -C "$REPOSITORY" cat-file -e "$COMMIT" 2>/dev/null ||
  fail "commit ${COMMIT:0:7} is not in this clone: run git fetch --unshallow"

say "building ${COMMIT:0:7}; this takes several minutes"
mkdir -p "$ROOT"
work=$(mktemp -d "$ROOT/.build-XXXXXX")
trap 'rm -rf "$work"' EXIT
git -C "$REPOSITORY" archive "$COMMIT" | tar -x -C "$work"
cd "$work"

has_current_versions() { ! grep '^checksum' Cargo.lock | grep -vxFf "$REPOSITORY/Cargo.lock" >/dev/null; }

use_current_features() {
  # Cargo unifies the features of all members, including this one, which it does not build. It warns that haptic has
  # no library, but still uses its features.
  mkdir -p host/current/src
  touch host/current/src/lib.rs
  cat >host/current/Cargo.toml <<TOML
package = { name = "current", edition = "2024" }
dependencies = { haptic.path = "$REPOSITORY/host/haptic", haptic-e2e.path = "$REPOSITORY/tests/e2e" }
TOML
  cp "$REPOSITORY/Cargo.lock" .
}

# The current profiles make the dependencies identical to those that are already compiled.
if [ "$PROFILE" = dev ]; then
  # haptic's own crates are not optimised, which shortens their build. Selecting a test enables the features of the
  # dev-dependencies, as in `make build-debug`.
  profiles='/^haptic/d; /^\[profile\.dev\]/,/^\[profile\.release\]/p'
  unoptimised=$(grep -h -m 1 '^name = ' host/*/Cargo.toml tests/{e2e,tidy}/Cargo.toml | cut -d '"' -f 2)
  selection=(--workspace --bin haptic --test sources)
  if has_current_versions; then use_current_features; else selection+=(--locked); fi
else
  profiles='/^\[profile\.release\]/,/^\[profile\.dist\]/{/^\[profile\.dist\]/d; /^haptic-plugin-host/d; p}'
  selection=(--locked --release -p haptic)
fi
{
  sed '/^\[profile\./,$d' Cargo.toml
  sed -n "$profiles" "$REPOSITORY/Cargo.toml"
  for crate in ${unoptimised:-}; do printf '[profile.dev.package.%s]\nopt-level = 0\n' "$crate"; done
} >Cargo.toml.new
mv Cargo.toml.new Cargo.toml

# Cargo names a plugin's module without a hash, so a shared target directory would replace the current modules.
plugins/build.sh "$work/modules" "$work/plugins-target"

# A separate target directory keeps the current binary in place.
HAPTIC_PLUGINS_DIR=$work/modules CARGO_INCREMENTAL=0 CARGO_BUILD_BUILD_DIR=$CARGO_TARGET_DIR \
  "${CARGO:-cargo}" build --target-dir "$work/target" "${selection[@]}"

rm -rf "$ROOT/charts" "$ROOT/haptic"
cp "target/${PROFILE/dev/debug}/haptic" "$ROOT/haptic"
cp -RL charts "$ROOT/charts"
echo "$COMMIT" >"$ROOT/commit"
say "built ${COMMIT:0:7} in $SECONDS s"
