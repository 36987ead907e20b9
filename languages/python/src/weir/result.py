"""The result of a statement."""

from __future__ import annotations

import importlib
import math
import operator
import weakref
from typing import TYPE_CHECKING, Any, Literal

from ._sidecar import Message
from ._values import has_hashable_keys
from .changes import ChangeStream, read_table
from .errors import ArgumentError, Error, UnboundedQueryError
from .jobs import Job

if TYPE_CHECKING:
    import pandas as pd
    import polars as pl
    import pyarrow as pa

    from .session import Session


class Result:
    """What a statement returns. A query starts only when its rows are requested, and each request runs it again."""

    def __init__(self, session: Session, reply: Message, schema: bytearray) -> None:
        self._session = session
        self._reply = reply
        self._schema = schema
        #: "query"; "rows" for SHOW, DESCRIBE and EXPLAIN; "job" for INSERT; otherwise "ok".
        self.kind: Literal["query", "rows", "job", "ok"] = reply["type"]
        #: The text of the statement.
        self.statement: str = reply.get("statement", "")
        #: What a statement of kind "ok" has done.
        self.message: str = reply.get("message", "")
        #: Whether the result or the job ends by itself.
        self.bounded: bool = reply.get("bounded", True)
        #: Whether later changes can update or delete rows.
        self.updating: bool = reply.get("updating", False)
        #: The columns that identify a row of an updating result, if it has a key.
        self.key: list[str] = reply.get("key", [])
        #: For ORDER BY with LIMIT: (column, descending, nulls first), as far as the sort keys are selected.
        self.order: list[tuple[str, bool, bool]] = [tuple(key) for key in reply.get("order", [])]
        #: The job that an INSERT has started.
        self.job: Job | None = Job(session, reply["job_id"]) if self.kind == "job" else None
        if self.kind == "query":
            weakref.finalize(self, session._released.append, reply["query"])

    @property
    def schema(self) -> pa.Schema:
        """The columns of the result."""
        return read_table(self._schema).schema if self.kind == "query" else self._immediate_rows().schema

    def to_arrow(self, limit: int | None = None, timeout: float | None = None) -> pa.Table:
        """Runs the query and returns its rows, with all updates and deletions applied.

        An unbounded query needs `limit` or `timeout` (in seconds). It is cancelled when its result has `limit` rows or the time
        is up, and the rows of that moment are returned. A bounded query that exceeds `timeout` raises `WaitTimeoutError`.
        """
        import pyarrow as pa

        bounds = _bounds(limit, timeout)
        if self.kind != "query":
            return self._immediate_rows().slice(0, limit)
        if not self.bounded and limit is None and timeout is None:
            raise UnboundedQueryError(
                "the query is unbounded, so it has no final rows; pass a limit or a timeout, as in to_arrow(limit=100) or "
                "to_arrow(timeout=10), or iterate over changes()"
            )
        with ChangeStream(self._session, {"type": "fetch", "query": self._reply["query"], "final": True, **bounds}) as stream:
            return pa.Table.from_batches([data for data, _ in iter(stream._receive, None)], self.schema)

    def to_pandas(self, limit: int | None = None, timeout: float | None = None) -> pd.DataFrame:
        """Like `to_arrow`, as a pandas DataFrame. Integer columns with NULLs get pandas' nullable types."""
        import pyarrow as pa

        pandas = _optional("pandas")
        table = self.to_arrow(limit, timeout)
        frame = table.to_pandas(maps_as_pydicts="lossy" if has_hashable_keys(table.schema) else None, integer_object_nulls=True)
        for index, column in enumerate(table.columns):
            if pa.types.is_integer(column.type) and column.null_count:
                frame.isetitem(index, pandas.array(frame.iloc[:, index], dtype=f"Int{column.type.bit_width}"))
        return frame

    def to_polars(self, limit: int | None = None, timeout: float | None = None) -> pl.DataFrame:
        """Like `to_arrow`, as a polars DataFrame."""
        frame: pl.DataFrame = _optional("polars").from_arrow(self.to_arrow(limit, timeout))
        return frame

    def changes(self, limit: int | None = None, timeout: float | None = None) -> ChangeStream:
        """Starts the query and returns its changes. They end with the query, after `limit` changes or after `timeout` seconds."""
        if self.kind != "query":
            raise Error("only a query has changes; use to_arrow() for the rows of other statements")
        return ChangeStream(self._session, {"type": "fetch", "query": self._reply["query"], "final": False, **_bounds(limit, timeout)})

    def _immediate_rows(self) -> pa.Table:
        import pyarrow as pa

        if self.kind != "rows":
            return pa.table({"job id": [self.job.id]} if self.job else {"result": ["OK"]})
        columns = []
        for index in range(len(self._reply["columns"])):
            cells = pa.array([row[index] for row in self._reply["rows"]], pa.string())
            columns.append(cells.cast(pa.bool_()) if index == self._reply["boolean"] else cells)
        return pa.table(columns, names=self._reply["columns"])

    def __repr__(self) -> str:
        if self.kind == "query":
            traits = ("bounded" if self.bounded else "unbounded") + (", updating" if self.updating else "")
            return f"<weir.Result of a query ({traits}): {', '.join(self.schema.names)}>"
        if self.kind == "rows":
            lines = [self._reply["columns"], *self._reply["rows"]]
            return "\n".join(" | ".join("NULL" if cell is None else cell for cell in line) for line in lines)
        return f"<weir.Result: {f'job {self.job.id}' if self.job else self.message or 'OK'}>"


def _bounds(limit: int | None, timeout: float | None) -> Message:
    if limit is not None and operator.index(limit) < 0:
        raise ArgumentError(f"limit must not be negative, but is {limit}")
    if timeout is not None and not 0 < timeout < math.inf:
        raise ArgumentError(f"timeout must be a positive number of seconds, but is {timeout}")
    return {
        "limit": None if limit is None else min(operator.index(limit), 2**63),
        "timeout_ms": None if timeout is None else min(math.ceil(timeout * 1000), 2**40),
    }


def _optional(name: str) -> Any:
    try:
        return importlib.import_module(name)
    except ImportError as error:
        raise ImportError(f"to_{name}() needs {name}; install it with `pip install {name}`") from error
