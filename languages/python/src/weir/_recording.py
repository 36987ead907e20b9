"""What a session has executed, from which `weir.deploy.recorded` builds an application."""

from __future__ import annotations

import re
import sys
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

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


current_cell = CellRun()
# The latest run of each cell. None until `follow_cells` has found a shell.
_runs: dict[str, CellRun] | None = None


def follow_cells() -> None:
    """In IPython, keeps `current_cell` up to date, starting with the cell that is running."""
    global _runs
    shell = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    if shell is None or _runs is not None or getattr(shell, "numbers_its_cells", False):
        return
    runs = _runs = {}

    def begin(cell: str, number: int) -> None:
        global current_cell
        for ended in (cell, *deleted_cells(shell)):
            if ended in runs:
                runs.pop(ended).replaced = True
        runs[cell] = current_cell = CellRun(number)

    # Versions of IPython raise `execution_count` at different times. The history starts with an empty entry, and gets a cell after the event.
    history = shell.history_manager.input_hist_raw
    begin(_request_metadata(shell).get("cellId") or history[-1], len(history) - 1)
    shell.events.register("pre_run_cell", lambda info: begin(cell_key(info), len(history)))


def cell_key(info: Any) -> str:
    """Clients other than JupyterLab may send no cell ID."""
    return str(getattr(info, "cell_id", None) or info.raw_cell)


def deleted_cells(shell: Any) -> list[str]:
    return list(_request_metadata(shell).get("deletedCells", []))


def _request_metadata(shell: Any) -> Any:
    kernel = getattr(shell, "kernel", None)
    return kernel.get_parent().get("metadata", {}) if kernel else {}


@dataclass(frozen=True)
class PickledFunction:
    name: str
    content: bytes = field(repr=False)
    fingerprint: str = field(compare=False)
    # The module that defines it, which the pickle names but does not import.
    module: str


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
    """`settings` are the session's defaults, and `environment` has the variables that its workers got from this process."""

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
