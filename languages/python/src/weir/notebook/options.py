"""The options on the first line of a `%%sql` cell."""

from __future__ import annotations

import argparse
import keyword
import math
import shlex
from dataclasses import dataclass
from typing import NoReturn

from ..errors import Error

_MAX_ROWS_LIMIT = 100_000


class UsageError(Error):
    """The options of a cell are invalid, or do not fit its statements."""


@dataclass(frozen=True)
class Options:
    chart: str | None = None
    x: str | None = None
    y: str | None = None
    series: str | None = None
    max_rows: int = 1000
    limit: int | None = None
    timeout: float | None = None
    into: str | None = None


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise UsageError(f"{message}\n{self.format_usage()}The SQL starts on the line after %%sql.")


def parse(line: str) -> Options:
    parser = _Parser(prog="%%%%sql", add_help=False, allow_abbrev=False, argument_default=argparse.SUPPRESS)
    parser.add_argument("--chart", choices=["line", "bar"])
    parser.add_argument("--x", metavar="COLUMN")
    parser.add_argument("--y", metavar="COLUMN,...")
    parser.add_argument("--series", metavar="COLUMN")
    parser.add_argument("--max-rows", metavar="N", type=int)
    parser.add_argument("--limit", metavar="N", type=int)
    parser.add_argument("--timeout", metavar="SECONDS", type=float)
    parser.add_argument("--into", metavar="VARIABLE")
    try:
        words = shlex.split(line)
    except ValueError:
        parser.error("a quotation mark in the options is not closed")
    options = Options(**vars(parser.parse_args(words)))
    _validate(options)
    return options


def _validate(options: Options) -> None:
    if not 1 <= options.max_rows <= _MAX_ROWS_LIMIT:
        raise UsageError(f"--max-rows must be between 1 and {_MAX_ROWS_LIMIT}")
    if options.limit is not None and options.limit < 0:
        raise UsageError("--limit must not be negative")
    if options.timeout is not None and not 0 < options.timeout < math.inf:
        raise UsageError("--timeout must be a positive number of seconds")
    if options.into is not None and (not options.into.isidentifier() or keyword.iskeyword(options.into)):
        raise UsageError(f"--into needs the name of a Python variable, not {options.into!r}")
    if options.chart is None and (options.x or options.y or options.series):
        raise UsageError("--x, --y and --series need --chart line or --chart bar")
    if options.chart and options.into:
        raise UsageError("--into shows no result, so it cannot be combined with --chart")
