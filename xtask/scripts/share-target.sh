#!/usr/bin/env bash
# Lets the checkout in the working directory reuse what another checkout has built in TARGET_DIR.
#
# usage: share-target.sh claim TARGET_DIR     before a build
#        share-target.sh record TARGET_DIR    after it, in case the checkout is deleted
#
# Cargo compares modification times, so it would rebuild all of a new checkout, and nothing of an old one. `claim` gives each
# file the time that it had in the previous checkout if its content is the same, and the current time otherwise.
set -euo pipefail
export LC_ALL=C
usage='usage: share-target.sh claim|record TARGET_DIR'
target=$(mkdir -p "${2:?$usage}" && cd "$2" && pwd -P)
owner=$(cat "$target/checkout" 2>/dev/null || true)
here=$(pwd -P)

find_sources() { find . \( -name target -o -name node_modules -o -name .git \) -prune -o -type f "$@"; }

# Prints "TIME DIGEST  PATH" for each file.
describe_sources() { paste -d ' ' <(find_sources -printf '%T@\n') <(find_sources -exec sha256sum {} +); }

record() { describe_sources >"$target/sources.new" && mv "$target/sources.new" "$target/sources"; }

# A checkout that replaces a deleted one has its path, but neither its link nor its times.
is_linked() { [ "$1/target" -ef "$target" ]; }

has_unrecorded_build() {
  [ ! -e "$target/sources" ] ||
    [ -n "$(find "$target" -name incremental -prune -o -name invoked.timestamp -newer "$target/sources" -print -quit)" ]
}

restore_times() {
  local time path
  awk 'NR == FNR { recorded[$2, $3] = $1; next } NF == 3 && ($2, $3) in recorded { print recorded[$2, $3], $3 }' \
    "$target/sources" <(describe_sources) | while read -r time path; do touch -d "@$time" "$path"; done
  # These compile the path of their checkout into a crate.
  find_sources -name '*.rs' -exec grep -lE 'CARGO_MANIFEST_DIR|fn embed_|wit_bindgen::generate!' {} + |
    xargs -r touch || true
}

claim() {
  if [ -n "$owner" ] && [ "$owner" != "$here" ] && is_linked "$owner"; then
    (cd "$owner" && record)
    # Otherwise, Cargo in that checkout would take this one's crates for its own.
    [ ! -L "$owner/target" ] || rm "$owner/target"
  fi
  # Without an owner, a directory inside the checkout has only this checkout's builds.
  if [ -n "$owner" ] || [ "$target" != "$here/target" ]; then
    find_sources -exec touch {} +
    has_unrecorded_build || restore_times
  fi
  [ -e target ] || ln -sfn "$target" target
  echo "$here" >"$target/checkout"
}

case $1 in
  claim) [[ $owner == "$here" && -e target ]] || claim ;;
  record) [ "$owner" != "$here" ] || record ;;
  *) echo "$usage" >&2 && exit 2 ;;
esac
