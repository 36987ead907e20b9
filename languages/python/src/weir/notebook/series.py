"""Chooses the columns of a chart and groups rows into its series."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import pyarrow as pa

from .options import Options, UsageError
from .rows import Row, comparable
from .table import text_of


@dataclass(frozen=True)
class Columns:
    """The indexes of a chart's columns."""

    x: int
    y: list[int]
    series: int | None


def is_numeric(type: pa.DataType) -> bool:
    return bool(pa.types.is_integer(type) or pa.types.is_floating(type) or pa.types.is_decimal(type))


def choose_columns(schema: pa.Schema, options: Options) -> Columns:
    """By default, x is the first column, and y is every other numeric one."""

    def find(flag: str, name: str) -> int:
        if name not in schema.names:
            raise UsageError(f"{flag}: the result has no column {name!r}; its columns are {', '.join(schema.names)}")
        return int(schema.names.index(name))

    series = find("--series", options.series) if options.series else None
    y = [find("--y", name.strip()) for name in options.y.split(",")] if options.y else []
    free = [index for index in range(len(schema)) if index != series and index not in y]
    x = find("--x", options.x) if options.x else next(iter(free), 0)
    y = y or [index for index in free if index != x and is_numeric(schema.types[index])]
    if not y:
        raise UsageError(f"a chart needs a numeric column besides {schema.names[x]!r}, which is on the x axis")
    for index in y:
        if not is_numeric(schema.types[index]):
            raise UsageError(f"--y: the column {schema.names[index]!r} is not numeric; CAST it, or choose another")
    return Columns(x, y, series)


def group(rows: Sequence[Row], names: Sequence[str], columns: Columns) -> dict[str, list[tuple[Any, float]]]:
    """The points of each series by its label, in the order of the rows. NULL and infinite values become NaN, which leaves a gap."""
    series: dict[str, list[tuple[Any, float]]] = {}
    for row in rows:
        for index in columns.y:
            label = [] if columns.series is None else [text_of(row[columns.series])]
            if not label or len(columns.y) > 1:
                label.append(names[index])
            value = math.nan if row[index] is None else float(row[index])
            series.setdefault(": ".join(label), []).append((row[columns.x], value if math.isfinite(value) else math.nan))
    return series if columns.series is None else dict(sorted(series.items(), key=lambda item: comparable(item[0])))
