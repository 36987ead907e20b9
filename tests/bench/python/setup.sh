#!/usr/bin/env bash
# Installs PyFlink where Weir looks for it. It needs its own virtual environment, because it pins old versions of pyarrow and pandas. Prints the interpreter.
set -euo pipefail
VERSION="${FLINK_VERSION:-2.3.0}"
DIR="${WEIR_CACHE:-$HOME/.cache/weir}/flink/pyflink-$VERSION"

if [ ! -e "$DIR/installed" ]; then
  python3 -m venv --clear "$DIR"
  "$DIR/bin/python" -m pip install --quiet --disable-pip-version-check "apache-flink==$VERSION" >&2
  touch "$DIR/installed"
fi
echo "$DIR/bin/python"
