#!/usr/bin/env bash
# Writes the two images that the chart uses by default as OUT/haptic.tar and OUT/haptic-haproxy.tar, which kind and k3d load.
#
# usage: export-images.sh LAYOUT OUT      LAYOUT is the OCI layout that images.sh has written
#
# The images are named after the registry `localhost`, so a node that lacks one cannot pull an unrelated image of that name.
set -euo pipefail
# shellcheck source=host/haptic/packaging/common.sh
. "$(dirname "$0")/common.sh"

layout=${1:?usage: export-images.sh LAYOUT OUT} out=${2:?usage: export-images.sh LAYOUT OUT}
version=$(source_version)
haproxy=$(sed -n '/^haproxy:/,$s/^  version: "\(.*\)"$/\1/p' "$REPOSITORY/charts/haptic/values.yaml")
need skopeo skopeo

for image in "haptic:$version" "haptic-haproxy:$version-$haproxy"; do
  archive=$out/${image%:*}.tar
  # skopeo does not overwrite an archive.
  rm -f "$archive"
  skopeo copy --quiet "oci:$layout:$image" "docker-archive:$archive:localhost/$image"
  echo "wrote localhost/$image to $archive"
done
