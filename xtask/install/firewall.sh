#!/usr/bin/env bash
# Builds ROOT/bin/haptic-firewall, an SPOE agent with Coraza and the Core Rule Set. With `vet`, it checks the source instead.
#
# usage: xtask/install/firewall.sh ROOT [vet]
set -euo pipefail

ROOT=${1:?usage: xtask/install/firewall.sh ROOT [vet]}
SOURCE=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../tests/firewall" && pwd)

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'firewall: %s\n' "$*"; }
fail() { printf 'firewall: error: %s\n' "$*" >&2; exit 1; }
build() { "$GO" build -ldflags='-s -w' -o "$ROOT/bin/haptic-firewall" . || fail "cannot build haptic-firewall"; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
find_go
skip_optimisation
cd "$SOURCE"
if [ "${2:-}" = vet ]; then
  "$GO" vet .
else
  once haptic-firewall "$({ "$GO" env GOVERSION GOARCH; cat go.mod ./*.go; } | sha256sum)" build
fi
