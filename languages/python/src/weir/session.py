"""`connect` and the SQL session."""

from __future__ import annotations

import base64
import contextlib
import importlib
import os
import sys
import threading
import warnings
import weakref
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Self

from . import _parameters
from ._operation import Operation
from ._parameters import Parameters
from ._recording import Frame, PickledFunction, Recording, follow_cells
from ._registered import RegisteredFunctions
from ._sidecar import Message, Sidecar
from ._target import Setting, StrPath, Target, Tls, flags, setting_text
from .applications import Applications
from .errors import ArgumentError, Error, SqlError, WeirWarning
from .jobs import Jobs
from .result import Result

# While `weir app deploy --execute` runs a notebook, this opens its sessions.
substitute: Callable[[Recording], Session] | None = None


def connect(
    address: str | Sequence[str] | None = None,
    *,
    token: str | None = None,
    tls: Tls | None = None,
    parallelism: int | None = None,
    settings: Mapping[str, Setting] | None = None,
    config: StrPath | None = None,
    conf: Mapping[str, Setting] | None = None,
    timeout: float = 30.0,
) -> Session:
    """Opens a session on the service at `address` (HOST:PORT of one or more job managers), or on an embedded cluster.

    `token` defaults to WEIR_TOKEN or WEIR_TOKEN_FILE. `settings` are applied as by SET. `config` is a configuration file, and
    `conf` overrides its keys. `timeout` bounds the wait for the connection, in seconds.
    """
    if address is not None and not isinstance(address, str):
        address = ",".join(address)
    if address == "":
        raise ArgumentError("the address is empty; pass HOST:PORT, or None for an embedded cluster")
    if address is None and (token is not None or tls is not None):
        raise ArgumentError("token and tls need the address of a service")
    defaults = {**({} if parallelism is None else {"parallelism.default": parallelism}), **(settings or {})}
    # Only the workers of an embedded cluster inherit this process's environment.
    recording = Recording({key: setting_text(value) for key, value in defaults.items()}, dict(os.environ) if address is None else {})
    follow_cells()
    if substitute is not None:
        return substitute(recording)
    environment = {"WEIR_PYTHON__EXECUTABLE": sys.executable, **os.environ}
    if token is not None:
        environment["WEIR_TOKEN"] = token
    options = flags(config=config and os.path.abspath(config), conf={**(conf or {}), **(tls._configuration() if tls else {})})
    sidecar = Sidecar([*options, *flags(jobmanager=address, parallelism=parallelism, set=settings)], environment)
    try:
        # Loads while the process starts.
        importlib.import_module("pyarrow")
        sidecar.open_session(timeout)
        leader = sidecar.call("JobService/GetCluster", {})["leader"] if address is None else ""
    except BaseException:
        sidecar.close(finish_jobs=False)
        raise
    if address is None:
        # The embedded cluster has neither TLS nor authentication, whatever the configuration says.
        environment = {name: value for name, value in environment.items() if not name.startswith("WEIR_")}
        return Session(sidecar, Target(leader, [], environment), recording, embedded=True)
    return Session(sidecar, Target(address, options, environment), recording, embedded=False)


class Session:
    """Tables, functions and settings, and the cluster on which jobs run. Create one with `connect`. Threads may share it."""

    def __init__(self, sidecar: Sidecar, target: Target, recording: Recording, *, embedded: bool) -> None:
        self._sidecar = sidecar
        self._target = target
        self._recording = recording
        self._functions = RegisteredFunctions(sidecar, recording.settings)
        self._registering = threading.Lock()
        # The lower-case names of the functions that `%%sql` has registered, and drops when their variables are gone.
        self._notebook_functions: set[str] = set()
        # Jobs from before a restart of the kernel that write to the same tables as jobs of this session.
        self._earlier_writers: set[str] = set()
        #: Whether the cluster runs inside this session and ends with it.
        self.embedded = embedded
        #: HOST:PORT of the job managers, separated by commas.
        self.address = target.address
        weakref.finalize(self, _close_abandoned, sidecar)

    def sql(self, text: str, params: Parameters | None = None) -> Result:
        """Executes one or more statements and returns the result of the last.

        `params` is a list for the placeholders `?` or a dict for `:name`. An INSERT on bounded input returns when its job has
        finished, and any other INSERT as soon as it is submitted.
        """
        results = self._execute(text, params)
        return results[-1] if results else Result(self, Operation(self._sidecar, {"script": {}}))

    def script(self, text: str, params: Parameters | None = None) -> list[Result]:
        """Like `sql`, but returns the result of every statement."""
        return self._execute(text, params)

    def register_table(self, name: str, data: Any, *, event_time: str | None = None) -> None:
        """Copies a pandas or polars DataFrame or named Series, an Arrow table or a dict of columns into a temporary table, replacing one of that name.

        `event_time` names a timestamp column for windows and other event-time operations. The rows are read in its order, so none is late.
        """
        from . import _frames

        self._sidecar.check_open()
        columns, table = _frames.convert(data, event_time)
        path = _frames.write_file(table, self._sidecar.directory)
        with self._registering:
            if self.embedded:
                self._send(_frames.definition(name, columns, "path"), [str(path)], [])
            else:
                self._send(_frames.definition(name, columns, "data"), [_frames.inline(table)], [])
            frame = Frame(name, lambda: base64.b64encode(path.read_bytes()).decode())
            self._recording.add(_frames.definition(name, columns, "data"), None, [], [], frame=frame)

    def register_function(self, function: Any, name: str | None = None) -> None:
        """Makes a function that is decorated with `@weir.udf`, `@weir.udtf` or one of PyFlink's decorators callable in SQL, replacing one of that name.

        The function and the variables that it refers to are copied now. `name` defaults to the function's own.
        """
        from . import functions
        from .functions import fingerprint

        if isinstance(function, str):
            raise ArgumentError("pass the function first: register_function(function, name)")
        declared = functions.as_function(function)
        name = declared.name if name is None else name
        pickled = functions.serialize(function)
        description = {**declared.describe(), "fingerprint": fingerprint.of_pickle(declared)}
        self._functions.register(name, description, pickled)
        self._recording.register(PickledFunction(name, pickled, description["fingerprint"], getattr(declared.target, "__module__", None) or ""))
        self._notebook_functions.discard(name.lower())

    @property
    def jobs(self) -> Jobs:
        """Lists and finds the cluster's jobs."""
        return Jobs(self)

    @property
    def applications(self) -> Applications:
        """Deploys, lists and finds the service's applications."""
        return Applications(self)

    @property
    def closed(self) -> bool:
        return self._sidecar.closed

    def close(self) -> None:
        """Cancels the session's queries. INSERT jobs keep running on a service; on an embedded cluster they commit their output and end."""
        self._sidecar.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *details: object) -> None:
        self._sidecar.close(finish_jobs=kind is None)

    def __repr__(self) -> str:
        return f"<weir.Session {'embedded' if self.embedded else self.address}{', closed' if self.closed else ''}>"

    def _execute(self, text: str, params: Parameters | None) -> list[Result]:
        if not isinstance(text, str):
            raise ArgumentError(f"the SQL text must be a str, not {type(text).__name__}")
        results: list[Result] = []
        if self._functions.concern(text):
            self._cover_files(text, params)
        try:
            self._send(text, params, results)
        finally:
            self._functions.forget_dropped(result.statement for result in results if result.kind == "ok")
            if any(result.kind in ("ok", "job") for result in results):
                jobs = [result.job.id for result in results if result.job is not None]
                self._recording.add(text, _parameters.encode(params), [result.statement for result in results], jobs)
        return results

    def _cover_files(self, text: str, params: Parameters | None) -> None:
        shown: list[Result] = []
        # The statement reports its own mistakes.
        with contextlib.suppress(SqlError):
            self._send("SET", None, shown)
            self._functions.cover_files({row["key"]: row["value"] for row in shown[0].to_arrow().to_pylist()}, self._inline(text, _parameters.encode(params)))

    def _send(self, text: str, params: Parameters | None, results: list[Result]) -> None:
        """Appends to `results`, which keeps those before a statement that fails."""
        operation = Operation(self._sidecar, {"script": {"text": text, **(_parameters.encode(params) or {})}}, text)
        while True:
            try:
                result = Result(self, operation)
            except SqlError as error:
                raise (_parameters.explain_unbound(error) if params is None else error) from None
            if result.statement:
                results.append(result)
            for warning in operation.status.get("warnings", []):
                warnings.warn(warning, WeirWarning, stacklevel=4)
            if not operation.status.get("hasNext"):
                return
            # The previous operation holds the rest of the script until this one has started.
            _previous, operation = operation, Operation(self._sidecar, {"nextOf": operation.id}, text)

    def _inline(self, text: str, parameters: Any) -> str:
        """The text with the encoded `parameters` as literals."""
        return text if parameters is None else Result(self, Operation(self._sidecar, {"inline": {"text": text, **parameters}})).message

    def _run(self, command: Sequence[str], *arguments: StrPath | None, **options: object) -> list[Message]:
        self._sidecar.check_open()
        return self._target.run(command, *arguments, **options)


def _close_abandoned(sidecar: Sidecar) -> None:
    try:
        sidecar.close()
    except Error as error:
        warnings.warn(str(error), WeirWarning, stacklevel=1)
