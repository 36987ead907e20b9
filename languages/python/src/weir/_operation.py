"""One `ExecuteStatement` call of `SqlService`, and its rows."""

from __future__ import annotations

import base64
import os
import weakref
from collections.abc import Iterator
from typing import TYPE_CHECKING

from ._sidecar import Message, Sidecar
from .errors import Error, SessionClosedError, from_failure

if TYPE_CHECKING:
    import pyarrow as pa

_WAIT_MS = 20_000


class Operation:
    """It is closed, which cancels the job that it waits for, when it fails or is dropped."""

    def __init__(self, sidecar: Sidecar, request: Message, sql: str | None = None) -> None:
        self._sidecar = sidecar
        self._request = request
        self._sql = sql
        # The ID of the request also names the operation if an interrupt loses the response.
        self.id = os.urandom(16).hex()
        #: The latest SqlOperation.
        self.status: Message = {}
        #: Closes it, which also wakes a thread that waits for rows.
        self.release = weakref.finalize(self, sidecar.release, self.id)

    def pages(self) -> Iterator[tuple[pa.RecordBatch, bytes]]:
        """Executes the request and yields its rows, with their kinds unless all are inserts. The first page may be empty."""
        import pyarrow as pa

        try:
            self._sidecar.sql("ExecuteStatement", requestId=self.id, **self._request)
            page: Message = {}
            while not page.get("end"):
                page = self._sidecar.sql("FetchResults", operationId=self.id, token=page.get("nextToken", 0), waitMs=_WAIT_MS, format="SQL_VALUE_FORMAT_ARROW")
                self.status = page["operation"]
                if page["arrow"]:
                    yield pa.ipc.open_stream(page["arrow"]).read_next_batch(), base64.b64decode(page.get("rowKinds", ""))
            if self.status["state"] == "STATE_CANCELED":
                raise SessionClosedError("the session is closed")
            if "error" in self.status:
                raise self._failure(self.status["error"])
        except BaseException:
            self.release()
            raise

    def complete(self) -> list[pa.RecordBatch]:
        return [data for data, _ in self.pages()]

    def _failure(self, error: Message) -> Error:
        position = error.get("position", {})
        place = "line {line}, column {column}: ".format(**position) if position else ""
        hint = f"; {error['hint']}" if "hint" in error else ""
        return from_failure({**error, **position, "message": place + error["message"] + hint, "job_id": self.status.get("jobId")}, self._sql)
