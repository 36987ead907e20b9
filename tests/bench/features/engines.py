"""Runs statements on Weir or Flink, and reports what that cost."""

import os
import re
import subprocess
import tempfile
import threading
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path

from flink import Cluster, cpu_seconds, failure, http, wait_for

TIMEOUT_S = 120
SETTINGS = {
    "parallelism.default": "1",
    "table.local-time-zone": "UTC",
    "table.exec.mini-batch.enabled": "false",
    "table.optimizer.distinct-agg.split.enabled": "false",
    "table.exec.sink.require-on-conflict": "false",
    "execution.checkpointing.interval": "10 s",
}
# No client may look for credentials on the network.
ENVIRONMENT = {"AWS_ACCESS_KEY_ID": "dummy", "AWS_SECRET_ACCESS_KEY": "dummy", "AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:1"}
ALLOCATORS = re.compile(r"(malloc|calloc|realloc|operator new.*|mi_(m|z|re)alloc_aligned)$")


class Failure(Exception):
    """A job has failed, or its result is wrong."""


@dataclass(frozen=True)
class Usage:
    cpu_s: float
    output: str = ""
    peak_mb: float = 0
    context_switches: int = 0


def measure(command: Sequence[str], directory: Path, **variables: str) -> Usage:
    """Runs a command, and counts the children that it waits for too."""
    # Weir reads WEIR_* variables as configuration.
    environment = {**{key: value for key, value in os.environ.items() if not key.startswith("WEIR_")}, **ENVIRONMENT, **variables}
    with tempfile.TemporaryFile("w+", dir=directory) as output, tempfile.TemporaryFile("w+", dir=directory) as errors:
        process = subprocess.Popen(command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=errors)
        timer = threading.Timer(TIMEOUT_S, process.kill)
        timer.start()
        _, process.returncode, usage = os.wait4(process.pid, 0)
        timer.cancel()
        output.seek(0)
        errors.seek(0)
        if process.returncode:
            raise Failure(errors.read().strip()[-600:] or f"killed, or not finished after {TIMEOUT_S} s")
        return Usage(usage.ru_utime + usage.ru_stime, output.read(), usage.ru_maxrss / 1024, usage.ru_nvcsw)


class Weir:
    def __init__(self, binary: Path, directory: Path) -> None:
        self.binary, self.directory = str(binary), directory

    def command(self, statements: Sequence[str], format: str = "csv") -> list[str]:
        settings = {**SETTINGS, "execution.checkpointing.dir": f"file://{self.directory}/output/checkpoints"}
        script = self.directory / "script.sql"
        script.write_text(";\n".join([*(f"SET {key!r} = {value!r}" for key, value in settings.items()), *statements]))
        return [self.binary, "sql", "--quiet", "--format", format, str(script)]

    def run(self, statements: Sequence[str]) -> Usage:
        return measure(self.command(statements), self.directory)

    def count(self, statements: Sequence[str]) -> tuple[int, int]:
        """The instructions and allocations of all threads, by Callgrind."""
        profile = self.directory / "callgrind.out"
        measure(["valgrind", "--tool=callgrind", "--compress-strings=no", f"--callgrind-out-file={profile}", *self.command(statements)], self.directory)
        text = profile.read_text(errors="replace")
        calls = re.findall(r"^cfn=(.*)\ncalls=(\d+)", text, re.MULTILINE)
        return int(re.findall(r"^summary: (\d+)", text, re.MULTILINE)[0]), sum(int(count) for name, count in calls if ALLOCATORS.match(name))


class Flink(AbstractContextManager["Flink"]):
    """One task manager for all jobs, so that Flink's own code is compiled only once."""

    def __init__(self, installation: str, directory: Path) -> None:
        self.cluster = Cluster(installation, str(directory / "flink"))
        self.log = directory / "flink/worker/log/out"
        self.cluster.start_coordinators()
        # Ended jobs leave direct buffers behind.
        self.task_manager = self.cluster.spawn_task_manager(str(self.log.parents[1]), {"taskmanager.memory.task.off-heap.size": "1g"})
        wait_for("the task manager's start", lambda: http(self.cluster.rest + "/overview")["slots-available"])

    def __exit__(self, *_: object) -> None:
        self.task_manager.kill()
        self.cluster.stop()

    def run(self, statements: Sequence[str]) -> Usage:
        printed, before = self.log.stat().st_size, cpu_seconds(self.task_manager.pid)
        try:
            url = self.cluster.submit(statements, SETTINGS)
            deadline = time.monotonic() + TIMEOUT_S
            while (state := http(url + "/status")["status"]) != "FINISHED":
                if time.monotonic() > deadline:
                    http(url + "?mode=cancel", method="PATCH")
                    raise Failure(f"not finished after {TIMEOUT_S} s")
                if state in ("FAILED", "CANCELED"):
                    raise RuntimeError(failure(url))
                time.sleep(0.05)
        except RuntimeError as error:
            causes = [line for line in str(error).replace("\\n", "\n").splitlines() if "Caused by" in line]
            raise Failure((causes[-1] if causes else str(error))[:600]) from error
        with self.log.open(errors="replace") as log:
            log.seek(printed)
            return Usage(cpu_seconds(self.task_manager.pid) - before, log.read())
