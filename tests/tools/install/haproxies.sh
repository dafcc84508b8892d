#!/usr/bin/env bash
# Installs several HAProxy versions side by side, without changing the system's HAProxy package:
#
#   ROOT/bin/haproxy-3.0    ROOT/bin/haproxy-3.2    ROOT/bin/haproxy-3.4
#
# usage: tests/tools/install/haproxies.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/haproxy
#
# The binaries come from Debian with their own loader and libraries, so they do not depend on the system's glibc. The
# patchelf that sets their paths comes from there too. Versions that are already installed and work are kept.
#
# ROOT/VERSION/packages lists the packages that the files of a build come from.
#
# environment:
#   HAPROXY_ARCH      x86_64 or aarch64, by default that of this machine. Another one needs qemu-user.
#   DEBIAN_MIRROR     URL of a Debian archive, ending in /debian; needed only if the apt sources contain none
#   HAPROXY_VERSIONS  default "3.0 3.2 3.4". A minor version accepts any release from any suite. A complete Debian
#                     version, such as 3.4.7-1, accepts only that package.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/haproxy}
WANTED=()
declare -A PINNED=()
for wanted in ${HAPROXY_VERSIONS:-3.0 3.2 3.4}; do
  minor=$(cut -d. -f1,2 <<<"$wanted")
  WANTED+=("$minor")
  [ "$wanted" = "$minor" ] || PINNED[$minor]=$wanted
done
# Tried in order until every version is installed. The version in each suite changes over time, so it is looked up.
SUITES=(trixie sid experimental forky trixie-backports forky-backports bookworm-backports testing stable)

# shellcheck source=host/haptic/packaging/architecture.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../../host/haptic/packaging/architecture.sh"
# shellcheck source=tests/tools/install/debian.sh
. "$(dirname "${BASH_SOURCE[0]}")/debian.sh"

say() { printf 'haproxies: %s\n' "$*"; }
fail() { printf 'haproxies: error: %s\n' "$*" >&2; exit 1; }

version_of() { run_program "$1" -v 2>/dev/null | sed -n '1s/^HAProxy version \([^ ]*\).*/\1/p'; }
# accepts MINOR VERSION
accepts() { if [ -n "${PINNED[$1]:-}" ]; then [ "$2" = "${PINNED[$1]}" ]; else [[ $2 == "$1".* ]]; fi; }
# The sandbox of `haproxy -c` cannot execute a script.
is_binary() { [ -x "$1" ] && [ "$(head -c 4 "$1")" = $'\x7fELF' ]; }
works() {
  is_binary "$ROOT/bin/haproxy-$1" && accepts "$1" "$(version_of "$ROOT/bin/haproxy-$1")" &&
    [[ -z ${PINNED[$1]:-} || -s $ROOT/$1/packages ]]
}

missing() {
  local version
  for version in "${WANTED[@]}"; do works "$version" || printf '%s ' "$version"; done
}

# Checks for apt, and as root installs Debian's signing keys.
prerequisites() {
  if ! command -v apt-get >/dev/null || ! command -v dpkg-deb >/dev/null; then
    fail "apt-get and dpkg-deb are required; on other systems, install HAProxy 3.0, 3.2 and 3.4 as $ROOT/bin/haproxy-VERSION"
  fi
  if [ ! -s "$KEYRING" ] && [ "$(id -u)" = 0 ]; then
    say "installing debian-archive-keyring"
    apt-get -qq update </dev/null || say "apt-get update failed; using the existing package lists"
    DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install debian-archive-keyring </dev/null >/dev/null ||
      say "could not install debian-archive-keyring"
  fi
  [ -s "$KEYRING" ] || fail "$KEYRING is missing: install the package debian-archive-keyring (as root) and run this again"
}

offered() { apt-cache "${APT[@]}" policy haproxy 2>/dev/null | sed -n 's/^ *Candidate: \([0-9].*\)/\1/p'; }

# Lists haproxy, patchelf and all libraries that they depend on, except virtual packages.
needed_packages() {
  local libraries
  libraries=$(apt-cache "${APT[@]}" depends --recurse --no-recommends --no-suggests --no-conflicts --no-breaks \
    --no-replaces --no-enhances haproxy patchelf | grep -E '^z?lib[a-z0-9.+-]+$')
  # shellcheck disable=SC2086
  apt-cache "${APT[@]}" policy haproxy patchelf libgcc-s1 $libraries |
    awk '/^[^ ].*:$/ {name = substr($1, 1, length($1) - 1)} /^ *Candidate: [0-9]/ {print name}' | sort -u
}

# Keeps the binary and exactly the libraries that its loader maps. The result runs once it is moved to HOME.
# assemble TREE OUT HOME
assemble() {
  local tree=$1 out=$2 home=$3 loader
  mkdir -p "$out/lib" "$out/all"
  find "$tree" -name '*.so*' \( -type f -o -type l \) -not -path '*/gconv/*' -exec cp -L -n {} "$out/all/" \; 2>/dev/null || true
  loader=$(cd "$out/all" && printf '%s\n' ld-linux*.so.* | sed -n 1p)
  cp "$tree/usr/sbin/haproxy" "$out/haproxy"
  run_program "$out/all/$loader" --library-path "$out/all" --list "$out/haproxy" | awk '$3 ~ /^\// {print $3}' |
    while read -r library; do cp -L "$library" "$out/lib/"; done
  # glibc loads libgcc_s with dlopen when a thread exits.
  cp "$out/all/$loader" "$out/all/libgcc_s.so.1" "$out/lib/"
  run_program "$out/all/$loader" --library-path "$out/all" "$tree/usr/bin/patchelf" \
    --set-interpreter "$home/lib/$loader" --force-rpath --set-rpath "$home/lib" "$out/haproxy"
  rm -rf "$out/all"
}

# Prints the name, version, architecture and suite of each package that has a file of a build.
# list_packages DEBS BUILD SUITE
list_packages() {
  local package
  for package in "$1"/*.deb; do
    if [ "$(dpkg-deb --contents "$package" | awk '{sub(".*/", "", $6); print $6}' | grep -cxFf <(echo haproxy; ls "$2/lib"))" != 0 ]; then
      # shellcheck disable=SC2016
      dpkg-deb --show --showformat '${Package} ${Version} ${Architecture} '"$3\n" "$package"
    fi
  done
}

install_from() {
  local suite=$1 apt=$ROOT/.apt/$1 candidate version package
  prepare_apt "$suite" "$apt"
  # A pinned version may need a snapshot of the archive, whose signed package lists have expired.
  if [ ${#PINNED[@]} -gt 0 ] && [ -n "${DEBIAN_MIRROR:-}" ]; then APT+=(-o Acquire::Check-Valid-Until=false); fi
  say "$suite: reading package lists"
  if ! apt-get "${APT[@]}" -qq update </dev/null 2>"$apt/errors"; then
    say "$suite: skipped, cannot read its package lists: $(sed -n 1p "$apt/errors")"
    return 0
  fi
  candidate=$(offered)
  version=$(cut -d. -f1,2 <<<"$candidate")
  if [[ -z $version || " $(missing)" != *" $version "* ]] || ! accepts "$version" "$candidate"; then
    say "$suite: skipped, its HAProxy version ${candidate:-(none)} is not needed"
    return 0
  fi
  say "$suite: downloading HAProxy $version and its libraries"
  mapfile -t packages < <(needed_packages)
  rm -rf "$apt/tree" "$ROOT/.new-$version"
  download "$apt/debs" "${packages[@]}" || fail "$suite: the download failed: run this again, or set DEBIAN_MIRROR"
  mkdir -p "$apt/tree"
  for package in "$apt"/debs/*.deb; do dpkg-deb -x "$package" "$apt/tree"; done
  assemble "$apt/tree" "$ROOT/.new-$version" "$ROOT/$version"
  list_packages "$apt/debs" "$ROOT/.new-$version" "$suite" >"$ROOT/.new-$version/packages"
  rm -rf "${ROOT:?}/$version" "$apt/tree" "$apt/debs"
  mv "$ROOT/.new-$version" "$ROOT/$version"
  ln -sf "$ROOT/$version/haproxy" "$ROOT/bin/haproxy-$version"
  works "$version" || fail "HAProxy $version from $suite does not run: try $ROOT/bin/haproxy-$version -v"
  say "$suite: $(run_program "$ROOT/bin/haproxy-$version" -v | sed -n 1p)"
}

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
if [ -z "$(missing)" ]; then
  say "${WANTED[*]} are installed in $ROOT/bin"
  exit 0
fi
prerequisites
ARCH=$(debian_architecture "${HAPROXY_ARCH:-}")
MIRROR=$(archive)
[ -n "$MIRROR" ] || fail "the apt sources contain no Debian archive: set DEBIAN_MIRROR to a URL that ends in /debian"
for suite in "${SUITES[@]}"; do
  [ -n "$(missing)" ] || break
  install_from "$suite"
done
rm -rf "$ROOT/.apt"
left=$(missing)
for minor in $left; do
  [ -z "${PINNED[$minor]:-}" ] ||
    fail "no suite of $MIRROR offers the pinned HAProxy ${PINNED[$minor]}: put a version listed above in charts/images/haproxy-versions, or set DEBIAN_MIRROR to a snapshot of the archive that has it"
done
[ -z "$left" ] || fail "no suite of $MIRROR (${SUITES[*]}) offers HAProxy ${left% }: set DEBIAN_MIRROR to an archive that does, or install the binary as $ROOT/bin/haproxy-VERSION"
say "${WANTED[*]} are installed in $ROOT/bin"
