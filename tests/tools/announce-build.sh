#!/usr/bin/env bash
# Prints how long a make target usually takes, if the state of the build directory suggests that it will take long.
#
# usage: announce-build.sh quick|release|dist|debug|test      with CARGO_TARGET_DIR set, as in the Makefile
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
target=${CARGO_TARGET_DIR:?set CARGO_TARGET_DIR, or run this through make}

say() { printf 'note: on two cores, %s\n' "$*" >&2; }
is_built() { [ -x "$target/$1/haptic" ]; }
is_outdated() { [ -n "$(find Cargo.lock host -name tests -prune -o -type f -newer "$target/$1/haptic" -print -quit)" ]; }

case ${1:-} in
  quick)
    is_built quick || say "the first build takes about 20 minutes; later ones compile only what changed"
    ;;
  release)
    is_built release || say "the first release build takes about 20 minutes; later ones compile only what changed"
    ;;
  dist)
    if ! is_built dist; then
      say "the first dist build takes about 50 minutes"
    elif is_outdated dist; then
      say "a dist build takes up to about 25 minutes"
    fi
    ;;
  debug)
    is_built debug || say "installing the tools and the first debug build take up to about 35 minutes"
    ;;
  test)
    if is_built debug; then
      say "all tests take about 35 minutes; SUITES and FILTER select fewer"
    else
      say "the first run of all tests takes over an hour, with the tools and the build; later ones take about 35 minutes"
    fi
    ;;
  *)
    echo "usage: announce-build.sh quick|release|dist|debug|test" >&2
    exit 2
    ;;
esac
