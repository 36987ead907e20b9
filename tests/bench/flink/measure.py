"""Measures bounded SQL jobs on Flink, each on a new task manager. The job manager and the SQL gateway are kept, which saves their start-up time.

Usage: measure.py DIRECTORY, the directory that setup.sh printed. Each line of standard input is a request:
{"backend": "rocksdb" or "hashmap", "parallelism": N, "timeout_s": N, "warm_up": [STATEMENT...] or null, "timed": [STATEMENT...]}
The last statement of a list is the INSERT. The response is a line with the figures of the timed job, or {"error": TEXT}, after which the program exits.
"""

import json
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from flink import Cluster, answer, cpu_seconds, failure, http, peak_rss_mb, wait_for

# The heap backend keeps all state on the heap. Its managed memory is the part that operators also get next to RocksDB.
MEMORY = {
    "rocksdb": {"taskmanager.memory.process.size": "6g"},
    "hashmap": {"taskmanager.memory.process.size": "12g", "taskmanager.memory.managed.size": "1g"},
}
BACKEND_CLASSES = {"rocksdb": "EmbeddedRocksDBStateBackend", "hashmap": "HashMapStateBackend"}


class Run:
    """One request and its task manager."""

    def __init__(self, cluster: Cluster, request: dict[str, Any]) -> None:
        self.cluster, self.request = cluster, request
        self.directory = Path(tempfile.mkdtemp(prefix="tm-", dir=cluster.work))
        options = {
            **MEMORY[request["backend"]],
            "taskmanager.numberOfTaskSlots": request["parallelism"],
            "taskmanager.jvm-exit-on-oom": "true",
            "io.tmp.dirs": self.directory,
        }
        self.task_manager = cluster.spawn_task_manager(str(self.directory), options)

    def measure(self) -> dict[str, float]:
        wait_for("the task manager's start", lambda: http(self.cluster.rest + "/overview")["slots-available"] == self.request["parallelism"])
        if self.request["warm_up"]:
            self.run(self.request["warm_up"])
        processes = self.task_manager.pid, self.cluster.pid("standalonesession") or 0
        before = [cpu_seconds(pid) for pid in processes]
        url, job = self.run(self.request["timed"])
        after = [cpu_seconds(pid) for pid in processes]
        backend = http(url + "/checkpoints/config")["state_backend"]
        if backend != BACKEND_CLASSES[self.request["backend"]]:
            raise RuntimeError(f"the job ran with {backend}")
        checkpoints = http(url + "/checkpoints")
        return {
            "seconds": (job["timestamps"]["FINISHED"] - job["timestamps"]["RUNNING"]) / 1000,
            "cpu_s": after[0] - before[0],
            "job_manager_cpu_s": after[1] - before[1],
            "peak_rss_mb": peak_rss_mb(self.task_manager.pid),
            "state_mb": checkpoints["summary"]["state_size"]["max"] / 2**20,
            "checkpoints": checkpoints["counts"]["completed"],
        }

    def run(self, statements: list[str]) -> tuple[str, Any]:
        """Waits until the job of the last statement has finished, and returns its URL and description."""
        url = self.cluster.submit(statements, {"state.backend.type": self.request["backend"], "parallelism.default": str(self.request["parallelism"])})
        deadline = time.monotonic() + self.request["timeout_s"]
        while time.monotonic() < deadline:
            if self.task_manager.poll() is not None:
                log = (self.directory / "log/out").read_text(errors="replace")
                raise RuntimeError("OutOfMemoryError" if "OutOfMemoryError" in log else f"the task manager exited with status {self.task_manager.returncode}")
            state = http(url + "/status")["status"]
            if state == "FINISHED":
                return url, http(url)
            if state in ("FAILED", "CANCELED"):
                raise RuntimeError(failure(url))
            time.sleep(0.1)
        raise RuntimeError(f"the job takes more than {self.request['timeout_s']} s")

    def finish(self) -> None:
        # After SIGTERM the task manager unregisters, so the next job is not scheduled on it.
        self.task_manager.terminate()
        self.task_manager.wait(60)
        wait_for("the task manager's shutdown", lambda: http(self.cluster.rest + "/overview")["taskmanagers"] == 0)
        shutil.rmtree(self.directory, ignore_errors=True)


def serve(cluster: Cluster) -> None:
    cluster.start_coordinators()
    for line in sys.stdin:
        run = Run(cluster, json.loads(line))
        try:
            figures = run.measure()
            run.finish()
        finally:
            run.task_manager.kill()
            run.task_manager.wait()
        answer(figures)


def main() -> None:
    # A cluster that outlives its starter would disturb all later measurements.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory(prefix="flink-", ignore_cleanup_errors=True) as work:
        cluster = Cluster(sys.argv[1], work)
        try:
            serve(cluster)
            return
        except (RuntimeError, OSError, subprocess.TimeoutExpired) as error:
            causes = [line for line in str(error).replace("\\n", "\n").splitlines() if "Caused by" in line or "Exception" in line]
            message = ("\n".join(causes[-4:]) or str(error))[:2000]
        finally:
            cluster.stop()
    answer({"error": message})


if __name__ == "__main__":
    main()
