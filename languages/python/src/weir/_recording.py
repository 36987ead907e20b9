"""What a session has executed, from which `weir.deploy.recorded` builds an application."""

from __future__ import annotations

import os
import re
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from ._platform import initial_environment

# An application cannot be larger, and a session that is never deployed must not grow without limit.
BYTES_MAX = 64 << 20
_ENTRY_BYTES = 512
_CALL = re.compile(r"(?:`([^`]+)`|([\w$]+))\s*\(")
_DROP_FUNCTION = re.compile(r"\s*DROP\s+TEMPORARY\s+SYSTEM\s+FUNCTION\s+(?:IF\s+EXISTS\s+)?`?([^`;\s]+)", re.IGNORECASE)


@dataclass
class CellRun:
    """One execution of a notebook cell."""

    number: int = 0
    # The cell has been run again or deleted, which ends its INSERT jobs.
    replaced: bool = False


# Set by the `%%sql` extension.
current_cell = CellRun()


@dataclass(frozen=True)
class PickledFunction:
    name: str
    content: bytes = field(repr=False)
    fingerprint: str = field(compare=False)


@dataclass(frozen=True)
class Frame:
    """A table of `register_table`. `rows` returns the value of its option 'data'."""

    name: str
    rows: Callable[[], str]


@dataclass(frozen=True)
class Entry:
    """One call of `sql`, `script` or `register_table`."""

    text: str
    # As the session's process receives them.
    parameters: Any
    # The number of statements that succeeded.
    executed: int
    jobs: tuple[str, ...]
    cell: CellRun
    line: int
    # The registered functions that this or an earlier entry calls, by upper-case name.
    functions: Mapping[str, PickledFunction]
    frame: Frame | None


class Recording:
    """`settings` are the session's defaults, and `environment` has the variables that its workers got from Python code."""

    def __init__(self, settings: Mapping[str, str], environment: Mapping[str, str]) -> None:
        self.settings = settings
        self.environment = environment
        self.entries: list[Entry] = []
        self._bytes = 0
        self._registered: dict[str, PickledFunction] = {}
        self._called: set[str] = set()
        self._lock = threading.Lock()

    @property
    def overflowed(self) -> bool:
        return self._bytes > BYTES_MAX

    def register(self, function: PickledFunction) -> None:
        with self._lock:
            # Every SQL cell registers all functions again. Entries share an unchanged one.
            if self._registered.get(function.name.upper()) != function:
                self._registered[function.name.upper()] = function

    def add(self, text: str, parameters: Any, statements: list[str], jobs: list[str], line: int = 1, frame: Frame | None = None) -> None:
        """`statements` are those of `text` that succeeded."""
        with self._lock:
            if self.overflowed:
                return
            self._called.update((quoted or plain).upper() for quoted, plain in _CALL.findall(text))
            functions = {name: function for name, function in self._registered.items() if name in self._called}
            known = self.entries[-1].functions if self.entries else {}
            self._bytes += _ENTRY_BYTES + len(text) + len(repr(parameters))
            self._bytes += sum(len(function.content) for name, function in functions.items() if known.get(name) is not function)
            self.entries.append(Entry(text, parameters, len(statements), tuple(jobs), current_cell, line, functions, frame))
            for name in filter(None, map(dropped_function, statements)):
                self._registered.pop(name, None)
            if self.overflowed:
                self.entries.clear()


def dropped_function(statement: str) -> str | None:
    """The upper-case name of the registered function that the statement would drop."""
    found = _DROP_FUNCTION.match(statement)
    return found[1].upper() if found else None


def environment_changes() -> dict[str, str]:
    """The environment variables that this process has set itself, as `%env` does."""
    initial = initial_environment()
    return {} if initial is None else {name: value for name, value in os.environ.items() if f"{name}={value}" not in initial}
