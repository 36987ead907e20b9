"""The Arrow layout of SQL types, and operations on columns that both directions of conversion need."""

from collections.abc import Callable
from typing import Any, Literal

import pyarrow as pa
import pyarrow.compute as pc

from ..functions.sql_types import DAY_TIME, YEAR_MONTH, SqlType

INTEGERS = ("TINYINT", "SMALLINT", "INT", "BIGINT", YEAR_MONTH)
FLOATS = ("FLOAT", "DOUBLE")
STRINGS = ("CHAR", "VARCHAR", "STRING")
BINARIES = ("BINARY", "VARBINARY", "BYTES")
TIMESTAMPS = ("TIMESTAMP", "TIMESTAMP_LTZ")
MAPS = ("MAP", "MULTISET")
# From here on, a float may stand for another integer.
MAX_EXACT_FLOAT = 2**53

_PLAIN = {
    "NULL": pa.null(),
    "BOOLEAN": pa.bool_(),
    "TINYINT": pa.int8(),
    "SMALLINT": pa.int16(),
    "INT": pa.int32(),
    "BIGINT": pa.int64(),
    "FLOAT": pa.float32(),
    "DOUBLE": pa.float64(),
    "DATE": pa.date32(),
    "TIME": pa.time32("ms"),
    "VARIANT": pa.string(),
    YEAR_MONTH: pa.int32(),
    DAY_TIME: pa.duration("ms"),
    **dict.fromkeys(STRINGS, pa.string()),
    **dict.fromkeys(BINARIES, pa.binary()),
}
_FORMATS: dict[int, Literal["b", "h", "i", "q"]] = {8: "b", 16: "h", 32: "i", 64: "q"}


class InvalidResult(Exception):
    """A result does not fit its SQL type. The text continues "the function returned"."""


class InvalidColumn(InvalidResult):
    """The result of a vectorized function is wrong as a whole, so no row is to blame."""


def arrow_type(sql: SqlType) -> pa.DataType:
    """As in `engine/dataflow/src/types.rs`, except that a year-month interval is its number of months, and a VARIANT its JSON text."""
    if sql.name in _PLAIN:
        return _PLAIN[sql.name]
    if sql.name == "DECIMAL":
        return pa.decimal128(sql.size, sql.scale)
    if sql.name in TIMESTAMPS:
        unit = {3: "ms", 6: "us", 9: "ns"}[stored_digits(sql)]
        return pa.timestamp(unit, "UTC" if sql.name == "TIMESTAMP_LTZ" else None)
    if sql.name in MAPS:
        return pa.map_(*map(arrow_type, entry_types(sql)))
    children = [arrow_type(child) for child in sql.children]
    return pa.list_(children[0]) if sql.name == "ARRAY" else pa.struct(zip(sql.names, children, strict=True))


def stored_digits(timestamp: SqlType) -> int:
    precision = timestamp.size or 0
    return 3 if precision <= 3 else 6 if precision <= 6 else 9


def entry_types(sql: SqlType) -> tuple[SqlType, SqlType]:
    """The key and value of a MAP or MULTISET. Arrow has no NULL keys."""
    return sql.children[0].not_null(), sql.children[1] if sql.name == "MAP" else SqlType("INT", nullable=False)


def numbers(column: pa.Array) -> list[Any]:
    """The stored numbers of a fixed-width column without NULLs."""
    if not len(column):
        return []
    width = column.type.bit_width
    data = memoryview(column.buffers()[1]).cast("B")[column.offset * width // 8 : (column.offset + len(column)) * width // 8]
    if pa.types.is_floating(column.type):
        return data.cast("f").tolist() if width == 32 else data.cast("d").tolist()
    return data.cast(_FORMATS[width]).tolist()


def elements(column: pa.Array) -> tuple[pa.Array, pa.Array]:
    """The offsets, counting from 0, and the values of a list or map column without NULLs."""
    offsets = column.offsets
    first, last = offsets[0], offsets[-1]
    return pc.subtract(offsets, first), column.values.slice(first.as_py(), last.as_py() - first.as_py())


def scatter(column: pa.Array, mask: pa.Array) -> pa.Array:
    """Spreads `column` over the rows where `mask` is true. The others are NULL."""
    places = pc.subtract(pc.cumulative_sum(mask.cast(pa.int64())), 1)
    return column.take(pc.if_else(mask, places, pa.scalar(None, pa.int64())))


def around_nulls(column: pa.Array, convert: Callable[[pa.Array], pa.Array]) -> pa.Array:
    """Converts only the valid rows, because the children of a NULL are arbitrary."""
    return scatter(convert(column.drop_null()), column.is_valid()) if column.null_count else convert(column)
