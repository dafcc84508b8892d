#!/usr/bin/env bash
# Builds the Lua module with which HAProxy runs the request engine, and copies it to OUTPUT_DIR/request-engine.so.
#
# usage: host/pod/request-module/build.sh OUTPUT_DIR TARGET_DIR TARGET_TRIPLE PROFILE
set -euo pipefail
output=$(mkdir -p "${1:?usage: host/pod/request-module/build.sh OUTPUT_DIR TARGET_DIR TARGET_TRIPLE PROFILE}" && cd "$1" && pwd)
target=${2:?name the target directory}/module
target=$(mkdir -p "$target" && cd "$target" && pwd)
cd "$(dirname "$0")/../../.."
rustc=${RUSTC:-rustc}
triple=${3:?name the target triple}
profile=${4:?name the Cargo profile}

unset RUSTFLAGS CFLAGS RUSTC_WORKSPACE_WRAPPER "${!CARGO_PROFILE_@}"
remaps=("${CARGO_HOME:-$HOME/.cargo}=/cargo" "$PWD=/haptic" "$target=/target" "$("$rustc" --print sysroot)=/rust")
# With `nodelete`, the module's code outlives HAProxy's Lua states, which close before the threads' destructors run.
flags=("${remaps[@]/#/--remap-path-prefix=}" "-Clink-arg=-Wl,-z,nodelete")
CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}")
# The module has its own PCRE2, because HAProxy may be built without it.
export CARGO_ENCODED_RUSTFLAGS CARGO_INCREMENTAL=0 CARGO_BUILD_BUILD_DIR=$target PCRE2_SYS_STATIC=1
"${CARGO:-cargo}" build --quiet --locked --profile "$profile" --package request-module --features module \
  --target "$triple" --target-dir "$target"

built=$target/$triple/$profile/librequest_module.so
# Keep the mtime of an unchanged file, and replace a changed file atomically.
if ! cmp -s "$built" "$output/request-engine.so"; then
  cp "$built" "$output/.request-engine.so.$$" && mv "$output/.request-engine.so.$$" "$output/request-engine.so"
fi
