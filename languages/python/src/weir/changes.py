"""The changelog of a running query."""

from __future__ import annotations

import contextlib
import enum
import itertools
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple, Self

from ._operation import Operation
from ._sidecar import Message
from ._values import to_rows
from .errors import Error

if TYPE_CHECKING:
    import pyarrow as pa

    from .session import Session

_CANCEL_TIMEOUT = 10.0


class RowKind(enum.StrEnum):
    """What a change does to the result. Members compare equal to Flink's short names, such as "+I"."""

    INSERT = "+I"
    UPDATE_BEFORE = "-U"
    UPDATE_AFTER = "+U"
    DELETE = "-D"

    @property
    def is_retraction(self) -> bool:
        """Whether the change removes its row from the result."""
        return self in (RowKind.UPDATE_BEFORE, RowKind.DELETE)


_KINDS = list(RowKind)


class Change(NamedTuple):
    """A row that is added to or removed from the result, with its values by column name."""

    kind: RowKind
    row: dict[str, Any]


@dataclass(frozen=True)
class ChangeBatch:
    """Consecutive changes: an Arrow record batch and the kind of each row."""

    data: pa.RecordBatch
    kinds: list[RowKind]

    def __len__(self) -> int:
        return len(self.kinds)

    def __iter__(self) -> Iterator[Change]:
        return map(Change, self.kinds, to_rows(self.data))


class ChangeStream:
    """An iterator over the changes of one run of a query. The job waits while nothing is read.

    Closing or dropping the stream cancels the job, and so does an exception such as KeyboardInterrupt during a read.
    """

    def __init__(self, session: Session, run: Message) -> None:
        self._session = session
        self._operation = Operation(session._sidecar, {"run": run})
        self._lock = threading.Lock()
        self._closed = False
        self._rows: Iterator[Change] = iter(())
        pages = self._operation.pages()
        # The first page comes when the job is submitted.
        self._pages = (page for page in itertools.chain([next(pages)], pages) if page[0].num_rows)
        #: The ID of the job, or None if the query needs none.
        self.job_id: str | None = self._operation.status.get("jobId")

    def __iter__(self) -> ChangeStream:
        return self

    def __next__(self) -> Change:
        while (change := next(self._rows, None)) is None:
            batch = self._next_batch()
            if batch is None:
                raise StopIteration
            self._rows = iter(batch)
        return change

    def batches(self) -> Iterator[ChangeBatch]:
        """The changes as Arrow batches, which is much faster than row by row. Do not mix the two."""
        while (batch := self._next_batch()) is not None:
            yield batch

    def _next_batch(self) -> ChangeBatch | None:
        received = self._receive()
        if received is None:
            return None
        data, kinds = received
        return ChangeBatch(data, [_KINDS[kind] for kind in kinds] or [RowKind.INSERT] * data.num_rows)

    def _receive(self) -> tuple[pa.RecordBatch, bytes] | None:
        """The next rows and their kinds, which are empty for inserts. None at the end."""
        with self._lock:
            page = None
            try:
                page = None if self._closed else next(self._pages, None)
            except Error:
                if not self._closed:
                    raise
            finally:
                if page is None:
                    self._closed = True
                    self._operation.release()
            return page

    def close(self) -> None:
        """Cancels the job and ends the iteration. Any thread may call it."""
        if self._closed:
            return
        self._closed = True
        self._rows = iter(())
        self._operation.release()
        if self.job_id is not None:
            with contextlib.suppress(Error, TimeoutError):
                self._session._sidecar.wait_for_job(self.job_id, _CANCEL_TIMEOUT)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
