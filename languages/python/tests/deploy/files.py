"""Writes the notebooks, wheels and data that the deployment tests use."""

import json
import os
import zipfile
from pathlib import Path


def write_notebook(path: Path, *sources: str) -> Path:
    cells = [{"cell_type": "code", "metadata": {}, "execution_count": None, "outputs": [], "source": source.splitlines(keepends=True)} for source in sources]
    path.write_text(json.dumps({"nbformat": 4, "nbformat_minor": 4, "metadata": {}, "cells": cells}, indent=1))
    return path


def write_wheel(directory: Path, name: str, source: str) -> Path:
    directory.mkdir(parents=True, exist_ok=True)
    path = directory / f"{name}-1.0-py3-none-any.whl"
    with zipfile.ZipFile(path, "w") as wheel:
        wheel.writestr(f"{name}.py", source)
        wheel.writestr(f"{name}-1.0.dist-info/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n")
        wheel.writestr(f"{name}-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr(f"{name}-1.0.dist-info/RECORD", "")
    return path


def feed(directory: Path, ids: range) -> None:
    """Adds an input file atomically."""
    directory.mkdir(exist_ok=True)
    hidden = directory / ".next"
    hidden.write_text("".join(f"{number}\n" for number in ids))
    hidden.rename(directory / f"{ids.start}.csv")


def committed(directory: Path) -> list[dict]:
    """The rows that a JSON file sink has committed, ordered by `id`."""
    paths = [Path(parent, name) for parent, _, names in os.walk(directory) for name in names if name.startswith("part-")]
    return sorted((json.loads(line) for path in paths for line in path.read_text().splitlines()), key=lambda row: row["id"])


def tables(directory: Path, columns: str, *, watch: bool = False) -> str:
    """The source `numbers`, which reads `directory`/in, and the sink `results`, which writes `directory`/out."""
    monitor = ", 'source.monitor-interval' = '100 ms'" if watch else ""
    return f"""CREATE TABLE numbers (id BIGINT, arrived AS PROCTIME()) WITH ('connector' = 'filesystem', 'path' = '{directory}/in', 'format' = 'csv'{monitor});
CREATE TABLE results (id BIGINT, {columns}) WITH ('connector' = 'filesystem', 'path' = '{directory}/out', 'format' = 'json');
"""
