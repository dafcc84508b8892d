#!/usr/bin/env bash
# Checks that Chromium and ChromeDriver are available for the status page tests. Installs the system packages if they are
# missing, which needs root.
#
# usage: xtask/install/browser.sh
set -euo pipefail

say() { printf 'browser: %s\n' "$*"; }
fail() { printf 'browser: error: %s\n' "$*" >&2; exit 1; }

if ! command -v chromium >/dev/null || ! command -v chromedriver >/dev/null; then
  if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    fail "chromium or chromedriver is missing: install both (Debian: apt-get install chromium chromium-driver)"
  fi
  say "installing chromium and chromium-driver"
  apt-get -qq update
  # Chromium needs at least one font to lay out text.
  DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install chromium chromium-driver fonts-dejavu-core
fi
# The major versions of the browser and the driver must match.
browser=$(chromium --version --no-sandbox 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)+' | head -n 1) || fail "chromium does not start"
driver=$(chromedriver --version | grep -oE '[0-9]+(\.[0-9]+)+' | head -n 1) || fail "chromedriver does not start"
[ "${browser%%.*}" = "${driver%%.*}" ] || fail "chromium $browser does not match chromedriver $driver: install both from the same source"
say "chromium $browser and its driver are installed"
