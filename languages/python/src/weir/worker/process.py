"""Ties the worker's life to the task manager's, and reports its progress."""

import contextlib
import faulthandler
import logging
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Sized

from .. import _platform
from .channel import PROGRESS, Channel, Disconnected

_REPORT_SECONDS = 0.25


def attach() -> Channel:
    """Takes the socket from standard input, which functions then see as empty."""
    connection = socket.socket(fileno=os.dup(0))
    with open(os.devnull) as nothing:
        os.dup2(nothing.fileno(), 0)
    # Works even if a function never releases the interpreter lock.
    _platform.parent_death_signal(signal.SIGKILL)()
    # If the machine runs out of memory, the kernel should kill the worker rather than the task manager.
    _platform.prefer_as_oom_victim()
    for stream in (sys.stdout, sys.stderr):
        stream.reconfigure(line_buffering=True, encoding="utf-8", errors="backslashreplace")  # type: ignore[union-attr]
    if sys.version_info >= (3, 14):
        # A crash is reported with the last lines of output, from which the C stack would displace the function's frames.
        faulthandler.enable(c_stack=False)
    # The task manager asks for the stack of a worker that hangs.
    faulthandler.register(signal.SIGUSR1)
    _print_stacks_on(signal.SIGURG)
    logging.basicConfig(level=os.environ.get("PYTHON_WORKER_LOG_LEVEL", "INFO"), format="%(levelname)s %(name)s: %(message)s")
    return Channel(connection)


def _print_stacks_on(request: signal.Signals) -> None:
    """A thread prints them under the interpreter lock, because reading running frames in a signal handler can crash."""
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    signal.set_wakeup_fd(writer, warn_on_full_buffer=False)
    signal.signal(request, lambda _number, _frame: None)
    signal.siginterrupt(request, False)
    stderr = sys.stderr.fileno()

    def print_stacks() -> None:
        while received := os.read(reader, 256):
            if request in received:
                faulthandler.dump_traceback(stderr)

    threading.Thread(target=print_stacks, name="stacks", daemon=True).start()


class Progress:
    """Tells the task manager that rows are being completed, so that a slow batch does not count as a hang.

    A thread samples `steps` and the length of `results`, which costs the row loop nothing.
    """

    def __init__(self, channel: Channel) -> None:
        self.steps = 0
        self.results: Sized = ()
        threading.Thread(target=self._report, args=(channel, os.getppid()), name="progress", daemon=True).start()

    def watch(self, results: Sized) -> None:
        self.steps += 1
        self.results = results

    def _report(self, channel: Channel, parent: int) -> None:
        reported = (0, 0)
        while os.getppid() == parent:
            time.sleep(_REPORT_SECONDS)
            if (current := (self.steps, len(self.results))) != reported:
                reported = current
                with contextlib.suppress(Disconnected):
                    channel.send(PROGRESS)
        os._exit(1)
