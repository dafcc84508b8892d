#!/usr/bin/env bash
# Copies the directory NAME beside this script to ROOT/NAME, and installs the packages of its lock file there.
#
# usage: tests/tools/install/npm-tool.sh NAME ROOT
#
# Packages that are already installed are kept.
set -euo pipefail

NAME=${1:?usage: tests/tools/install/npm-tool.sh NAME ROOT}
TO=${2:?usage: tests/tools/install/npm-tool.sh NAME ROOT}/$NAME

mkdir -p "$TO"
find "$(dirname "$0")/../$NAME" -maxdepth 1 -type f -exec cp -t "$TO" {} +
cd "$TO"
if ! cmp -s package-lock.json installed; then
  echo "installing $NAME in $TO"
  npm ci --ignore-scripts --no-audit --no-fund --loglevel error
  cp package-lock.json installed
fi
