"""Builds a result column from Python values. pyarrow alone would truncate floats and drop time zones."""

import dataclasses
from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from itertools import accumulate, chain
from numbers import Integral, Real
from typing import Any

import pyarrow as pa

from ..functions.flink_row import FlinkRow
from ..functions.sql_types import DAY_TIME, SqlType
from .columns import BINARIES, FLOATS, INTEGERS, STRINGS, TIMESTAMPS, InvalidResult, arrow_type, entry_types, scatter, stored_digits
from .from_arrow import check_nulls, field_order, from_arrow, misfit
from .to_python import EPOCHS
from .variants import to_json

# The accepted classes, and their subclasses that are not.
_CLASSES: dict[str, tuple[Any, Any]] = {
    "NULL": ((), ()),
    "BOOLEAN": (bool, ()),
    **dict.fromkeys(INTEGERS, (Integral, bool)),
    **dict.fromkeys(FLOATS, (Real, bool)),
    "DECIMAL": ((Decimal, int), bool),
    **dict.fromkeys(STRINGS, (str, ())),
    **dict.fromkeys(BINARIES, ((bytes, bytearray, memoryview), ())),
    "DATE": (date, datetime),
    "TIME": (time, ()),
    **dict.fromkeys(TIMESTAMPS, (datetime, ())),
    DAY_TIME: (timedelta, ()),
}
# Values are first built at their full precision, so that `from_arrow` notices a loss.
_WIDE = {"FLOAT": pa.float64(), "TIME": pa.time64("us"), DAY_TIME: pa.duration("us")}
_MICROSECOND = timedelta(microseconds=1)
_NONE = type(None)


def from_python(values: Sequence[Any], sql: SqlType) -> pa.Array:
    classes = set(map(type, values))
    if classes <= {_NONE}:
        return check_nulls(pa.nulls(len(values), arrow_type(sql)), sql)
    if sql.name == "VARIANT":
        return check_nulls(pa.array([None if value is None else to_json(value) for value in values], pa.string()), sql)
    if sql.children:
        if _NONE not in classes:
            return _nested(values, classes, sql)
        column = _nested([value for value in values if value is not None], classes - {_NONE}, sql)
        return check_nulls(scatter(column, pa.array([value is not None for value in values], pa.bool_())), sql)
    for cls in classes - {_NONE}:
        if not _accepts(sql, cls):
            raise _wrong_class(next(value for value in values if type(value) is cls), sql)
    try:
        column = _scalars(values, classes, sql)
    except (pa.ArrowException, ArithmeticError, ValueError, TypeError) as error:
        raise misfit(values, sql, error) from None
    return from_arrow(column, sql)


def _accepts(sql: SqlType, cls: type) -> bool:
    if cls.__module__ == "numpy" and cls.__name__ in ("bool", "bool_"):
        cls = bool
    accepted, rejected = _CLASSES[sql.name]
    return issubclass(cls, accepted) and not issubclass(cls, rejected)


def _wrong_class(value: Any, sql: SqlType) -> InvalidResult:
    return InvalidResult(f"the {type(value).__name__} {value!r:.80} for the type {sql}")


def _scalars(values: Sequence[Any], classes: set[type], sql: SqlType) -> pa.Array:
    if sql.name in TIMESTAMPS:
        return _timestamps(values, classes, sql)
    if sql.name == "TIME" and any(value is not None and value.tzinfo is not None for value in values):
        raise InvalidResult(f"a time with a time zone for the type {sql}")
    if sql.name == DAY_TIME and any(getattr(value, "nanoseconds", 0) for value in values):
        raise InvalidResult(f"a duration with nanoseconds for the type {sql}")
    return pa.array(values, _WIDE.get(sql.name) or arrow_type(sql))


def _timestamps(values: Sequence[Any], classes: set[type], sql: SqlType) -> pa.Array:
    epoch = EPOCHS[sql.name]
    try:
        # `datetime.__sub__` ignores the nanoseconds of subclasses.
        ticks = [None if value is None else datetime.__sub__(value, epoch) // _MICROSECOND for value in values]
    except TypeError:
        advice = "with a time zone for the type {}; declare TIMESTAMP_LTZ" if epoch.tzinfo is None else "without a time zone for the type {}; set its tzinfo"
        raise InvalidResult(f"a datetime {advice.format(sql)}") from None
    zone = arrow_type(sql).tz
    if stored_digits(sql) == 9:
        ticks = [None if tick is None else tick * 1000 + getattr(value, "nanosecond", 0) for tick, value in zip(ticks, values, strict=True)]
        return pa.array(ticks, pa.int64()).view(pa.timestamp("ns", zone))
    if classes - {datetime, _NONE} and any(getattr(value, "nanosecond", 0) for value in values):
        raise InvalidResult(f"a timestamp with nanoseconds for the type {sql}")
    return pa.array(ticks, pa.int64()).view(pa.timestamp("us", zone))


def _nested(values: Sequence[Any], classes: set[type], sql: SqlType) -> pa.Array:
    if sql.name == "ROW":
        return pa.StructArray.from_arrays(field_columns(values, sql), names=sql.names)
    if sql.name == "ARRAY":
        lists = values if classes <= {list, tuple} else [_items(value, sql) for value in values]
        return pa.ListArray.from_arrays(_offsets(lists), from_python(list(chain.from_iterable(lists)), sql.children[0]))
    maps = values if classes <= {dict, Counter} else [_mapping(value, sql) for value in values]
    key_type, value_type = entry_types(sql)
    keys = from_python(list(chain.from_iterable(maps)), key_type)
    items = [item for entries in maps for item in entries.values()]
    counts = from_python(items, value_type)
    if sql.name == "MULTISET" and min(items, default=1) < 1:
        raise InvalidResult(f"the count {min(items)} for an element of {sql}")
    return pa.MapArray.from_arrays(_offsets(maps), keys, counts)


def _offsets(collections: Sequence[Any]) -> pa.Array:
    return pa.array(list(accumulate(map(len, collections), initial=0)), pa.int32())


def _items(value: Any, sql: SqlType) -> Sequence[Any]:
    if isinstance(value, (list, tuple)):
        return value
    if getattr(value, "ndim", 0) and hasattr(value, "tolist"):
        return list(value.tolist())
    raise _wrong_class(value, sql)


def _mapping(value: Any, sql: SqlType) -> Mapping[Any, Any]:
    if isinstance(value, Mapping):
        return value
    # A map that is itself a key is a tuple of pairs.
    if isinstance(value, tuple) and all(isinstance(pair, tuple) and len(pair) == 2 for pair in value):
        return dict(value)
    raise _wrong_class(value, sql)


def field_columns(rows: Sequence[Any], sql: SqlType) -> list[pa.Array]:
    """One column per field of the ROW type `sql`."""
    if not (set(map(type, rows)) <= {tuple, list} and set(map(len, rows)) <= {len(sql.names)}):
        rows = [_fields(row, sql) for row in rows]
    fields = zip(*rows, strict=True) if rows else [()] * len(sql.names)
    return list(map(from_python, fields, sql.children))


def is_flink_row(value: Any) -> bool:
    return isinstance(value, FlinkRow) or (type(value).__module__ == "pyflink.common.types" and type(value).__name__ == "Row")


def _fields(row: Any, sql: SqlType) -> Sequence[Any]:
    values: Sequence[Any]
    if dataclasses.is_dataclass(row) and not isinstance(row, type):
        names, values = zip(*((field.name, getattr(row, field.name)) for field in dataclasses.fields(row)), strict=True)
    elif isinstance(row, Mapping):
        if set(row) != set(sql.names):
            raise InvalidResult(f"a dict with the keys {list(row)} for the type {sql}")
        return [row[name] for name in sql.names]
    elif isinstance(row, (tuple, list)) or is_flink_row(row):
        names, values = tuple(getattr(row, "_fields", None) or ()), tuple(row)
    else:
        raise _wrong_class(row, sql)
    if names in ((), sql.names) and len(values) == len(sql.names):
        return values
    return [values[place] for place in field_order(names, len(values), sql)]
