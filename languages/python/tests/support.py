"""Helpers that the tests share."""

import contextlib
import os
import re
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

import psutil

import weir

REPOSITORY = Path(__file__).parents[3]

ENDLESS = """CREATE TEMPORARY TABLE ticks (n INT) WITH (
  'connector' = 'datagen', 'rows-per-second' = '5000', 'fields.n.min' = '0', 'fields.n.max' = '99')"""

T = TypeVar("T")


def eventually(what: str, check: Callable[[], T], timeout: float = 60) -> T:
    """Polls until `check` returns a true value, and returns that."""
    deadline = time.monotonic() + timeout
    while not (value := check()):
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.05)
    return value


def rows(result: weir.Result) -> list[tuple]:
    """The final rows as tuples."""
    return [tuple(row.values()) for row in result.to_arrow().to_pylist()]


def has_exited(process: psutil.Process) -> bool:
    try:
        return not process.is_running() or process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


class Service:
    """`weir serve` on free loopback ports. `arguments` are further flags, such as `--conf=KEY=VALUE`."""

    def __init__(self, directory: Path, *arguments: str) -> None:
        self.directory = directory
        self.log = directory / "service.log"
        command = [weir.binary_path(), "serve", f"--data-dir={directory / 'data'}", "--grpc=127.0.0.1:0", "--http=127.0.0.1:0", *arguments]
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(command, cwd=directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            self.address: str = eventually("the service is ready", self._announced_address)
        except BaseException:
            self.stop()
            raise

    def _announced_address(self) -> str | None:
        text = self.log.read_text(errors="replace")
        assert self.process.poll() is None, text
        found = re.search(r"gRPC: +(\S+)\n", text)
        return found and found[1]

    def run(self, *arguments: str | Path, check: bool = True, **options) -> subprocess.CompletedProcess[str]:
        """Runs a client command, such as `run("app", "list")`, against this service."""
        environment = {**os.environ, "WEIR_JOBMANAGER_ADDRESS": self.address}
        done = subprocess.run([weir.binary_path(), *arguments], env=environment, capture_output=True, text=True, timeout=180, **options)
        assert not check or done.returncode == 0, done.stderr
        return done

    def descendants(self) -> list[psutil.Process]:
        """The task managers and their Python workers."""
        return psutil.Process(self.process.pid).children(recursive=True)

    def stop(self) -> None:
        if self.process.poll() is not None:
            return
        descendants = self.descendants()
        self.process.send_signal(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(20)
        self.process.kill()
        self.process.wait()
        for process in descendants:
            with contextlib.suppress(psutil.NoSuchProcess):
                process.kill()

    def __enter__(self) -> "Service":
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()
