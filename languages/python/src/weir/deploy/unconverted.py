"""Refuses a Zeppelin note, or its imported notebook, if a paragraph that was not converted can change the application."""

import re
from collections.abc import Sequence

from . import DeployError
from .cells import SKIP_TAG, Cell
from .studio_settings import ENVIRONMENT

TAG = "zeppelin-unsupported"
DISABLED = "running it is disabled in the note"

_COMMENT = re.compile(r"^\s*(#|//).*", re.MULTILINE)
_USE = re.compile(rf"\b{ENVIRONMENT}\b")
# Every use of an environment is refused except these: it only reads, or it defines a name that the application may not need.
_HARMLESS = re.compile(
    r"""\s*\.\s*(?: (?:from|list|explain)\w* | scan | sql_?query | execute_?sql\(\s*["']+\s*(?:SELECT|SHOW|DESC|DESCRIBE|EXPLAIN)\b
    | (?:register|create_?temporary)\w*\(\s*["'](?P<name>\w+)["']\s*,)""",
    re.VERBOSE | re.IGNORECASE,
)
_TABLE_WRITE = re.compile(r"\.\s*(execute_?insert|insert_?into)\b", re.IGNORECASE)


def check(cells: Sequence[Cell]) -> None:
    enabled = [cell for cell in cells if cell.kind != "markdown" and SKIP_TAG not in cell.tags and DISABLED not in cell.source.partition("\n")[0]]
    # The first line of such a cell is the reason.
    lost = {cell: _COMMENT.sub("", cell.source.partition("\n")[2]) for cell in enabled if cell.kind == "raw" and TAG in cell.tags}
    code = {cell: _COMMENT.sub("", cell.source) for cell in enabled if cell.kind == "code"}
    words = [set(re.findall(r"\w+", text.upper())) for text in code.values()]
    needed = {word for of_cell in words if of_cell & {"INSERT", "CREATE"} for word in of_cell}
    for cell, text in lost.items():
        for use in _USE.finditer(text):
            harmless = _HARMLESS.match(text, use.end())
            if not harmless or (harmless["name"] or "").upper() in needed:
                raise _refusal(cell, f"it uses Zeppelin's '{use[0]}'")
    for cell, text in (lost | code).items() if lost else ():
        if write := _TABLE_WRITE.search(text):
            raise _refusal(cell, f"it calls {write[1]}")


def _refusal(cell: Cell, reason: str) -> DeployError:
    advice = f"rewrite it in SQL; if the application does not need it, disable the paragraph, or tag the imported cell '{SKIP_TAG}'"
    return DeployError(f"cell {cell.number} was not converted, but {reason}, so the application could lack a setting or a statement; {advice}")
