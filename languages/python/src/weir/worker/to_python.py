"""Converts a column to Python values, a column at a time. `Array.to_pylist` is slow for most types and versions of pyarrow."""

from collections import Counter
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta
from importlib.util import find_spec
from itertools import pairwise, repeat
from typing import Any, cast

import pyarrow as pa

from ..functions.sql_types import DAY_TIME, SqlType
from ..functions.values import NanoDatetime, Row, row_class
from .columns import BINARIES, FLOATS, INTEGERS, MAPS, STRINGS, TIMESTAMPS, elements, entry_types, numbers, stored_digits
from .variants import from_json

EPOCHS = {"TIMESTAMP": datetime(1970, 1, 1), "TIMESTAMP_LTZ": datetime(1970, 1, 1, tzinfo=UTC)}
_HAS_NUMPY = find_spec("numpy") is not None
_EPOCH_DAY = date(1970, 1, 1).toordinal()


def to_python(column: pa.Array, sql: SqlType) -> list[Any]:
    if column.null_count == len(column):
        return [None] * len(column)
    if not column.null_count:
        return _dense(column, sql)
    take = iter(_dense(column.drop_null(), sql)).__next__
    return [take() if valid else None for valid in numbers(column.is_valid().cast(pa.int8()))]


def _dense(column: pa.Array, sql: SqlType) -> list[Any]:
    name = sql.name
    if name in INTEGERS or name in FLOATS:
        return numbers(column)
    if _HAS_NUMPY and (name in STRINGS or name in BINARIES):
        return cast(list[Any], column.to_numpy(zero_copy_only=False).tolist())
    if name == "VARIANT":
        return list(map(from_json, column.to_pylist()))
    if name in TIMESTAMPS:
        return _timestamps(numbers(column), sql)
    if name == "BOOLEAN":
        return list(map(bool, numbers(column.cast(pa.int8()))))
    if name == "DATE":
        return [date.fromordinal(_EPOCH_DAY + day) for day in numbers(column)]
    if name == DAY_TIME:
        return list(_durations(numbers(column), digits=3))
    if name == "ARRAY":
        offsets, values = elements(column)
        items = to_python(values, sql.children[0])
        return [items[start:end] for start, end in pairwise(numbers(offsets))]
    if name in MAPS:
        return _maps(column, sql)
    if name == "ROW":
        fields = map(to_python, column.flatten(), sql.children)
        return list(map(tuple.__new__, repeat(row_class(sql.names)), zip(*fields, strict=True)))
    return list(column.to_pylist())


def _durations(values: list[int], digits: int) -> Iterator[timedelta]:
    # Positional arguments are much faster: days, seconds, microseconds, milliseconds.
    return map(timedelta, *[repeat(0)] * (3 if digits == 3 else 2), values)


def _timestamps(values: list[int], sql: SqlType) -> list[Any]:
    at, digits = EPOCHS[sql.name].__add__, stored_digits(sql)
    if digits < 9:
        return list(map(at, _durations(values, digits)))
    whole = map(at, _durations([value // 1000 for value in values], digits=6))
    return list(map(NanoDatetime.of, whole, [value % 1000 for value in values]))


def _maps(column: pa.Array, sql: SqlType) -> list[Any]:
    offsets, entries = elements(column)
    key_type, value_type = entry_types(sql)
    keys, values = map(to_python, entries.flatten(), (key_type, value_type))
    if key_type.children or key_type.name == "VARIANT":
        keys = list(map(_hashable, keys))
    pairs = list(zip(keys, values, strict=True))
    maps = [dict(pairs[start:end]) for start, end in pairwise(numbers(offsets))]
    return maps if sql.name == "MAP" else list(map(Counter, maps))


def _hashable(key: Any) -> Any:
    """Arrays become tuples, and maps become tuples of pairs."""
    if isinstance(key, Row):
        return tuple.__new__(type(key), map(_hashable, key))
    if isinstance(key, (list, tuple)):
        return tuple(map(_hashable, key))
    if isinstance(key, dict):
        return tuple(map(_hashable, key.items()))
    return key
