"""PyFlink's conversions for pandas functions: NumPy dtypes, in which NULL is NaN or None, and results by position."""

from datetime import tzinfo
from typing import Any

import pandas as pd
import pyarrow as pa

from ..functions.sql_types import SqlType
from . import series
from .columns import STRINGS, TIMESTAMPS, arrow_type
from .from_arrow import as_column, from_arrow
from .from_python import is_flink_row


def to_series(column: pa.Array, sql: SqlType, zone: tzinfo) -> pd.Series | pd.DataFrame:
    if sql.name == "ROW":
        fields = zip(column.flatten(), sql.children, strict=True)
        return pd.concat([to_series(field, child, zone) for field, child in fields], axis=1, keys=sql.names)
    if sql.name in STRINGS:
        # pandas 3 would choose a dtype in which NULL is NaN.
        return pd.Series(column.to_numpy(zero_copy_only=False), dtype=object)
    if sql.name in TIMESTAMPS:
        times = column.cast(pa.timestamp("s" if sql.size == 0 else column.type.unit), safe=False).to_pandas().copy()
        return times.dt.tz_localize(zone) if sql.name == "TIMESTAMP_LTZ" else times
    return column.to_pandas(date_as_object=True).copy()


def from_series(result: Any, sql: SqlType, zone: tzinfo) -> pa.Array:
    """A result that PyFlink would reject gets Weir's own conversion."""
    if isinstance(result, pd.DataFrame) and sql.name == "ROW" and len(result.columns) >= len(sql.names):
        fields = [from_series(result.iloc[:, place], child, zone) for place, child in enumerate(sql.children)]
        return pa.StructArray.from_arrays(fields, names=sql.names)
    if not isinstance(result, pd.Series):
        return series.from_series(result, sql)
    result = result.reset_index(drop=True)
    if sql.name == "TIMESTAMP_LTZ" and isinstance(result.dtype, pd.DatetimeTZDtype):
        result = result.dt.tz_convert(zone).dt.tz_localize(None)
    try:
        column = as_column(pa.array(result, mask=result.isnull().to_numpy(), type=arrow_type(sql), from_pandas=True))
    except (pa.ArrowException, OverflowError, TypeError, ValueError):
        return series.from_series(result, sql)
    return from_arrow(column, sql)


def from_scalar(result: Any, sql: SqlType, zone: tzinfo) -> pa.Array:
    """A column with the one result of an aggregate function."""
    if sql.name == "ROW" and (isinstance(result, tuple) or is_flink_row(result)):
        return from_series(pd.concat([pd.Series([field]) for field in result], axis=1), sql, zone)
    return from_series(pd.Series([result]), sql, zone)
