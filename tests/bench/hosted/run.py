"""Runs the jobs in Workloads.java on Weir and on Flink with RocksDB, and compares rows per CPU second."""

import argparse
import json
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

HEAP = "-Xmx1g"
STATE_MEMORY = "640mb"
# Leaves a worker as much for RocksDB, after its heap, as a local run has.
WORKER_MEMORY = "1600mb"
MEASUREMENTS = 4
TIMEOUT_SECONDS = 900
FLINK_CONFIGURATION = f"""
rest.bind-address: 127.0.0.1
rest.address: 127.0.0.1
jobmanager.bind-host: 127.0.0.1
taskmanager.bind-host: 127.0.0.1
taskmanager.memory.managed.size: {STATE_MEMORY}
state.backend.type: rocksdb
execution.checkpointing.incremental: true
"""


@dataclass(frozen=True)
class Workload:
    job: str
    keys: int
    warm_up_rows: int
    rows: int


WORKLOADS = {
    "stateless": Workload("stateless", 100_000, 20_000_000, 30_000_000),
    "stateless-tuples": Workload("tuples", 100_000, 20_000_000, 30_000_000),
    "keyed-state": Workload("value", 100_000, 3_000_000, 10_000_000),
    "sliding-window": Workload("window", 10_000, 2_000_000, 10_000_000),
    "cache-misses": Workload("value", 20_000_000, 2_000_000, 10_000_000),
    "map-misses": Workload("map", 5_000_000, 1_000_000, 3_000_000),
    "window-misses": Workload("window", 20_000_000, 1_000_000, 1_000_000),
}


def run(command: list[object], environment: dict[str, str] | None = None) -> str:
    words = [str(word) for word in command]
    done = subprocess.run(
        words,
        env=os.environ | (environment or {}),
        capture_output=True,
        text=True,
        timeout=TIMEOUT_SECONDS,
        check=False,
    )
    if done.returncode != 0:
        sys.exit(f"{words[0]} failed:\n{done.stdout}\n{done.stderr}")
    return done.stdout


class Engines:
    """All engines run the job in one process, with the same Flink jars and the same JVM."""

    def __init__(self, weir: Path, line: str, scratch: Path) -> None:
        self.weir, self.line, self.scratch = weir, line, scratch
        self.measurements = scratch / "measurements"
        self.java_options = [HEAP, f"-Dmeasurements={self.measurements}"]
        run([weir, "flink", "install", line])
        libraries = map(json.loads, run([weir, "flink", "list", "--format", "json"]).splitlines())
        library = next(library for library in libraries if library["version"] == line)
        self.release = library["release"]
        self.class_path = f"{library['directory']}/lib/*"
        self.jar = scratch / "workloads.jar"
        source = Path(__file__).with_name("Workloads.java")
        run(["javac", "-proc:none", "-cp", self.class_path, "-d", scratch / "classes", source])
        run(["jar", "--create", "--file", self.jar, "--main-class", "Workloads", "-C", scratch / "classes", "."])
        # The runtime library lacks the one jar that a Flink cluster needs.
        rpc = f"-Dartifact=org.apache.flink:flink-rpc-akka-loader:{self.release}"
        run(["mvn", "--quiet", "--batch-mode", "dependency:copy", rpc, f"-DoutputDirectory={scratch}/rpc"])
        (scratch / "config.yaml").write_text(FLINK_CONFIGURATION)

    def on_weir(self, arguments: list[object]) -> str:
        environment = {"WEIR_JAVA__OPTIONS": " ".join(self.java_options), "WEIR_TASKMANAGER__MEMORY_BYTES": STATE_MEMORY}
        return run([self.weir, "job", "run", "--local", self.jar, "--flink", self.line, "--", *arguments], environment)

    def on_cluster(self, arguments: list[object]) -> str:
        with socket.create_server(("127.0.0.1", 0)) as probe:
            address = f"127.0.0.1:{probe.getsockname()[1]}"
        with ExitStack() as stack:
            data = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=self.scratch)))
            log = stack.enter_context((data / "log").open("w"))
            roles = {
                "jobmanager": [f'bind="{address}"'],
                "taskmanager": [f'jobmanagers=["{address}"]', "slots=1", f"memory_bytes={WORKER_MEMORY}"],
            }
            environment = os.environ | {"WEIR_JAVA__OPTIONS": " ".join(self.java_options)}
            for role, settings in roles.items():
                flags = [f"--conf={role}.{setting}" for setting in [*settings, f"data_dir={data / role}"]]
                flags.append(f'--conf=job_defaults={{"execution.checkpointing.dir" = "file://{data}/checkpoints"}}')
                process = subprocess.Popen([self.weir, "cluster", role, *flags], env=environment, stdout=log, stderr=log)
                stack.callback(stack.enter_context(process).kill)
            client = [self.weir, "job", "run", "--wait", "--jobmanager", address]
            return run([*client, self.jar, "--flink", self.line, "--", *arguments])

    def on_flink(self, arguments: list[object]) -> str:
        java = ["java", *self.java_options, f"-Djava.io.tmpdir={self.scratch}"]
        java += ["-cp", f"{self.class_path}:{self.scratch}/rpc/*"]
        opens = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "util")]
        client = ["org.apache.flink.client.cli.CliFrontend", "run", "--target", "local"]
        checkpoints = f"-Dexecution.checkpointing.dir=file://{self.scratch}/checkpoints"
        return run([*java, *opens, *client, checkpoints, self.jar, *arguments], {"FLINK_CONF_DIR": str(self.scratch)})

    def measure(self, engine: Callable[[list[object]], str], arguments: list[object]) -> dict[str, int]:
        self.measurements.write_text("")
        output = engine(arguments)
        lines = [line.split() for line in self.measurements.read_text().splitlines()]
        values = {name: int(value) for name, value in lines}
        if len(values) != MEASUREMENTS or len(lines) != MEASUREMENTS:
            sys.exit(f"The job did not run exactly once:\n{output}")
        return values


def compare(engines: Engines, name: str, scale: float) -> dict[str, object]:
    workload = WORKLOADS[name]
    rows = round(workload.rows * scale)
    arguments: list[object] = [workload.job, workload.keys, round(workload.warm_up_rows * scale), rows]
    runs = [engines.measure(engine, arguments) for engine in (engines.on_weir, engines.on_cluster, engines.on_flink)]
    if len({(values["output_rows"], values["checksum"]) for values in runs}) != 1:
        sys.exit(f"The outputs of {name} differ between a local run, a cluster and Flink: {runs}")
    rates = [rows * 1000 / (values["end_cpu_ms"] - values["start_cpu_ms"]) for values in runs]
    weir_rate, cluster_rate, flink_rate = rates
    ratio = weir_rate / flink_rate
    cells = " | ".join(f"{rate:,.0f}" for rate in rates)
    print(f"| {name} | {rows:,} | {cells} | {ratio:.1f} | {cluster_rate / flink_rate:.1f} |", flush=True)
    return {
        "workload": name,
        "rows": rows,
        "output_rows": runs[0]["output_rows"],
        "weir_rows_per_cpu_second": round(weir_rate),
        "cluster_rows_per_cpu_second": round(cluster_rate),
        "flink_rows_per_cpu_second": round(flink_rate),
        "ratio": round(ratio, 2),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--weir", type=Path, default=Path("bin/weir"), help="the binary")
    parser.add_argument("--flink", default="2.3", help="the Flink version")
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS))
    parser.add_argument("--scale", type=float, default=1, help="multiplies the numbers of rows")
    parser.add_argument("--output", type=Path, help="a file for the results as JSON")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        engines = Engines(options.weir.resolve(), options.flink, Path(scratch))
        print(f"| Workload | Rows | Local (rows/CPU s) | Cluster | Flink {engines.release} | Local ratio | Cluster ratio |")
        print("| --- | --: | --: | --: | --: | --: | --: |", flush=True)
        results = [compare(engines, name, options.scale) for name in options.workloads]
    if options.output:
        options.output.write_text(json.dumps({"flink": engines.release, "results": results}, indent=2) + "\n")


if __name__ == "__main__":
    main()
