#!/usr/bin/env bash
# Runs luacheck on the scripts in the template libraries. Its line numbers are those of the library file.
set -euo pipefail
cd "$(dirname "$0")/../.."

scripts=$(mktemp -d)
trap 'rm -rf "$scripts"' EXIT
for library in charts/libraries/*.yaml; do
  awk -v prefix="$scripts/$(basename "$library")-" '
    /^    [a-z-]+\.lua:$/ { file = prefix substr($1, 1, length($1) - 1); for (i = 0; i <= NR; i++) print "" > file; getline; next }
    !/^(        |$)/ { file = "" }
    file { print substr($0, 9) > file }' "$library"
done
luacheck --quiet --std lua54 --max-line-length 130 --read-globals core filter Map Regex -- "$scripts"/*.lua
