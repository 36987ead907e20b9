"""The `weir session` process, which holds the SQL session. Calls are those of `proto/weir/v1`, as JSON over HTTP on a private Unix socket."""

from __future__ import annotations

import collections
import contextlib
import json
import math
import os
import queue
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from ._binary import binary_path
from ._target import failure_of
from .errors import ConnectError, Error, SessionClosedError, cannot_start, from_failure

Message = dict[str, Any]

_HEADERS = {"Content-Type": "application/x-weir-json-arrow"}
_ENDED = ("JOB_STATE_FINISHED", "JOB_STATE_FAILED", "JOB_STATE_CANCELED")
# The path of a Unix socket has at most 107 bytes.
_TEMPORARY_ROOT_BYTES = 70
_EXIT_TIMEOUT = 20.0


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
                # The error with which the process ends is raised instead.
                if self.forwarding and sys.stderr is not None and not line.startswith('{"error":'):
                    with contextlib.suppress(OSError, ValueError):
                        sys.stderr.write(line)


class Sidecar:
    """Starts the process and sends it requests, from any thread."""

    def __init__(self, options: Sequence[str], environment: Mapping[str, str]) -> None:
        command = [os.fspath(binary_path()), "session", "--json-errors", f"--parent={os.getpid()}", *options]
        self.owner = os.getpid()
        self.closed = False
        self._session = ""
        self._released: queue.SimpleQueue[str | None] = queue.SimpleQueue()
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

    def open_session(self, timeout: float) -> None:
        try:
            self._session = self.call("SqlService/OpenSession", {}, timeout)["sessionId"]
        except TimeoutError:
            reason = "".join(list(self._diagnostics.recent)[-1:]).strip().removeprefix("warning: ")
            raise ConnectError(f"cannot connect within {timeout:g} s" + (f": {reason}" if reason else "")) from None
        self._diagnostics.forwarding = True
        sys.stderr.writelines(list(self._diagnostics.recent))
        threading.Thread(target=self._close_released, name="weir-release", daemon=True).start()

    def check_open(self) -> None:
        if os.getpid() != self.owner:
            raise SessionClosedError("a session cannot be used after a fork; call weir.connect() in this process")
        if self.closed:
            raise SessionClosedError("the session is closed")

    def call(self, method: str, request: Message, timeout: float | None = None) -> Message:
        """Returns the response, in which fields with default values are absent, and "arrow" has bytes."""
        import http.client

        self.check_open()
        body = json.dumps(request, ensure_ascii=False).encode()
        try:
            with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
                connection.sock = socket.socket(socket.AF_UNIX)
                connection.sock.connect(os.fspath(self.directory / "socket"))
                connection.sock.settimeout(timeout)
                connection.request("POST", f"/api/weir.v1.{method}", body, _HEADERS)
                response = connection.getresponse()
                answer = {**json.loads(response.readline()), "arrow": response.read()}
        except TimeoutError:
            raise
        except (OSError, http.client.HTTPException, json.JSONDecodeError) as error:
            raise self.loss(repr(error)) from None
        if response.status != 200:
            self.check_open()
            raise from_failure({**answer["details"][0]["debug"], "message": answer["message"]})
        return answer

    def sql(self, method: str, **fields: object) -> Message:
        """Calls a method of `SqlService` for the session."""
        return self.call(f"SqlService/{method}", {"sessionId": self._session, **fields})

    def release(self, operation: str) -> None:
        """Closes an operation in the background, because finalizers must not do I/O."""
        self._released.put(operation)

    def _close_released(self) -> None:
        for operation in iter(self._released.get, None):
            with contextlib.suppress(Error):
                self.sql("CloseStatement", operationId=operation)

    def wait_for_job(self, job: str, timeout: float | None) -> None:
        """Returns when the job has ended, or raises `TimeoutError`."""
        deadline, pause = time.monotonic() + (timeout or math.inf), 0.01
        while (left := deadline - time.monotonic()) > 0:
            if self.call("JobService/GetJob", {"jobId": job}, min(left, 3600))["job"].get("state") in _ENDED:
                return
            time.sleep(min(pause, left))
            pause = min(pause * 1.5, 0.25)
        raise TimeoutError

    def loss(self, cause: str) -> Error:
        """Explains a broken connection."""
        if self.closed:
            return SessionClosedError("the session is closed")
        try:
            code = self.process.wait(5)
        except subprocess.TimeoutExpired:
            return ConnectError(f"lost the connection to the session's weir process: {cause}")
        error = self._failure()
        if error is None:
            return ConnectError(f"the session's weir process has ended with status {code}; connect again")
        return cannot_start(str(error), error.code) if type(error) is Error else error

    def _failure(self) -> Error | None:
        """The error with which the process has ended."""
        self._diagnostics.thread.join(1)
        return failure_of("".join(self._diagnostics.recent)) if self.process.returncode > 0 else None

    def close(self, *, finish_jobs: bool = True) -> None:
        """Ends the process. With `finish_jobs`, the INSERT jobs of an embedded cluster first commit their output."""
        if self.closed or os.getpid() != self.owner:
            return
        self.closed = True
        self._released.put(None)
        try:
            if finish_jobs and self.process.poll() is None:
                self.process.send_signal(signal.SIGUSR1)
                if code := self.process.wait():
                    raise self._failure() or ConnectError(f"the session's weir process has ended with status {code}, so its output may be incomplete")
        finally:
            self.process.terminate()
            try:
                self.process.wait(_EXIT_TIMEOUT)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
            shutil.rmtree(self.directory, ignore_errors=True)
