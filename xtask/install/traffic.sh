#!/usr/bin/env bash
# Builds ROOT/bin/haptic-traffic, which has the gRPC, WebSocket and HTTP/3 clients of the tests and their backend.
#
# usage: xtask/install/traffic.sh ROOT
set -euo pipefail

ROOT=${1:?usage: xtask/install/traffic.sh ROOT}
SOURCE=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../tests/cluster" && pwd)

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'traffic: %s\n' "$*"; }
fail() { printf 'traffic: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
find_go
skip_optimisation
cd "$SOURCE"
build() {
  say "building haptic-traffic"
  "$GO" build -ldflags='-s -w' -o "$ROOT/bin/haptic-traffic" ./cmd/haptic-traffic || fail "cannot build haptic-traffic"
}
once haptic-traffic "$({ "$GO" env GOVERSION GOARCH; cat go.mod cmd/haptic-traffic/*.go; } | sha256sum)" build
