#!/usr/bin/env bash
# Assembles the root file system of an image: haptic and the HAProxy builds with their shared libraries, and the public
# CAs. It has the licences of the Debian packages and their records for scanners, but no shell and no package manager.
#
# usage: assemble.sh INTO HAPTIC HAPROXIES VERSION...      e.g. assemble.sh /image target/dist/haptic /opt/haproxy 3.4
#
# HAPROXIES is the output directory of xtask/install/haproxies.sh. Each build is placed in /opt/haproxy/VERSION.
#
# environment: CA_BUNDLE, a PEM file with the CAs to trust instead of Mozilla's
set -euo pipefail
umask 022
export LC_ALL=C

into=${1:?usage: assemble.sh INTO HAPTIC HAPROXIES VERSION...} haptic=${2:?} haproxies=${3:?}
shift 3
# shellcheck source=host/haptic/packaging/architecture.sh
. "$(dirname "$0")/../../host/haptic/packaging/architecture.sh"
fail() { printf 'image: error: %s\n' "$*" >&2; exit 1; }

[ -x "$haptic" ] || fail "$haptic is not executable"
command -v patchelf >/dev/null || fail "patchelf is missing: install the package patchelf"
mkdir -p "$into/tmp" "$into/etc/ssl/certs" "$into/usr/lib/ssl" "$into/usr/local/bin"
chmod 1777 "$into/tmp"
install -m 755 "$haptic" "$into/haptic"
ln -s /haptic "$into/usr/local/bin/haptic"
install -D -m 644 -t "$into/usr/share/doc/haptic" "$(dirname "$0")"/../../{LICENSE,host/haptic/packaging/NOTICE}
printf 'haptic:x:65532:65532::/:/none\n' >"$into/etc/passwd"
printf 'haptic:x:65532:\n' >"$into/etc/group"

# The builder's own bundle is not used, because it may include private CAs, such as that of a proxy.
authorities=(/usr/share/ca-certificates/mozilla/*.crt)
[ -z "${CA_BUNDLE:-}" ] || authorities=("$CA_BUNDLE")
[ -s "${authorities[0]}" ] || fail "${authorities[0]} is missing: install the package ca-certificates, or set CA_BUNDLE to a PEM file"
awk 1 "${authorities[@]}" >"$into/etc/ssl/certs/ca-certificates.crt"
# HAProxy's `@system-ca` reads the default directory of OpenSSL.
ln -s /etc/ssl/certs "$into/usr/lib/ssl/certs"

for version in "$@"; do
  [ -x "$haproxies/$version/haproxy" ] || fail "HAProxy $version is not in $haproxies: run make haproxies"
  home=/opt/haproxy/$version
  install -D -m 755 "$haproxies/$version/haproxy" "$into$home/haproxy"
  install -D -m 755 -t "$into$home/lib" "$haproxies/$version"/lib/*
  loader=$(basename "$(patchelf --print-interpreter "$into$home/haproxy")")
  patchelf --set-interpreter "$home/lib/$loader" --force-rpath --set-rpath "$home/lib" "$into$home/haproxy"
  if [ -d "$haproxies/$version/records" ]; then cp -R --no-preserve=mode "$haproxies/$version/records/." "$into"; fi
done

# haptic gets the C library of the last build. The builder's own may lack security updates, as that of a cross compiler does.
install -D -m 755 "$into$home/lib/$loader" "$into$(patchelf --print-interpreter "$haptic")"
for library in $(patchelf --print-needed "$haptic"); do install -D -m 755 -t "$into/lib" "$into$home/lib/$library"; done
run_program "$into$home/lib/$loader" --library-path "$into/lib" "$into/haptic" version >/dev/null ||
  fail "$haptic does not run with the libraries of HAProxy $version: build it for their architecture, on Debian 13 or older"
