"""Frames on the socket to the task manager (`taskmanager/src/user_code/function/protocol.rs`)."""

import select
import socket
import struct
import threading
from typing import Any

import pyarrow as pa

VERSION = 1

SETUP, PICKLE, BATCH = b"S", b"P", b"B"
PART, READY, PROGRESS, ERROR, FATAL = b"M", b"R", b"T", b"E", b"F"

_HEADER = struct.Struct("<cQ")


class Disconnected(Exception):
    """The task manager has closed the socket, which tells the worker to end."""


class Channel:
    """One thread may receive. Any thread may send."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._input = connection.makefile("rb")
        self._sending = threading.Lock()

    def receive(self, expected: bytes) -> bytes:
        tag, length = _HEADER.unpack(self._read(_HEADER.size))
        assert tag == expected, f"received frame {tag!r} instead of {expected!r}"
        return self._read(length)

    def _read(self, length: int) -> bytes:
        try:
            data = self._input.read(length)
        except OSError as error:
            raise Disconnected from error
        if len(data) < length:
            raise Disconnected
        return data

    def send(self, tag: bytes, payload: Any = b"") -> None:
        try:
            with self._sending:
                self._connection.sendall(_HEADER.pack(tag, len(payload)))
                if len(payload):
                    self._connection.sendall(payload)
        except OSError as error:
            raise Disconnected from error

    def wait_until_closed(self) -> None:
        poll = select.poll()
        poll.register(self._connection, select.POLLHUP)
        poll.poll()

    def receive_batch(self) -> pa.RecordBatch:
        return pa.ipc.open_stream(pa.py_buffer(self.receive(BATCH))).read_next_batch()

    def send_columns(self, tag: bytes, columns: list[pa.Array], metadata: dict[str, bytes]) -> None:
        batch = pa.RecordBatch.from_arrays(columns, names=[str(index) for index in range(len(columns))], metadata=metadata or None)
        stream = pa.BufferOutputStream()
        with pa.ipc.new_stream(stream, batch.schema) as writer:
            writer.write_batch(batch)
        self.send(tag, stream.getvalue())
