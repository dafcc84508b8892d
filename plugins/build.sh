#!/usr/bin/env bash
# Builds the first-party plugins and copies each component to OUTPUT_DIR as <name>.wasm. The
# result depends only on the sources and the Rust version.
#
# A plugin is a directory with a plugin.yaml. The other crates are shared libraries.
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

version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)

# Prints a number in WebAssembly's encoding.
leb128() {
  local value=$1
  while ((value > 127)); do
    printf '%b' "\\x$(printf %x $((value & 127 | 128)))"
    value=$((value >> 7))
  done
  printf '%b' "\\x$(printf %x "$value")"
}

# Prints a custom section NAME with the content of FILE, if that exists.
section() {
  [ -e "$2" ] || return 0
  cat "$2" >"$target/section"
  printf '\0' && leb128 $((1 + ${#1} + $(wc -c <"$target/section")))
  leb128 "${#1}" && printf %s "$1" && cat "$target/section"
}

# Prints the sections that `haptic plugin build` embeds. That command cannot run yet, because its binary embeds the result.
describe() {
  section description <(sed -n 's/^description: //p' "$1/plugin.yaml")
  section version <(printf %s "$version")
  section licenses <(printf Apache-2.0)
  section haptic.manifest "$1/plugin.yaml"
  section haptic.readme "$1/README.md"
  section haptic.config-schema "$1/config.schema.json"
  section haptic.settings-schema "$1/settings.schema.json"
  section haptic.rules "$1/rules.yaml"
}

# The directory may have the modules of plugins that no longer exist.
for module in "$output"/*.wasm; do
  compgen -G "*/$(basename "$module" .wasm)/plugin.yaml" >/dev/null || rm -f "$module"
done
for manifest in */*/plugin.yaml; do
  project=$(dirname "$manifest")
  plugin=$(basename "$project")
  built=$output/.$plugin.wasm.$$
  if [ -f "$project/rules.yaml" ]; then
    printf '\0asm\x0d\0\x01\0' >"$built"
  else
    cp "$target/wasm32-wasip2/release/${plugin//-/_}.wasm" "$built"
  fi
  describe "$project" >>"$built"

  # Keep the mtime of unchanged files, and replace changed files atomically.
  if cmp -s "$built" "$output/$plugin.wasm"; then rm "$built"; else mv "$built" "$output/$plugin.wasm"; fi
done
