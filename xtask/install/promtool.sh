#!/usr/bin/env bash
# Installs ROOT/bin/promtool, which checks the chart's queries, from the distribution's package and without its service.
# conda-forge's Prometheus lacks the program.
#
# usage: xtask/install/promtool.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/go
#
# A promtool that is already installed, there or in PATH, is used.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/go}

# shellcheck source=xtask/install/go.sh
. "$(dirname "${BASH_SOURCE[0]}")/go.sh"

say() { printf 'promtool: %s\n' "$*"; }
fail() { printf 'promtool: error: %s\n' "$*" >&2; exit 1; }

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
if [ -x "$ROOT/bin/promtool" ]; then
  say "promtool is already installed"
elif found=$(command -v promtool); then
  ln -sf "$found" "$ROOT/bin/promtool"
else
  # Debian 12 has the program in the package of the server.
  debian_program promtool /usr/bin/promtool promtool || debian_program prometheus /usr/bin/promtool promtool ||
    fail "apt has no package with promtool: put the program from a release of Prometheus in PATH, and run this again"
fi
