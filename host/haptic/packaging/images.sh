#!/usr/bin/env bash
# Builds the images `haptic:VERSION` and `haptic-haproxy:VERSION-MINOR` into the OCI layout OUT/images. It needs no daemon
# and pulls no base image.
#
# usage: images.sh HAPTIC HAPROXIES OUT
#
# HAPROXIES is an output directory of xtask/install/haproxies.sh for the architecture of HAPTIC.
set -euo pipefail
# shellcheck source=host/haptic/packaging/common.sh
. "$(dirname "$0")/common.sh"

haptic=${1:?usage: images.sh HAPTIC HAPROXIES OUT} haproxies=${2:?} out=${3:?}
definitions=$REPOSITORY/charts/images
version=$(source_version)
check_binary "$haptic"

minors=(3.0 3.2 3.4)
secure_releases=$(dirname "${BASH_SOURCE[0]}")/../../shared/haproxy/src/secure-releases.txt
declare -A packaged
for minor in "${minors[@]}"; do
  [ -d "$haproxies/$minor/records" ] ||
    fail "$haproxies has no HAProxy $minor with the records of its packages: run make images, which installs it"
  packaged[$minor]=$(sed -n 's/^haproxy \([^ ]*\) .*/\1/p' "$haproxies/$minor/packages")
  secure=$(grep "^${minor/./\\.}\\." "$secure_releases" || true)
  if [ -n "$secure" ] && [ "$(printf '%s\n' "$secure" "${packaged[$minor]}" | sort -V | sed -n 1p)" != "$secure" ]; then
    echo "warning: HAProxy ${packaged[$minor]} lacks the security fixes of $secure: build again once Debian has them" >&2
  fi
done

need buildah buildah
timestamp=$(source_date)
make_work_directory
write_licences "$haptic" "$WORK/THIRD-PARTY-LICENSES"

# build NAME TAG MINOR...
build() {
  local name=$1 tag=$2 minor id options=()
  shift 2
  "$definitions/assemble.sh" "$WORK/root" "$haptic" "$haproxies" "$@"
  install -m 644 -t "$WORK/root/usr/share/doc/haptic" "$WORK/THIRD-PARTY-LICENSES"
  for minor in "$@"; do options+=(--label "rs.haptic.haproxy.$minor=${packaged[$minor]}"); done
  options+=(--build-arg "HAPROXY_VERSION=${*: -1}")
  id=$(run_buildah build --quiet --isolation chroot --pull-never --format oci --timestamp "$timestamp" \
    --os linux --arch "$(debian_architecture "$(architecture_of "$haptic")")" --identity-label=false \
    --label "org.opencontainers.image.title=$name" \
    --label "org.opencontainers.image.version=$version" "${options[@]}" --file "$definitions/$name.Containerfile" "$WORK/root")
  run_buildah push --quiet "$id" "oci:$WORK/images:$name:$tag"
  run_buildah rmi "$id" >/dev/null
  rm -rf "$WORK/root"
  echo "built $name:$tag"
}

build haptic "$version" "${minors[@]}"
for minor in "${minors[@]}"; do build haptic-haproxy "$version-$minor" "$minor"; done
mkdir -p "$out"
rm -rf "$out/images" "${out:?}/$SIGNATURE"
mv "$WORK/images" "$out/images"
echo "the images are in the OCI layout $out/images"
