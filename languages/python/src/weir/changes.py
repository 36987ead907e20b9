"""The changelog of a running query."""

from __future__ import annotations

import contextlib
import enum
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple

from ._sidecar import Channel, Message
from ._values import to_rows
from .errors import Error

if TYPE_CHECKING:
    import pyarrow as pa

    from .session import Session

_CANCEL_TIMEOUT = 10.0


class RowKind(str, enum.Enum):
    """What a change does to the result. Members compare equal to Flink's short names, such as "+I"."""

    INSERT = "+I"
    UPDATE_BEFORE = "-U"
    UPDATE_AFTER = "+U"
    DELETE = "-D"

    @property
    def is_retraction(self) -> bool:
        """Whether the change removes its row from the result."""
        return self in (RowKind.UPDATE_BEFORE, RowKind.DELETE)

    def __str__(self) -> str:
        return self.value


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


def read_table(data: bytearray) -> pa.Table:
    """Decodes an Arrow IPC stream without copying it."""
    import pyarrow as pa

    return pa.ipc.open_stream(pa.py_buffer(data)).read_all()


class ChangeStream:
    """An iterator over the changes of one run of a query. The job waits while nothing is read.

    Closing or dropping the stream cancels the job, and so does an exception such as KeyboardInterrupt during a read.
    """

    def __init__(self, session: Session, request: Message) -> None:
        self._session = session
        self._channel: Channel = session._sidecar.request(request)
        self._lock = threading.Lock()
        self._rows: Iterator[Change] = iter(())
        try:
            started, _ = self._channel.receive()
        except BaseException:
            self._channel.close()
            raise
        #: The ID of the job, or None if the query needs none.
        self.job_id: str | None = started["job_id"]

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

    def _receive(self) -> tuple[pa.RecordBatch, bytearray] | None:
        """The next rows and their kinds, which are empty for inserts. None at the end."""
        with self._lock:
            try:
                header, payload = self._channel.receive()
            except BaseException as error:
                was_closed = self._channel.closed
                self._channel.close()
                if was_closed and isinstance(error, Error):
                    return None
                raise
            if header["type"] == "end":
                self._channel.close()
                return None
        size = header["arrow_bytes"]
        (data,) = read_table(payload).to_batches()
        return data, payload[size:]

    def close(self) -> None:
        """Cancels the job and ends the iteration. Any thread may call it."""
        if self._channel.closed:
            return
        self._channel.close()
        self._rows = iter(())
        if self.job_id is not None:
            # Closing the channel already cancels the job. This call only waits for that.
            with contextlib.suppress(Error, TimeoutError):
                self._session._sidecar.call({"type": "wait", "job_id": self.job_id}, _CANCEL_TIMEOUT)

    def __enter__(self) -> ChangeStream:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
