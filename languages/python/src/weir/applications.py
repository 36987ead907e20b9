"""Applications and their snapshots. The methods mirror `weir app` and wait for their operation unless `wait` is False."""

from __future__ import annotations

import builtins
import contextlib
import os
import tempfile
import warnings
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ._target import Setting, StrPath, duration_text, known_fields
from .errors import ArgumentError, Error, WeirWarning
from .inspection import Inspectable

if TYPE_CHECKING:
    from .session import Session


@dataclass(frozen=True)
class Health:
    condition: str
    cause: str
    next_step: str


@dataclass(frozen=True)
class RowProblem:
    """Rows that an operator drops or reads only in part. `example` and `position` are None for a viewer."""

    kind: str
    severity: str
    operator: str
    column: str
    count: int
    cause: str
    next_step: str
    example: str | None
    position: str | None
    dead_lettered: bool = False


@dataclass(frozen=True)
class ApplicationStatus:
    """An application at one moment. `details` has all fields of the command's JSON output."""

    name: str
    status: str
    health: Health
    version: int
    parallelism: int
    job_id: str
    lag_ms: int | None
    details: dict[str, Any] = field(repr=False, compare=False)
    progress: str = field(default="", compare=False)
    """Of the operation in progress, such as a backfill. Only `Application.status()` reports it."""

    @property
    def row_problems(self) -> list[RowProblem]:
        """Dropped rows and NULL fields, most serious first. Only `Application.status()` reports them."""
        job = self.details.get("job") or {}
        return [RowProblem(**known_fields(RowProblem, problem)) for problem in job.get("row_problems", [])]


@dataclass(frozen=True)
class Operation:
    id: int
    kind: str
    status: str
    started_ms: int
    ended_ms: int
    requested_by: str
    from_version: int
    to_version: int
    error: str
    rolled_back: bool
    snapshot: str
    backfill: bool = False


@dataclass(frozen=True)
class Version:
    number: int
    created_ms: int
    created_by: str
    parallelism: int
    spec: dict[str, Any] = field(repr=False)


@dataclass(frozen=True)
class Snapshot:
    name: str
    status: str
    trigger: str
    path: str
    version: int
    created_ms: int
    state_bytes: int


@dataclass(frozen=True)
class LogLine:
    time_ms: int
    level: str
    origin: str
    job_id: str
    message: str


@dataclass(frozen=True)
class Deployment:
    """The outcome of a deployment. `effects` says what happens to the state of each operator, and `skipped` lists a notebook's exploratory cells."""

    application: Application
    change: str
    version: int
    effects: list[dict[str, str]]
    operation: Operation | None
    skipped: list[dict[str, Any]]
    verdict: str | None = None
    """`"exact"` or `"from-now-on"` if a SQL job continues from state."""
    verdict_summary: str | None = None
    """Which results cover only new rows."""
    backfill: list[str] | None = None
    """If the input is replayed, a sentence for each sink that says what it receives."""
    connections: dict[str, str | None] | None = None
    """For each table whose connection was checked, the error, or `None` if it has passed."""


@dataclass(frozen=True)
class SinkDiff:
    """How the rows of one sink differ for the sample. The lists have the first removed and added rows, as JSON text."""

    unchanged: int
    removed: int
    added: int
    removed_rows: list[str]
    added_rows: list[str]


@dataclass(frozen=True)
class Diff:
    """What a deployment would change."""

    code: str
    """A unified diff of the scripts."""
    verdict: str | None
    """`"exact"`, `"from-now-on"` or `"refused"` if a SQL job would continue from state."""
    verdict_summary: str | None
    """Which results would cover only new rows, or why the deployment would be refused."""
    sample: list[str]
    """A sentence for each table that was read."""
    sinks: dict[str, SinkDiff]
    not_compared: str | None
    """Why `sinks` is empty, if the rows cannot be compared."""


def _status(values: dict[str, Any]) -> ApplicationStatus:
    health = Health(**known_fields(Health, values["health"]))
    return ApplicationStatus(**{**known_fields(ApplicationStatus, values), "health": health, "details": values})


def _operation(values: dict[str, Any] | None) -> Operation | None:
    return Operation(**known_fields(Operation, values)) if values else None


def _waiting(wait: bool, timeout: float | None) -> dict[str, object]:
    return {"no_wait": not wait, "timeout": duration_text(timeout if wait else None)}


def _time_argument(start: str | date | timedelta | None) -> str | None:
    if isinstance(start, timedelta):
        return f"{start // timedelta(milliseconds=1)}ms"
    if isinstance(start, datetime):
        return datetime.fromtimestamp(start.timestamp(), UTC).isoformat()
    return None if start is None else str(start)


class Application(Inspectable):
    """A handle on an application. Methods that return an `Operation` return None if there was nothing to do."""

    def __init__(self, session: Session, name: str) -> None:
        self._session = session
        self.name = name

    def _run(self, command: str, *arguments: str | None, **options: object) -> list[dict[str, Any]]:
        return self._session._run(["app", command], self.name, *arguments, **options)

    def _operate(self, command: str, *arguments: str, wait: bool, timeout: float | None, **options: object) -> Operation | None:
        return _operation(self._run(command, *arguments, **options, **_waiting(wait, timeout))[0]["operation"])

    def status(self) -> ApplicationStatus:
        return _status(self._run("status")[0])

    def versions(self) -> list[Version]:
        return [Version(**known_fields(Version, values)) for values in self._run("history")[0]["versions"]]

    def operations(self) -> list[Operation]:
        return [Operation(**known_fields(Operation, values)) for values in self._run("history")[0]["operations"]]

    def logs(self, tail: int | None = None) -> list[LogLine]:
        """The log, including the rows of print sinks."""
        return [LogLine(**known_fields(LogLine, values)) for values in self._run("logs", tail=tail)]

    def state_tables(self, *, snapshot: str | None = None) -> dict[str, dict[str, str]]:
        """The tables in the latest checkpoint or a snapshot, each with the SQL types of its columns."""
        tables = self._run("state", snapshot=snapshot)[0]["tables"]
        return {table["name"]: {column["name"]: column["type"] for column in table["columns"]} for table in tables}

    def query_state(self, sql: str, *, snapshot: str | None = None) -> list[dict[str, Any]]:
        """Runs a query on `state_tables()` and returns its rows as JSON values."""
        return self._run("state", sql, snapshot=snapshot)

    def start(
        self,
        *,
        from_snapshot: str | None = None,
        from_savepoint: StrPath | None = None,
        no_state: bool = False,
        allow_non_restored_state: bool = False,
        allow_repeated_output: bool = False,
        wait: bool = True,
        timeout: float | None = None,
    ) -> Operation | None:
        """Starts the application, by default from its latest state. After a drain, that needs `allow_repeated_output`."""
        restore = {"from_snapshot": from_snapshot, "from_savepoint": from_savepoint, "no_state": no_state}
        allowed = {"allow_non_restored_state": allow_non_restored_state, "allow_repeated_output": allow_repeated_output}
        return self._operate("start", wait=wait, timeout=timeout, **allowed, **restore)

    def stop(self, *, force: bool = False, drain: bool = False, wait: bool = True, timeout: float | None = None) -> Operation | None:
        """Takes a snapshot, unless `force` is set, and stops the application. With `drain`, open windows fire first."""
        return self._operate("stop", force=force, drain=drain, wait=wait, timeout=timeout)

    def rollback(
        self,
        to: int | None = None,
        *,
        allow_repeated_output: bool = False,
        backfill: bool = False,
        backfill_from: str | date | timedelta | None = None,
        wait: bool = True,
        timeout: float | None = None,
    ) -> Operation | None:
        """Returns to an earlier version, by default the last different code that worked. A backfill works as in `deploy`."""
        replay = {"backfill": backfill, "backfill_from": _time_argument(backfill_from)}
        return self._operate("rollback", to=to, allow_repeated_output=allow_repeated_output, wait=wait, timeout=timeout, **replay)

    def code(self, version: int | None = None) -> str:
        """The SQL script of a version, by default the current one."""
        return str(self._run("show", version=version)[0]["sql"])

    def reset_event_time(
        self, to: str | date | timedelta | None = None, *, allow_repeated_output: bool = False, wait: bool = True, timeout: float | None = None
    ) -> Operation | None:
        """Forgets event times in the future, or moves those after `to` back to it. Requires `allow_repeated_output`.

        `to` is a `datetime` (local time if naive), a `date` (UTC) or a `timedelta` before now.
        """
        return self._operate("reset-event-time", to=_time_argument(to), allow_repeated_output=allow_repeated_output, wait=wait, timeout=timeout)

    def skip_record(
        self, split: str, offset: int | str, *, table: str | None = None, undo: bool = False, wait: bool = True, timeout: float | None = None
    ) -> Operation | None:
        """Leaves out the source record that an error names, and keeps the state. `undo` withdraws an earlier skip."""
        return self._operate("skip-record", table=table, split=split, offset=offset, undo=undo, wait=wait, timeout=timeout)

    def cancel_backfill(self) -> Operation:
        """Cancels the backfill in progress and returns its operation. The current version keeps running."""
        return Operation(**known_fields(Operation, self._run("cancel-backfill")[0]["operation"]))

    def delete(
        self, *, keep_snapshots: bool = False, discard_uncommitted_output: bool = False, wait: bool = True, timeout: float | None = None
    ) -> Operation | None:
        """Stops the application and deletes its versions, checkpoints and snapshots."""
        return self._operate("delete", keep_snapshots=keep_snapshots, discard_uncommitted_output=discard_uncommitted_output, wait=wait, timeout=timeout)

    def snapshot(self, name: str | None = None, *, timeout: float | None = None) -> Snapshot:
        """Takes a snapshot and waits until it is complete."""
        values = self._run("snapshot", name, **_waiting(True, timeout))[0]["snapshot"]
        if values is None:
            raise Error(f"the new snapshot of {self.name} has already been deleted")
        return Snapshot(**known_fields(Snapshot, values))

    def snapshots(self) -> list[Snapshot]:
        return [Snapshot(**known_fields(Snapshot, values)) for values in self._run("snapshots")]

    def delete_snapshot(self, name: str, *, wait: bool = True, timeout: float | None = None) -> Operation | None:
        return self._operate("delete-snapshot", name, wait=wait, timeout=timeout)

    def __repr__(self) -> str:
        return f"<weir.Application {self.name}>"


class Applications:
    """The applications of the service that the session is connected to."""

    def __init__(self, session: Session) -> None:
        if session.embedded:
            raise Error("applications need a service; start one with `weir serve` and call weir.connect('127.0.0.1:6123')")
        self._session = session

    def list(self) -> builtins.list[ApplicationStatus]:
        return [_status(values) for values in self._session._run(["app", "list"])]

    def get(self, name: str) -> Application:
        """Raises `NotFoundError` if there is no such application."""
        application = Application(self._session, name)
        application.status()
        return application

    def deploy(
        self,
        file: StrPath | Session,
        *,
        name: str | None = None,
        execute: bool = False,
        parallelism: int | None = None,
        profile: str | None = None,
        memory: str | None = None,
        jvm_options: str | None = None,
        log_level: str | None = None,
        settings: Mapping[str, Setting] | None = None,
        properties: Mapping[str, Setting] | None = None,
        from_snapshot: str | None = None,
        from_savepoint: StrPath | None = None,
        no_state: bool = False,
        allow_non_restored_state: bool = False,
        allow_repeated_output: bool = False,
        backfill: bool = False,
        backfill_from: str | date | timedelta | None = None,
        dry_run: bool = False,
        require_connections: bool = False,
        skip_connection_checks: bool = False,
        start: bool = True,
        wait: bool = True,
        timeout: float | None = None,
    ) -> Deployment:
        """Creates or updates an application from an application file, a SQL script or a notebook.

        `execute` runs the notebook's cells to find its statements. If `file` is a session, the application consists of the
        statements that it has executed, and `name` is required.

        `backfill` rebuilds the state by replaying the input. `backfill_from` implies it, and accepts an inexact replay from
        `"oldest"`, a `datetime` (local time if naive), a `date` (UTC) or a `timedelta` before now.

        `dry_run` changes nothing. A table that the job cannot reach is an error unless `skip_connection_checks` is set.
        With `require_connections`, so is one that may appear later.
        """
        with self._code(file, name, starts=start and not dry_run) as path:
            values = self._session._run(
                ["app", "deploy"],
                path,
                name=name,
                execute=execute and path is file,
                parallelism=parallelism,
                profile=profile,
                memory=memory,
                jvm_options=jvm_options,
                log_level=log_level,
                set=settings,
                property=properties,
                from_snapshot=from_snapshot,
                from_savepoint=from_savepoint,
                no_state=no_state,
                allow_non_restored_state=allow_non_restored_state,
                allow_repeated_output=allow_repeated_output,
                backfill=backfill,
                backfill_from=_time_argument(backfill_from),
                dry_run=dry_run,
                require_connections=require_connections,
                skip_connection_checks=skip_connection_checks,
                no_start=not start,
                **_waiting(wait, timeout),
            )[-1]
        for warning in values["warnings"]:
            warnings.warn(warning, WeirWarning, stacklevel=2)
        application = Application(self._session, values["name"])
        operation, verdict = _operation(values["operation"]), (values.get("verdict"), values.get("verdict_summary"))
        plan = values["backfill"]["sinks"] if values.get("backfill") else None
        connections = {connection["table"]: connection["error"] for connection in values.get("connections", [])}
        skipped = values.get("skipped", [])
        return Deployment(application, values["change"], values["version"], values["effects"], operation, skipped, *verdict, plan, connections)

    def diff(
        self,
        file: StrPath | Session,
        *,
        name: str | None = None,
        execute: bool = False,
        settings: Mapping[str, Setting] | None = None,
        properties: Mapping[str, Setting] | None = None,
        allow_non_restored_state: bool = False,
        backfill: bool = False,
        records: int | None = None,
        rows: int | None = None,
    ) -> Diff:
        """Compares what `deploy` would run with the deployed version, on up to `records` records of each table. Writes nothing.

        `rows` limits the removed and the added rows that are returned for each sink.
        """
        with self._code(file, name, starts=False) as path:
            values = self._session._run(
                ["app", "diff"],
                path,
                name=name,
                execute=execute and path is file,
                set=settings,
                property=properties,
                allow_non_restored_state=allow_non_restored_state,
                backfill=backfill,
                records=records,
                rows=rows,
            )[-1]
        for warning in values["warnings"]:
            warnings.warn(warning, WeirWarning, stacklevel=2)
        diff = values["diff"]
        sinks = {sink["table"]: SinkDiff(**known_fields(SinkDiff, sink)) for sink in diff["sinks"]}
        return Diff(diff["code"], values["verdict"], diff["refusal"] or values["verdict_summary"], diff["sample"], sinks, diff["not_compared"])

    @contextlib.contextmanager
    def _code(self, source: StrPath | Session, name: str | None, *, starts: bool) -> Iterator[StrPath]:
        """The file to deploy."""
        if isinstance(source, str | os.PathLike):
            yield source
            return
        from .deploy import DeployError, recorded

        if not hasattr(source, "_recording"):
            raise ArgumentError(f"expected a path or a session, not {type(source).__name__}")
        if name is None:
            raise ArgumentError("pass the name of the application: deploy(session, name='NAME')")
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory, "session.ipynb")
            try:
                recorded.save(source._recording, self._session._inline, path)
            except DeployError as error:
                raise Error(f"cannot deploy the session: {error}") from None
            if starts and not source.closed:
                _check_ended(source)
            yield path


def _check_ended(session: Session) -> None:
    own = {job for entry in session._recording.entries for job in entry.jobs} | session._earlier_writers
    if running := [job.job_id for job in session.jobs.list() if job.job_id in own and not job.ended]:
        advice = f"press Stop in its cell or call session.jobs.get({running[0]!r}).cancel(), and deploy again"
        raise Error(f"job {running[0]} of the session is still running, so each row would be written twice; {advice}")
