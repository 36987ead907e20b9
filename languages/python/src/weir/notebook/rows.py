"""The rows of a running query, in bounded memory."""

from __future__ import annotations

import collections
from collections.abc import Sequence
from typing import Any

import pyarrow as pa

from .._values import to_values
from ..changes import ChangeBatch

Row = tuple[Any, ...]
#: A column's index, whether it is descending, and whether NULLs come first.
SortKey = tuple[int, bool, bool]


def to_rows(data: pa.RecordBatch | pa.Table) -> list[Row]:
    return list(zip(*map(_values, data.columns), strict=True))


def _values(column: pa.Array) -> list[Any]:
    try:
        return to_values(column)
    except (OverflowError, ValueError):
        # Python has no dates beyond the years 1 to 9999.
        return list(column.to_pylist() if pa.types.is_nested(column.type) else column.cast(pa.string()).to_pylist())


def sort(rows: Sequence[Row], keys: Sequence[SortKey]) -> list[Row]:
    """A stable sort that also accepts NULL, NaN and nested values."""
    result = list(rows)
    for index, descending, nulls_first in reversed(keys):
        nulls = [row for row in result if row[index] is None]
        others = sorted((row for row in result if row[index] is not None), key=lambda row: comparable(row[index]), reverse=descending)
        result = nulls + others if nulls_first else others + nulls
    return result


def comparable(value: Any) -> tuple[int, Any]:
    """Orders the values of one column."""
    if value is None or value != value:
        return 2, value is None
    return (1, str(value)) if isinstance(value, str | list | dict) else (0, value)


class AppendedRows:
    """The latest rows of a result that only grows. They stay in Arrow until they are drawn."""

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._batches: collections.deque[pa.RecordBatch] = collections.deque()
        self._held = 0
        #: The number of rows in the whole result.
        self.total = 0

    def apply(self, batch: ChangeBatch) -> None:
        if not batch:
            return
        self._batches.append(batch.data)
        self._held += len(batch)
        self.total += len(batch)
        while self._held - len(self._batches[0]) >= self._capacity:
            self._held -= len(self._batches.popleft())

    def rows(self) -> list[Row]:
        """Oldest first."""
        if not self._batches:
            return []
        return to_rows(pa.Table.from_batches(self._batches).slice(max(self._held - self._capacity, 0)).combine_chunks())


class UpdatedRows:
    """The most recently changed rows of an updating result. A dropped row returns with its next update."""

    def __init__(self, capacity: int, key: Sequence[int]) -> None:
        self._capacity = capacity
        self._key = key
        # Without a key, equal rows share an entry. With one, an update's new row may arrive before the old one is retracted.
        self._entries: collections.OrderedDict[str, collections.deque[Row]] = collections.OrderedDict()
        self._held = 0
        #: The number of rows in the whole result.
        self.total = 0

    def apply(self, batch: ChangeBatch) -> None:
        for kind, row in zip(batch.kinds, to_rows(batch.data), strict=True):
            # Unlike the values, their text is always hashable and makes NaN equal to itself.
            identity = repr([row[index] for index in self._key] if self._key else row)
            if kind.is_retraction:
                self.total -= 1
                self._remove(identity, row)
            else:
                self.total += 1
                self._add(identity, row)

    def rows(self) -> list[Row]:
        """Least recently changed first."""
        return [row for entry in self._entries.values() for row in entry]

    def _add(self, identity: str, row: Row) -> None:
        self._entries.setdefault(identity, collections.deque()).append(row)
        self._entries.move_to_end(identity)
        self._held += 1
        if self._held > self._capacity:
            oldest, entry = next(iter(self._entries.items()))
            self._remove(oldest, entry[0])

    def _remove(self, identity: str, row: Row) -> None:
        entry = self._entries.get(identity)
        if entry is None:
            return
        # A column such as CURRENT_TIMESTAMP differs between a row and its retraction.
        entry.remove(row if row in entry else entry[0])
        self._held -= 1
        if not entry:
            del self._entries[identity]
