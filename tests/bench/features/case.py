"""What a feature benchmark runs."""

from collections.abc import Callable
from dataclasses import dataclass

from data import Input


@dataclass(frozen=True)
class Script:
    """Definitions, and a query whose rows are discarded. With an `insert`, that is timed instead, and Weir runs the query to check what it wrote."""

    definitions: list[str]
    query: str | None
    insert: str | None = None
    # Weir runs this first, without timing it.
    preparation: list[str] | None = None


@dataclass(frozen=True)
class Case:
    name: str
    # Called for every run, so that each gets an empty destination.
    script: Callable[[Input], Script]
    runs_on_flink: bool = True
    # Divides the number of rows, for a slow emulator or a large result.
    divisor: int = 1
