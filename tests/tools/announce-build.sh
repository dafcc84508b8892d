#!/usr/bin/env bash
# Prints how long a make target usually takes, if the state of the build directory suggests that it will take long.
#
# usage: announce-build.sh release|dist|debug|test      with CARGO_TARGET_DIR set, as in the Makefile
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
target=${CARGO_TARGET_DIR:?set CARGO_TARGET_DIR, or run this through make}

say() { printf 'note: on two cores, %s\n' "$*" >&2; }
is_built() { [ -x "$target/$1/haptic" ]; }
is_outdated() { [ -n "$(find Cargo.lock host -name tests -prune -o -type f -newer "$target/$1/haptic" -print -quit)" ]; }

case ${1:-} in
  release)
    is_built release || say "the first release build takes about 30 minutes; later ones compile only what changed"
    ;;
  dist)
    if ! is_built dist; then
      say "the first dist build takes about 50 minutes"
    elif is_outdated dist; then
      say "a dist build takes up to about 25 minutes"
    fi
    ;;
  debug)
    is_built debug || say "the first build takes about 25 minutes; later ones compile only what changed"
    ;;
  test)
    if ! is_built debug; then
      say "the first build of the binary and the tests takes about 35 minutes"
    elif ! compgen -G "$target/debug/deps/standalone-*[0-9a-f][0-9a-f]" >/dev/null; then
      say "the first build of the tests takes about 10 minutes"
    fi
    ;;
  *)
    echo "usage: announce-build.sh release|dist|debug|test" >&2
    exit 2
    ;;
esac
