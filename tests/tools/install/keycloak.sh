#!/usr/bin/env bash
# Installs Keycloak's distribution from Maven Central in ROOT, and builds it for the tests of logins.
#
# usage: tests/tools/install/keycloak.sh ROOT
set -euo pipefail

ROOT=$1
VERSION=26.7.3

[ "$(cat "$ROOT/installed" 2>/dev/null)" != "$VERSION" ] || exit 0
if ! command -v mvn >/dev/null; then
  echo "keycloak: error: mvn is missing: install the packages maven and default-jre-headless" >&2
  exit 1
fi
rm -rf "$ROOT"
mkdir -p "$ROOT"
cd "$ROOT"
mvn --quiet --batch-mode dependency:copy "-Dartifact=org.keycloak:keycloak-quarkus-dist:$VERSION:tar.gz" -DoutputDirectory=.
tar --extract --strip-components 1 --file ./*.tar.gz
rm ./*.tar.gz
bin/kc.sh build --db dev-mem >/dev/null
echo "$VERSION" >installed
echo "keycloak: installed $VERSION"
