#!/usr/bin/env bash
# Prints how long a make target usually takes, if the state of the build directory suggests that it will take long.
#
# usage: announce-build.sh release|dist|debug|test      with CARGO_TARGET_DIR set, as in the Makefile
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
target=${CARGO_TARGET_DIR:?set CARGO_TARGET_DIR, or run this through make}

# Prints the row with this name from the table of build times.
say() {
  awk -F ' *[|] *' -v build="$1" '$2 == build { print "note: " tolower($2 " takes " $4) " minutes on two cores" }' CONTRIBUTING.md >&2
}
is_built() { [ -x "$target/$1/haptic" ]; }
is_outdated() { [ -n "$(find Cargo.lock host -name tests -prune -o -type f -newer "$target/$1/haptic" -print -quit)" ]; }

case ${1:-} in
  release)
    is_built release || say "The first \`release\` build"
    ;;
  dist)
    if ! is_built dist; then
      say "The first \`dist\` build"
    elif is_outdated dist; then
      say "A later \`dist\` build"
    fi
    ;;
  debug)
    is_built debug || say "The first \`dev\` build"
    ;;
  test)
    if ! is_built debug; then
      say "The first build of the binary and the tests"
    elif ! compgen -G "$target/debug/build/haptic-e2e/*/out/standalone-*[0-9a-f][0-9a-f]" >/dev/null; then
      say "The first build of the tests"
    fi
    ;;
  *)
    echo "usage: announce-build.sh release|dist|debug|test" >&2
    exit 2
    ;;
esac
