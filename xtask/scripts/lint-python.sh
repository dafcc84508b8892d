#!/usr/bin/env bash
# Runs ruff and mypy on the Python scripts of the build, of the tests, of the release and of the templates that are newer than these checks.
# Installs the pinned versions in ROOT first.
#
# usage: lint-python.sh ROOT
set -euo pipefail

TOOLS=(ruff==0.17.8 mypy==2.5.0)
ROOT=${1:?usage: lint-python.sh ROOT}
cd "$(dirname "$0")/../.."

if [ "$(cat "$ROOT/installed" 2>/dev/null)" != "${TOOLS[*]}" ]; then
  echo "installing ${TOOLS[*]} in $ROOT"
  python3 -m venv --clear "$ROOT"
  "$ROOT/bin/pip" install --quiet --disable-pip-version-check "${TOOLS[@]}"
  echo "${TOOLS[*]}" >"$ROOT/installed"
fi
# v1_client.py is older than these checks and exempt from them.
mapfile -t scripts < <(find xtask/scripts tests/tools host/haptic/packaging -maxdepth 1 -name '*.py' ! -name v1_client.py)
"$ROOT/bin/ruff" check --quiet --no-cache "${scripts[@]}" tests/applications tests/e2e/tests/tools/authors/{grants,ordinary} \
  host/cli/plugin-tools/src/build/python
"$ROOT/bin/mypy" --strict --cache-dir "$ROOT/cache" "${scripts[@]}"

# The other templates are older too. The bindings exist only during a build.
cd sdk/templates/python
"$ROOT/bin/ruff" check --quiet --no-cache request routes/src/plugin.py routes/src/haptic_routes.py routes/tests common/tests \
  rendered-output/src/haptic_view.py
MYPYPATH=common/src "$ROOT/bin/mypy" --strict --follow-imports=silent --ignore-missing-imports --cache-dir "$ROOT/cache" request/src/*.py
MYPYPATH=common/src "$ROOT/bin/mypy" --strict --follow-imports=silent --cache-dir "$ROOT/cache" routes/src/plugin.py routes/src/haptic_routes.py
MYPYPATH=common/src "$ROOT/bin/mypy" --strict --follow-imports=silent --cache-dir "$ROOT/cache" rendered-output/src/haptic_view.py
