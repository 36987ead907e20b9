"""Runs the jobs in Workloads.java on Weir and on Flink with RocksDB, and compares rows per CPU second."""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

HEAP = "-Xmx1g"
STATE_MEMORY = "640mb"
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
    "keyed-state": Workload("value", 100_000, 3_000_000, 10_000_000),
    "sliding-window": Workload("window", 10_000, 2_000_000, 10_000_000),
    "cache-misses": Workload("value", 20_000_000, 2_000_000, 10_000_000),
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
    """Both engines run in one process each, with the same Flink jars and the same JVM."""

    def __init__(self, weir: Path, line: str, scratch: Path) -> None:
        self.weir, self.line, self.scratch = weir, line, scratch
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
        environment = {"WEIR_JAVA__OPTIONS": HEAP, "WEIR_TASKMANAGER__MEMORY_BYTES": STATE_MEMORY}
        return run([self.weir, "run", "--local", self.jar, "--flink", self.line, "--", *arguments], environment)

    def on_flink(self, arguments: list[object]) -> str:
        java = ["java", HEAP, f"-Djava.io.tmpdir={self.scratch}", "-cp", f"{self.class_path}:{self.scratch}/rpc/*"]
        opens = [f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "util")]
        client = ["org.apache.flink.client.cli.CliFrontend", "run", "--target", "local"]
        checkpoints = f"-Dexecution.checkpointing.dir=file://{self.scratch}/checkpoints"
        return run([*java, *opens, *client, checkpoints, self.jar, *arguments], {"FLINK_CONF_DIR": str(self.scratch)})


def measurements(output: str) -> dict[str, int]:
    lines = [line.split() for line in output.splitlines() if line.startswith("measured ")]
    values = {name: int(value) for _, name, value in lines}
    if len(values) != 4 or len(lines) != 4:
        sys.exit(f"The job did not run exactly once:\n{output}")
    return values


def compare(engines: Engines, name: str, scale: float) -> dict[str, object]:
    workload = WORKLOADS[name]
    rows = round(workload.rows * scale)
    arguments: list[object] = [workload.job, workload.keys, round(workload.warm_up_rows * scale), rows]
    weir, flink = measurements(engines.on_weir(arguments)), measurements(engines.on_flink(arguments))
    if any(weir[key] != flink[key] for key in ("output_rows", "checksum")):
        sys.exit(f"The outputs of {name} differ: Weir has {weir}, Flink has {flink}")
    weir_rate, flink_rate = (rows * 1000 / (it["end_cpu_ms"] - it["start_cpu_ms"]) for it in (weir, flink))
    ratio = weir_rate / flink_rate
    print(f"| {name} | {rows:,} | {weir_rate:,.0f} | {flink_rate:,.0f} | {ratio:.1f} |", flush=True)
    return {
        "workload": name,
        "rows": rows,
        "output_rows": weir["output_rows"],
        "weir_rows_per_cpu_second": round(weir_rate),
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
        print(f"| Workload | Rows | Weir (rows/CPU s) | Flink {engines.release} (rows/CPU s) | Ratio |")
        print("| --- | --: | --: | --: | --: |", flush=True)
        results = [compare(engines, name, options.scale) for name in options.workloads]
    if options.output:
        options.output.write_text(json.dumps({"flink": engines.release, "results": results}, indent=2) + "\n")


if __name__ == "__main__":
    main()
