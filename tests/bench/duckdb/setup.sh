#!/usr/bin/env bash
# Installs DuckDB into a virtual environment in $WEIR_CACHE. Prints the interpreter.
set -euo pipefail
VERSION=2.0.1
DIR="${WEIR_CACHE:-$HOME/.cache/weir}/duckdb-$VERSION"

if [ ! -e "$DIR/installed" ]; then
  echo "installing: duckdb $VERSION" >&2
  "$("$(dirname "$0")/../../../tools/python-find.sh" tools)" -m venv --clear "$DIR"
  "$DIR/bin/python" -m pip install --quiet --disable-pip-version-check "duckdb==$VERSION" >&2
  touch "$DIR/installed"
fi
echo "$DIR/bin/python"
