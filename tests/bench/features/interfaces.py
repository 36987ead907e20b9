"""The cost of delivering a result through each interface."""

import functools
import json
import subprocess
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from engines import Failure, Flink, Usage, Weir, measure
from flink import cpu_seconds, free_port, http, wait_for

ROOT = Path(__file__).parents[3]
PYTHON_CLIENT = """
import sys, weir
with weir.connect() as session:
    session.sql(sys.argv[1])
    print(session.sql(sys.argv[2]).to_arrow().num_rows)
"""
# Runs the table's definition and the query, and returns the cost and the number of rows.
Interface = Callable[[str, str], tuple[Usage, int]]


def page_through_gateway(base: str, definition: str, query: str) -> int:
    session = f"{base}/v3/sessions/" + http(f"{base}/v3/sessions", {"properties": {"parallelism.default": "1"}})["sessionHandle"]
    for statement in (definition, query):
        operation = http(f"{session}/statements", {"statement": statement})["operationHandle"]
        url, rows = f"{session}/operations/{operation}/result/0", 0
        while (page := http(url))["resultType"] != "EOS":
            rows += len(page.get("results", {}).get("data", []))
            url = base + page["nextResultUri"]
    http(session, method="DELETE")
    return rows


def page_like_dashboard(base: str, definition: str, query: str) -> int:
    def call(method: str, **request: object) -> Any:
        return http(f"{base}/api/weir.v1.SqlService/{method}", request)

    session = call("OpenSession")["sessionId"]
    for statement in (definition, query):
        operation = call("ExecuteStatement", sessionId=session, statement=statement)["operationId"]
        page, rows = {"nextToken": 0}, 0
        while not page.get("end"):
            answer = call("FetchResults", sessionId=session, operationId=operation, token=page.get("nextToken", 0), waitMs=1000, maxRows=5000)
            page, rows = answer, rows + len(answer.get("rows", []))
    call("CloseSession", sessionId=session)
    return rows


def served(processes: Callable[[], Sequence[int]], fetch: Callable[[], int]) -> tuple[Usage, int]:
    before = {pid: cpu_seconds(pid) for pid in processes()}
    try:
        rows = fetch()
    except RuntimeError as error:
        raise Failure(str(error)[:600]) from error
    return Usage(sum(cpu_seconds(pid) - before.get(pid, 0) for pid in processes())), rows


class Interfaces(ExitStack):
    def __init__(self, weir: Weir, flink: Flink | None) -> None:
        super().__init__()
        self.weir, self.flink = weir, flink

    def all(self) -> dict[str, tuple[Interface, Interface | None]]:
        """Each interface of Weir, and Flink's counterpart."""
        return {
            **{f"interfaces/cli-{format}": (functools.partial(self.cli, format), None) for format in ("text", "csv", "json")},
            "interfaces/python": (self.python, None),
            "interfaces/gateway": (functools.partial(self.service, page_through_gateway), self.flink_gateway if self.flink else None),
            "interfaces/dashboard": (functools.partial(self.service, page_like_dashboard), None),
        }

    def cli(self, format: str, definition: str, query: str) -> tuple[Usage, int]:
        usage = measure(self.weir.command([definition, query], format), self.weir.directory)
        return usage, usage.output.count("https://")

    def python(self, definition: str, query: str) -> tuple[Usage, int]:
        environment = subprocess.check_output([ROOT / "tools/python-env.sh"], text=True).strip()
        command = [f"{environment}/bin/python", "-c", PYTHON_CLIENT, definition, query]
        usage = measure(command, self.weir.directory, WEIR_BIN=self.weir.binary, PYTHONPATH=str(ROOT / "languages/python/src"))
        return usage, json.loads(usage.output)

    @functools.cached_property
    def server(self) -> tuple[int, str]:
        address = f"127.0.0.1:{free_port()}"
        command = [self.weir.binary, "serve", "--http", address, "--grpc", f"127.0.0.1:{free_port()}"]
        process = subprocess.Popen(command, cwd=self.weir.directory, env={}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.callback(process.wait)
        self.callback(process.terminate)
        wait_for("the start of `weir serve`", lambda: http(f"http://{address}/v3/sessions", {}))
        return process.pid, f"http://{address}"

    def service(self, fetch: Callable[[str, str, str], int], definition: str, query: str) -> tuple[Usage, int]:
        pid, base = self.server

        def processes() -> list[int]:
            return [pid, *(int(child) for file in Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split())]

        return served(processes, lambda: fetch(base, definition, query))

    def flink_gateway(self, definition: str, query: str) -> tuple[Usage, int]:
        assert self.flink
        cluster = self.flink.cluster
        processes = [self.flink.task_manager.pid, cluster.pid("standalonesession") or 0, cluster.pid("sql-gateway") or 0]
        return served(lambda: processes, lambda: page_through_gateway(cluster.gateway.removesuffix("/v1"), definition, query))
