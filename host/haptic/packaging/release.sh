#!/usr/bin/env bash
# Writes a signed release to OUT: for each binary an archive and an SBOM, the images of all architectures, and the charts.
#
# usage: release.sh OUT HAPTIC HAPROXIES [HAPTIC HAPROXIES]...      each pair is as for images.sh
#
# environment:
#   COSIGN_KEY    the private key, as a file or as a URI that cosign accepts
#   COSIGN, HELM  the programs, by default from PATH
set -euo pipefail
# shellcheck source=host/haptic/packaging/common.sh
. "$(dirname "$0")/common.sh"

[[ $# -ge 3 && $(($# % 2)) = 1 ]] || fail "usage: release.sh OUT HAPTIC HAPROXIES [HAPTIC HAPROXIES]..."
packaging=$REPOSITORY/host/haptic/packaging
version=$(source_version)
out=$1
shift
check_signing_key
need buildah buildah
make_work_directory

files=("haptic-crds-$version.tgz" "haptic-$version.tgz" images/index.json)
layouts=()
while [ $# -gt 0 ]; do
  name=haptic-$version-linux-$(architecture_of "$1")
  "$packaging/archive.sh" "$1" "$out"
  "$packaging/images.sh" "$1" "$2" "$WORK/$name"
  "$packaging/sbom.py" "$version" "$(architecture_of "$1")" "$2" >"$out/$name.cdx.json"
  files+=("$name.tar.gz" "$name.cdx.json")
  layouts+=("$WORK/$name/images")
  shift 2
done

for image in $(images_in "${layouts[0]}"); do
  list=$(run_buildah manifest create "localhost/$image")
  for layout in "${layouts[@]}"; do run_buildah manifest add "$list" "oci:$layout:$image" >/dev/null; done
  run_buildah manifest push --quiet --all --format oci "$list" "oci:$WORK/images:$image"
done
rm -rf "$out/images"
mv "$WORK/images" "$out/images"
package_charts "$out"

# The index of the layout has the digest of every image, so this one signature covers them too.
(cd "$out" && sha256sum "${files[@]}" >SHA256SUMS)
run_cosign sign-blob --bundle "$out/$SIGNATURE" "$out/SHA256SUMS"
chmod 644 "$out/$SIGNATURE"
echo "the signed release $version is in $out"
