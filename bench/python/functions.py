#!/usr/bin/env python3
"""Rows per CPU second of Python functions in Weir and in PyFlink.

Run it with an interpreter that has pyarrow, cloudpickle and pandas, with WEIR_BIN set, on Linux with Java 17.
Each run is a new process tree, all of whose CPU time counts. Start-up is measured with a short run and subtracted.
"""

import argparse
import ctypes
import os
import resource
import statistics
import subprocess
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
PR_SET_CHILD_SUBREAPER = 36
START_UP_ROWS = 1000
# The function in job.py, the multiple of --rows that it gets, and the ratio to reach.
CASES = [("row_numbers", 1, 2), ("row_strings", 1, 2), ("pandas_numbers", 4, 5), ("pandas_strings", 2, 5)]


def children_cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def reap_orphans() -> None:
    """A process counts only once it has been waited for, and PyFlink's JVM outlives its parent."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        try:
            if os.waitpid(-1, os.WNOHANG) == (0, 0):
                time.sleep(0.05)
        except ChildProcessError:
            return
    sys.exit("a process of the last run has not ended")


def cpu_seconds(python: str, engine: str, case: str, rows: int, settings: list[str]) -> float:
    before = children_cpu()
    environment = {**os.environ, "PYTHONPATH": str(HERE.parents[1] / "python" / "src")}
    done = subprocess.run([python, HERE / "job.py", engine, case, str(rows), *settings], env=environment, capture_output=True, text=True, timeout=3600)
    if done.returncode != 0:
        sys.exit(f"{engine} failed on {case}:\n{done.stderr[-4000:]}")
    reap_orphans()
    return children_cpu() - before


def measure(python: str, engine: str, case: str, rows: int, settings: list[str], runs: int) -> tuple[float, float]:
    """The CPU seconds of start-up, and the rows per CPU second after it."""
    start_up, whole = (statistics.median(cpu_seconds(python, engine, case, count, settings) for _ in range(runs)) for count in (START_UP_ROWS, rows))
    if whole < 1.2 * start_up:
        print(f"warning: start-up dominates {engine} on {case}; raise --rows", file=sys.stderr)
    return start_up, (rows - START_UP_ROWS) / (whole - start_up) if whole > start_up else float("nan")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", type=int, default=5_000_000, help="rows for the row-at-a-time cases; the pandas cases get 2 or 4 times as many")
    parser.add_argument("--runs", type=int, default=3, help="runs per measurement, of which the median counts")
    parser.add_argument("--case", action="append", choices=[name for name, _, _ in CASES], help="default: all")
    parser.add_argument("--flink-set", action="append", default=[], metavar="KEY=VALUE", help="a setting for PyFlink, which otherwise has its defaults")
    arguments = parser.parse_args()
    pyflink = subprocess.run([HERE / "setup.sh"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
    print("| Case | Rows | Weir, rows per CPU s | PyFlink, rows per CPU s | Ratio | Target | Start-up CPU s, Weir / PyFlink |\n" + "| --- " * 7 + "|")
    for case, multiple, target in CASES:
        if case in (arguments.case or [case]):
            rows = multiple * arguments.rows
            weir_start, weir = measure(sys.executable, "weir", case, rows, [], arguments.runs)
            flink_start, flink = measure(pyflink, "pyflink", case, rows, arguments.flink_set, arguments.runs)
            print(f"| {case} | {rows:,} | {weir:,.0f} | {flink:,.0f} | {weir / flink:.1f} | {target} | {weir_start:.1f} / {flink_start:.1f} |", flush=True)


if __name__ == "__main__":
    main()
