"""Runs a query on DuckDB, over the rows that remain in its tables after all changes."""

import collections
import dataclasses
import decimal
import json
import math
import re
from typing import Any

import duckdb

import exact
from tables import Table
from trial import Trial

SETTINGS = "SET integer_division = true; SET default_null_order = 'nulls_first_on_asc_last_on_desc'; SET threads = 1;"

# The last digits of a floating-point result depend on the order of its operations.
FLOAT_DIGITS = 10
# Moves a result such as 2.3755001875 off the middle, where its last bit would decide how it is rounded.
OFF_CENTER = 1 + math.pi * 1e-13


class ValueFails(Exception):
    """A value is out of range or cannot be converted, so Weir must fail too."""


class Unsupported(Exception):
    """DuckDB cannot run the query."""


@dataclasses.dataclass(frozen=True)
class Answer:
    # The name and the type of each column.
    columns: tuple[tuple[str, str], ...]
    rows: collections.Counter[str]
    # The query as written computes a value that fails, but the rows do not depend on that failure.
    may_fail: bool = False

    def like_own(self, rows: collections.Counter[tuple[str, ...]]) -> collections.Counter[str]:
        """Spells Weir's rows as those of this answer."""
        spelled: collections.Counter[str] = collections.Counter()
        for row, count in rows.items():
            values = tuple(json.loads(text, parse_float=decimal.Decimal) for text in row)
            spelled[spell_row(values, self.columns)] += count
        return spelled


class Oracle:
    def __init__(self, optimizes: bool = False) -> None:
        self.connection = duckdb.connect()
        self.connection.execute(SETTINGS + exact.MACROS)
        if not optimizes:
            # The optimizer would move expressions before their guards.
            self.connection.execute("PRAGMA disable_optimizer")
        self.substitute = ""
        self.loaded: dict[str, object] = {}

    def ask(self, trial: Trial) -> Answer | ValueFails:
        """Follows the rule in `exact`."""
        strict = self.evaluate(trial, exact.STRICT)
        if isinstance(strict, Answer) or exact.FAILURE not in str(strict):
            return strict
        first, *others = (self.evaluate(trial, substitute) for substitute in exact.SUBSTITUTES)
        if isinstance(first, Answer) and all(isinstance(other, Answer) and other.rows == first.rows for other in others):
            return dataclasses.replace(first, may_fail=True)
        return strict

    def fails(self, trial: Trial) -> bool:
        """Whether Weir may or must fail."""
        return isinstance(self.evaluate(trial, exact.STRICT), ValueFails)

    def count(self, trial: Trial) -> int:
        return int(self.execute(trial, f"SELECT COUNT(*) FROM ({trial.query.for_duckdb()})")[0][0])

    def evaluate(self, trial: Trial, substitute: str) -> Answer | ValueFails:
        if substitute != self.substitute:
            self.connection.execute(exact.failing_as(substitute))
            self.substitute = substitute
        try:
            rows = self.execute(trial, trial.query.for_duckdb().replace("CREATE TEMPORARY VIEW", "CREATE OR REPLACE VIEW"))
        except ValueFails as failure:
            return failure
        columns = tuple((column[0], str(column[1])) for column in self.connection.description)
        return Answer(columns, collections.Counter(spell_row(row, columns) for row in rows))

    def execute(self, trial: Trial, query: str) -> list[tuple[Any, ...]]:
        for table in trial.tables:
            self.load(table)
        try:
            return list(self.connection.execute(with_all_years(query)).fetchall())
        except duckdb.Error as error:
            if isinstance(error, duckdb.OutOfRangeException | duckdb.ConversionException) or f"Error: {exact.FAILURE}" in str(error):
                raise ValueFails(str(error).splitlines()[0]) from error
            raise Unsupported(error) from error

    def load(self, table: Table) -> None:
        if self.loaded.get(table.name) == table.records:
            return
        columns = re.split(", PRIMARY KEY|, WATERMARK", table.definition)[0]
        digits = {name: int(precision) for name, precision in re.findall(r"(\w+) TIME(?:STAMP)?\((\d)\)", columns)}
        self.connection.execute(f"CREATE OR REPLACE TABLE {table.name} ({with_all_years(columns)})")
        rows = (", ".join(literal(value, digits.get(name)) for name, value in row.items()) for ((_, row),) in table.materialized().records)
        if values := ", ".join(f"({row})" for row in rows):
            self.connection.execute(f"INSERT INTO {table.name} VALUES {values}")
        self.loaded[table.name] = table.records


def with_all_years(text: str) -> str:
    """DuckDB has only four precisions, and its functions convert a TIMESTAMP(3) to nanoseconds, which end in 2262."""
    return re.sub(r"(TIME|TIMESTAMP)\(\d\)", r"\1", text)


def literal(value: object, digits: int | None) -> str:
    """A time is cut to the digits that its column declares."""
    if value is None:
        return "NULL"
    text = str(value) if digits is None else re.sub(rf"(\.\d{{{digits}}})\d+", r"\1", str(value)).rstrip(".")
    return "'" + text.replace("'", "''") + "'"


def spell_row(row: tuple[object, ...], columns: tuple[tuple[str, str], ...]) -> str:
    return "{" + ",".join(f'"{name}":{spell(value, kind)}' for value, (name, kind) in zip(row, columns, strict=True)) + "}"


def spell(value: object, kind: str) -> str:
    if value is None:
        return "null"
    if kind == "DOUBLE":
        # Adding zero drops the sign of -0.0, which equals 0.0.
        number = float(str(value)) * OFF_CENTER + 0.0
        return repr(float(f"{number:.{FLOAT_DIGITS}g}")) if math.isfinite(number) else f'"{json.dumps(number)}"'
    if kind.startswith("DECIMAL") or isinstance(value, decimal.Decimal):
        return f"{decimal.Decimal(str(value)).normalize(decimal.Context(prec=decimal.MAX_PREC)):f}"
    if kind.startswith("TIME"):
        value = re.sub(r"\.0*$|(\.\d*?)0+$", r"\1", str(value).replace("T", " "))
    return json.dumps(value, default=str, ensure_ascii=False)
