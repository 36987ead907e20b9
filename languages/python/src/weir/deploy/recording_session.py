"""A session that records its statements and runs none of them."""

from __future__ import annotations

import inspect
import threading
from collections.abc import Callable, Sequence
from typing import Any, NoReturn

from .. import _frames, _parameters, _recording
from .._parameters import Parameters
from .._recording import Frame, Recording
from .._registered import RegisteredFunctions
from .._sidecar import Message
from .._target import StrPath
from ..errors import ArgumentError, Error
from ..result import Result
from ..session import Session
from . import sql_text
from .sql_text import SqlStatement

# Reports that a cell uses something which only a real session has.
Refuse = Callable[[str], NoReturn]


class Unavailable:
    """Stands for a value that was not computed. Any use of it is refused."""

    def __init__(self, what: str, refuse: Refuse) -> None:
        vars(self).update(_what=what, _refuse=refuse)

    def _use(self, *_: object, **__: object) -> NoReturn:
        refuse: Refuse = vars(self)["_refuse"]
        refuse(vars(self)["_what"])

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """`isinstance` asks for it."""
        self._use()


_PROTOCOLS = "getattr setattr getitem setitem delitem contains iter len bool str repr format int float index call reduce_ex eq ne lt le gt ge neg invert"
_OPERATORS = "add sub mul matmul truediv floordiv mod pow and or xor"
for _name in [*_PROTOCOLS.split(), *_OPERATORS.split(), *(f"r{name}" for name in _OPERATORS.split())]:
    setattr(Unavailable, f"__{_name}__", Unavailable._use)


class RecordedResult(Result):
    """Has the statement's kind and text only."""

    def __init__(self, statement: SqlStatement, refuse: Refuse) -> None:
        self.kind = "job" if statement.writes else "query" if statement.reason_to_skip else "ok"
        self.statement = statement.text.strip()
        self.message = ""
        self._refuse = refuse

    def __getattr__(self, name: str) -> NoReturn:
        # All other attributes and methods end here.
        self._refuse("the job of an INSERT" if self.kind == "job" else "the result of a query")

    def __repr__(self) -> str:
        if self.kind == "query":
            self._refuse("the result of a query")
        return "<weir.Result that is only recorded>"


class _NoProcess:
    """Takes the place of the session's process, to which functions are sent."""

    closed = False

    def sql(self, *_: object, **__: object) -> Message:
        return {"operation": {"state": "STATE_FINISHED", "kind": "SQL_STATEMENT_KIND_COMMAND"}, "end": True, "arrow": b""}

    def release(self, _: str) -> None:
        pass

    def close(self, **_: object) -> None:
        self.closed = True


class RecordingSession(Session):
    def __init__(self, recording: Recording, refuse: Refuse) -> None:
        process: Any = _NoProcess()
        self._sidecar = process
        self._recording = recording
        self._functions = RegisteredFunctions(process, recording.settings)
        self._refuse = refuse
        self._registering = threading.Lock()
        self._notebook_functions = set()
        self.embedded = False
        self.address = "recording"

    def register_table(self, name: str, data: Any, *, event_time: str | None = None) -> None:
        columns, table = _frames.convert(data, event_time)
        frame = Frame(name, lambda: _frames.inline(table))
        self._recording.add(_frames.definition(name, columns, "data"), None, [], [], _cell_line(), frame)

    def _execute(self, text: str, params: Parameters | None) -> list[Result]:
        if not isinstance(text, str):
            raise ArgumentError(f"the SQL text must be a str, not {type(text).__name__}")
        if self.closed:
            raise Error("the session is closed")
        line = _cell_line()
        statements = list(sql_text.split(text, _recording.current_cell.number, line))
        # A query does not run, so it may have a parameter that an earlier query would have computed.
        parameters = _parameters.encode(params) if any(not statement.reason_to_skip for statement in statements) else None
        self._recording.add(text, parameters, [statement.text for statement in statements], [], line)
        return [RecordedResult(statement, self._refuse) for statement in statements]

    def _run(self, command: Sequence[str], *arguments: StrPath | None, **options: object) -> list[Message]:
        self._refuse("the cluster's jobs or applications")


def _cell_line() -> int:
    """The line of the running cell that has led to this call."""
    name, frame = f"cell {_recording.current_cell.number}", inspect.currentframe()
    while frame is not None and frame.f_code.co_filename != name:
        frame = frame.f_back
    return frame.f_lineno if frame is not None else 1
