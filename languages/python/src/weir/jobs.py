"""Plain jobs: those that INSERT statements and `weir job run` start."""

from __future__ import annotations

import builtins
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from ._target import StrPath, known_fields
from .errors import ArgumentError, JobError, WaitTimeoutError
from .inspection import Inspectable

if TYPE_CHECKING:
    from .session import Session


@dataclass(frozen=True)
class JobStatus:
    """A job at one moment. `details` has all fields of `weir job status --format json` or `weir job list --format json`."""

    job_id: str
    name: str
    state: str
    restarts: int
    submitted_ms: int
    ended_ms: int
    error: str
    application: str
    details: dict[str, Any] = field(repr=False, compare=False)

    @property
    def ended(self) -> bool:
        return self.state in ("FINISHED", "FAILED", "CANCELED")


def _status(values: dict[str, Any]) -> JobStatus:
    return JobStatus(**known_fields(JobStatus, values), details=values)


class Job(Inspectable):
    """A handle on a job."""

    def __init__(self, session: Session, id: str) -> None:
        self._session = session
        self.id = id

    def _run(self, command: str, *arguments: str | None, **options: object) -> list[dict[str, Any]]:
        return self._session._run(["job", command], self.id, *arguments, **options)

    def status(self) -> JobStatus:
        return _status(self._session._run(["job", "status"], self.id)[0])

    def wait(self, timeout: float | None = None) -> JobStatus:
        """Waits until the job has finished, and raises `JobError` if it fails or is cancelled. Interrupting leaves the job running."""
        if timeout is not None and not timeout > 0:
            raise ArgumentError(f"timeout must be a positive number of seconds, but is {timeout}")
        try:
            self._session._sidecar.wait_for_job(self.id, timeout)
        except TimeoutError:
            raise WaitTimeoutError(f"job {self.id} has not ended within {timeout} s; it keeps running") from None
        status = self.status()
        if status.state != "FINISHED":
            error = JobError(f"job {self.id} is {status.state}" + (f": {status.error}" if status.error else ""), self.id)
            if status.state == "CANCELED":
                error.code = "job-cancelled"
            raise error
        return status

    def cancel(self) -> None:
        """Cancels the job without a savepoint."""
        self._session._run(["job", "cancel"], self.id)

    def savepoint(self, directory: StrPath | None = None) -> str:
        """Takes a savepoint and returns its path."""
        return str(self._session._run(["job", "savepoint"], self.id, directory)[0]["path"])

    def stop(self, directory: StrPath | None = None, *, drain: bool = False) -> str:
        """Stops the job with a savepoint, which commits its output, and returns the savepoint's path. With `drain`, open windows fire first."""
        return str(self._session._run(["job", "stop"], self.id, savepoint=directory, drain=drain)[0]["path"])

    def rescale(self, parallelism: int) -> None:
        self._session._run(["job", "rescale"], self.id, parallelism=parallelism)

    def __repr__(self) -> str:
        return f"<weir.Job {self.id}>"


class Jobs:
    """The jobs of the session's cluster."""

    def __init__(self, session: Session) -> None:
        self._session = session

    def list(self) -> builtins.list[JobStatus]:
        """All jobs, oldest first."""
        return [_status(values) for values in self._session._run(["job", "list"])]

    def get(self, job: str) -> Job:
        """Finds a job by its ID, a unique ID prefix or its name."""
        return Job(self._session, self._session._run(["job", "status"], job)[0]["job_id"])
