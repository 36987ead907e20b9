"""Encodes query parameters as typed values. The parser binds them; they never become SQL text."""

from __future__ import annotations

import datetime as dt
import decimal
import json
import numbers
import os
import re
import sys
import uuid
from collections.abc import Mapping, Sequence
from typing import Any

from .errors import ArgumentError, DataError, SqlError

Parameters = Sequence[object] | Mapping[str, object]

_DEPTH_MAX = 16
_PLACEHOLDER = re.compile(r"(?<![\w':]):[^\W\d]\w*|\?")


def encode(parameters: Parameters | None) -> Any:
    """The parameters of a SqlScript message, or None."""
    if parameters is None:
        return None
    if isinstance(parameters, Mapping):
        return {"named": {"values": {name: _value(value, f":{name}", 0) for name, value in parameters.items()}}}
    if isinstance(parameters, str | bytes) or not isinstance(parameters, Sequence):
        raise ArgumentError(f"params must be a list for ? or a dict for :name, not {type(parameters).__name__}")
    return {"positional": {"values": [_value(value, str(number), 0) for number, value in enumerate(parameters, 1)]}}


def explain_unbound(error: SqlError) -> SqlError:
    """For a text without parameters, in which the parser takes a placeholder for unsupported SQL."""
    lines = (error.sql or "").split("\n")
    if not (error.line and error.column and error.line <= len(lines) and (found := _PLACEHOLDER.match(lines[error.line - 1], error.column - 1))):
        return error
    message = f"no value for the parameter {found[0]}; pass a list for ? or a dict for :name in `params`"
    return SqlError(f"line {error.line}, column {error.column}: {message}", error.line, error.column, error.sql)


def _value(value: Any, name: str, depth: int) -> dict[str, Any]:
    """A SqlParameter message."""
    if depth > _DEPTH_MAX:
        raise DataError(f"parameter {name} is nested more than {_DEPTH_MAX} levels deep")
    value = _plain(value, name)
    if isinstance(value, list | tuple | set | frozenset):
        return {"array": {"values": [_value(item, name, depth + 1) for item in value]}}
    if isinstance(value, Mapping):
        return {"map": {"values": [_value(part, name, depth + 1) for entry in value.items() for part in entry]}}
    try:
        return {} if value is None else dict([_scalar(value)])
    except (ValueError, OverflowError) as error:
        raise DataError(f"parameter {name}: {error}") from None


def _plain(value: Any, name: str) -> Any:
    """Replaces the scalars and missing values of NumPy and pandas."""
    pandas, numpy = sys.modules.get("pandas"), sys.modules.get("numpy")
    if pandas and (value is pandas.NA or value is pandas.NaT):
        return None
    if numpy and isinstance(value, numpy.generic | numpy.ndarray):
        if value.dtype.kind not in "mM":
            return value.tolist()
        # tolist() turns times in nanoseconds, and those that Python cannot hold, into integers.
        times = value.astype(f"{value.dtype.kind}8[us]")
        is_exact = numpy.array_equal(times.astype(value.dtype), value, equal_nan=True) and numpy.can_cast(value.dtype, times.dtype, "same_kind")
        if not is_exact or any(isinstance(time, int) for time in times.ravel().tolist()):
            raise DataError(f"parameter {name}: {value} cannot be given in microseconds; round it, or pass a pandas.Timestamp")
        return times.tolist()
    return value


def _scalar(value: Any) -> tuple[str, str | bool]:
    if isinstance(value, bool):
        return "boolean", value
    if isinstance(value, str):
        return "string", value.encode().decode()
    if isinstance(value, os.PathLike | uuid.UUID):
        return "string", str(value)
    if isinstance(value, numbers.Integral):
        return "number", str(int(value))
    if isinstance(value, decimal.Decimal):
        if not value.is_finite() or abs(value.adjusted()) > 38:
            raise ValueError(f"{value} is not in the range of DECIMAL")
        return "number", format(value, "f")
    if isinstance(value, float):
        return "double", json.dumps(float(value))
    if isinstance(value, bytes | bytearray | memoryview):
        return "hexBytes", value.hex()
    return _temporal(value)


def _temporal(value: Any) -> tuple[str, str]:
    if isinstance(value, dt.datetime):
        nanosecond = getattr(value, "nanosecond", 0)
        if value.utcoffset() is None:
            return "timestamp", f"{dt.datetime.isoformat(value, ' ', 'microseconds')}{nanosecond:03}" if nanosecond else value.isoformat(" ")
        if nanosecond:
            raise ValueError(f"a timestamp with a time zone has at most microseconds, but the value is {value}")
        return "instant", value.astimezone(dt.UTC).replace(tzinfo=None).isoformat(" ", "microseconds")
    if isinstance(value, dt.date):
        return "date", value.isoformat()
    if isinstance(value, dt.time):
        if value.tzinfo is not None or value.microsecond % 1000:
            raise ValueError(f"TIME has no time zone and at most milliseconds, but the value is {value}")
        return "time", value.isoformat("milliseconds" if value.microsecond else "seconds")
    if isinstance(value, dt.timedelta):
        if value.microseconds % 1000 or getattr(value, "nanoseconds", 0):
            raise ValueError(f"INTERVAL has at most milliseconds, but the value is {value}")
        return "intervalMs", str(value // dt.timedelta(milliseconds=1))
    raise ValueError(f"values of type {type(value).__name__} have no SQL type")
