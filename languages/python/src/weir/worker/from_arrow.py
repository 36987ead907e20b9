"""Checks a result column against its SQL type, and casts it where that loses nothing."""

from collections.abc import Callable, Iterable
from decimal import Decimal
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from ..functions.sql_types import DAY_TIME, SqlType
from .columns import (
    BINARIES,
    FLOATS,
    INTEGERS,
    MAPS,
    STRINGS,
    TIMESTAMPS,
    InvalidColumn,
    InvalidResult,
    around_nulls,
    arrow_type,
    elements,
    entry_types,
    stored_digits,
)
from .variants import check_json

_kinds = pa.types
_ACCEPTED: dict[str, tuple[Callable[[Any], bool], ...]] = {
    "NULL": (),
    "BOOLEAN": (_kinds.is_boolean,),
    **dict.fromkeys(INTEGERS, (_kinds.is_integer,)),
    **dict.fromkeys(FLOATS, (_kinds.is_floating, _kinds.is_integer)),
    "DECIMAL": (_kinds.is_decimal, _kinds.is_integer),
    **dict.fromkeys([*STRINGS, "VARIANT"], (_kinds.is_string, _kinds.is_large_string, _kinds.is_string_view)),
    **dict.fromkeys(BINARIES, (_kinds.is_binary, _kinds.is_large_binary, _kinds.is_binary_view, _kinds.is_fixed_size_binary)),
    "DATE": (_kinds.is_date,),
    "TIME": (_kinds.is_time,),
    "TIMESTAMP": (lambda it: _kinds.is_timestamp(it) and it.tz is None,),
    "TIMESTAMP_LTZ": (lambda it: _kinds.is_timestamp(it) and it.tz is not None,),
    DAY_TIME: (_kinds.is_duration,),
    "ARRAY": (_kinds.is_list, _kinds.is_large_list, _kinds.is_fixed_size_list),
    **dict.fromkeys(MAPS, (_kinds.is_map,)),
    "ROW": (_kinds.is_struct,),
}


def as_column(result: Any) -> pa.Array:
    """Accepts the containers of Arrow, NumPy and Polars. A table is a ROW column."""
    if hasattr(result, "to_arrow"):
        result = result.to_arrow()
    if isinstance(result, (pa.Table, pa.RecordBatch)):
        result = result.to_struct_array()
    if isinstance(result, pa.ChunkedArray):
        return result.combine_chunks()
    if isinstance(result, pa.Array):
        return result
    if getattr(result, "ndim", None) == 1:
        return as_column(pa.array(result))
    raise InvalidColumn(f"{type(result).__name__} instead of an array with one value per row")


def from_arrow(column: pa.Array, sql: SqlType) -> pa.Array:
    if _kinds.is_dictionary(column.type):
        column = column.dictionary_decode()
    if sql.name == "VARIANT" and isinstance(column, pa.ExtensionArray):
        column = column.storage
    if column.null_count == len(column):
        return check_nulls(pa.nulls(len(column), arrow_type(sql)), sql)
    if not any(accepts(column.type) for accepts in _ACCEPTED[sql.name]):
        raise InvalidColumn(f"a column of {column.type} for the type {sql}")
    check_nulls(column, sql)
    if sql.children:
        return around_nulls(column, lambda valid: _nested(valid, sql))
    try:
        return _cast(column, sql)
    except pa.ArrowInvalid as error:
        raise misfit(column.to_pylist() if sql.name == "DECIMAL" else (), sql, error) from None


def misfit(values: Iterable[Any], sql: SqlType, error: Exception) -> InvalidResult:
    """Explains a failed conversion. Arrow's message for a decimal has neither the value nor a remedy."""
    target = arrow_type(sql)
    for value in values if sql.name == "DECIMAL" else ():
        try:
            pa.array([value], target)
        except (pa.ArrowException, ArithmeticError, ValueError, TypeError):
            number = Decimal(value)
            if not number.is_finite() or number.adjusted() >= target.precision - target.scale:
                return InvalidResult(f"{number!r:.80}, which is out of range for {sql}")
            advice = f"round it with quantize(Decimal('1e-{target.scale}')), or declare another result_type"
            return InvalidResult(f"{number!r:.80}, which has more fractional digits than {sql}; {advice}")
    return InvalidResult(f"a value that does not fit {sql}: {error}")


def check_nulls(column: pa.Array, sql: SqlType) -> pa.Array:
    if column.null_count and not sql.nullable:
        raise InvalidResult(f"NULL for the type {sql}")
    return column


def _cast(column: pa.Array, sql: SqlType) -> pa.Array:
    target = arrow_type(sql)
    if sql.name == "DECIMAL" and _kinds.is_integer(column.type):
        column = column.cast(pa.decimal128(20, 0))
    result = column if column.type == target else column.cast(target, safe=True)
    if sql.name == "DECIMAL":
        result.validate(full=True)
    elif sql.name == "VARIANT":
        for text in result.drop_null().to_pylist():
            check_json(text)
    elif sql.name == "FLOAT" and _kinds.is_float64(column.type):
        _reject(column, pc.and_(pc.is_inf(result), pc.is_finite(column)), f"is out of range for {sql}")
    elif sql.size is not None and sql.name in STRINGS + BINARIES:
        lengths = pc.utf8_length(result) if sql.name in STRINGS else pc.binary_length(result)
        _reject(result, pc.greater(lengths, sql.size), f"is too long for {sql}")
    elif sql.size is not None and sql.name in TIMESTAMPS and sql.size < stored_digits(sql):
        ticks, step = result.cast(pa.int64()), 10 ** (stored_digits(sql) - sql.size)
        _reject(result, pc.not_equal(pc.multiply(pc.divide(ticks, step), step), ticks), f"has more fractional digits than {sql}")
    return result


def _reject(column: pa.Array, mask: pa.Array, reason: str) -> None:
    if mask.true_count:
        value = column.filter(mask)[0]
        text = value.cast(pa.string()).as_py() if _kinds.is_timestamp(column.type) else value.as_py()
        raise InvalidResult(f"{text!r:.80}, which {reason}")


def _nested(column: pa.Array, sql: SqlType) -> pa.Array:
    if sql.name == "ROW":
        fields = column.flatten()
        places = field_order([field.name for field in column.type], len(fields), sql)
        return pa.StructArray.from_arrays([from_arrow(fields[place], child) for place, child in zip(places, sql.children, strict=True)], names=sql.names)
    if sql.name == "ARRAY":
        offsets, values = elements(column if _kinds.is_list(column.type) else column.cast(pa.list_(column.type.value_type)))
        return pa.ListArray.from_arrays(offsets, from_arrow(values, sql.children[0]))
    offsets, entries = elements(column)
    return pa.MapArray.from_arrays(offsets, *map(from_arrow, entries.flatten(), entry_types(sql)))


def field_order(names: Any, count: int, sql: SqlType) -> list[int]:
    """Where the fields of `sql` are in a result. They are matched by name if the names agree, and by position if none does."""
    if count != len(sql.names):
        raise InvalidResult(f"a row with {count} fields for the type {sql}")
    names = list(names)
    if set(names) == set(sql.names):
        return [names.index(name) for name in sql.names]
    if any(name in sql.names and name != expected for name, expected in zip(names, sql.names, strict=False)):
        raise InvalidResult(f"a row with the fields {names} for the type {sql}")
    return list(range(count))
