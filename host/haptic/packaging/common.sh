# shellcheck shell=bash
# Shared by the packaging scripts.

REPOSITORY=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# The signature of SHA256SUMS, which marks a directory as a release.
# shellcheck disable=SC2034
SIGNATURE=SHA256SUMS.sigstore.json
: "${COSIGN:=cosign}" "${HELM:=helm}" "${ORAS:=oras}"

# shellcheck source=host/haptic/packaging/architecture.sh
. "$REPOSITORY/host/haptic/packaging/architecture.sh"

fail() { printf 'error: %s\n' "$*" >&2; exit 1; }

# need PROGRAM PACKAGE
need() { command -v "$1" >/dev/null || fail "$1 is missing: install the package $2"; }

source_version() { sed -n 's/^version = "\(.*\)"$/\1/p' "$REPOSITORY/Cargo.toml"; }

# Fails unless the binary has the version of the sources, from which the charts and the file names take theirs.
check_binary() {
  local found
  found=$(run_program "$1" version) || fail "cannot run $1: build it with make dist"
  [ "$found" = "haptic $(source_version)" ] || fail "$1 is $found, but the sources are $(source_version): run make dist"
}

# Prints the timestamp for archives and images, which is the time of the last commit unless SOURCE_DATE_EPOCH is set.
source_date() {
  if [ -n "${SOURCE_DATE_EPOCH:-}" ]; then
    echo "$SOURCE_DATE_EPOCH"
  else
    git -C "$REPOSITORY" log -1 --format=%ct || fail "cannot read the time of the last commit: set SOURCE_DATE_EPOCH"
  fi
}

# write_licences HAPTIC FILE
write_licences() {
  need python3 python3
  "$REPOSITORY/host/haptic/packaging/licences.py" "$(architecture_of "$1")" >"$2" ||
    fail "cannot list the licences of the dependencies: check that cargo works in $REPOSITORY"
}

# Sets WORK to a directory that is removed on exit.
make_work_directory() {
  WORK=$(mktemp -d)
  trap 'rm -rf "$WORK"' EXIT
}

# Runs buildah with a private store in WORK. The driver vfs needs neither a daemon nor mounts.
run_buildah() { buildah --root "$WORK/storage" --runroot "$WORK/run" --storage-driver vfs "$@"; }

# Prints NAME:TAG for each image of an OCI layout.
images_in() { grep -oE '"haptic(-haproxy)?:[^"]+"' "$1/index.json" | tr -d '"'; }

# Packages both charts into a directory.
package_charts() {
  local chart
  command -v "$HELM" >/dev/null || fail "$HELM is missing: install Helm, or set HELM to its path"
  for chart in haptic-crds haptic; do
    "$HELM" package "$REPOSITORY/charts/$chart" --destination "$1" >"$WORK/log" 2>&1 ||
      fail "cannot package the chart $chart: $(cat "$WORK/log")"
  done
}

check_signing_key() {
  [ -n "${COSIGN_KEY:-}" ] || fail "set COSIGN_KEY to the key that signs the release, such as cosign.key from cosign generate-key-pair"
  [[ $COSIGN_KEY = *://* || -r $COSIGN_KEY ]] || fail "cannot read the key $COSIGN_KEY: check COSIGN_KEY"
}

# run_cosign sign|sign-blob ARGUMENT...
# The default configuration names no service, because a public transparency log would disclose a private release.
run_cosign() {
  local services=(--signing-config "${COSIGN_SIGNING_CONFIG:-}")
  if [ -z "${COSIGN_SIGNING_CONFIG:-}" ]; then
    echo '{"mediaType": "application/vnd.dev.sigstore.signingconfig.v0.2+json"}' >"$WORK/signing.json"
    echo '{"mediaType": "application/vnd.dev.sigstore.trustedroot+json;version=0.1"}' >"$WORK/root.json"
    services=(--signing-config "$WORK/signing.json" --trusted-root "$WORK/root.json")
  fi
  "$COSIGN" "$1" --yes --key "$COSIGN_KEY" "${services[@]}" "${@:2}" >/dev/null ||
    fail "cannot sign ${*: -1}: check COSIGN_KEY and COSIGN_PASSWORD"
}
