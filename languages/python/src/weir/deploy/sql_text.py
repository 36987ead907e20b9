"""Splits a cell's SQL into statements and tells definitions from exploration. The planner does the parsing."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import accumulate

from . import DeployError

_TOKEN = re.compile(
    r"""(?P<space>\s+|(?:--|//)[^\n]*|/\*.*?\*/)|(?P<text>'[^']*'|"[^"]*")|(?P<word>`[^`]*`|[\w$]+)|(?P<open>['"`]|/\*)|(?P<symbol>.)""",
    re.DOTALL,
)
_QUERIES = ("SELECT", "WITH", "VALUES", "TABLE", "(")
_INSPECTIONS = ("SHOW", "DESCRIBE", "DESC", "EXPLAIN", "HELP")


@dataclass(frozen=True)
class SqlStatement:
    cell: int
    line: int
    # Indented to its column, without the semicolon.
    text: str
    # In upper case, without comments and backticks. A string is an empty token.
    tokens: tuple[str, ...]

    @property
    def writes(self) -> bool:
        """It adds to the application's job."""
        start = self.tokens[:5]
        if start[0] in ("CREATE", "REPLACE") and "TABLE" in start and "VIEW" not in start:
            depths = accumulate((token == "(") - (token == ")") for token in self.tokens)
            return ("AS", 0) in zip(self.tokens, depths, strict=True)
        return start[0] == "INSERT" or (start[0] in ("EXECUTE", "BEGIN") and "INSERT" in self.tokens)

    @property
    def reason_to_skip(self) -> str | None:
        if self.tokens[0] in _QUERIES:
            return "a query without a sink"
        if self.tokens[0] in _INSPECTIONS or self.tokens == ("SET",):
            return "only shows information"
        return "controls a job of the session" if self.tokens[0] == "STOP" else None

    @property
    def calls(self) -> set[str]:
        """The names that are followed by a parenthesis."""
        return {name for name, following in zip(self.tokens, self.tokens[1:], strict=False) if following == "("}


def split(text: str, cell: int, first_line: int) -> Iterator[SqlStatement]:
    """A statement set is one statement."""
    tokens: list[str] = []
    start = end = 0

    def statement() -> SqlStatement:
        indent = " " * (start - text.rfind("\n", 0, start) - 1)
        return SqlStatement(cell, first_line + text.count("\n", 0, start), indent + text[start:end], tuple(tokens))

    for token in _TOKEN.finditer(text):
        if token.lastgroup == "open":
            line = first_line + text.count("\n", 0, token.start())
            raise DeployError(f"cell {cell}, line {line}: {token[0]} is not closed; fix it, or tag the cell 'weir-skip'")
        if token[0] == ";" and not _is_open_set(tokens):
            if tokens:
                yield statement()
            tokens = []
        elif tokens and token[0].startswith("/*+"):
            end = token.end()
        elif token.lastgroup != "space":
            start, end = start if tokens else token.start(), token.end()
            tokens.append("" if token.lastgroup == "text" else token[0].strip("`").upper())
    if tokens:
        yield statement()


def quoted_string(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def set_statement(key: str, value: str) -> str:
    return f"SET {quoted_string(key)} = {quoted_string(value)}"


def _is_open_set(tokens: list[str]) -> bool:
    start = tokens[:8]
    is_set = any(pair == ("STATEMENT", "SET") for pair in zip(start, start[1:], strict=False))
    return is_set and tokens[-2:] != [";", "END"]
