"""Tests and previews of SQL applications. Neither needs a service."""

from __future__ import annotations

import json
import os
import sys
import warnings
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from ._target import Setting, StrPath, duration_text, flags, known_fields, run_binary
from .errors import Error, WeirWarning


@dataclass(frozen=True)
class CaseResult:
    """The outcome of a test case. `message` has the row diff or the error."""

    file: str
    name: str
    status: Literal["passed", "failed", "error"]
    message: str
    duration_ms: int


def run_tests(
    *files: StrPath,
    case: str | None = None,
    properties: Mapping[str, Setting] | None = None,
    junit: StrPath | None = None,
    record: bool = False,
    check: bool = True,
) -> list[CaseResult]:
    """Runs test files as `weir test` does. Unless `check` is False, raises AssertionError if a case does not pass."""
    objects, error = _run(["test"], files, case=case, property=properties, junit=junit, record=record)
    results = [CaseResult(**known_fields(CaseResult, values)) for values in objects]
    failures = [f"{result.name}: {result.message}" for result in results if result.status != "passed"]
    if error is not None and not failures:
        raise error
    if check and failures:
        raise AssertionError("\n\n".join(failures))
    return results


def preview(
    file: StrPath,
    *,
    rows: int | None = None,
    duration: float | None = None,
    properties: Mapping[str, Setting] | None = None,
    settings: Mapping[str, Setting] | None = None,
) -> dict[str, list[dict[str, Any]]]:
    """The first rows of each sink as JSON values, after reading the sources for at most `duration` seconds. Writes nothing."""
    tables, error = _run(["app", "preview"], [file], rows=rows, duration=duration_text(duration), property=properties, set=settings)
    if error is not None:
        raise error
    return {table["table"]: table["rows"] for table in tables}


def _run(command: Sequence[str], files: Sequence[StrPath], **options: object) -> tuple[list[dict[str, Any]], Error | None]:
    environment = {"WEIR_PYTHON__EXECUTABLE": sys.executable, **os.environ}
    stdout, stderr, error = run_binary(command, flags(format="json", **options), files, env=environment)
    for notice in stderr.splitlines():
        if notice.startswith("warning: "):
            warnings.warn(notice.removeprefix("warning: "), WeirWarning, stacklevel=3)
    return [json.loads(text) for text in stdout.splitlines()], error
