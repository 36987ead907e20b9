"""Prints the time from `weir.connect()` to the first row of a query, each run in a new interpreter."""

import statistics
import subprocess
import sys

RUNS = 9
PROGRAM = """
import time, weir
start = time.perf_counter()
with weir.connect() as session:
    session.sql("CREATE TABLE t (n INT) WITH ('connector' = 'datagen')")
    next(session.sql("SELECT n FROM t").changes())
    print(time.perf_counter() - start)
"""

seconds = sorted(float(subprocess.check_output([sys.executable, "-c", PROGRAM])) for _ in range(RUNS))
print(f"connect to first row: median {statistics.median(seconds):.3f} s, range {seconds[0]:.3f} to {seconds[-1]:.3f} s, {RUNS} runs")
