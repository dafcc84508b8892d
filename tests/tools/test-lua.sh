#!/usr/bin/env bash
# Runs the libraries' Lua unit tests inside each HAProxy version, so that they use its own Lua and PCRE.
set -euo pipefail
cd "$(dirname "$0")/../.."
export HAPTIC_LIBRARY_SOURCES=$PWD/charts/library-sources

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/maps"
touch "$work/maps/credentials.map"
{
  printf 'global\n.if version_atleast(3.1)\ntune.lua.bool-sample-conversion pre-3.1-bug\n.endif\n'
  printf 'lua-load "%s"\n' "$HAPTIC_LIBRARY_SOURCES"/*/files/route-{checks,readings,request,rules,passwords,access}.lua \
    "$PWD/tests/tools/testing.lua" "$HAPTIC_LIBRARY_SOURCES"/*/tests/*.lua
  printf 'frontend unused\nbind abns@unused\ntimeout client 1s\n'
} >"$work/haproxy.cfg"
cd "$work"
for haproxy in "${HAPTIC_HAPROXY_DIR:?run make test-libraries}"/haproxy-*; do
  echo "== ${haproxy##*/}"
  "$haproxy" -c -f haproxy.cfg
done
