#!/usr/bin/env bash
# Copies DIRECTORY into ROOT, and installs the packages of its lock file there.
#
# usage: xtask/install/npm-tool.sh DIRECTORY ROOT
#
# Packages that are already installed are kept.
set -euo pipefail

FROM=${1:?usage: xtask/install/npm-tool.sh DIRECTORY ROOT}
NAME=$(basename "$FROM")
TO=${2:?usage: xtask/install/npm-tool.sh DIRECTORY ROOT}/$NAME

mkdir -p "$TO"
find "$FROM" -maxdepth 1 -type f -exec cp -t "$TO" {} +
cd "$TO"
if ! cmp -s package-lock.json installed; then
  echo "installing $NAME in $TO"
  npm ci --ignore-scripts --no-audit --no-fund --loglevel error
  cp package-lock.json installed
fi
