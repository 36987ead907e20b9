"""Runs one Nexmark query in batch on DuckDB, over events that are loaded into memory first.

Prints the measurement as JSON. With --compare, prints the number of result rows instead, or fails if they differ from those in a CSV file.
"""

import argparse
import json
import re
import resource
import sys
import tempfile
import time
from pathlib import Path

import duckdb

TABLES = {
    "person": "SELECT unnest(person) FROM read_parquet($path) WHERE event_type = 0",
    "auction": "SELECT unnest(auction) FROM read_parquet($path) WHERE event_type = 1",
    "bid": "SELECT unnest(bid) FROM read_parquet($path) WHERE event_type = 2",
    "side": "SELECT * FROM read_csv($path, header = false, columns = {'k': 'BIGINT', 'val': 'VARCHAR'})",
}


def load(database: duckdb.DuckDBPyConnection, query: str, events: Path, side: Path) -> None:
    """Loads the tables that the query reads."""
    for table in TABLES.keys() & re.findall(r"\b(?:FROM|JOIN)\s+(\w+)", query):
        path = side if table == "side" else events / "[!._]*"
        database.execute(f"CREATE TABLE {table} AS {TABLES[table]}", {"path": str(path)})


def run(database: duckdb.DuckDBPyConnection, query: str) -> None:
    # Like a blackhole sink, EXPLAIN ANALYZE computes every output column and discards the rows.
    database.execute(f"EXPLAIN ANALYZE {query}").fetchall()


def measure(database: duckdb.DuckDBPyConnection, query: str) -> dict[str, float]:
    started, cpu = time.monotonic(), time.process_time()
    run(database, query)
    return {
        "seconds": time.monotonic() - started,
        "cpu_s": time.process_time() - cpu,
        "job_manager_cpu_s": 0,
        "peak_rss_mb": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024,
        "state_mb": 0,
        "checkpoints": 0,
    }


def compare(database: duckdb.DuckDBPyConnection, query: str, expected: Path) -> int:
    database.execute(f"CREATE TABLE actual AS {query}")
    database.execute("CREATE TABLE expected AS FROM actual LIMIT 0")
    # CSV has the same spelling for NULL and '', and no query has a NULL in its result.
    database.execute("INSERT INTO expected FROM read_csv($path, header = true, all_varchar = true, nullstr = 'NULL')", {"path": str(expected)})
    for engine, table, other in (("DuckDB", "actual", "expected"), ("Weir", "expected", "actual")):
        if rows := database.execute(f"FROM {table} EXCEPT ALL FROM {other}").fetchall():
            sys.exit(f"{len(rows)} rows are only in the result of {engine}, such as {rows[0]}")
    return int(database.execute("SELECT COUNT(*) FROM actual").fetchall()[0][0])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("query", type=Path, help="a file in queries/")
    parser.add_argument("--events", type=Path, required=True, help="a directory of Parquet files")
    parser.add_argument("--side", type=Path, required=True, help="the CSV file that q13 joins")
    parser.add_argument("--threads", type=int, required=True)
    parser.add_argument("--warm-up", action="store_true", help="run the query once before the timed run")
    parser.add_argument("--compare", type=Path, help="Weir's result as CSV")
    options = parser.parse_args()
    query = options.query.read_text()
    with tempfile.TemporaryDirectory(prefix="duckdb-") as spill:
        database = duckdb.connect(config={"threads": options.threads, "temp_directory": spill, "autoinstall_known_extensions": False})
        database.execute("SET enable_progress_bar = false")
        load(database, query, options.events, options.side)
        if options.compare:
            print(compare(database, query, options.compare))
            return
        if options.warm_up:
            run(database, query)
        print(json.dumps(measure(database, query)))


if __name__ == "__main__":
    try:
        main()
    except duckdb.Error as error:
        sys.exit(f"DuckDB: {error}")
