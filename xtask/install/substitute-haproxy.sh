#!/usr/bin/env bash
# Copies the layout of haproxies.sh, with another binary in the place of the newest version. The tests then run that
# binary wherever they ask for 3.4, also in pods, which is why it gets its own loader and libraries.
#
# usage: xtask/install/substitute-haproxy.sh BINARY INSTALLED ROOT
set -euo pipefail

binary=$1 installed=$2 root=$3
home=$root/3.4

fail() { printf 'substitute-haproxy: error: %s\n' "$*" >&2; exit 1; }

"$binary" -v >/dev/null || fail "$binary does not run: set TEST_HAPROXY to an HAProxy binary"
command -v patchelf >/dev/null || fail "patchelf is missing: install that package"

rm -rf "$root"
mkdir -p "$root/bin" "$home/lib"
cp -a "$installed/"{3.0,3.2} "$root"
# An image needs the records of its packages.
if [ -d "$installed/3.4/records" ]; then cp -r "$installed/3.4/"{packages,records} "$home"; fi

cp "$binary" "$home/haproxy"
loader=$(patchelf --print-interpreter "$binary")
ldd "$binary" | awk '$3 ~ /^\// {print $3}' | xargs cp -L -t "$home/lib"
# glibc loads libgcc_s with dlopen when a thread exits.
cp -L "$loader" "$(find "$(dirname "$(realpath "$loader")")" -name libgcc_s.so.1 -print -quit)" "$home/lib"
patchelf --set-interpreter "$home/lib/${loader##*/}" --force-rpath --set-rpath "$home/lib" "$home/haproxy"

# The copies are for images. A binary finds its libraries only in its first place.
for version in 3.0 3.2; do ln -s "$installed/$version/haproxy" "$root/bin/haproxy-$version"; done
ln -s "$home/haproxy" "$root/bin/haproxy-3.4"
echo "substitute-haproxy: in place of 3.4, the tests run $("$home/haproxy" -v | sed -n 1p)"
