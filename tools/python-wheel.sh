#!/usr/bin/env bash
# Writes the Python wheel, with a stripped copy of the binary in it, and prints its path.
# Usage: tools/python-wheel.sh BINARY OUTPUT-DIRECTORY
set -euo pipefail
binary=$1 output=$(realpath -m "$2")
root=$(realpath "$(dirname "$0")/..")
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
strip -o "$stage/weir" "$binary"
python=${WEIR_BUILD_PYTHON:-$("$root/tools/python-env.sh" build)/bin/python}
cd "$root/languages/python"
WEIR_BIN=$stage/weir "$python" -m hatchling build --target wheel --directory "$output"
