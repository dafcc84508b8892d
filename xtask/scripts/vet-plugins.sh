#!/usr/bin/env bash
# Runs go vet on the Go template of each contract, and on the benchmark's validator. They compile only within a project.
#
# usage: vet-plugins.sh HAPTIC ROOT      ROOT has the Go toolchain if the system's is too old
set -euo pipefail
usage='usage: vet-plugins.sh HAPTIC ROOT'
haptic=${1:?$usage}
ROOT=${2:?$usage}
tests=$(cd "$(dirname "$0")/../../tests" && pwd)
say() { echo "vet-plugins: $*"; }
fail() { say "$*" >&2 && exit 1; }
# shellcheck source=xtask/install/go.sh
. "$(dirname "$0")/../install/go.sh"
find_go

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export GOOS=wasip1 GOARCH=wasm

for contract in auxiliary-file rendered-output routes filters request; do
  "$haptic" plugin new schema --language go --contract "$contract" "$work/$contract" >/dev/null
  "$GO" vet -C "$work/$contract" ./...
done

cd "$work/auxiliary-file"
cp "$tests/bench/src/plugins/go_library/plugin.go" .
rm -f ./*_test.go
"$GO" get "$(cat "$tests/bench/src/plugins/go_library/library")"
"$GO" mod tidy
"$GO" vet ./...
