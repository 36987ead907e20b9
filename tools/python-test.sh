#!/usr/bin/env bash
# Runs the Python tests against the binary that the Rust tests use, or against WEIR_BIN. Arguments go to pytest.
set -euo pipefail
cd "$(dirname "$0")/../languages/python"
export WEIR_BIN=${WEIR_BIN:-${CARGO_TARGET_DIR:-${WEIR_CACHE:-$HOME/.cache/weir}/target}/debug/weir}
environment=$(../../tools/python-env.sh)
exec "$environment/bin/pytest" "$@"
