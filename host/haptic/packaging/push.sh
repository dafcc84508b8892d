#!/usr/bin/env bash
# Pushes the images in OUT to REGISTRY, and both charts to REGISTRY/charts. If release.sh has written OUT, it also pushes
# the release's files as the artifact REGISTRY/haptic-release, and signs everything that it pushes.
#
# usage: push.sh OUT REGISTRY      e.g. push.sh dist registry.example/team
#
# environment:
#   COSIGN_KEY          as for release.sh
#   COSIGN, HELM, ORAS  the programs, by default from PATH
#   PLAIN_HTTP          1 for a registry without TLS
set -euo pipefail
# shellcheck source=host/haptic/packaging/common.sh
. "$(dirname "$0")/common.sh"

out=${1:?usage: push.sh OUT REGISTRY} registry=${2:-}
registry=${registry%/}
version=$(source_version)
[[ -n $registry && $registry != *://* ]] || fail "set REGISTRY to a host and an optional path, e.g. REGISTRY=registry.example/team"
grep -qsF "\"haptic:$version\"" "$out/images/index.json" || fail "$out has no images of version $version: run make release or make images"
skopeo_options=() cosign_options=() options=()
[ "${PLAIN_HTTP:-}" != 1 ] || skopeo_options=(--dest-tls-verify=false) cosign_options=(--allow-http-registry) options=(--plain-http)
make_work_directory

is_release() { [ -e "$out/$SIGNATURE" ]; }

# finish NAME:TAG DIGEST
finish() {
  [ -n "$2" ] || fail "the registry reported no digest for $registry/$1"
  if is_release; then run_cosign sign "${cosign_options[@]}" "$registry/${1%:*}@$2"; fi
  echo "pushed $registry/$1@$2"
}

digest_in() { sed -n 's/^Digest: //p' "$1"; }

if is_release; then
  check_signing_key
  command -v "$ORAS" >/dev/null || fail "$ORAS is missing: run make release-tools"
  (cd "$out" && sha256sum --check --quiet SHA256SUMS) || fail "$out has changed since it was signed: run make release"
  charts=$out
else
  [ -z "${COSIGN_KEY:-}" ] || fail "$out is not a signed release: run make release, or unset COSIGN_KEY to push without signatures"
  charts=$WORK/charts
  package_charts "$charts"
fi

need skopeo skopeo
for image in $(images_in "$out/images"); do
  (cd "$out" && skopeo copy --quiet --all --preserve-digests "${skopeo_options[@]}" --digestfile "$WORK/digest" \
    "oci:images:$image" "docker://$registry/$image") || fail "cannot push $registry/$image: check the address and the login"
  finish "$image" "$(cat "$WORK/digest")"
done
if is_release; then
  mapfile -t files < <(awk '$2 !~ /^images\// {print $2}' "$out/SHA256SUMS")
  (cd "$out" && "$ORAS" push "${options[@]}" --artifact-type application/vnd.haptic.release.v1 \
    "$registry/haptic-release:$version" "${files[@]}" SHA256SUMS "$SIGNATURE") >"$WORK/log" 2>&1 ||
    fail "cannot push the files of the release: $(cat "$WORK/log")"
  finish "haptic-release:$version" "$(digest_in "$WORK/log")"
fi
# The charts come last, so that a published chart never refers to a missing image.
for chart in haptic-crds haptic; do
  "$HELM" push "${options[@]}" "$charts/$chart-$version.tgz" "oci://$registry/charts" >"$WORK/log" 2>&1 ||
    fail "cannot push the chart $chart: $(cat "$WORK/log")"
  finish "charts/$chart:$version" "$(digest_in "$WORK/log")"
done
