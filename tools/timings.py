#!/usr/bin/env python3
"""Prints the duration of each phase of a run, and its slowest tests. Usage: tools/timings.py DIRECTORY

The directory has phases.tsv from tools/phase.sh, and the JUnit reports of the test runners.
"""

import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

SHOWN = 20


def tests(directory: Path) -> Iterator[tuple[str, str, float]]:
    """The group, name and seconds of each test."""
    for report in sorted(directory.glob("*.xml")):
        for case in ElementTree.parse(report).iter("testcase"):
            suite, name = case.get("classname", ""), case.get("name", "")
            group = "::".join(name.split("::")[:-1][:2]) if suite == "weir-tests::e2e" else suite
            yield group, f"{suite} {name}", float(case.get("time", "0"))


def show(title: str, rows: list[tuple[str, int]]) -> None:
    print(f"\n{title}")
    for name, seconds in rows:
        print(f"  {seconds // 60:3}:{seconds % 60:02}  {name}")


def main(directory: Path) -> None:
    groups: Counter[str] = Counter()
    slowest: Counter[str] = Counter()
    for group, name, seconds in tests(directory):
        groups[group] += round(seconds * 1000)
        slowest[name] += round(seconds * 1000)
    for title, millis in (("Slowest groups of tests (summed)", groups), ("Slowest tests", slowest)):
        if millis:
            show(title, [(name, total // 1000) for name, total in millis.most_common(SHOWN)])
    phases = [line.split("\t") for line in (directory / "phases.tsv").read_text().splitlines()]
    show("Phases", [(name if status == "0" else f"{name} (failed)", int(seconds)) for name, seconds, status in phases])


if __name__ == "__main__":
    main(Path(sys.argv[1]))
