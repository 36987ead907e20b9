"""What the generators of queries and tables share."""

import abc
import random
from collections.abc import Callable
from typing import TypeVar

from expressions import COMPARISONS
from tables import Record, Row, Table
from tree import Node, optional, sql

Choice = TypeVar("Choice")


class Draws(abc.ABC):
    def __init__(self, generator: random.Random) -> None:
        self.random = generator

    @abc.abstractmethod
    def any(self, is_batch: bool) -> tuple[str, Node]:
        """The name of a query shape, and a query of that shape."""

    def one_of(self, shapes: list[Callable[[], Node]]) -> tuple[str, Node]:
        shape = self.random.choice(shapes)
        return shape.__name__, shape()

    def pick(self, *choices: Choice) -> Choice:
        return self.random.choice(choices)

    def sometimes(self, share: float, *pieces: str | Node) -> Node:
        return optional(*pieces) if self.random.random() < share else sql()

    def compared(self, value: Node, *limits: object) -> Node:
        return sql(value, f" {self.pick(*COMPARISONS)} {self.pick(*limits)}")


def append_only(name: str, definition: str, rows: list[Row]) -> Table:
    return Table(name, definition, tuple((("+I", row),) for row in rows))


def changelog(generator: random.Random, name: str, definition: str, rows: list[Row], passing: list[Row]) -> Table:
    """Ends with `rows`. Each row of `passing` is inserted, and later replaced by the row with its `id`, or deleted."""
    earlier = {row["id"]: row for row in passing}
    later = {row["id"]: row for row in rows}
    timed: list[tuple[float, Record]] = []
    for number in earlier | later:
        first, second = sorted((generator.random(), generator.random()))
        timed.append((first, (("+I", earlier.get(number) or later[number]),)))
        if number in earlier:
            timed.append((second, (("-U", earlier[number]), ("+U", later[number])) if number in later else (("-D", earlier[number]),)))
    key = generator.choice(["", ", PRIMARY KEY (id) NOT ENFORCED"])
    return Table(name, definition + key, tuple(record for _, record in sorted(timed, key=lambda pair: pair[0])))
