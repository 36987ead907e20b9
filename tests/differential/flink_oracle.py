"""Runs cases on a local Flink cluster with Flink's default settings."""

import collections
import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

from case_file import statements, without_blanks

BENCH = Path(__file__).resolve().parents[1] / "bench" / "flink"
sys.path.insert(0, str(BENCH))
import flink  # noqa: E402

TIMEOUT_S = 120
BENCHMARK_TUNING = ("state.", "execution.checkpointing.", "pipeline.", "table.exec.", "table.optimizer.")


class FlinkError(Exception):
    """Flink rejected a statement or failed the job. The message is the innermost cause."""

    def __init__(self, trace):
        lines = str(trace).replace("\\n", "\n").replace("\\t", " ").splitlines()
        causes = [line for line in lines if "Caused by" in line] or [line for line in lines if "Exception" in line]
        super().__init__((causes[-1] if causes else str(trace)).strip()[:400])


class DefaultCluster(flink.Cluster):
    def settings(self):
        settings = {key: value for key, value in super().settings().items() if not key.startswith(BENCHMARK_TUNING)}
        settings["parallelism.default"] = 1
        settings["taskmanager.memory.process.size"] = "4g"
        # Generated classes of thousands of short jobs: the optimizing compiler costs more than it saves.
        settings["env.java.opts.all"] += " -XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=256m -XX:+UseSerialGC"
        settings["taskmanager.memory.jvm-metaspace.size"] = "1g"
        settings["sql-gateway.worker.threads.min"] = 1
        return settings


@contextlib.contextmanager
def oracle():
    """Starts Flink, or uses the cluster in WEIR_FLINK_PORTS (REST_PORT,GATEWAY_PORT on this machine)."""
    if ports := os.environ.get("WEIR_FLINK_PORTS"):
        yield Oracle(*map(int, ports.split(",")))
        return
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    home = subprocess.run([BENCH / "setup.sh"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    with tempfile.TemporaryDirectory(prefix="weir-flink-", ignore_cleanup_errors=True) as work:
        cluster = DefaultCluster(home, work)
        try:
            cluster.start()
            yield Oracle(cluster.rest_port, cluster.gateway_port)
        finally:
            cluster.stop()


class Oracle:
    def __init__(self, rest_port, gateway_port):
        self.rest = f"http://127.0.0.1:{rest_port}"
        self.gateway = f"http://127.0.0.1:{gateway_port}/v1"

    def ask(self, case):
        """The final rows of the case. Raises FlinkError."""
        if not re.match(r"\s*(SELECT|WITH|VALUES|TABLE|\()", case.sql, flags=re.I):
            with self.session(case) as (session, _):
                results = [self.execute(session, statement)["results"] for statement in statements(case.sql)][-1]
            names = [column["name"] for column in results["columns"]]
            rows = (json.dumps(dict(zip(names, row["fields"], strict=True)), ensure_ascii=False) for row in results["data"])
            return collections.Counter(map(without_blanks, rows))
        (answer,) = self.ask_all(case, [case.sql])
        if isinstance(answer, FlinkError):
            raise answer
        return answer

    def ask_all(self, case, queries):
        """Final rows or a FlinkError for each query over the tables of the case. The queries share a job."""
        answers, inserts = {}, {}
        with self.session(case) as (session, directory):
            for number, query in enumerate(queries):
                try:
                    inserts[number] = self.prepare(session, number, query, f"{directory}/result {number}")
                except FlinkError as error:
                    answers[number] = error
            try:
                if inserts:
                    self.run(session, list(inserts.values()))
                answers.update({number: final_rows(Path(directory, f"result {number}")) for number in inserts})
            except FlinkError as error:
                numbers = list(inserts)
                if len(numbers) == 1:
                    answers[numbers[0]] = error
                else:
                    for half in (numbers[: len(numbers) // 2], numbers[len(numbers) // 2 :]):
                        answers.update(zip(half, self.ask_all(case, [queries[n] for n in half]), strict=True))
        return [answers[number] for number in range(len(queries))]

    @contextlib.contextmanager
    def session(self, case):
        session = f"{self.gateway}/sessions/" + flink.http(self.gateway + "/sessions", {"properties": {}})["sessionHandle"]
        try:
            with tempfile.TemporaryDirectory(prefix="weir-flink-case-") as directory:
                for statement in case.lay_out(directory):
                    self.execute(session, statement)
                yield session, directory
        finally:
            urllib.request.urlopen(urllib.request.Request(session, method="DELETE"), timeout=TIMEOUT_S).close()

    def prepare(self, session, number, query, path):
        """Creates a changelog file table for the query and returns the INSERT that fills it."""
        view, table = f"`query {number}`", f"`rows {number}`"
        self.execute(session, f"CREATE TEMPORARY VIEW {view} AS {query}")
        columns = []
        for row in self.execute(session, f"DESCRIBE {view}")["results"]["data"]:
            name, kind = row["fields"][0].replace("`", "``"), re.sub(r" \*(ROW|PROC)TIME\*", "", row["fields"][1])
            columns.append(f"`{name}` {kind}")
        options = f"'connector' = 'filesystem', 'path' = '{path}', 'format' = 'debezium-json'"
        self.execute(session, f"CREATE TABLE {table} ({', '.join(columns)}) WITH ({options})")
        return f"INSERT INTO {table} SELECT * FROM {view}"

    def execute(self, session, statement):
        try:
            operation = f"{session}/operations/" + flink.http(session + "/statements", {"statement": statement})["operationHandle"]
            poll(lambda: flink.http(operation + "/status")["status"] in ("FINISHED", "ERROR"), statement)
            return flink.http(operation + "/result/0?rowFormat=JSON")
        except RuntimeError as error:
            raise FlinkError(error) from error

    def run(self, session, inserts):
        statement = inserts[0] if len(inserts) == 1 else "EXECUTE STATEMENT SET BEGIN " + "; ".join(inserts) + "; END"
        job = f"{self.rest}/jobs/{self.execute(session, statement)['jobID']}"
        poll(lambda: flink.http(job + "/status")["status"] in ("FINISHED", "FAILED", "CANCELED"), statement)
        if flink.http(job + "/status")["status"] != "FINISHED":
            entries = flink.http(job + "/exceptions")["exceptionHistory"]["entries"]
            raise FlinkError(entries[0]["stacktrace"] if entries else "the job was cancelled")


def poll(condition, statement):
    deadline, pause = time.monotonic() + TIMEOUT_S, 0.005
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"Flink did not finish within {TIMEOUT_S} s: {statement}")
        time.sleep(pause)
        pause = min(pause * 1.5, 0.2)


def final_rows(directory):
    rows = collections.Counter()
    for path in directory.glob("[!._]*"):
        for line in path.read_text().split("\n")[:-1]:
            # Rows stay text so that numbers keep Flink's formatting.
            if inserted := re.fullmatch(r'\{"before":null,"after":(.*),"op":"c"\}', line):
                rows[inserted[1]] += 1
            else:
                rows[re.fullmatch(r'\{"before":(.*),"after":null,"op":"d"\}', line)[1]] -= 1
    return collections.Counter({row: count for row, count in rows.items() if count})
