"""PyFlink's data views, as they behave when state backs them. Stored accumulators refer to these classes and their attributes by name."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Generic, TypeVar

K = TypeVar("K")
V = TypeVar("V")


class DataView:
    def __eq__(self, other: object) -> bool:
        return type(other) is type(self) and vars(other) == vars(self)


class ListView(DataView, Generic[V]):
    def __init__(self) -> None:
        self._list: list[V] = []

    def get(self) -> list[V]:
        return list(self._list)

    def add(self, value: V) -> None:
        self._list.append(value)

    def add_all(self, values: Iterable[V]) -> None:
        self._list.extend(values)

    def clear(self) -> None:
        self._list = []

    def __iter__(self) -> Iterator[V]:
        return iter(self._list)


class MapView(DataView, Generic[K, V]):
    def __init__(self) -> None:
        self._dict: dict[K, V] = {}

    def get(self, key: K) -> V | None:
        return self._dict.get(key)

    def put(self, key: K, value: V) -> None:
        self._dict[key] = value

    def put_all(self, dict_value: Mapping[K, V] | Iterable[tuple[K, V]]) -> None:
        self._dict.update(dict_value)

    def remove(self, key: K) -> None:
        self._dict.pop(key, None)

    def contains(self, key: K) -> bool:
        return key in self._dict

    def items(self) -> list[tuple[K, V]]:
        return list(self._dict.items())

    def keys(self) -> list[K]:
        return list(self._dict)

    def values(self) -> list[V]:
        return list(self._dict.values())

    def is_empty(self) -> bool:
        return not self._dict

    def clear(self) -> None:
        self._dict = {}

    def __iter__(self) -> Iterator[K]:
        return iter(self.keys())

    __getitem__, __setitem__, __delitem__, __contains__ = get, put, remove, contains


def replacement(value: object) -> type[Any] | None:
    """The class here, if `value` is a view of the real PyFlink."""
    cls = type(value)
    return {"ListView": ListView, "MapView": MapView}.get(cls.__name__) if cls.__module__ == "pyflink.table.data_view" else None
