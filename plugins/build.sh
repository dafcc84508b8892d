#!/usr/bin/env bash
# Builds the first-party plugins and copies each component to OUTPUT_DIR as <name>.wasm. The
# result depends only on the sources and the Rust version.
#
# A plugin is a crate in one of the three groups that builds a cdylib. The others are shared libraries.
#
# usage: plugins/build.sh OUTPUT_DIR TARGET_DIR
set -euo pipefail
output=$(mkdir -p "${1:?usage: plugins/build.sh OUTPUT_DIR TARGET_DIR}" && cd "$1" && pwd)
target=${2:?usage: plugins/build.sh OUTPUT_DIR TARGET_DIR}
target=$(mkdir -p "$target" && cd "$target" && pwd)
cd "$(dirname "$0")"
rustc=${RUSTC:-rustc}

libraries=$("$rustc" --print target-libdir --target wasm32-wasip2)
if ! compgen -G "$libraries/libstd-*" >/dev/null; then
  cat >&2 <<TEXT
error: the built-in plugins need the Rust target wasm32-wasip2, which is not installed. Install it and build again:

    rustup target add wasm32-wasip2${RUSTUP_TOOLCHAIN:+ --toolchain $RUSTUP_TOOLCHAIN}

Without rustup, install your distribution's Rust standard library for wasm32-wasip2.
TEXT
  exit 1
fi

# Settings for the host binary must not reach the plugins. Sharing its build directory would also deadlock.
unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS RUSTC_WORKSPACE_WRAPPER "${!CARGO_PROFILE_@}"
export CARGO_INCREMENTAL=0 CARGO_BUILD_BUILD_DIR=$target RUSTC_WRAPPER=$PWD/rustc-wrapper.sh
# With the component rust-src, rustc refers to the standard library by its local path.
STD_SOURCES=$("$rustc" --print sysroot)/lib/rustlib/src/rust=/rustc/$("$rustc" -vV | sed -n 's/^commit-hash: //p')
export STD_SOURCES
# Cargo does not track the wrapper, so this flag makes it rebuild when the wrapper changes.
wrapper=$(cksum <rustc-wrapper.sh)
"${CARGO:-cargo}" build --locked --release --target wasm32-wasip2 --target-dir "$target" \
  --config "target.wasm32-wasip2.rustflags=['--cfg=wrapper_${wrapper%% *}']"

# The directory may have the modules of plugins that no longer exist.
for module in "$output"/*.wasm; do
  compgen -G "*/$(basename "$module" .wasm)/Cargo.toml" >/dev/null || rm -f "$module"
done
for manifest in {filters,handlers,validators}/*/Cargo.toml; do
  grep -q '^crate-type = .*"cdylib"' "$manifest" || continue
  plugin=$(basename "$(dirname "$manifest")")
  built="$target/wasm32-wasip2/release/${plugin//-/_}.wasm"
  # Keep the mtime of unchanged files, and replace changed files atomically.
  if ! cmp -s "$built" "$output/$plugin.wasm"; then
    cp "$built" "$output/.$plugin.wasm.$$" && mv "$output/.$plugin.wasm.$$" "$output/$plugin.wasm"
  fi
done
