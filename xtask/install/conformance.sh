#!/usr/bin/env bash
# Builds the Gateway API conformance suite from the Go modules that tests/cluster/go.mod pins:
#
#   ROOT/bin/gateway-conformance/suite         the suite's own test binary
#   ROOT/bin/gateway-conformance/echo-basic    its backend
#   ROOT/bin/gateway-conformance/crds          the CRDs of the experimental channel
#
# usage: xtask/install/conformance.sh [ROOT [crds]]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
#
# With `crds`, it installs only those. An existing build of the same modules is reused.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}
SOURCE=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../tests/cluster" && pwd)
API=sigs.k8s.io/gateway-api

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'conformance: %s\n' "$*"; }
fail() { printf 'conformance: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
find_go
skip_optimisation
cd "$SOURCE"
target=$ROOT/bin/gateway-conformance
digest=$({ "$GO" env GOVERSION GOARCH; cat go.mod; } | sha256sum)
if [ "$(cat "$target/digest" 2>/dev/null)" = "$digest" ]; then
  say "the suite is already built"
  exit
fi

install_crds() {
  "$GO" mod download "$API"
  install -D -m 644 -t "$1/crds" "$("$GO" list -m -f '{{.Dir}}' "$API")"/config/crd/experimental/gateway.*.yaml
}

if [ "${2:-}" = crds ]; then
  install_crds "$target"
  exit
fi

say "building the suite and its backend"
work=$(mktemp -d "$ROOT/bin/.conformance-XXXXXX")
trap 'rm -rf "$work"' EXIT
"$GO" test -c -vet=off -ldflags='-s -w' -o "$work/suite" "$API/conformance" || fail "cannot build the suite"
"$GO" build -ldflags='-s -w' -o "$work/echo-basic" "$API-conformance-images/echo-basic" || fail "cannot build echo-basic"
install_crds "$work"
printf '%s\n' "$digest" >"$work/digest"
chmod 755 "$work"
rm -rf "$target"
mv -T "$work" "$target"
say "built the suite in $SECONDS s"
