#!/usr/bin/env bash
# Type-checks the Python package, the benchmarks' drivers and the comparison with DuckDB. `make lint` runs ruff itself.
set -euo pipefail
cd "$(dirname "$0")/../languages/python"
environment=$(../../tools/python-env.sh)
"$environment/bin/mypy" --cache-dir "$environment.mypy" src ../../tests/bench/duckdb ../../tests/bench/flink ../../tests/bench/features
# Its modules have the same names as some of the drivers.
exec "$environment/bin/mypy" --cache-dir "$environment.mypy" ../../tests/differential/duckdb_comparison.py
