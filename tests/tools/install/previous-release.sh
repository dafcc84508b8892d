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
# it reuses them from CARGO_TARGET_DIR. An existing build of the same commit is reused.
set -euo pipefail

COMMIT=c8e0f4e316edf9179e1b98375aeac5dff420956a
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
git -C "$REPOSITORY" archive "$COMMIT" | tar -x --touch -C "$work"
cd "$work"

# The current profiles make the dependencies identical to those that are already compiled.
{
  sed '/^\[profile\./,$d' Cargo.toml
  sed -n '/^\[profile\./,$p' "$REPOSITORY/Cargo.toml"
} >Cargo.toml.new
mv Cargo.toml.new Cargo.toml
# With --examples, Cargo enables the features of the dev-dependencies, as the current debug build does.
if [ "$PROFILE" = dev ]; then selection=(--workspace --examples); else selection=(--release -p haptic -p haptic-wasm-engine); fi

# A separate target directory keeps the current binaries in place.
build() {
  HAPTIC_PLUGINS_DIR=$work/modules CARGO_INCREMENTAL=0 CARGO_BUILD_BUILD_DIR=$CARGO_TARGET_DIR \
    "${CARGO:-cargo}" build --locked --target-dir "$work/target" "${selection[@]}" --bin "$1"
}

# Cargo names a plugin's module without a hash, so a shared target directory would replace the current modules.
[ ! -d "$CARGO_TARGET_DIR/plugins" ] || cp -a "$CARGO_TARGET_DIR/plugins" plugins-target
plugins/build.sh modules plugins-target
host/pod/request-module/build.sh modules plugins-target
build haptic-precompile
HAPTIC_PRECOMPILER=$work/target/${PROFILE/dev/debug}/haptic-precompile plugins/precompile.sh modules
build haptic

rm -rf "$ROOT/charts" "$ROOT/haptic"
cp "target/${PROFILE/dev/debug}/haptic" "$ROOT/haptic"
cp -RL charts "$ROOT/charts"
echo "$COMMIT" >"$ROOT/commit"
say "built ${COMMIT:0:7} in $SECONDS s"
