#!/usr/bin/env bash
# Installs PyFlink where Weir looks for it. It needs its own virtual environment, because it pins old versions of pyarrow and pandas. Prints the interpreter.
set -euo pipefail
VERSION="${FLINK_VERSION:-2.3.0}"
DIR="${WEIR_CACHE:-$HOME/.cache/weir}/flink/pyflink-$VERSION"

if [ ! -e "$DIR/installed" ]; then
  "$("$(dirname "$0")/../../../tools/python-find.sh" pyflink)" -m venv --clear "$DIR"
  # Beam imports pkg_resources, which later versions of setuptools lack.
  "$DIR/bin/python" -m pip install --quiet --disable-pip-version-check "apache-flink==$VERSION" "setuptools<81" >&2
  touch "$DIR/installed"
fi
echo "$DIR/bin/python"
