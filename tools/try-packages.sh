#!/usr/bin/env bash
# Installs the archive and the wheel outside the checkout, and deploys the example with each. Usage: tools/try-packages.sh DIRECTORY
set -euo pipefail
packages=$(realpath "$1") demo=$(realpath "$(dirname "$0")/demo.sh")
python=$("$(dirname "$0")/python-find.sh" latest)
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
cd "$stage"
tar -xzf "$packages"/weir-*-"$(uname -m)".tar.gz --strip-components=1
"$python" -m venv environment
environment/bin/pip install -q --disable-pip-version-check "$packages"/weir-*-manylinux_*_"$(uname -m)".whl
# The pipe makes the demo end by itself.
for binary in bin/weir environment/bin/weir; do "$demo" "$binary" | cat; done
