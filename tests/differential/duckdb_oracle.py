"""Runs a query on DuckDB, over the rows that remain in its tables after all changes."""

import collections
import dataclasses
import datetime
import decimal
import json
import math

import duckdb

from trial import Trial

# Without the optimizer, every expression is evaluated as it is written.
SETTINGS = "SET integer_division = true; SET default_null_order = 'nulls_first_on_asc_last_on_desc'; SET threads = 1; PRAGMA disable_optimizer"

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
    types: tuple[str, ...]
    rows: collections.Counter[str]

    def like_own(self, rows: collections.Counter[str]) -> collections.Counter[str]:
        """Spells Weir's JSON rows as those of this answer."""
        spelled: collections.Counter[str] = collections.Counter()
        for row, count in rows.items():
            spelled[spell_row(json.loads(row, parse_float=decimal.Decimal), self.types)] += count
        return spelled


class Oracle:
    def __init__(self) -> None:
        self.connection = duckdb.connect()
        self.connection.execute(SETTINGS)

    def ask(self, trial: Trial) -> Answer | ValueFails:
        for table in trial.tables:
            columns = with_all_years(table.definition.split(", PRIMARY KEY")[0])
            self.connection.execute(f"CREATE OR REPLACE TABLE {table.name} ({columns})")
            rows = (", ".join(map(literal, row.values())) for ((_, row),) in table.materialized().records)
            if values := ", ".join(f"({row})" for row in rows):
                self.connection.execute(f"INSERT INTO {table.name} VALUES {values}")
        try:
            result = self.connection.execute(with_all_years(trial.query.for_duckdb()))
            found = result.fetchall()
        except (duckdb.OutOfRangeException, duckdb.ConversionException) as error:
            return ValueFails(str(error).splitlines()[0])
        except duckdb.Error as error:
            raise Unsupported(error) from error
        names, types = [column[0] for column in result.description], tuple(str(column[1]) for column in result.description)
        return Answer(types, collections.Counter(spell_row(dict(zip(names, row, strict=True)), types) for row in found))


def with_all_years(text: str) -> str:
    """DuckDB's functions convert a TIMESTAMP(3) to nanoseconds, which end in 2262."""
    return text.replace("TIMESTAMP(3)", "TIMESTAMP")


def literal(value: object) -> str:
    return "NULL" if value is None else "'" + str(value).replace("'", "''") + "'"


def spell_row(row: dict[str, object], types: tuple[str, ...]) -> str:
    return "{" + ",".join(f'"{name}":{spell(value, kind)}' for (name, value), kind in zip(row.items(), types, strict=True)) + "}"


def spell(value: object, kind: str) -> str:
    if value is None:
        return "null"
    if kind == "DOUBLE":
        # Adding zero drops the sign of -0.0, which equals 0.0.
        number = float(str(value)) * OFF_CENTER + 0.0
        return repr(float(f"{number:.{FLOAT_DIGITS}g}")) if math.isfinite(number) else f'"{json.dumps(number)}"'
    if kind.startswith("DECIMAL"):
        return f"{decimal.Decimal(str(value)).normalize(decimal.Context(prec=decimal.MAX_PREC)):f}"
    if isinstance(value, datetime.datetime):
        value = value.isoformat(" ", "microseconds").rstrip("0").rstrip(".")
    return json.dumps(value, default=str, ensure_ascii=False)
