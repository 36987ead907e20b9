#!/usr/bin/env bash
# Installs Powertools for AWS Lambda (Python) from PyPI if it is missing, and prints the path of a Python that has it.
# Env: WEIR_CACHE, POWERTOOLS_VERSION (3.42.3).
# shellcheck disable=SC2034 # NAME is for the messages of common.sh
NAME=powertools; . "$(dirname "$0")/common.sh"
VERSION="${POWERTOOLS_VERSION:-3.42.3}"; DIR="$WEIR_CACHE/powertools-$VERSION"
mkdir -p "$WEIR_CACHE"
exec 9>"$WEIR_CACHE/.$NAME.install.lock"; flock 9
pip_venv "aws-lambda-powertools[parser]==$VERSION" "$DIR" || die "cannot install Powertools $VERSION"
echo "$DIR/bin/python"
