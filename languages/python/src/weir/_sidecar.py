"""The `weir session` process, which holds the SQL session. `cli/src/develop/session.rs` describes the protocol."""

from __future__ import annotations

import collections
import contextlib
import json
import os
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import weakref
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from ._binary import binary_path
from ._target import failure_of
from .errors import ConnectError, Error, SessionClosedError, cannot_start, from_failure

Message = dict[str, Any]

_LENGTHS = struct.Struct(">QQ")
# The path of a Unix socket has at most 107 bytes.
_TEMPORARY_ROOT_BYTES = 70
_EXIT_TIMEOUT = 20.0


class Channel:
    """One request and its replies. Closing it cancels the request."""

    def __init__(self, sidecar: Sidecar) -> None:
        self._sidecar = sidecar
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.settimeout(None)
        self._close = weakref.finalize(self, _disconnect, self._socket, os.getpid())

    def open(self, request: Message, payload: bytes, timeout: float | None) -> None:
        header = json.dumps(request, ensure_ascii=False).encode()
        with self._reporting_loss():
            self._socket.connect(os.fspath(self._sidecar.directory / "socket"))
            self._socket.settimeout(timeout)
            self._socket.sendall(_LENGTHS.pack(len(header), len(payload)) + header + payload)

    def receive(self, sql: str | None = None) -> tuple[Message, bytearray]:
        """The next reply and its payload. Raises the error that a reply reports."""
        self._sidecar.check_owner()
        with self._reporting_loss():
            header_bytes, payload_bytes = _LENGTHS.unpack(self._read(_LENGTHS.size))
            header, payload = json.loads(self._read(header_bytes)), self._read(payload_bytes)
        if isinstance(header.get("error"), dict):
            raise from_failure(header["error"], sql)
        return header, payload

    def close(self) -> None:
        """Also wakes a thread that waits in `receive`."""
        self._close()

    @property
    def closed(self) -> bool:
        return not self._close.alive

    def _read(self, count: int) -> bytearray:
        data = bytearray(count)
        rest = memoryview(data)
        while rest:
            received = self._socket.recv_into(rest)
            if received == 0:
                raise ConnectionResetError
            rest = rest[received:]
        return data

    @contextlib.contextmanager
    def _reporting_loss(self) -> Iterator[None]:
        try:
            yield
        except TimeoutError:
            raise
        except OSError as error:
            raise (SessionClosedError("the request was cancelled") if self.closed else self._sidecar.loss(error)) from None


def _disconnect(connection: socket.socket, owner: int) -> None:
    # A forked child shares the connection: shutdown() ends it for both, close() only for the caller.
    if os.getpid() == owner:
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)
    connection.close()


class _Diagnostics:
    """Reads the standard error of the process. Lines are held back until the session has started."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.forwarding = False
        self.recent: collections.deque[str] = collections.deque(maxlen=20)
        self.thread = threading.Thread(target=self._run, args=(process,), name="weir-stderr", daemon=True)
        self.thread.start()

    def _run(self, process: subprocess.Popen[bytes]) -> None:
        assert process.stderr is not None
        with process.stderr:
            for data in process.stderr:
                line = data.decode(errors="replace")
                self.recent.append(line)
                if self.forwarding and sys.stderr is not None:
                    with contextlib.suppress(OSError, ValueError):
                        sys.stderr.write(line)


class Sidecar:
    """Starts the process and sends it requests, from any thread."""

    def __init__(self, options: Sequence[str], environment: Mapping[str, str]) -> None:
        command = [os.fspath(binary_path()), "session", "--json-errors", f"--parent={os.getpid()}", *options]
        self.owner = os.getpid()
        self.closed = False
        fits = len(os.fsencode(tempfile.gettempdir())) <= _TEMPORARY_ROOT_BYTES
        self.directory = Path(tempfile.mkdtemp(prefix="weir-session-", dir=None if fits else "/tmp"))
        try:
            with socket.socket(socket.AF_UNIX) as listener:
                listener.bind(os.fspath(self.directory / "socket"))
                listener.listen(socket.SOMAXCONN)
                # In its own session, the process does not receive the terminal's Ctrl-C.
                self.process = subprocess.Popen(command, env=environment, stdin=listener.fileno(), stderr=subprocess.PIPE, start_new_session=True)
        except (OSError, ValueError) as error:
            shutil.rmtree(self.directory, ignore_errors=True)
            raise cannot_start(f"cannot start {command[0]}: {error}") from error
        self._diagnostics = _Diagnostics(self.process)

    def wait_until_ready(self, timeout: float) -> Message:
        try:
            reply = self.call({"type": "hello"}, timeout)
        except TimeoutError:
            reason = "".join(list(self._diagnostics.recent)[-1:]).strip().removeprefix("warning: ")
            raise ConnectError(f"cannot connect within {timeout:g} s" + (f": {reason}" if reason else "")) from None
        self._diagnostics.forwarding = True
        sys.stderr.writelines(list(self._diagnostics.recent))
        return reply

    def check_owner(self) -> None:
        if os.getpid() != self.owner:
            raise SessionClosedError("a session cannot be used after a fork; call weir.connect() in this process")

    def check_open(self) -> None:
        self.check_owner()
        if self.closed:
            raise SessionClosedError("the session is closed")

    def request(self, request: Message, timeout: float | None = None, payload: bytes = b"") -> Channel:
        self.check_open()
        channel = Channel(self)
        try:
            channel.open(request, payload, timeout)
        except BaseException:
            channel.close()
            raise
        return channel

    def call(self, request: Message, timeout: float | None = None, payload: bytes = b"") -> Message:
        """Sends a request that has one reply."""
        with contextlib.closing(self.request(request, timeout, payload)) as channel:
            return channel.receive()[0]

    def loss(self, cause: OSError) -> Error:
        """Explains a broken connection."""
        if self.closed:
            return SessionClosedError("the session is closed")
        try:
            code = self.process.wait(5)
        except subprocess.TimeoutExpired:
            return ConnectError(f"lost the connection to the session's weir process: {cause!r}")
        self._diagnostics.thread.join(1)
        error = failure_of("".join(self._diagnostics.recent)) if code > 0 else None
        if error is None:
            return ConnectError(f"the session's weir process has ended with status {code}; connect again")
        return cannot_start(str(error), error.code) if type(error) is Error else error

    def close(self, *, finish_jobs: bool = True) -> None:
        """Ends the process. With `finish_jobs`, the INSERT jobs of an embedded cluster first commit their output."""
        if self.closed or os.getpid() != self.owner:
            return
        try:
            if finish_jobs and self.process.poll() is None:
                self.call({"type": "finish"})
        finally:
            self.closed = True
            self.process.terminate()
            try:
                self.process.wait(_EXIT_TIMEOUT)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
            shutil.rmtree(self.directory, ignore_errors=True)
