#!/usr/bin/env python3
"""Rows per CPU second of Python functions in Weir and in PyFlink.

Run it with an interpreter that has pyarrow, cloudpickle, pandas and psutil, with WEIR_BIN set, on Linux with Java 17.
Each engine runs all jobs in one session, after a warm-up job for each case. The CPU time of its whole process tree counts.
The fixed cost of a job is measured with a short job and subtracted. Weir gets more rows, so that its jobs also run for seconds.
"""

import argparse
import contextlib
import ctypes
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import psutil

HERE = Path(__file__).resolve().parent
PR_SET_CHILD_SUBREAPER = 36
START_UP_ROWS = 1000
# The functions in job.py, and the ratio to reach.
CASES = {"row_numbers": 2, "row_strings": 2, "pandas_numbers": 5, "pandas_strings": 5}


def descendants_cpu() -> float:
    """Of running and ended descendants. As a subreaper, this process inherits those whose parent has ended."""
    me = psutil.Process()
    total = sum(me.cpu_times()[2:4])
    for process in me.children(recursive=True):
        with contextlib.suppress(psutil.NoSuchProcess):
            total += sum(process.cpu_times()[:4])
    return total


def settled_cpu() -> float:
    """Waits until a job's workers have ended and the JIT compiler is idle, so that the next job is not charged for them."""
    latest = descendants_cpu()
    for _ in range(25):
        time.sleep(0.2)
        previous, latest = latest, descendants_cpu()
        if abs(latest - previous) < 0.025:
            break
    return latest


@contextlib.contextmanager
def start(python: str, engine: str, settings: list[str]) -> Iterator[subprocess.Popen[str]]:
    environment = {**os.environ, "PYTHONPATH": str(HERE.parents[2] / "languages" / "python" / "src")}
    with subprocess.Popen([python, HERE / "job.py", engine, *settings], env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield process


def cpu_seconds(engine: subprocess.Popen[str], case: str, rows: int) -> float:
    before = descendants_cpu()
    print(case, rows, file=engine.stdin, flush=True)
    if "finished\n" not in engine.stdout:
        sys.exit(f"the job {case} failed")
    return settled_cpu() - before


def measure(engine: subprocess.Popen[str], case: str, rows: int, runs: int) -> tuple[float, float]:
    """The CPU seconds of an almost empty job, and the rows per CPU second beyond that."""
    cpu_seconds(engine, case, rows // 10)
    start_up = cpu_seconds(engine, case, START_UP_ROWS)
    whole = statistics.median(cpu_seconds(engine, case, rows) for _ in range(runs))
    if whole < 1.2 * start_up:
        print(f"warning: start-up dominates {case}; raise --rows", file=sys.stderr)
    return start_up, (rows - START_UP_ROWS) / (whole - start_up) if whole > start_up else float("nan")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", type=int, default=10_000_000, help="rows of a PyFlink job")
    parser.add_argument("--weir-multiple", type=int, default=2, help="how many times as many rows a Weir job gets")
    parser.add_argument("--runs", type=int, default=1, help="runs per measurement, of which the median counts")
    parser.add_argument("--case", action="append", choices=list(CASES), help="default: all")
    parser.add_argument("--flink-set", action="append", default=[], metavar="KEY=VALUE", help="a setting for PyFlink, which otherwise has its defaults")
    arguments = parser.parse_args()
    pyflink = subprocess.run([HERE / "setup.sh"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1)
    cases = arguments.case or list(CASES)
    with start(sys.executable, "weir", []) as engine:
        of_weir = [measure(engine, case, arguments.weir_multiple * arguments.rows, arguments.runs) for case in cases]
    with start(pyflink, "pyflink", arguments.flink_set) as engine:
        of_flink = [measure(engine, case, arguments.rows, arguments.runs) for case in cases]
    print("| Case | Weir, rows per CPU s | PyFlink, rows per CPU s | Ratio | Target | Start-up CPU s, Weir / PyFlink |\n" + "| --- " * 6 + "|")
    for case, (weir_start, weir), (flink_start, flink) in zip(cases, of_weir, of_flink, strict=True):
        print(f"| {case} | {weir:,.0f} | {flink:,.0f} | {weir / flink:.1f} | {CASES[case]} | {weir_start:.1f} / {flink_start:.1f} |")


if __name__ == "__main__":
    main()
