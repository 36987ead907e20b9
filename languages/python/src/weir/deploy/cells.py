"""Reads the cells of a Jupyter notebook."""

import json
import warnings
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import DeployError
from .text import read_text, unix_lines

SKIP_TAG = "weir-skip"


@dataclass(frozen=True)
class Cell:
    # From 1, counting cells of all kinds.
    number: int
    # "code", "markdown" or "raw".
    kind: str
    source: str
    tags: tuple[str, ...] = ()
    # Jupyter's, or empty.
    id: str = ""

    @property
    def reason_to_skip(self) -> str | None:
        return "a raw cell" if self.kind == "raw" else f"tagged {SKIP_TAG}" if SKIP_TAG in self.tags else None


def read_json(path: Path) -> Any:
    try:
        return json.loads(read_text(path), strict=False)
    except json.JSONDecodeError as error:
        raise DeployError(f"{path}: line {error.lineno}, column {error.colno}: the file is not valid JSON: {error.msg}") from None
    except RecursionError:
        raise DeployError(f"{path}: the JSON is nested too deeply") from None


def cells_of(document: Any, path: Path) -> list[Cell]:
    """Accepts notebooks whose outputs or metadata do not match the schema, as Jupyter does."""
    if not isinstance(document, dict) or not isinstance(document.get("nbformat"), int):
        raise DeployError(f"{path} is not a Jupyter notebook: it has no number in the field 'nbformat'")
    cells = (document if document["nbformat"] == 4 else _upgraded(document, path)).get("cells")
    if not isinstance(cells, list):
        raise DeployError(f"{path} is not a valid Jupyter notebook: it has no list in the field 'cells'")
    return [_cell(number, cell, path) for number, cell in enumerate(cells, 1)]


def _upgraded(document: dict[str, Any], path: Path) -> Any:
    # The import takes about a second, so notebooks of the current format do without it.
    import nbformat

    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            return nbformat.reads(json.dumps(document), 4)
    except (nbformat.ValidationError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise DeployError(f"{path} is not a valid Jupyter notebook: {error}") from None


def _cell(number: int, cell: Any, path: Path) -> Cell:
    fields = cell if isinstance(cell, dict) else {}
    kind, source, metadata = fields.get("cell_type"), fields.get("source"), fields.get("metadata")
    lines = source if isinstance(source, list) else [source]
    if kind not in ("code", "markdown", "raw") or not all(isinstance(line, str) for line in lines):
        raise DeployError(f"{path} is not a valid Jupyter notebook: cell {number} has no valid 'cell_type' and 'source'")
    tags = metadata.get("tags") if isinstance(metadata, dict) else None
    return Cell(number, kind, unix_lines("".join(map(str, lines))), tuple(tags) if isinstance(tags, list) else (), str(fields.get("id", "")))
