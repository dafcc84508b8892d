#!/usr/bin/env bash
# Builds the images `haptic:VERSION` and `haptic-haproxy:VERSION-MINOR` into the OCI layout OUT/images. It needs no daemon
# and pulls no base image.
#
# usage: images.sh HAPTIC HAPROXIES OUT
#
# HAPROXIES is an output directory of tests/tools/install/haproxies.sh for the architecture of HAPTIC, with the versions in
# charts/images/haproxy-versions.
set -euo pipefail
# shellcheck source=host/haptic/packaging/common.sh
. "$(dirname "$0")/common.sh"

haptic=${1:?usage: images.sh HAPTIC HAPROXIES OUT} haproxies=${2:?} out=${3:?}
definitions=$REPOSITORY/charts/images
version=$(source_version)
check_binary "$haptic"

minors=()
declare -A pinned
while read -r wanted; do
  minor=$(cut -d. -f1,2 <<<"$wanted")
  found=$(run_program "$haproxies/$minor/haproxy" -v | sed -n '1s/^HAProxy version \([^ ]*\).*/\1/p') || true
  [ "$found" = "$wanted" ] ||
    fail "the images pin HAProxy $wanted, but $haproxies/$minor has ${found:-none}: run make images, which installs the versions in charts/images/haproxy-versions"
  minors+=("$minor")
  pinned[$minor]=$wanted
done < <(grep -v '^#' "$definitions/haproxy-versions")

need buildah buildah
timestamp=$(source_date)
make_work_directory

# build NAME TAG MINOR...
build() {
  local name=$1 tag=$2 minor id options=()
  shift 2
  "$definitions/assemble.sh" "$WORK/root" "$haptic" "$haproxies" "$@"
  for minor in "$@"; do options+=(--label "rs.haptic.haproxy.$minor=${pinned[$minor]}"); done
  [ "$name" = haptic ] || options+=(--build-arg "HAPROXY_VERSION=$1")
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
