"""Converts between columns and pandas series. A column's dtype depends only on its SQL type, never on its NULLs."""

from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ..functions.sql_types import DAY_TIME, SqlType
from .columns import FLOATS, INTEGERS, MAX_EXACT_FLOAT, STRINGS, TIMESTAMPS, InvalidColumn, InvalidResult
from .from_arrow import as_column, field_order, from_arrow
from .from_python import from_python
from .to_python import to_python

_MASKED = {"BOOLEAN": pd.arrays.BooleanArray, **dict.fromkeys(INTEGERS, pd.arrays.IntegerArray), **dict.fromkeys(FLOATS, pd.arrays.FloatingArray)}


def to_series(column: pa.Array, sql: SqlType) -> pd.Series:
    if sql.name in _MASKED:
        filled = column.fill_null(False if sql.name == "BOOLEAN" else 0) if column.null_count else column
        mask = _writable(column.is_null()) if column.null_count else np.zeros(len(column), dtype=bool)
        return pd.Series(_MASKED[sql.name](_writable(filled), mask), copy=False)
    if sql.name in STRINGS:
        return pd.Series(pd.arrays.ArrowStringArray(column.cast(pa.large_string())), copy=False)
    if sql.name in TIMESTAMPS or sql.name == DAY_TIME:
        series = pd.Series(_writable(column), copy=False)
        return series.dt.tz_localize("UTC") if sql.name == "TIMESTAMP_LTZ" else series
    return pd.Series(np.fromiter(to_python(column, sql), dtype=object, count=len(column)), dtype=object, copy=False)


def _writable(column: pa.Array) -> Any:
    return np.require(column.to_numpy(zero_copy_only=False), requirements="W")


def _check_order(index: pd.Index) -> None:
    """pandas would match reordered rows by index, and PyFlink by position. Either choice would give some users wrong results."""
    if index.is_monotonic_increasing or not pd.api.types.is_integer_dtype(index.dtype) or index.hasnans:
        return
    if np.array_equal(np.sort(index.to_numpy()), np.arange(len(index))):
        advice = "call sort_index() to match rows by index, or reset_index(drop=True) or to_numpy() to match them by position"
        raise InvalidColumn(f"rows whose index is in another order than that of its arguments; {advice}")


def from_series(result: Any, sql: SqlType) -> pa.Array:
    if isinstance(result, (pd.Series, pd.DataFrame)):
        _check_order(result.index)
    if isinstance(result, pd.DataFrame) and sql.name == "ROW":
        places = field_order(result.columns, len(result.columns), sql)
        fields = [from_series(result.iloc[:, place], child) for place, child in zip(places, sql.children, strict=True)]
        return pa.StructArray.from_arrays(fields, names=sql.names)
    if isinstance(result, list):
        return from_python(result, sql)
    if not isinstance(result, (pd.Series, pd.Index, pd.api.extensions.ExtensionArray, np.ndarray)) or result.ndim != 1:
        return from_arrow(as_column(result), sql)
    if result.dtype == object or sql.name == "VARIANT":
        return from_python([None if missing else value for value, missing in zip(result.tolist(), pd.isna(result).tolist(), strict=True)], sql)
    column = as_column(pa.array(result, from_pandas=True))
    if sql.name in INTEGERS and pa.types.is_floating(column.type):
        column = _whole_numbers(column, sql)
    return from_arrow(column, sql)


def _whole_numbers(column: pa.Array, sql: SqlType) -> pa.Array:
    """pandas turns integers with missing values into floats, for example in `Series.map`."""
    inexact = pc.or_(pc.not_equal(pc.floor(column), column), pc.greater_equal(pc.abs(column), float(MAX_EXACT_FLOAT)))
    if inexact.true_count:
        raise InvalidResult(f"the float {column.filter(inexact)[0].as_py()!r} for the type {sql}; use the dtype 'Int64' for integers")
    return column.cast(pa.int64())
