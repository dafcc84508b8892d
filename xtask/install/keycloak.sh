#!/usr/bin/env bash
# Installs Keycloak's distribution from Maven Central in ROOT, and builds it for the tests of logins.
#
# usage: xtask/install/keycloak.sh ROOT
set -euo pipefail

ROOT=$1
# The newest version whose distribution resolves. For 26.8, only the POM does.
VERSION=26.7.3

[ "$(cat "$ROOT/installed" 2>/dev/null)" != "$VERSION" ] || exit 0
"$(dirname "$0")/../scripts/prerequisites.sh" test-logins
rm -rf "$ROOT"
mkdir -p "$ROOT"
cd "$ROOT"
mvn --quiet --batch-mode dependency:copy "-Dartifact=org.keycloak:keycloak-quarkus-dist:$VERSION:tar.gz" -DoutputDirectory=.
tar --extract --strip-components 1 --file ./*.tar.gz
rm ./*.tar.gz
bin/kc.sh build --db dev-mem >/dev/null
echo "$VERSION" >installed
echo "keycloak: installed $VERSION"
