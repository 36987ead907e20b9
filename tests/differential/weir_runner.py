"""Runs a case with `weir sql`, which spells rows as the `json` format of Flink does."""

import collections
import os
import re
import subprocess
import tempfile
from pathlib import Path

from case_file import Case, without_blanks

TIMEOUT_S = 120
WHOLE_OLD_ROWS = ", 'debezium-json.whole-old-rows' = 'true'"


class WeirError(Exception):
    """Weir rejected the query or failed the job."""


def environment() -> dict[str, str]:
    """Weir reads WEIR_* variables as configuration."""
    return {key: value for key, value in os.environ.items() if not key.startswith("WEIR_")}


def final_rows(binary: Path, case: Case, parallelism: int) -> collections.Counter[str]:
    with tempfile.TemporaryDirectory(prefix="weir-differential-") as directory:
        script = ";\n".join([*case.lay_out(directory, WHOLE_OLD_ROWS), case.sql]) + ";\n"
        command = [str(binary), "sql", "--quiet", "--format", "json", "--result", "changelog", "--parallelism", str(parallelism), "-e", script]
        try:
            done = subprocess.run(command, cwd=directory, env=environment(), capture_output=True, text=True, timeout=TIMEOUT_S)
        except subprocess.TimeoutExpired as error:
            raise WeirError(f"no result after {TIMEOUT_S} s") from error
    if done.returncode != 0:
        raise WeirError(done.stderr.strip()[:600])
    rows: collections.Counter[str] = collections.Counter()
    for line in done.stdout.split("\n")[:-1]:
        ((sign, row),) = re.findall(r'^\{"op":"([+-])[IUD]","row":(.*)\}$', line)
        rows[without_blanks(row)] += 1 if sign == "+" else -1
    return collections.Counter({row: count for row, count in rows.items() if count})
