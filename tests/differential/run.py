"""Runs random queries on Weir and on Flink or DuckDB, and shrinks each difference to a case file."""

import argparse
import contextlib
import random
import sys
import tempfile
from pathlib import Path

import flink_oracle
from duckdb_comparison import FAMILIES, DuckDbComparison
from flink_comparison import FlinkComparison
from weir_session import Session

ORACLES = ["duckdb", "flink"]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--weir", required=True, type=lambda path: Path(path).absolute(), help="the weir binary")
    parser.add_argument("--oracles", nargs="+", choices=ORACLES, default=ORACLES, help="what to compare with (default: both)")
    parser.add_argument("--families", nargs="+", choices=FAMILIES, default=list(FAMILIES), help="the queries to compare with DuckDB (default: all)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="the first seed (default: random)")
    parser.add_argument("--queries", type=int, default=200, help="queries to compare with each oracle, not counting those that it cannot run")
    parser.add_argument("--shrink-attempts", type=int, default=40, help="reductions to try for each difference")
    parser.add_argument("--output", type=Path, default=Path("differences"), help="directory for the case files")
    parser.add_argument("--verbose", action="store_true", help="also print the queries that an oracle cannot run")
    arguments = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    print(f"first seed: {arguments.seed}")
    results = []
    if "duckdb" in arguments.oracles:
        with tempfile.TemporaryDirectory(prefix="weir-differential-") as directory, contextlib.closing(Session(arguments.weir, Path(directory))) as weir:
            results.append(DuckDbComparison(weir, arguments).run())
    if "flink" in arguments.oracles:
        with flink_oracle.oracle() as flink:
            results.append(FlinkComparison(flink, arguments).run())
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
