"""A Flink cluster on free loopback ports, with a SQL gateway, in the installation that setup.sh prints. Standard library only."""

import glob
import json
import os
import shutil
import signal
import socket
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Mapping, Sequence
from typing import Any


def free_port() -> int:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return int(s.getsockname()[1])


def http(url: str, body: object = None, method: str | None = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        raise RuntimeError(error.read().decode()) from error


def answer(value: object) -> None:
    """Writes one response for the Rust driver."""
    print(json.dumps(value), flush=True)


def failure(job: str) -> str:
    """Why the job with this URL is no longer running."""
    entries = http(job + "/exceptions")["exceptionHistory"]["entries"]
    return str(entries[0]["stacktrace"] if entries else "the job is " + http(job + "/status")["status"])


def wait_for(what: str, condition: Callable[[], object], timeout: int = 90) -> None:
    end = time.time() + timeout
    while time.time() < end:
        try:
            if condition():
                return
        except (OSError, RuntimeError):
            pass
        time.sleep(0.1)
    raise RuntimeError("%s takes more than %d s" % (what, timeout))


def cpu_seconds(pid: int) -> float:
    """User and system time of a process with all its threads."""
    fields = open("/proc/%d/stat" % pid).read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def peak_rss_mb(pid: int) -> float:
    for line in open("/proc/%d/status" % pid):
        if line.startswith("VmHWM:"):
            return int(line.split()[1]) / 1024
    raise RuntimeError("no VmHWM")


class Cluster:
    """Settings beside Flink's defaults: those of the comparison (RocksDB, incremental checkpoints), what Flink's page on tuning and the
    configuration of the Nexmark benchmark advise (object reuse, mini-batches, split DISTINCT), and places and ports."""

    def __init__(self, folder: str, work: str) -> None:
        self.home, self.work = folder + "/home", work
        self.rest_port, self.gateway_port = free_port(), free_port()
        self.rest = "http://127.0.0.1:%d" % self.rest_port
        self.gateway = "http://127.0.0.1:%d/v1" % self.gateway_port
        self.environment = dict(os.environ, FLINK_HOME=self.home, FLINK_CONF_DIR=work + "/conf", FLINK_PID_DIR=work, FLINK_LOG_DIR=work + "/log")
        self.environment["JAVA_HOME"] = folder + "/jdk"

    def configure(self) -> None:
        os.makedirs(self.work + "/log")
        os.makedirs(self.work + "/tmp")
        shutil.copytree(self.home + "/conf.stock", self.work + "/conf")
        settings = self.settings()
        with open(self.work + "/conf/config.yaml", "w") as file:
            file.writelines("%s: %s\n" % item for item in settings.items())

    def settings(self) -> dict[str, object]:
        stock = open(self.work + "/conf/config.yaml").read()
        # The stock file's options for Java 17 are needed; all else is written flat.
        java = next(line.split("all:", 1)[1].strip() for line in stock.splitlines() if line.strip().startswith("all:"))
        return {
            "env.java.opts.all": "%s -Djava.io.tmpdir=%s/tmp" % (java, self.work),
            "jobmanager.rpc.address": "localhost",
            "jobmanager.rpc.port": free_port(),
            "jobmanager.bind-host": "localhost",
            "jobmanager.memory.process.size": "1600m",
            "taskmanager.bind-host": "localhost",
            "taskmanager.host": "localhost",
            "taskmanager.memory.process.size": "6g",
            "taskmanager.numberOfTaskSlots": 2,
            "parallelism.default": 2,
            "rest.address": "localhost",
            "rest.bind-address": "localhost",
            "rest.port": self.rest_port,
            "sql-gateway.endpoint.rest.address": "localhost",
            "sql-gateway.endpoint.rest.bind-address": "localhost",
            "sql-gateway.endpoint.rest.port": self.gateway_port,
            "io.tmp.dirs": self.work + "/tmp",
            "state.backend.type": "rocksdb",
            "execution.checkpointing.incremental": "true",
            "execution.checkpointing.dir": "file://" + self.work + "/checkpoints",
            "execution.checkpointing.interval": "10 s",
            "pipeline.object-reuse": "true",
            "table.exec.mini-batch.enabled": "true",
            "table.exec.mini-batch.allow-latency": "2 s",
            "table.exec.mini-batch.size": 50000,
            "table.optimizer.distinct-agg.split.enabled": "true",
            "restart-strategy.type": "none",
            "table.local-time-zone": "UTC",
        }

    def start_coordinators(self) -> None:
        """Starts the job manager and the SQL gateway."""
        self.configure()
        self.script("jobmanager.sh", "start")
        self.script("sql-gateway.sh", "start")
        wait_for("the job manager's start", lambda: http(self.rest + "/overview"))
        wait_for("the SQL gateway's start", lambda: http(self.gateway + "/info"))

    def start(self) -> None:
        self.start_coordinators()
        self.script("taskmanager.sh", "start")
        wait_for("the task manager's start", lambda: http(self.rest + "/overview")["slots-available"] == 2)

    def spawn_task_manager(self, directory: str, options: Mapping[str, object], prefix: Sequence[str] = ()) -> subprocess.Popen[bytes]:
        """Starts a task manager as a child process, which the caller must stop. Its output goes to DIRECTORY/log/out."""
        os.makedirs(directory + "/log", exist_ok=True)
        # Each task manager needs its own PID file.
        environment = dict(self.environment, FLINK_PID_DIR=directory, FLINK_LOG_DIR=directory + "/log")
        command = [*prefix, self.home + "/bin/taskmanager.sh", "start-foreground", *("-D%s=%s" % item for item in options.items())]
        with open(directory + "/log/out", "a") as out:
            return subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=out, stderr=out)

    def script(self, name: str, action: str) -> None:
        done = subprocess.run([self.home + "/bin/" + name, action], env=self.environment, capture_output=True, text=True)
        if done.returncode:
            raise RuntimeError("%s %s: %s" % (name, action, done.stdout + done.stderr))

    def pid(self, role: str) -> int | None:
        files = glob.glob("%s/*-%s.pid" % (self.work, role))
        return int(open(files[0]).read().split()[-1]) if files else None

    def stop(self) -> None:
        for role in ("taskexecutor", "sql-gateway", "standalonesession"):
            pid = self.pid(role)
            if pid:
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass

    def submit(self, statements: Sequence[str], settings: Mapping[str, str]) -> str:
        """Runs the statements in a new session, and returns the URL of the job that the last one starts."""
        session = self.gateway + "/sessions/" + http(self.gateway + "/sessions", {"properties": settings})["sessionHandle"]
        for statement in statements:
            operation = session + "/operations/" + http(session + "/statements", {"statement": statement})["operationHandle"]
            while http(operation + "/status")["status"] not in ("FINISHED", "ERROR", "CANCELED", "CLOSED"):
                time.sleep(0.02)
            result = http(operation + "/result/0?rowFormat=JSON")
        http(session, method="DELETE")
        return "%s/jobs/%s" % (self.rest, result["jobID"])
