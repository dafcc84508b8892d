#!/usr/bin/env bash
# Builds the modules that the binary embeds: the plugins, their machine code and the request engine's module.
# Does nothing if OUTPUT_DIR was built from the same sources, also in another checkout. Intermediate files go to
# OUTPUT_DIR/../plugins.
#
# usage: plugins/build-all.sh OUTPUT_DIR [--profile NAME] [--target TRIPLE] [--nested | --check]
#
#   --profile   the Cargo profile of the binary, with which the plugins' compiler shares Wasmtime; default: dev
#   --nested    for a build script, during which the target directory is locked: builds that compiler separately
#   --check     builds nothing, and fails if OUTPUT_DIR is outdated
set -euo pipefail
usage='usage: plugins/build-all.sh OUTPUT_DIR [--profile NAME] [--target TRIPLE] [--nested | --check]'
output=$(mkdir -p "${1:?$usage}" && cd "$1" && pwd -P)
shift
cd "$(dirname "$0")/.."
rust=$("${RUSTC:-rustc}" -vV)
host=$(sed -n 's/^host: //p' <<<"$rust")
work=$(dirname "$output")/plugins profile=dev triple=$host mode=shared
while (($#)); do
  case $1 in
    --profile) profile=$2 && shift ;;
    --target) triple=$2 && shift ;;
    --nested | --check) mode=${1#--} ;;
    *) echo "$usage" >&2 && exit 2 ;;
  esac
  shift
done

module_profile=module
if [ "$profile" = dev ] && [ "$mode" != nested ]; then module_profile=module-dev; fi

digest_inputs() {
  {
    echo "$rust $triple $module_profile"
    grep '^wasmtime' Cargo.toml
    find plugins sdk/Cargo.toml sdk/src wit Cargo.lock host/wasm/wasm-engine host/shared/{haproxy-lexer,md5-crypt,route-*,values} \
      host/pod/{backend-sockets,request-engine,request-module} \( -name target -o -name cases \) -prune \
      -o -type f ! -name '*.md' ! -name '.*' -print0 | LC_ALL=C sort -z | xargs -0 sha256sum
    find plugins -mindepth 3 -maxdepth 3 -name README.md -print0 | LC_ALL=C sort -z | xargs -0 sha256sum
  } | sha256sum
}

is_current() { [ "$(cat "$output/inputs" 2>/dev/null)" = "$inputs" ]; }

# Selects the same packages as the build of the binary, because the selection determines the features of dependencies.
build_shared_compiler() {
  local packages=(--workspace)
  [ "$profile" = dev ] || packages=(--package haptic --package haptic-wasm-engine)
  "${CARGO:-cargo}" build --locked --profile "$profile" "${packages[@]}" --bin haptic-precompile
}

inputs=$(digest_inputs)
is_current && exit 0
[ "$mode" != check ] || exit 1
mkdir -p "$work"
exec 9>"$work/lock"
flock 9
is_current && exit 0
rm -f "$output/inputs"

echo "step 1 of 3: building the plugins, their compiler and the request engine" >&2
# The builds run concurrently, because each ends with a long step that uses one core. Only the longest shows a progress bar.
CARGO_TERM_PROGRESS_WHEN=never plugins/build.sh "$output" "$work" &
builds=($!)
host/pod/request-module/build.sh "$output" "$work" "$triple" "$module_profile" &
builds+=($!)
if [ "$mode" = shared ] && [ "$triple" = "$host" ]; then
  build_shared_compiler &
  builds+=($!)
  export HAPTIC_PRECOMPILER=${CARGO_TARGET_DIR:-$PWD/target}/${profile/dev/debug}/haptic-precompile
fi
status=0
for build in "${builds[@]}"; do wait "$build" || status=$?; done
[ "$status" = 0 ] || exit "$status"
echo "step 2 of 3: compiling the plugins to machine code" >&2
plugins/precompile.sh "$output" "$work" "$triple"
echo "$inputs" >"$output/inputs"
echo "the plugins are in $output; step 3 of 3 builds haptic with them" >&2
