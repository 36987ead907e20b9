"""The result of a statement."""

from __future__ import annotations

import importlib
import math
import operator
from typing import TYPE_CHECKING, Any, Literal

from ._operation import Operation
from ._sidecar import Message
from ._values import has_hashable_keys, has_uuids, to_values
from .changes import ChangeStream
from .errors import ArgumentError, Error, UnboundedQueryError
from .jobs import Job

if TYPE_CHECKING:
    import pandas as pd
    import polars as pl
    import pyarrow as pa

    from .session import Session

_KINDS: dict[str, Literal["query", "rows", "job"]] = {
    "SQL_STATEMENT_KIND_QUERY": "query",
    "SQL_STATEMENT_KIND_INFORMATION": "rows",
    "SQL_STATEMENT_KIND_INSERT": "job",
}
_CELLS: dict[object, str] = {None: "NULL", True: "TRUE", False: "FALSE"}


class Result:
    """What a statement returns. A query starts only when its rows are requested, and each request runs it again."""

    def __init__(self, session: Session, operation: Operation) -> None:
        # A query has only its columns here, and its plan in the operation.
        self._batches = operation.complete()
        status = operation.status
        names = [column.get("name", "") for column in status.get("columns", [])]
        self._session = session
        #: "query"; "rows" for SHOW, DESCRIBE and EXPLAIN; "job" for INSERT; otherwise "ok".
        self.kind: Literal["query", "rows", "job", "ok"] = _KINDS.get(status["kind"], "ok")
        #: The text of the statement.
        self.statement: str = status.get("statement", "")
        #: What a statement of kind "ok" has done.
        self.message: str = status.get("message", "")
        #: Whether the result or the job ends by itself.
        self.bounded: bool = status.get("bounded", False)
        #: Whether later changes can update or delete rows.
        self.updating: bool = status.get("updating", False)
        #: The columns that identify a row of an updating result, if it has a key.
        self.key: list[str] = [names[column] for column in status.get("upsertKey", [])]
        #: For ORDER BY with LIMIT: (column, descending, nulls first), as far as the sort keys are selected.
        self.order: list[tuple[str, bool, bool]] = [
            (names[key.get("column", 0)], key.get("descending", False), key.get("nullsFirst", False)) for key in status.get("order", [])
        ]
        #: The job that an INSERT has started.
        self.job: Job | None = Job(session, status["jobId"]) if self.kind == "job" else None
        self._planned = operation if self.kind == "query" else None

    @property
    def _rows(self) -> pa.Table:
        import pyarrow as pa

        # Not built in advance, because `pa.table` imports pandas.
        return pa.Table.from_batches(self._batches) if self._batches else pa.table({"job id": [self.job.id]} if self.job else {"result": ["OK"]})

    @property
    def schema(self) -> pa.Schema:
        """The columns of the result."""
        return self._rows.schema

    def to_arrow(self, limit: int | None = None, timeout: float | None = None) -> pa.Table:
        """Runs the query and returns its rows, with all updates and deletions applied.

        An unbounded query needs `limit` or `timeout` (in seconds). It is cancelled when its result has `limit` rows or the time
        is up, and the rows of that moment are returned. A bounded query that exceeds `timeout` raises `WaitTimeoutError`.
        """
        import pyarrow as pa

        bounds = _bounds(limit, timeout)
        if self._planned is None:
            return self._rows.slice(0, limit)
        if not self.bounded and limit is None and timeout is None:
            raise UnboundedQueryError(
                "the query is unbounded, so it has no final rows; pass a limit or a timeout, as in to_arrow(limit=100) or "
                "to_arrow(timeout=10), or iterate over changes()"
            )
        with ChangeStream(self._session, {"operationId": self._planned.id, "finalRows": True, **bounds}) as stream:
            return pa.Table.from_batches([data for data, _ in iter(stream._receive, None)], self.schema)

    def to_pandas(self, limit: int | None = None, timeout: float | None = None) -> pd.DataFrame:
        """Like `to_arrow`, as a pandas DataFrame. Integer columns with NULLs get pandas' nullable types."""
        import pyarrow as pa

        pandas = _optional("pandas")
        table = self.to_arrow(limit, timeout)
        # pyarrow cannot convert a UUID within a collection.
        objects = {index: to_values(column) for index, column in enumerate(table.columns) if has_uuids(column.type)}
        for index in objects:
            table = table.set_column(index, table.column_names[index], pa.nulls(len(table)))
        frame = table.to_pandas(maps_as_pydicts="lossy" if has_hashable_keys(table.schema) else None, integer_object_nulls=True)
        for index, column in enumerate(table.columns):
            if index in objects:
                frame.isetitem(index, pandas.Series(objects[index], dtype=object))
            elif pa.types.is_integer(column.type) and column.null_count:
                frame.isetitem(index, pandas.array(frame.iloc[:, index], dtype=f"Int{column.type.bit_width}"))
        return frame

    def to_polars(self, limit: int | None = None, timeout: float | None = None) -> pl.DataFrame:
        """Like `to_arrow`, as a polars DataFrame."""
        frame: pl.DataFrame = _optional("polars").from_arrow(self.to_arrow(limit, timeout))
        return frame

    def changes(self, limit: int | None = None, timeout: float | None = None) -> ChangeStream:
        """Starts the query and returns its changes. They end with the query, after `limit` changes or after `timeout` seconds."""
        if self._planned is None:
            raise Error("only a query has changes; use to_arrow() for the rows of other statements")
        return ChangeStream(self._session, {"operationId": self._planned.id, **_bounds(limit, timeout)})

    def __repr__(self) -> str:
        if self.kind == "query":
            traits = ("bounded" if self.bounded else "unbounded") + (", updating" if self.updating else "")
            return f"<weir.Result of a query ({traits}): {', '.join(self.schema.names)}>"
        if self.kind == "rows":
            lines = [self._rows.schema.names, *zip(*(column.to_pylist() for column in self._rows.columns), strict=True)]
            return "\n".join(" | ".join(_CELLS.get(cell, cell) for cell in line) for line in lines)
        return f"<weir.Result: {f'job {self.job.id}' if self.job else self.message or 'OK'}>"


def _bounds(limit: int | None, timeout: float | None) -> Message:
    if limit is not None and operator.index(limit) < 0:
        raise ArgumentError(f"limit must not be negative, but is {limit}")
    if timeout is not None and not 0 < timeout < math.inf:
        raise ArgumentError(f"timeout must be a positive number of seconds, but is {timeout}")
    return {
        "limit": None if limit is None else min(operator.index(limit), 2**63),
        "timeoutMs": None if timeout is None else min(math.ceil(timeout * 1000), 2**40),
    }


def _optional(name: str) -> Any:
    try:
        return importlib.import_module(name)
    except ImportError as error:
        raise ImportError(f"to_{name}() needs {name}; install it with `pip install {name}`") from error
