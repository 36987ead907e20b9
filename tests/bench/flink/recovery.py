"""A Flink cluster under command: a job manager, a SQL gateway, and task managers with 1 slot each, which are killed and replaced by order.

Usage: recovery.py DIRECTORY, the directory that setup.sh printed. The first line of standard input is
{"task_managers": N, "parallelism": N, "settings": {KEY: VALUE}, "statements": [STATEMENT...]}, where the last statement is an INSERT.
It is answered when all tasks run. "prefix": [WORD...] precedes the task managers' command lines, and with "empty_disk": true a replacement
starts without the files of the killed task manager. Each further line is a command, answered by a line of JSON:

  checkpoint   the latest completed checkpoint
  kill INDEX   kills a task manager with SIGKILL, starts a replacement, and returns the time of the kill
  rescale N    changes the job's parallelism
  progress     the rows processed, and the resources that the first task manager has used

The end of the input stops everything.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any

from flink import Cluster, answer, cpu_seconds, failure, free_port, http, peak_rss_mb, wait_for


class Recovering(Cluster):
    """Each task manager keeps its resource id and its working folder over the restart of its process: local recovery needs both."""

    def __init__(self, folder: str, work: str, request: dict[str, Any]) -> None:
        super().__init__(folder, work)
        self.request = request
        self.task_managers: dict[int, subprocess.Popen[bytes]] = {}
        self.ports = [free_port() for _ in range(request["task_managers"])]
        self.job = ""

    def settings(self) -> dict[str, object]:
        common = {
            # The stock size.
            "taskmanager.memory.process.size": "1728m",
            "taskmanager.numberOfTaskSlots": 1,
            "parallelism.default": self.request["parallelism"],
            "execution.checkpointing.local-backup.enabled": "true",
            "execution.state-recovery.from-local": "true",
            # A sequence of datagen lies in each checkpoint, number by number: more than the default lets through.
            "pekko.framesize": "268435456b",
            "execution.checkpointing.tolerable-failed-checkpoints": 1000,
            # It would hold results back, and 50,000 rows of 1,000 characters in a small heap.
            "table.exec.mini-batch.enabled": "false",
        }
        return {**super().settings(), **common, **self.request["settings"]}

    def start(self) -> None:
        self.start_coordinators()
        for index in range(len(self.ports)):
            self.start_task_manager(index)
        wait_for("the task managers' start", lambda: http(self.rest + "/overview")["taskmanagers"] == len(self.ports))

    def directory(self, index: int) -> str:
        return "%s/tm-%d" % (self.work, index)

    def start_task_manager(self, index: int) -> None:
        options = {
            "taskmanager.resource-id": "tm-%d" % index,
            "taskmanager.rpc.port": self.ports[index],
            "process.taskmanager.working-dir": self.directory(index),
        }
        self.task_managers[index] = self.spawn_task_manager(self.directory(index), options, self.request.get("prefix", []))

    def start_job(self) -> None:
        self.job = self.submit(self.request["statements"], {})

        def all_run() -> bool:
            described = http(self.job)
            if described["state"] == "FAILED":
                raise SystemExit("Flink: " + failure(self.job)[:2000])
            return all(vertex["status"] in ("RUNNING", "FINISHED") for vertex in described["vertices"])

        wait_for("the job's start", all_run)

    def checkpoint(self) -> dict[str, int] | None:
        newest = http(self.job + "/checkpoints")["latest"]["completed"]
        if not newest:
            return None
        return {"id": newest["id"], "state_bytes": newest["state_size"]}

    def progress(self) -> dict[str, object]:
        """Rows are those that the last of the job's vertices has read."""
        pid = self.task_managers[0].pid
        described, checkpoints = http(self.job), http(self.job + "/checkpoints")
        if described["state"] != "RUNNING":
            raise RuntimeError(failure(self.job))
        newest = checkpoints["latest"]["completed"] or {"end_to_end_duration": 0, "state_size": 0}
        return {
            "rows": described["vertices"][-1]["metrics"]["read-records"],
            "pid": pid,
            "cpu_s": cpu_seconds(pid),
            "peak_rss_mb": peak_rss_mb(pid),
            "checkpoints": {
                "completed": checkpoints["counts"]["completed"],
                "failed": checkpoints["counts"]["failed"],
                "duration_ms": newest["end_to_end_duration"],
                "state_bytes": newest["state_size"],
            },
        }

    def kill(self, index: int) -> dict[str, int]:
        process = self.task_managers[index]
        killed_us = int(time.time() * 1_000_000)
        process.kill()
        process.wait()
        # Renaming is instant, so deleting the files does not delay the replacement.
        lost = self.directory(index) + ".lost"
        if self.request.get("empty_disk"):
            os.rename(self.directory(index), lost)
        self.start_task_manager(index)
        shutil.rmtree(lost, ignore_errors=True)
        return {"killed_us": killed_us}

    def rescale(self, parallelism: int) -> dict[str, object]:
        """Sources that have ended are not deployed any more; all others are asked to follow."""
        wanted = http(self.job + "/resource-requirements")
        for vertex in wanted.values():
            vertex["parallelism"] = {"lowerBound": 1, "upperBound": parallelism}
        http(self.job + "/resource-requirements", wanted, "PUT")

        def is_so() -> bool:
            described = http(self.job)
            busy = [vertex for vertex in described["vertices"] if vertex["status"] != "FINISHED"]
            return all(vertex["parallelism"] == parallelism and vertex["status"] == "RUNNING" for vertex in busy)

        wait_for("the job's rescale", is_so, 300)
        return {}

    def stop(self) -> None:
        for process in self.task_managers.values():
            process.kill()
            process.wait()
        super().stop()


def main() -> None:
    # A cluster that outlives its starter would disturb all later measurements.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    request = json.loads(sys.stdin.readline())
    work = tempfile.mkdtemp(prefix="flink-")
    cluster = Recovering(sys.argv[1], work, request)
    try:
        cluster.start()
        cluster.start_job()
        answer({"folder": work})
        for line in sys.stdin:
            command = line.split()
            if command[0] == "kill":
                answer(cluster.kill(int(command[1])))
            elif command[0] == "rescale":
                answer(cluster.rescale(int(command[1])))
            elif command[0] == "progress":
                answer(cluster.progress())
            else:
                answer(cluster.checkpoint())
    except RuntimeError as error:
        sys.exit("Flink: " + str(error)[:2000])
    finally:
        cluster.stop()
        if os.environ.get("KEEP_LOGS"):
            print("Flink's files are kept in %s" % work, file=sys.stderr)
        else:
            shutil.rmtree(work, ignore_errors=True)


if __name__ == "__main__":
    main()
