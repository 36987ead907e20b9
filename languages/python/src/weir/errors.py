"""The exceptions of the client. All derive from `Error`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


class Error(Exception):
    """Base class of Weir's exceptions.

    `code` is the stable name of the cause, such as "sql-syntax". `retryable` says whether the same call can succeed later.
    """

    code: str = "other"
    retryable: bool = False


class ArgumentError(Error, TypeError, ValueError):
    """An argument of a call has the wrong type or an invalid value."""

    code = "invalid"


class SqlError(Error):
    """A statement cannot be parsed or planned. `line` and `column` start at 1 and are None if unknown."""

    code = "sql-invalid"

    def __init__(self, message: str, line: int | None = None, column: int | None = None, sql: str | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.line = line
        self.column = column
        self.sql = sql

    def __str__(self) -> str:
        lines = (self.sql or "").split("\n")
        if not self.sql or not self.line or not self.column or self.line > len(lines):
            return self.message
        start = max(self.column - 60, 0)
        excerpt = lines[self.line - 1][start : start + 120].replace("\t", " ").rstrip()
        return f"{self.message}\n  {excerpt}\n  {'^':>{self.column - start}}"


class JobError(Error):
    """A job failed, was cancelled by someone else, or could not deliver its whole result."""

    code = "job-failed"

    def __init__(self, message: str, job_id: str | None = None) -> None:
        super().__init__(message)
        self.job_id = job_id


class UnboundedQueryError(Error):
    """All rows of a query that never ends were requested."""

    code = "invalid"


class DataError(Error):
    """A parameter or a registered table has a type or size that Weir does not support."""

    code = "invalid"


class ConnectError(Error, ConnectionError):
    """The session cannot start, or the service is unreachable."""

    code = "unreachable"
    retryable = True


def cannot_start(message: str, code: str = "other") -> ConnectError:
    """A session that cannot start for a reason that another try does not change."""
    error = ConnectError(message)
    error.code, error.retryable = code, False
    return error


class AccessDeniedError(Error):
    """The service rejected the credentials, or their role does not allow the call."""

    code = "permission-denied"


class NotFoundError(Error):
    """The job, application or snapshot does not exist."""

    code = "not-found"


class OperationError(Error):
    """An operation on an application failed."""

    code = "operation-failed"


class WaitTimeoutError(Error, TimeoutError):
    """A wait did not end within its timeout."""

    code = "timeout"
    retryable = True


class SessionClosedError(Error):
    """The session is closed, or belongs to the process from which this one was forked."""


class WeirWarning(UserWarning):
    """Part of a statement or deployment has no effect or deserves attention."""


_BY_CODE: dict[str, type[Error]] = {
    **dict.fromkeys(["unauthenticated", "permission-denied"], AccessDeniedError),
    **dict.fromkeys(["no-job", "no-application", "no-version", "no-snapshot", "not-found"], NotFoundError),
    **dict.fromkeys(["unreachable", "unavailable"], ConnectError),
    "timeout": WaitTimeoutError,
}


# The binary words its remedies for the command line.
_REMEDIES = {
    "authenticate": "pass `token` to weir.connect(), {text}",
    "check-token": "check the `token` argument of weir.connect() or, without one, WEIR_TOKEN, WEIR_TOKEN_FILE and auth.token_file",
    "start-service": "start the service with `weir serve`, or pass its address to weir.connect()",
    "drop-state": "deploy with `allow_non_restored_state=True`",
    "redeploy-dropping-state": "deploy that version's code with `allow_non_restored_state=True`",
    "skip-state": "deploy with `no_state=True`",
    "allow-repeated-output": "pass `allow_repeated_output=True` to accept that",
    "backfill": "deploy with `backfill=True`",
    "roll-back-with-backfill": "call `rollback` with `backfill=True`",
    "skip-connection-checks": "deploy with `skip_connection_checks=True`",
    "accept-inexact": "deploy with `backfill_from='oldest'` or a time as `backfill_from`",
    "cancel-backfill": "call the application's `cancel_backfill()`",
    "choose-state": "choose other state with `from_snapshot`, `from_savepoint` or `no_state`",
    "use-savepoint": "deploy with `from_savepoint`",
    "list-jobs": "`SHOW JOBS`",
}


def from_failure(failure: Mapping[str, Any], sql: str | None = None) -> Error:
    """The exception for a failure that the binary reported."""
    code, message = failure["code"], failure["message"]
    for remedy in failure.get("remedies", []):
        message = message.replace(remedy["text"], _REMEDIES.get(remedy["action"], "{text}").format(text=remedy["text"]))
    error: Error
    if code in ("job-failed", "job-cancelled", "result-incomplete"):
        error = JobError(message, failure.get("job_id"))
    elif code not in _BY_CODE and (code.startswith("sql-") or failure.get("line")):
        error = SqlError(message, failure.get("line"), failure.get("column"), sql)
    else:
        error = _BY_CODE.get(code, Error)(message)
    error.code, error.retryable = code, failure.get("retryable", False)
    return error
