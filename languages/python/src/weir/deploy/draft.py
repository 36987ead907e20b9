"""The SQL statements of a notebook that become an application, and the list of what is left out."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from . import DeployError
from .runtime import MODULE
from .sql_text import SqlStatement

SQL_START = re.compile(r"\s*(CREATE|INSERT|SET|RESET|USE|DROP|ALTER|EXECUTE|BEGIN)\s", re.IGNORECASE)
_SHOWN_CHARACTERS = 60


@dataclass
class Draft:
    sql: list[SqlStatement] = field(default_factory=list)
    skipped: list[dict[str, Any]] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)

    def skip(self, cell: int, line: int | None, text: str, reason: str) -> None:
        start = " ".join(text.split())
        shown = start if len(start) <= _SHOWN_CHARACTERS else f"{start[:_SHOWN_CHARACTERS]}..."
        self.skipped.append({"cell": cell, "line": line, "text": shown, "reason": reason})

    def add(self, statement: SqlStatement) -> bool:
        """Returns False if the statement is skipped."""
        if reason := statement.reason_to_skip:
            self.skip(statement.cell, statement.line, statement.text, reason)
        else:
            self.sql.append(statement)
        return not reason

    def drop_after_last_insert(self) -> None:
        while self.sql and not (statement := self.sql[-1]).writes:
            # A misspelled INSERT must reach the planner, which explains it.
            if not SQL_START.match(f"{statement.tokens[0]} "):
                return
            self.skip(statement.cell, statement.line, statement.text, "after the last INSERT")
            self.sql.pop()
        if not self.sql:
            raise DeployError("the notebook has no INSERT statement, so there is nothing to deploy; add a %%sql cell with INSERT INTO")

    def answer(self, statements: Sequence[SqlStatement], module: str | None, files: Sequence[str]) -> dict[str, Any]:
        """For the binary: the script, the cell and line of each of its lines, the functions' code, what was skipped, and warnings."""
        return {
            "script": "".join(f"{it.text};\n" for it in statements),
            "origins": [(it.cell, it.line + offset) for it in statements for offset in range(it.text.count("\n") + 1)],
            "functions": None if module is None else {"source": module, "files": files},
            "skipped": sorted((item for item in self.skipped if item["cell"]), key=lambda item: (item["cell"], item["line"] or 0)),
            "warnings": self.warnings,
        }


def create_function(name: str, variable: str, cell: int, line: int) -> SqlStatement:
    """For a variable of the notebook's module."""
    name = name.replace("`", "``")
    return SqlStatement(cell, line, f"CREATE TEMPORARY SYSTEM FUNCTION `{name}` AS '{MODULE}.{variable}' LANGUAGE PYTHON", ("CREATE",))
