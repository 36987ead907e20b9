"""Runs cases in one long-lived `weir session` process, because starting Weir costs several times as much as a small job."""

import collections
import contextlib
import dataclasses
import http.client
import json
import os
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

from case_file import Case
from weir_runner import TIMEOUT_S, WHOLE_OLD_ROWS, WeirError, environment

Message = dict[str, Any]
# A JSON document for each column.
Row = tuple[str, ...]

SLOTS = 4
POLL_MS = 250
RETRACTIONS = ("KIND_UPDATE_BEFORE", "KIND_DELETE")
# The kind of Linux's CPU clocks that counts nanoseconds.
CPUCLOCK_SCHED = 2


class JobFailed(WeirError):
    """The query was accepted, and its job has failed."""


class OverBudget(WeirError):
    """The query has used more CPU time than it was given."""


@dataclasses.dataclass(frozen=True)
class Result:
    rows: collections.Counter[Row]
    cpu_s: float


class Session:
    def __init__(self, binary: Path, directory: Path) -> None:
        self.binary = binary
        self.directory = directory
        self.start()

    def start(self) -> None:
        address = self.directory / "socket"
        address.unlink(missing_ok=True)
        command = [str(self.binary), "session", f"--parent={os.getpid()}", f"--parallelism={SLOTS}"]
        variables = environment() | {"TMPDIR": str(self.directory)}
        with socket.socket(socket.AF_UNIX) as listener, open(self.directory / "log", "w") as log:
            listener.bind(str(address))
            listener.listen()
            self.process = subprocess.Popen(command, cwd=self.directory, env=variables, stdin=listener.fileno(), stderr=log)
        self.connection = http.client.HTTPConnection("localhost")
        self.connection.sock = socket.socket(socket.AF_UNIX)
        self.connection.sock.settimeout(TIMEOUT_S)
        self.connection.sock.connect(str(address))

    def close(self) -> None:
        self.connection.close()
        self.process.kill()
        self.process.wait()

    def restart(self) -> None:
        self.close()
        self.start()

    def run(self, case: Case, parallelism: int, cpu_budget_s: float = TIMEOUT_S) -> Result:
        with tempfile.TemporaryDirectory(dir=self.directory) as directory:
            settings = {"parallelism.default": str(parallelism), "restart-strategy.type": "none"}
            if "execution.checkpointing.interval" in case.settings:
                settings["execution.checkpointing.dir"] = f"file://{directory}/checkpoints"
            statements = case.lay_out(directory, WHOLE_OLD_ROWS)
            session = self.call("OpenSession", settings=settings)["sessionId"]
            try:
                for statement in statements:
                    self.execute(session, statement, TIMEOUT_S)
                return self.execute(session, case.sql, cpu_budget_s)
            finally:
                # A process that was restarted does not know the session.
                with contextlib.suppress(WeirError):
                    self.call("CloseSession", sessionId=session)

    def execute(self, session: str, statement: str, cpu_budget_s: float) -> Result:
        started_s = self.cpu_s()
        deadline = time.monotonic() + TIMEOUT_S
        operation = self.call("ExecuteStatement", sessionId=session, statement=statement)["operationId"]
        rows: collections.Counter[Row] = collections.Counter()
        page: Message = {}
        while not page.get("end"):
            if self.cpu_s() - started_s > cpu_budget_s:
                self.restart()
                raise OverBudget(f"no result after {cpu_budget_s:.2f} CPU seconds")
            if time.monotonic() > deadline:
                self.restart()
                raise WeirError(f"no result after {TIMEOUT_S} s")
            token = page.get("nextToken", 0)
            page = self.call("FetchResults", sessionId=session, operationId=operation, token=token, waitMs=POLL_MS, format="SQL_VALUE_FORMAT_JSON")
            for row in page.get("rows", ()):
                values = tuple(value.get("text", "null") for value in row["values"])
                rows[values] += -1 if row["kind"] in RETRACTIONS else 1
        if error := page["operation"].get("error"):
            raise (JobFailed if error["kind"] == "KIND_JOB" else WeirError)(error["message"][:600])
        return Result(collections.Counter({row: count for row, count in rows.items() if count}), self.cpu_s() - started_s)

    def call(self, method: str, **request: object) -> Message:
        try:
            self.connection.request("POST", f"/api/weir.v1.SqlService/{method}", json.dumps(request), {"Content-Type": "application/json"})
            response = self.connection.getresponse()
            answer: Message = json.load(response)
        except (OSError, http.client.HTTPException) as error:
            log = (self.directory / "log").read_text()[-600:]
            self.restart()
            raise WeirError(f"the process does not answer: {error!r}\n{log}") from error
        if response.status != 200:
            raise WeirError(answer["message"])
        return answer

    def cpu_s(self) -> float:
        """Python has no clock_getcpuclockid, which computes the clock of a process in this way."""
        return time.clock_gettime(~self.process.pid << 3 | CPUCLOCK_SCHED)
