"""Compares the results of two engines by their number of rows and a sum for each column."""

import csv
import math
import re
from collections.abc import Sequence

from engines import Failure, Flink, Weir

# Without it, Flink would print an update for every row.
MINI_BATCH = [
    "SET 'table.exec.mini-batch.enabled' = 'true'",
    "SET 'table.exec.mini-batch.allow-latency' = '1 min'",
    "SET 'table.exec.mini-batch.size' = '50000'",
]


def describe(weir: Weir, definitions: Sequence[str]) -> dict[str, str]:
    """The types of the columns of the view `result_rows`."""
    rows = csv.DictReader(weir.run([*definitions, "DESCRIBE result_rows"]).output.splitlines())
    return {row["name"]: re.sub(r" \*\w+\*", "", row["type"]) for row in rows}


def term(column: str, kind: str) -> str:
    if kind in ("DOUBLE", "FLOAT"):
        # Libraries round the last digit of a transcendental function differently. The comparison leaves out NaN and infinity.
        return f"SUM(CASE WHEN ABS({column}) < 1E300 THEN LN(1 + ABS({column})) ELSE 0 END)"
    if kind.startswith(("MULTISET", "VARIANT")):
        # Flink has no function that measures them.
        return f"COUNT({column})"
    # The order of a map's entries is not defined.
    value = f"CARDINALITY({column})" if kind.startswith("MAP") else f"DECODE({column}, 'ISO-8859-1')" if kind == "BYTES" else column
    return f"SUM(CAST(HASH_CODE(CAST({value} AS STRING)) AS BIGINT))"


def checksum(engine: Weir | Flink, definitions: Sequence[str], columns: dict[str, str]) -> dict[str, str]:
    terms = {"rows": "COUNT(*)", **{name: term(f"`{name}`", kind) for name, kind in columns.items() if not name.startswith("unchecked")}}
    sums = ", ".join(f"COALESCE(CAST({text} AS STRING), '0') AS c{number}" for number, text in enumerate(terms.values()))
    sink = f"CREATE TABLE sums ({', '.join(f'c{number} STRING' for number in range(len(terms)))}) WITH ('connector' = 'print')"
    settings = MINI_BATCH if isinstance(engine, Flink) else []
    printed = re.findall(
        r"^\+[IU]\[(.*)\]$", engine.run([*settings, *definitions, sink, f"INSERT INTO sums SELECT {sums} FROM result_rows"]).output, re.MULTILINE
    )
    if not printed or printed[-1].startswith("0,"):
        raise Failure("the result is empty")
    return dict(zip(terms, printed[-1].split(", "), strict=True))


def compare(of_weir: dict[str, str], expected: dict[str, str]) -> None:
    def is_equal(one: str, other: str) -> bool:
        return one == other or "." in one and math.isclose(float(one), float(other), rel_tol=1e-9)

    if different := [name for name, value in of_weir.items() if not is_equal(value, expected[name])]:
        raise Failure("the results differ in " + ", ".join(f"{name} ({of_weir[name]} and {expected[name]})" for name in different[:5]))
