#!/usr/bin/env bash
# Packs each directory of charts/library-sources into OUTPUT_DIR/NAME.yaml.
#
# usage: pack-libraries.sh HAPTIC OUTPUT_DIR
set -euo pipefail

haptic=${1:?usage: pack-libraries.sh HAPTIC OUTPUT_DIR} output=${2:?usage: pack-libraries.sh HAPTIC OUTPUT_DIR}
for source in "$(dirname "$0")"/../../charts/library-sources/*/; do
  file=$output/$(basename "$source").yaml
  packed=$("$haptic" library pack "$source")
  # An unchanged file keeps its modification time, so that Cargo does not rebuild.
  cmp -s - "$file" <<<"$packed" || printf '%s\n' "$packed" >"$file"
done
