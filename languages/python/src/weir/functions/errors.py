"""Errors of Python functions."""

import traceback
from pathlib import Path

from ..errors import Error

_OWN_FILES = (str(Path(__file__).parent), str(Path(__file__).parent.with_name("worker")), "<frozen importlib")
_MAX_SUMMARY = 1000
_MAX_TRACEBACK = 8000


class FunctionError(Error):
    """A function is defined incorrectly, cannot be loaded, or has returned an invalid result."""


def explain(error: BaseException) -> str:
    """The exception in one line, followed by its traceback without Weir's own frames."""
    report = traceback.TracebackException.from_exception(error)
    report.stack[:] = [frame for frame in report.stack if not frame.filename.startswith(_OWN_FILES)]
    # A SyntaxError starts with indented lines that show its position.
    unindented = (line for line in report.format_exception_only() if not line.startswith(" "))
    summary = next(unindented, type(error).__name__).partition("\n")[0][:_MAX_SUMMARY]
    details = "".join(report.format()).rstrip()
    if len(details) > _MAX_TRACEBACK:
        details = f"{details[: _MAX_TRACEBACK // 2]}\n[...]\n{details[-_MAX_TRACEBACK // 2 :]}"
    return summary if details == summary else f"{summary}\n{details}"
