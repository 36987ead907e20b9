#!/usr/bin/env bash
# Type-checks the Python package and the benchmarks' drivers. `make lint` runs ruff itself.
set -euo pipefail
cd "$(dirname "$0")/../languages/python"
environment=$(../../tools/python-env.sh)
exec "$environment/bin/mypy" --cache-dir "$environment.mypy" src ../../tests/bench/duckdb ../../tests/bench/flink ../../tests/bench/features
