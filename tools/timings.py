#!/usr/bin/env python3
"""Prints the duration of each phase of a run, and its most expensive tests. Usage: tools/timings.py DIRECTORY

The directory has phases.tsv from tools/phase.sh, cpu.tsv from tests/examples/cpu-time.rs, and the JUnit reports of the test runners.
"""

import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

SHOWN = 20


class Timing(NamedTuple):
    suite: str
    name: str
    millis: int

    @property
    def group(self) -> str:
        return "::".join(self.name.split("::")[:-1][:2]) if self.suite == "weir-tests::e2e" else self.suite


def elapsed_times(directory: Path) -> Iterator[Timing]:
    for report in sorted(directory.glob("*.xml")):
        for case in ElementTree.parse(report).iter("testcase"):
            yield Timing(case.get("classname", ""), case.get("name", ""), round(float(case.get("time", "0")) * 1000))


def cpu_times(directory: Path) -> Iterator[Timing]:
    for path in directory.glob("cpu.tsv"):
        for line in path.read_text().splitlines():
            suite, name, millis = line.split("\t")
            yield Timing(suite, name, int(millis))


def show(title: str, rows: list[tuple[str, int]]) -> None:
    print(f"\n{title}")
    for name, seconds in rows:
        print(f"  {seconds // 60:3}:{seconds % 60:02}  {name}")


def show_largest(measure: str, timings: Iterator[Timing]) -> None:
    groups: Counter[str] = Counter()
    tests: Counter[str] = Counter()
    for timing in timings:
        groups[timing.group] += timing.millis
        tests[f"{timing.suite} {timing.name}"] += timing.millis
    for title, millis in ((f"{measure} of groups of tests", groups), (f"{measure} of tests", tests)):
        if millis:
            rows = [*millis.most_common(SHOWN), ("all", millis.total())]
            show(title, [(name, total // 1000) for name, total in rows])


def main(directory: Path) -> None:
    show_largest("CPU time", cpu_times(directory))
    show_largest("Elapsed time", elapsed_times(directory))
    phases = [line.split("\t") for line in (directory / "phases.tsv").read_text().splitlines()]
    show("Phases", [(name if status == "0" else f"{name} (failed)", int(seconds)) for name, seconds, status in phases])


if __name__ == "__main__":
    main(Path(sys.argv[1]))
