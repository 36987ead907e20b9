"""Converts Arrow values to Python. A map becomes a dict or, if Python cannot hash its keys, a list of pairs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pyarrow as pa


def to_rows(batch: pa.RecordBatch) -> list[dict[str, Any]]:
    return [dict(zip(batch.schema.names, row, strict=True)) for row in zip(*map(to_values, batch.columns), strict=True)]


def to_values(column: pa.Array | pa.ChunkedArray) -> list[Any]:
    # pyarrow's own `maps_as_pydicts` needs version 20, which cannot be installed next to PyFlink.
    values: list[Any] = column.to_pylist()
    return [_with_dicts(value, column.type) for value in values] if any(True for _ in _maps(column.type)) else values


def has_hashable_keys(schema: pa.Schema) -> bool:
    import pyarrow as pa

    return not any(pa.types.is_nested(found.key_type) for type_ in schema.types for found in _maps(type_))


def has_uuids(type_: pa.DataType) -> bool:
    return getattr(type_, "extension_name", None) == "arrow.uuid" or any(has_uuids(type_.field(index).type) for index in range(type_.num_fields))


def _maps(type_: pa.DataType) -> Iterator[pa.MapType]:
    import pyarrow as pa

    if pa.types.is_map(type_):
        yield type_
    for index in range(type_.num_fields):
        yield from _maps(type_.field(index).type)


def _with_dicts(value: Any, type_: pa.DataType) -> Any:
    import pyarrow as pa

    if value is None or not pa.types.is_nested(type_):
        return value
    if pa.types.is_struct(type_):
        return {field.name: _with_dicts(value[field.name], field.type) for field in type_}
    if pa.types.is_map(type_):
        pairs = [(_with_dicts(key, type_.key_type), _with_dicts(item, type_.item_type)) for key, item in value]
        return pairs if pa.types.is_nested(type_.key_type) else dict(pairs)
    return [_with_dicts(item, type_.value_type) for item in value]
