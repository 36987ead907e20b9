"""PyFlink's conversions of arguments and results, as differences from Weir's own.

They change a result only by rounding it to its declared scale or precision. Any other is left as it is, so Weir's own conversion accepts or explains it.
"""

import importlib
import math
import re
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, time, timedelta, timezone, tzinfo
from decimal import Context, Decimal, InvalidOperation
from functools import cache
from numbers import Integral, Number
from typing import Any
from zoneinfo import ZoneInfo

from ..functions.sql_types import SqlType
from ..functions.values import NanoDatetime
from .columns import BINARIES, FLOATS, INTEGERS, MAX_EXACT_FLOAT, STRINGS, TIMESTAMPS, stored_digits
from .from_python import is_flink_row

Conversion = Callable[[Any], Any]
_OFFSET = re.compile(r"(?:GMT|UTC|UT)?([+-])(\d\d?):?(\d\d)?")


@cache
def _session_zone(name: str) -> tzinfo:
    if found := _OFFSET.fullmatch(name):
        return timezone(timedelta(hours=int(found[2]), minutes=int(found[3] or 0)) * int(f"{found[1]}1"))
    return UTC if name in ("UTC", "Z", "default") else ZoneInfo(name)


def unchecked(sql: SqlType) -> SqlType:
    """PyFlink does not compare a result with the length of its type, and keeps more digits than a timestamp declares."""
    if sql.name in STRINGS + BINARIES:
        return replace(sql, name="STRING" if sql.name in STRINGS else "BYTES", size=None)
    if sql.name in TIMESTAMPS:
        return replace(sql, size=stored_digits(sql))
    return replace(sql, children=tuple(map(unchecked, sql.children)))


def argument_conversion(sql: SqlType) -> Conversion | None:
    """For a value of `to_python`. None if it stays as it is."""
    inner = [argument_conversion(child) for child in sql.children]
    if sql.name != "ROW":
        return _collection(sql, inner) if any(inner) else None
    row_class = importlib.import_module("pyflink.common").Row

    def to_row(values: tuple[Any, ...]) -> Any:
        row = row_class(*(convert(value) if convert else value for convert, value in zip(inner, values, strict=True)))
        row.set_field_names(list(sql.names))
        return row

    return _optional(to_row)


def result_conversion(sql: SqlType, zone: str) -> Conversion | None:
    """For a value that goes to `from_python`. `zone` is the session's."""
    inner = [result_conversion(child, zone) for child in sql.children]
    if sql.name == "ROW":
        return _optional(lambda row: _fields(row, sql, inner))
    if sql.children:
        return _collection(sql, inner) if any(inner) else None
    scalar = _scalar(sql, zone)
    return scalar and _optional(scalar)


def table_row(result: Any, sql: SqlType) -> Any:
    """The fields that a table function yields are matched by position, and further ones are ignored."""
    return tuple(result)[: len(sql.names)] if isinstance(result, tuple) or is_flink_row(result) else result


def _optional(convert: Conversion) -> Conversion:
    return lambda value: None if value is None else convert(value)


def _collection(sql: SqlType, inner: list[Conversion | None]) -> Conversion:
    first, last = (convert or (lambda value: value) for convert in (inner[0], inner[-1]))
    if sql.name == "ARRAY":
        return lambda items: list(map(first, items)) if isinstance(items, list) else items
    if sql.name == "MAP":
        return lambda entries: {first(key): last(value) for key, value in entries.items()} if isinstance(entries, dict) else entries
    return lambda counts: counts


def _fields(row: Any, sql: SqlType, inner: list[Conversion | None]) -> Any:
    names = getattr(row, "_fields", None) or ()
    if (is_flink_row(row) or isinstance(row, tuple)) and set(sql.names) <= set(names):
        values = [row[names.index(name)] for name in sql.names]
    elif not names and (is_flink_row(row) or isinstance(row, tuple)) and len(row) >= len(inner):
        values = list(row)
    elif isinstance(row, dict) and set(row) == set(sql.names):
        values = [row[name] for name in sql.names]
    else:
        return row
    return tuple(convert(value) if convert else value for convert, value in zip(inner, values, strict=False))


def _scalar(sql: SqlType, zone: str) -> Conversion | None:
    if sql.name in INTEGERS:
        return lambda value: int(value) if type(value) is not int and _is_whole(value) else value
    if sql.name == "BOOLEAN":
        return lambda value: bool(value) if type(value) is not bool and _is_whole(value) else value
    if sql.name in FLOATS:
        return lambda value: _float(value) if type(value) is not float and _is_number(value) else value
    if sql.name == "DECIMAL":
        context, step = Context(prec=sql.size), Decimal(1).scaleb(-sql.scale)
        return lambda value: _quantized(value, step, context)
    if sql.name == "DATE":
        return lambda value: value.date() if isinstance(value, datetime) and value.time() == time() else value
    if sql.name == "TIME":
        return lambda value: value.replace(microsecond=value.microsecond // 1000 * 1000) if isinstance(value, time) else value
    if sql.name in TIMESTAMPS:
        return lambda value: _timestamp(value, sql, zone) if isinstance(value, datetime) else value
    return None


def _is_number(value: object) -> bool:
    return (isinstance(value, Number) and not isinstance(value, complex)) or type(value).__name__ in ("bool", "bool_")


def _is_whole(value: Any) -> bool:
    if isinstance(value, Decimal):
        return value.is_finite() and value.adjusted() < 20 and value == value.to_integral_value()
    return isinstance(value, Integral) or (_is_number(value) and abs(value) < MAX_EXACT_FLOAT and value == int(value))


def _float(value: Any) -> Any:
    try:
        number = float(value)
    except (OverflowError, ValueError):
        return value
    return value if math.isinf(number) and number != value else number


def _quantized(value: Any, step: Decimal, context: Context) -> Any:
    try:
        return value.quantize(step, context=context) if isinstance(value, Decimal) else value
    except InvalidOperation:
        return value


def _timestamp(value: datetime, sql: SqlType, zone: str) -> datetime:
    """As in PyFlink, a datetime without a zone is a TIMESTAMP_LTZ in UTC. One in the session's zone is the same TIMESTAMP either way."""
    digits = stored_digits(sql)
    result = datetime.combine(value.date(), value.timetz())
    if digits == 3:
        result = result.replace(microsecond=value.microsecond // 1000 * 1000)
    if value.utcoffset() is None:
        result = result.replace(tzinfo=UTC if sql.name == "TIMESTAMP_LTZ" else None)
    elif sql.name == "TIMESTAMP" and result.utcoffset() == result.astimezone(_session_zone(zone)).utcoffset():
        result = result.replace(tzinfo=None)
    nanosecond = getattr(value, "nanosecond", 0)
    return NanoDatetime.of(result, nanosecond) if nanosecond and digits == 9 else result
