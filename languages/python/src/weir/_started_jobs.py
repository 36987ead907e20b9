"""Remembers which cell has started which INSERT job, because such a job outlives its kernel."""

from __future__ import annotations

import contextlib
import hashlib
import os
from collections.abc import Iterable
from pathlib import Path


class StartedJobs:
    """The jobs of one notebook on one service. Each is a file that is named after the job and identifies its cell."""

    def __init__(self, address: str) -> None:
        # Jupyter Server passes the notebook's path. Without it, cell IDs tell the notebooks of a directory apart.
        notebook = os.environ.get("JPY_SESSION_NAME") or os.getcwd()
        self._directory = _root() / _digest(f"{address} {notebook}")

    def add(self, job: str, cell: str) -> None:
        self._directory.mkdir(parents=True, exist_ok=True)
        (self._directory / job).write_text(_digest(cell), encoding="ascii")

    def remove(self, job: str) -> None:
        with contextlib.suppress(OSError):
            (self._directory / job).unlink()

    def ids(self, cell: str | None = None) -> list[str]:
        """The job IDs of a cell, or of all cells. Some of the jobs may have ended."""
        jobs = []
        for file in self._directory.glob("*"):
            with contextlib.suppress(OSError):
                if cell is None or file.read_bytes() == _digest(cell).encode():
                    jobs.append(file.name)
        return jobs


def started_by(cells: Iterable[str]) -> list[str]:
    """The IDs of the jobs that cells with these IDs have started, on any service. Some of the jobs may have ended."""
    digests = {_digest(cell).encode() for cell in cells}
    jobs = []
    for file in _root().glob("*/*"):
        with contextlib.suppress(OSError):
            if file.read_bytes() in digests:
                jobs.append(file.name)
    return jobs


def _root() -> Path:
    return Path(os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state"), "weir", "notebook-jobs")


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:32]
