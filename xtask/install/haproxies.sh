#!/usr/bin/env bash
# Installs several HAProxy versions side by side, without changing the system's HAProxy package:
#
#   ROOT/bin/haproxy-3.0    ROOT/bin/haproxy-3.2    ROOT/bin/haproxy-3.4
#
# usage: xtask/install/haproxies.sh [ROOT]      ROOT defaults to ${HAPTIC_CACHE:-$HOME/.cache/haptic}/haproxy
#
# The binaries come from Debian with their own loader and libraries, so they do not depend on the system's glibc. The
# patchelf that sets their paths comes from there too. Versions that are already installed and work are kept.
#
# ROOT/VERSION/packages lists the packages that the files of a build come from. ROOT/VERSION/records has the same for
# vulnerability scanners, and the packages' licences, as the files of an image.
#
# environment:
#   HAPROXY_ARCH      x86_64 or aarch64, by default that of this machine. Another one needs qemu-user.
#   DEBIAN_MIRROR     URL of a Debian archive, ending in /debian; needed only if the apt sources contain none
#   HAPROXY_VERSIONS  the branches, by default "3.0 3.2 3.4"
#   HAPROXY_NEWEST    1 installs the newest package of each branch in any suite, and replaces a build whose HAProxy or
#                     libraries are outdated. The archive is read at most once an hour.
set -euo pipefail

ROOT=${1:-${HAPTIC_CACHE:-$HOME/.cache/haptic}/haproxy}
read -ra WANTED <<<"${HAPROXY_VERSIONS:-3.0 3.2 3.4}"
NEWEST=${HAPROXY_NEWEST:-}
# In order of preference. The version in each suite changes over time, so it is looked up.
SUITES=(trixie sid experimental forky trixie-backports forky-backports bookworm-backports testing stable)

# shellcheck source=host/haptic/packaging/architecture.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../host/haptic/packaging/architecture.sh"
# shellcheck source=xtask/install/debian.sh
. "$(dirname "${BASH_SOURCE[0]}")/debian.sh"

say() { printf 'haproxies: %s\n' "$*"; }
fail() { printf 'haproxies: error: %s\n' "$*" >&2; exit 1; }

version_of() { run_program "$1" -v 2>/dev/null | sed -n '1s/^HAProxy version \([^ ]*\).*/\1/p'; }
# The sandbox of `haproxy -c` cannot execute a script.
is_binary() { [ -x "$1" ] && [ "$(head -c 4 "$1")" = $'\x7fELF' ]; }
works() {
  is_binary "$ROOT/bin/haproxy-$1" && [[ $(version_of "$ROOT/bin/haproxy-$1") == "$1".* ]] &&
    [[ -z $NEWEST || -d $ROOT/$1/records/usr/share/doc ]]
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

# Prints the name and version of each of the given packages that the selected suite has.
candidates() {
  apt-cache "${APT[@]}" policy "$@" 2>/dev/null |
    awk '/^[^ ].*:$/ {name = substr($1, 1, length($1) - 1)} /^ *Candidate: [0-9]/ {print name, $2}' | sort -u
}

offered() { candidates haproxy | cut -d' ' -f2; }

# Lists haproxy, patchelf and all libraries that they depend on, except virtual packages. base-files names the release.
# It also has the texts of the common licences, and gcc-N-base has the copyright file of libgcc.
needed_packages() {
  local libraries
  libraries=$(apt-cache "${APT[@]}" depends --recurse --no-recommends --no-suggests --no-conflicts --no-breaks \
    --no-replaces --no-enhances haproxy patchelf | grep -E '^(z?lib[a-z0-9.+-]+|gcc-[0-9]+-base)$')
  # shellcheck disable=SC2086
  candidates haproxy patchelf base-files libgcc-s1 $libraries | cut -d' ' -f1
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

# Writes the list and the records of the packages that have a file in a build.
# record_packages DEBS TREE BUILD SUITE
record_packages() {
  local debs=$1 tree=$2 build=$3 suite=$4 package name version architecture
  local database=$build/records/var/lib/dpkg/status.d
  mkdir -p "$database"
  for package in "$debs"/*.deb; do
    if [ "$(dpkg-deb --contents "$package" | awk '{sub(".*/", "", $6); print $6}' | grep -cxFf <(echo haproxy; ls "$build/lib"))" != 0 ]; then
      # shellcheck disable=SC2016
      read -r name version architecture < <(dpkg-deb --show --showformat '${Package} ${Version} ${Architecture}\n' "$package")
      echo "$name $version $architecture $suite" >>"$build/packages"
      # The name has the version, because an image can have several builds.
      dpkg-deb --field "$package" | sed '/^Package: /a Status: install ok installed' >"$database/${name}_${version#*:}"
      install -D -m 644 -t "$build/records/usr/share/doc/$name" "$tree/usr/share/doc/$name/copyright"
    fi
  done

  # Scanners select their advisories by these files.
  install -D -m 644 -t "$build/records/etc" "$tree/usr/lib/os-release" "$tree/etc/debian_version"
  install -D -m 644 -t "$build/records/usr/share/common-licenses" "$tree"/usr/share/common-licenses/*
}

select_suite() {
  prepare_apt "$1" "$ROOT/.apt/$1"
  # Images can be rebuilt from a snapshot of the archive, whose signed package lists have expired.
  if [[ -n $NEWEST && -n ${DEBIAN_MIRROR:-} ]]; then APT+=(-o Acquire::Check-Valid-Until=false); fi
}

# Selects a suite and downloads its package lists, whose signature apt verifies.
read_suite() {
  local errors=$ROOT/.apt/$1/errors
  select_suite "$1"
  say "$1: reading package lists"
  if ! apt-get "${APT[@]}" -qq --error-on=any update </dev/null 2>"$errors"; then
    say "$1: skipped, cannot read its package lists: $(sed -n 1p "$errors")"
    return 1
  fi
}

# Installs the HAProxy of the selected suite.
# install_from SUITE BRANCH
install_from() {
  local suite=$1 version=$2 apt=$ROOT/.apt/$1 package packages
  say "$suite: downloading HAProxy $version and its libraries"
  mapfile -t packages < <(needed_packages)
  rm -rf "$apt/tree" "$ROOT/.new-$version"
  download "$apt/debs" "${packages[@]}" || fail "$suite: the download failed: run this again, or set DEBIAN_MIRROR"

  mkdir -p "$apt/tree"
  for package in "$apt"/debs/*.deb; do dpkg-deb -x "$package" "$apt/tree"; done
  assemble "$apt/tree" "$ROOT/.new-$version" "$ROOT/$version"
  record_packages "$apt/debs" "$apt/tree" "$ROOT/.new-$version" "$suite"

  rm -rf "${ROOT:?}/$version" "$apt/tree" "$apt/debs"
  mv "$ROOT/.new-$version" "$ROOT/$version"
  ln -sf "$ROOT/$version/haproxy" "$ROOT/bin/haproxy-$version"
  works "$version" || fail "HAProxy $version from $suite does not run: try $ROOT/bin/haproxy-$version -v"
  say "$suite: $(run_program "$ROOT/bin/haproxy-$version" -v | sed -n 1p)"
}

# Installs each missing branch from the first suite that has it.
install_missing() {
  local suite branch
  for suite in "${SUITES[@]}"; do
    [ -n "$(missing)" ] || break
    read_suite "$suite" || continue

    branch=$(offered | cut -d. -f1,2)
    if [[ -n $branch && " $(missing)" == *" $branch "* ]]; then
      install_from "$suite" "$branch"
    else
      say "$suite: skipped, its HAProxy version ${branch:-(none)} is not needed"
    fi
  done
}

installed_version() { sed -n 's/^haproxy \([^ ]*\) .*/\1/p' "$ROOT/$1/packages"; }

# Succeeds if a build has the same version of each package as the selected suite.
is_current() {
  local names
  mapfile -t names < <(cut -d' ' -f1 "$ROOT/$1/packages")
  [ "$(candidates "${names[@]}")" = "$(cut -d' ' -f1,2 "$ROOT/$1/packages" | sort -u)" ]
}

# Installs each branch from the suite that has its highest version.
install_newest() {
  local suite version branch
  local -A versions=() suites=()
  for suite in "${SUITES[@]}"; do
    read_suite "$suite" || continue
    version=$(offered)
    branch=$(cut -d. -f1,2 <<<"$version")
    if [ -n "$version" ] && dpkg --compare-versions "$version" gt "${versions[$branch]:-}"; then
      versions[$branch]=$version
      suites[$branch]=$suite
    fi
  done

  for branch in "${WANTED[@]}"; do
    version=${versions[$branch]:-}
    # A suite that is unreachable, or has moved to another branch, must not cause a downgrade.
    if works "$branch" && dpkg --compare-versions "$(installed_version "$branch")" gt "$version"; then
      say "warning: keeping HAProxy $(installed_version "$branch") and its libraries, which no readable suite offers"
    elif [ -n "$version" ]; then
      select_suite "${suites[$branch]}"
      if ! works "$branch" || ! is_current "$branch"; then install_from "${suites[$branch]}" "$branch"; fi
    fi
  done
  if [ ${#versions[@]} -gt 0 ]; then echo "$MIRROR" >"$ROOT/checked"; fi
}

needs_update() {
  [ -n "$NEWEST" ] || return 1
  [[ -z $(find "$ROOT" -maxdepth 1 -name checked -mmin -60) || $(<"$ROOT/checked") != "$MIRROR" ]]
}

mkdir -p "$ROOT/bin"
ROOT=$(cd "$ROOT" && pwd)
MIRROR=$(archive)
if [ -z "$(missing)" ] && ! needs_update; then
  say "${WANTED[*]} are installed in $ROOT/bin"
  exit 0
fi

prerequisites
ARCH=$(debian_architecture "${HAPROXY_ARCH:-}")
[ -n "$MIRROR" ] || fail "the apt sources contain no Debian archive: set DEBIAN_MIRROR to a URL that ends in /debian"
if [ -n "$NEWEST" ]; then install_newest; else install_missing; fi
rm -rf "$ROOT/.apt"

left=$(missing)
[ -z "$left" ] || fail "no suite of $MIRROR (${SUITES[*]}) offers HAProxy ${left% }: set DEBIAN_MIRROR to an archive that does, or install the binary as $ROOT/bin/haproxy-VERSION"
say "${WANTED[*]} are installed in $ROOT/bin"
