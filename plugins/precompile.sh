#!/usr/bin/env bash
# Compiles the modules that build.sh has written to machine code, which the binary embeds so that it starts without
# compiling. MODULE_DIR/images gets NAME.image, and the module that it was compiled from as NAME.module.
#
# usage: plugins/precompile.sh MODULE_DIR TARGET_DIR [TARGET_TRIPLE]
#
# Unless HAPTIC_PRECOMPILER names a binary of haptic-precompile, the script builds one in TARGET_DIR.
set -euo pipefail
modules=$(cd "${1:?usage: plugins/precompile.sh MODULE_DIR TARGET_DIR [TARGET_TRIPLE]}" && pwd)
host=$(cd "$(dirname "$0")" && "${RUSTC:-rustc}" -vV | sed -n 's/^host: //p')
triple=${3:-$host} compiler=${HAPTIC_PRECOMPILER:-}

if [ -z "$compiler" ]; then
  # The compiler has its own target directory, because the build script of the binary may run this script.
  target=${2:?name the target directory}/precompile
  target=$(mkdir -p "$target" && cd "$target" && pwd) features=()
  # By default, Cranelift has only the backend for the builder's architecture.
  if [ "${triple%%-*}" != "${host%%-*}" ]; then target=$target/cross features=(--features wasmtime/all-arch); fi
  cd "$(dirname "$0")/.."
  unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS RUSTC_WORKSPACE_WRAPPER CARGO_BUILD_TARGET "${!CARGO_PROFILE_@}"
  CARGO_INCREMENTAL=0 CARGO_BUILD_BUILD_DIR=$target \
    "${CARGO:-cargo}" build --quiet --locked --profile precompile --package haptic-wasm-engine "${features[@]}" --target-dir "$target"
  compiler=$target/precompile/haptic-precompile
fi

mkdir -p "$modules/images"
for module in "$modules"/*.wasm; do
  output=$modules/images/$(basename "$module" .wasm)
  if [ "$compiler" -nt "$output.image" ] || ! cmp -s "$module" "$output.module"; then
    echo "  Compiling $(basename "$module")" >&2
    rm -f "$output.module"
    "$compiler" "$triple" "$module" "$output.image"
    cp "$module" "$output.module"
  fi
done
