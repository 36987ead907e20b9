"""Python classes for the SQL values that the standard library cannot represent."""

from __future__ import annotations

from datetime import datetime, timedelta, tzinfo
from functools import lru_cache
from operator import itemgetter
from typing import Any, ClassVar


class Row(tuple[Any, ...]):
    """A ROW value: a tuple whose fields are also available as `row.name` and `row["name"]`.

    Create one with `Row(1, "a")` or `Row(id=1, name="a")`.
    """

    __slots__ = ()
    _fields: ClassVar[tuple[str, ...]] = ()

    def __new__(cls, /, *values: Any, **fields: Any) -> Row:
        if values and fields:
            raise TypeError("a Row takes either positional or named fields")
        return _make_row(tuple(fields), values or tuple(fields.values()))

    def __getitem__(self, key: Any) -> Any:
        if isinstance(key, str):
            if key not in self._fields:
                raise KeyError(key)
            key = self._fields.index(key)
        return tuple.__getitem__(self, key)

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(f"the row has no field {name!r}; its fields are {list(self._fields)}")

    def __reduce__(self) -> tuple[Any, ...]:
        return _make_row, (self._fields, tuple(self))

    def __repr__(self) -> str:
        named = [f"{name}={value!r}" for name, value in self.as_dict().items()]
        return f"Row({', '.join(named or map(repr, self))})"

    def as_dict(self, recursive: bool = False) -> dict[str, Any]:
        """The named fields. With `recursive`, nested rows become dictionaries too."""
        return {name: _plain(value) if recursive else value for name, value in zip(self._fields, self, strict=False)}


def _plain(value: Any) -> Any:
    if isinstance(value, Row):
        return value.as_dict(recursive=True)
    if isinstance(value, list):
        return [_plain(item) for item in value]
    if isinstance(value, dict):
        return {key: _plain(item) for key, item in value.items()}
    return value


@lru_cache(maxsize=1024)
def row_class(names: tuple[str, ...]) -> type[Row]:
    """The subclass for rows with these field names. Create instances with `tuple.__new__`."""
    fields = {name: property(itemgetter(index)) for index, name in enumerate(names) if not name.startswith("__") and name != "as_dict"}
    return type("Row", (Row,), {**fields, "__slots__": (), "_fields": names})


def _make_row(names: tuple[str, ...], values: tuple[Any, ...]) -> Row:
    return tuple.__new__(row_class(names), values)


class NanoDatetime(datetime):
    """A timestamp with a precision above 6.

    Adding or subtracting a `timedelta` and `astimezone` keep `nanosecond`. Other operations, including comparisons, ignore it.
    """

    nanosecond: int = 0

    @classmethod
    def of(cls, value: datetime, nanosecond: int) -> NanoDatetime:
        """`value` plus 0 to 999 nanoseconds."""
        if not 0 <= nanosecond < 1000:
            raise ValueError("nanosecond must be between 0 and 999")
        result = cls.combine(value.date(), value.timetz())
        result.nanosecond = nanosecond
        return result

    def __add__(self, other: timedelta) -> NanoDatetime:
        return self.of(super().__add__(other), self.nanosecond) if isinstance(other, timedelta) else NotImplemented

    __radd__ = __add__

    def __sub__(self, other: Any) -> Any:
        return self + -other if isinstance(other, timedelta) else super().__sub__(other)

    def astimezone(self, tz: tzinfo | None = None) -> NanoDatetime:
        return self.of(super().astimezone(tz), self.nanosecond)

    def __reduce_ex__(self, protocol: Any) -> tuple[Any, ...]:
        return self.of, (datetime.combine(self.date(), self.timetz()), self.nanosecond)
