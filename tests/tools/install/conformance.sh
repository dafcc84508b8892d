#!/usr/bin/env bash
# Builds the Gateway API conformance suite from the Go modules that tests/cluster/go.mod pins:
#
#   ROOT/bin/gateway-conformance/suite         the suite's own test binary
#   ROOT/bin/gateway-conformance/echo-basic    its backend
#   ROOT/bin/gateway-conformance/crds          the CRDs of the experimental channel
#
# usage: tests/tools/install/conformance.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
#
# An existing build of the same modules is reused. After install/cluster.sh, the first build takes about a minute.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}
SOURCE=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../cluster" && pwd)
API=sigs.k8s.io/gateway-api

# shellcheck source=tests/tools/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'conformance: %s\n' "$*"; }
fail() { printf 'conformance: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
find_go
cd "$SOURCE"
target=$ROOT/bin/gateway-conformance
digest=$({ "$GO" env GOVERSION GOARCH; cat go.mod; } | sha256sum)
if [ "$(cat "$target/digest" 2>/dev/null)" = "$digest" ]; then
  say "the suite is already built"
  exit
fi

say "building the suite and its backend; after the test cluster, this takes about a minute"
work=$(mktemp -d "$ROOT/bin/.conformance-XXXXXX")
trap 'rm -rf "$work"' EXIT
"$GO" test -c -vet=off -ldflags='-s -w' -o "$work/suite" "$API/conformance" || fail "cannot build the suite"
"$GO" build -ldflags='-s -w' -o "$work/echo-basic" "$API-conformance-images/echo-basic" || fail "cannot build echo-basic"
install -D -m 644 -t "$work/crds" "$("$GO" list -m -f '{{.Dir}}' "$API")"/config/crd/experimental/gateway.*.yaml
printf '%s\n' "$digest" >"$work/digest"
chmod 755 "$work"
rm -rf "$target"
mv -T "$work" "$target"
say "built the suite in $SECONDS s"
