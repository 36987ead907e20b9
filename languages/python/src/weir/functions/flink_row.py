"""The behavior of `pyflink.common.Row`, for machines without PyFlink."""

from __future__ import annotations

import enum
from collections.abc import Iterator, Sequence
from typing import Any


class RowKind(enum.Enum):
    INSERT = 0
    UPDATE_BEFORE = 1
    UPDATE_AFTER = 2
    DELETE = 3


class FlinkRow:
    """A mutable row. Its fields have names if it was created with keywords or is the argument of a function."""

    __slots__ = ("_fields", "_row_kind", "_values")

    def __init__(self, /, *values: Any, **fields: Any) -> None:
        if values and fields:
            raise ValueError("a Row takes either positional or named fields")
        self._values = list(values or fields.values())
        self._fields = list(fields)
        self._row_kind = RowKind.INSERT

    def set_field_names(self, names: Sequence[str]) -> None:
        self._fields = list(names)

    def get_row_kind(self) -> RowKind:
        return self._row_kind

    def set_row_kind(self, kind: RowKind) -> None:
        self._row_kind = kind

    def as_dict(self, recursive: bool = False) -> dict[str, Any]:
        if not self._fields:
            raise TypeError("the fields of the row have no names")
        return {name: _plain(value) if recursive else value for name, value in zip(self._fields, self._values, strict=False)}

    def __call__(self, *values: Any) -> FlinkRow:
        """`Row("a", "b")` is also a class of rows with these field names."""
        return create_row(self._values, values)

    def __getitem__(self, key: int | slice | str) -> Any:
        return self._values[self._fields.index(key) if isinstance(key, str) else key]

    def __setitem__(self, key: Any, value: Any) -> None:
        self._values[self._fields.index(key) if isinstance(key, str) else key] = value

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") or name not in self._fields:
            raise AttributeError(name)
        return self[name]

    def __contains__(self, item: object) -> bool:
        return item in (self._fields or self._values)

    def __iter__(self) -> Iterator[Any]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, FlinkRow) and self._content() == other._content()

    def __hash__(self) -> int:
        return hash(tuple(self._values))

    def __reduce__(self) -> tuple[Any, ...]:
        return create_row, (self._fields, self._values, self._row_kind)

    def __repr__(self) -> str:
        if self._fields:
            return f"Row({', '.join(f'{name}={value!r}' for name, value in self.as_dict().items())})"
        return f"<Row({', '.join(map(repr, self._values))})>"

    def _content(self) -> object:
        return self._row_kind, self.as_dict() if self._fields else self._values


def create_row(names: Sequence[str] | None, values: Sequence[Any], kind: RowKind | None = None) -> FlinkRow:
    """Pickles refer to this function by name."""
    row = FlinkRow(*values)
    row.set_field_names(names or ())
    row.set_row_kind(kind or RowKind.INSERT)
    return row


def _plain(value: Any) -> Any:
    if isinstance(value, FlinkRow):
        return value.as_dict(recursive=True)
    if isinstance(value, list):
        return [_plain(item) for item in value]
    return {key: _plain(item) for key, item in value.items()} if isinstance(value, dict) else value
