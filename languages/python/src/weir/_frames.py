"""Converts DataFrames and Arrow tables for the 'dataframe' connector."""

from __future__ import annotations

import base64
import datetime as dt
import sys
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pyarrow as pa

from .errors import DataError

#: The limit on a table that travels to a service inside a job graph.
REMOTE_BYTES_MAX = 8 << 20
_BATCH_ROWS = 8192

_TYPES = {
    pa.bool_(): ("BOOLEAN", pa.bool_()),
    pa.int8(): ("TINYINT", pa.int8()),
    pa.int16(): ("SMALLINT", pa.int16()),
    pa.int32(): ("INT", pa.int32()),
    pa.int64(): ("BIGINT", pa.int64()),
    pa.uint8(): ("SMALLINT", pa.int16()),
    pa.uint16(): ("INT", pa.int32()),
    pa.uint32(): ("BIGINT", pa.int64()),
    pa.uint64(): ("DECIMAL(20, 0)", pa.decimal128(20, 0)),
    pa.float16(): ("FLOAT", pa.float32()),
    pa.float32(): ("FLOAT", pa.float32()),
    pa.float64(): ("DOUBLE", pa.float64()),
    **dict.fromkeys([pa.null(), pa.string(), pa.large_string(), pa.string_view()], ("STRING", pa.string())),
    **dict.fromkeys([pa.binary(), pa.large_binary(), pa.binary_view()], ("BYTES", pa.binary())),
    **dict.fromkeys([pa.date32(), pa.date64()], ("DATE", pa.date32())),
}
_PRECISIONS = {"s": 0, "ms": 3, "us": 6, "ns": 9}


def quoted(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"


def definition(name: str, columns: list[str], option: str) -> str:
    """Replaces the table. The value of `option` is a parameter."""
    create = f"CREATE TEMPORARY TABLE {quoted(name)} ({', '.join(columns)}) WITH ('connector' = 'dataframe', '{option}' = ?)"
    return f"DROP TEMPORARY TABLE IF EXISTS {quoted(name)}; {create}"


def convert(data: Any, event_time: str | None = None) -> tuple[list[str], pa.Table]:
    """The SQL column definitions, and the rows in the Arrow layout of those types."""
    table = _to_arrow(data)
    names = table.column_names
    if not names or len(set(names)) < len(names) or not all(names):
        raise DataError(f"a table needs columns with distinct, non-empty names, but they are {names}")
    if event_time is not None:
        table = _by_event_time(table, event_time)
    definitions, columns = [], []
    for name, column in zip(names, table.columns, strict=True):
        try:
            sql_type, layout = _sql_type(column.type)
            columns.append(column.cast(layout))
        except (TypeError, pa.ArrowException) as error:
            raise DataError(f"cannot register the column {name!r} of type {column.type}: {error}; convert or drop the column") from None
        definitions.append(f"{quoted(name)} {sql_type}")
    if event_time is not None:
        # Without the millisecond, a row would be late after another with the same time.
        definitions.append(f"WATERMARK FOR {quoted(event_time)} AS {quoted(event_time)} - INTERVAL '0.001' SECOND")
    return definitions, pa.table(columns, names=names)


def _by_event_time(table: pa.Table, name: str) -> pa.Table:
    """Sorts the rows, and gives the column the precision of a time attribute."""
    if name not in table.column_names:
        raise DataError(f"event_time is {name!r}, but the columns are {table.column_names}")
    column = table[name]
    if not pa.types.is_timestamp(column.type):
        raise DataError(f"the event time {name!r} has the type {column.type}; convert it to timestamps, for example with pandas.to_datetime")
    if column.null_count:
        raise DataError(f"the event time {name!r} is missing in {column.null_count} rows; drop or fill them")
    try:
        column = column.cast(pa.timestamp("ms", column.type.tz))
    except pa.ArrowInvalid:
        raise DataError(f"the event time {name!r} is finer than milliseconds; round it, for example with .dt.floor('ms')") from None
    return table.set_column(table.column_names.index(name), name, column).sort_by([(name, "ascending")])


def _to_arrow(data: Any) -> pa.Table:
    pandas, polars = sys.modules.get("pandas"), sys.modules.get("polars")
    if any(library and isinstance(data, library.Series) for library in (pandas, polars)):
        if data.name in (None, ""):
            raise DataError("the Series has no name for its column; pass series.rename('NAME')")
        data = data.to_frame()
    try:
        if pandas and isinstance(data, pandas.DataFrame):
            named = [name for name in data.index.names if name is not None and name not in data.columns]
            data = data.reset_index(named) if named else data
            return _with_same_times(pa.Table.from_pandas(data, preserve_index=False), data)
        if polars and isinstance(data, polars.DataFrame):
            return data.to_arrow()
        if isinstance(data, dict):
            return _with_same_times(pa.table(data), data)
        if hasattr(data, "__arrow_c_stream__"):
            return pa.table(data)
    except (TypeError, ValueError, OverflowError, pa.ArrowException) as error:
        raise DataError(f"cannot convert the table to Arrow: {'; '.join(map(str, error.args))}") from None
    raise DataError(f"expected a pandas or polars DataFrame, an Arrow table or a dict of columns, not {type(data).__name__}")


def _with_same_times(table: pa.Table, data: Any) -> pa.Table:
    """Arrow takes the type of Python objects from the first one, and cuts the dates and times of the others to it."""
    for (name, values), column in zip(data.items(), table.columns, strict=True):
        has_objects = isinstance(values, list | tuple) or str(getattr(values, "dtype", "")) == "object"
        if has_objects and _has_times(column.type) and (changed := set(_times(list(values))) - set(_times(column.to_pylist()))):
            advice = "give all its values one class, and either all or none a time zone; for nanoseconds, use the dtype datetime64[ns]"
            raise DataError(f"the column {name!r} would have the type {column.type}, which changes {changed.pop()[0]!r}; {advice}")
    return table


def _has_times(type_: pa.DataType) -> bool:
    return pa.types.is_temporal(type_) or any(_has_times(type_.field(index).type) for index in range(type_.num_fields))


def _times(value: Any) -> Iterator[tuple[Any, int]]:
    """The dates, times and durations at every depth, each with its nanoseconds."""
    if isinstance(value, list | tuple | dict):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _times(part)
    # NaT is not equal to itself.
    elif isinstance(value, dt.date | dt.time | dt.timedelta) and value == value:
        if isinstance(value, dt.datetime) and value.utcoffset() is not None:
            value = value.astimezone(dt.UTC)
        yield value, getattr(value, "nanosecond", 0)


def _sql_type(type_: pa.DataType) -> tuple[str, pa.DataType]:
    types = pa.types
    if types.is_dictionary(type_):
        return _sql_type(type_.value_type)
    if types.is_nested(type_):
        return _nested_type(type_)
    if types.is_decimal(type_) and 0 <= type_.scale <= type_.precision <= 38:
        return f"DECIMAL({type_.precision}, {type_.scale})", pa.decimal128(type_.precision, type_.scale)
    if types.is_timestamp(type_):
        name, zone = ("TIMESTAMP_LTZ", "UTC") if type_.tz else ("TIMESTAMP", None)
        return f"{name}({_PRECISIONS[type_.unit]})", pa.timestamp("ms" if type_.unit == "s" else type_.unit, zone)
    if types.is_time(type_):
        return "TIME(3)", pa.time32("ms")
    if types.is_duration(type_):
        return "INTERVAL DAY TO SECOND(3)", pa.duration("ms")
    if types.is_fixed_size_binary(type_):
        return "BYTES", pa.binary()
    if getattr(type_, "extension_name", None) == "arrow.json":
        return "VARIANT", pa.string()
    if getattr(type_, "extension_name", None) == "arrow.uuid":
        return "UUID", pa.binary(16)
    if isinstance(type_, pa.BaseExtensionType) or type_ not in _TYPES:
        raise TypeError(f"{type_} has no SQL type")
    return _TYPES[type_]


def _nested_type(type_: pa.DataType) -> tuple[str, pa.DataType]:
    types = pa.types
    if types.is_map(type_):
        (key, key_layout), (item, item_layout) = _sql_type(type_.key_type), _sql_type(type_.item_type)
        return f"MAP<{key}, {item}>", pa.map_(key_layout, item_layout)
    if types.is_list(type_) or types.is_large_list(type_) or types.is_fixed_size_list(type_):
        item, layout = _sql_type(type_.value_type)
        return f"ARRAY<{item}>", pa.list_(layout)
    if types.is_struct(type_) and type_.num_fields:
        fields = [(field.name, *_sql_type(field.type)) for field in type_]
        definitions = ", ".join(f"{quoted(name)} {sql}" for name, sql, _ in fields)
        return f"ROW<{definitions}>", pa.struct([(name, layout) for name, _, layout in fields])
    raise TypeError(f"{type_} has no SQL type")


def _write(table: pa.Table, sink: Any, compression: str | None) -> None:
    with pa.ipc.new_stream(sink, table.schema, options=pa.ipc.IpcWriteOptions(compression=compression)) as writer:
        writer.write_table(table, max_chunksize=_BATCH_ROWS)


def write_file(table: pa.Table, directory: Path) -> Path:
    """For an embedded cluster, which shares the file system, and for deploying the session."""
    path = directory / f"{uuid.uuid4().hex}.arrows"
    _write(table, str(path), None)
    return path


def inline(table: pa.Table) -> str:
    """For a service: the rows as the value of an option."""
    sink = pa.BufferOutputStream()
    _write(table, sink, None)
    if sink.tell() > REMOTE_BYTES_MAX:
        raise DataError(
            f"the table has {sink.tell() / (1 << 20):.1f} MiB, but the limit on a service is {REMOTE_BYTES_MAX >> 20} MiB; "
            "write it to Parquet files that the service can read, and create a 'filesystem' table"
        )
    return base64.b64encode(sink.getvalue()).decode()
