"""PyFlink's conversions for pandas functions: NumPy dtypes, in which NULL is NaN or None, and results by position."""

import contextlib
from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ..functions.sql_types import SqlType
from . import series
from .columns import MAPS, MAX_EXACT_FLOAT, STRINGS, TIMESTAMPS, InvalidResult
from .flink_values import result_conversion
from .from_python import from_python, is_flink_row


def to_series(column: pa.Array, sql: SqlType) -> pd.Series | pd.DataFrame:
    if sql.name == "ROW":
        fields = zip(column.flatten(), sql.children, strict=True)
        return pd.concat([to_series(field, child) for field, child in fields], axis=1, keys=sql.names)
    if sql.name in STRINGS:
        # pandas 3 would choose a dtype in which NULL is NaN.
        return pd.Series(column.to_numpy(zero_copy_only=False), dtype=object)
    if sql.name in TIMESTAMPS:
        return column.cast(pa.timestamp("s" if sql.size == 0 else column.type.unit, column.type.tz), safe=False).to_pandas().copy()
    if sql.name == "BIGINT" and column.null_count and any(abs(end or 0) >= MAX_EXACT_FLOAT for end in pc.min_max(column).as_py().values()):
        # As floats, which is how NumPy holds integers with NULLs, they would lose digits.
        return series.to_series(column, sql)
    return column.to_pandas(date_as_object=True).copy()


def from_series(result: Any, sql: SqlType, zone: str) -> pa.Array:
    """A column that Weir's own conversion refuses is converted value by value, like the results of a scalar function."""
    if isinstance(result, pd.DataFrame) and sql.name == "ROW" and len(result.columns) >= len(sql.names):
        fields = [from_series(result.iloc[:, place], child, zone) for place, child in enumerate(sql.children)]
        return pa.StructArray.from_arrays(fields, names=sql.names)
    if not isinstance(result, pd.Series):
        return series.from_series(result, sql)
    if sql.name == "TIMESTAMP_LTZ" and pd.api.types.is_datetime64_dtype(result.dtype):
        result = result.dt.tz_localize("UTC")
    if not sql.children:
        with contextlib.suppress(InvalidResult):
            return series.from_series(result.reset_index(drop=True), sql)
    values = [_plain(value, sql) for value in result.tolist()]
    convert = result_conversion(sql, zone)
    return from_python(values if convert is None else list(map(convert, values)), sql)


def _plain(value: Any, sql: SqlType) -> Any:
    """Undoes how pandas holds nested values: arrays of NumPy, lists of pairs, and NaN for NULL."""
    if isinstance(value, np.ndarray) and value.ndim:
        value = pd.Series(value).tolist() if value.dtype.kind in "mM" else value.tolist()
    if sql.name == "ARRAY" and isinstance(value, list | tuple):
        return [_plain(item, sql.children[0]) for item in value]
    if sql.name in MAPS and isinstance(value, list) and all(isinstance(pair, tuple) and len(pair) == 2 for pair in value):
        value = dict(value)
    if sql.name == "MAP" and isinstance(value, dict):
        return {key: _plain(item, sql.children[1]) for key, item in value.items()}
    if sql.name == "ROW" and isinstance(value, dict) and set(value) == set(sql.names):
        return {name: _plain(value[name], child) for name, child in zip(sql.names, sql.children, strict=True)}
    return None if pd.api.types.is_scalar(value) and pd.isna(value) else value


def from_scalar(result: Any, sql: SqlType, zone: str) -> pa.Array:
    """A column with the one result of an aggregate function."""
    if sql.name == "ROW" and (isinstance(result, tuple) or is_flink_row(result)):
        return from_series(pd.concat([pd.Series([field]) for field in result], axis=1), sql, zone)
    return from_series(pd.Series([result]), sql, zone)
