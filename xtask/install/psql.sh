#!/usr/bin/env bash
# Installs ROOT/bin/psql, whose libpq can start with TLS. That needs version 17, which Debian 12 lacks.
#
# usage: xtask/install/psql.sh ROOT
set -euo pipefail

ROOT=$1
VERSION=18

is_recent() { [ "$("$1" --version 2>/dev/null | sed -n 's/^psql (PostgreSQL) \([0-9]*\).*/\1/p' | grep . || echo 0)" -ge 17 ]; }

if is_recent "$ROOT/bin/psql"; then
  echo "psql: already installed"
elif is_recent psql; then
  mkdir -p "$ROOT/bin"
  ln -sf "$(command -v psql)" "$ROOT/bin/psql"
elif command -v micromamba >/dev/null; then
  rm -rf "$ROOT"
  micromamba create --quiet --yes --prefix "$ROOT" --override-channels --channel conda-forge "postgresql=$VERSION" </dev/null
else
  echo "psql: error: install micromamba, or postgresql-client in version 17 or newer, and run this again" >&2
  exit 1
fi
