"""The files that are shipped with a function. Any of them can change its results, for example through code that runs on import."""

import ast
import hashlib
import re
import zipfile
from collections.abc import Iterable, Iterator
from pathlib import Path

from ...deploy import runtime
from ..loading import ARCHIVES_DIRECTORY
from .syntax import digest, node_text

_DECLARATION = re.compile(rb"\bLANGUAGE\s+PYTHON\b", re.IGNORECASE)


def texts(search_path: Iterable[str | Path]) -> list[str]:
    """One for each file in these directories, zip files or modules."""
    return sorted(text for root in search_path for text in _of_entry(Path(root)))


def _of_entry(root: Path) -> list[str]:
    """With 'python.files' = '.', the job's own script and logs are shipped too. They do not count, or every update would change the functions."""
    found, has_script = {}, False
    for name, content in files(root):
        if name.endswith(".sql") and not name.startswith(f"{ARCHIVES_DIRECTORY}/") and _DECLARATION.search(content):
            has_script = True
        elif "__pycache__" not in name.split("/"):
            found[name] = _text(name, content)
    return [f"{name} {text}" for name, text in found.items() if not (has_script and name.endswith(".log"))]


def files(root: Path) -> Iterator[tuple[str, bytes]]:
    """The name and content of each file in a directory, zip file or module."""
    if root.is_dir():
        paths = (path for path in root.rglob("*") if path.is_file())
        yield from ((path.relative_to(root).as_posix(), path.read_bytes()) for path in paths)
    elif zipfile.is_zipfile(root):
        with zipfile.ZipFile(root) as archive:
            yield from ((name, archive.read(name)) for name in archive.namelist() if not name.endswith("/"))
    elif root.is_file():
        yield root.name, root.read_bytes()


def _text(name: str, content: bytes) -> str:
    """Python code counts without its comments, docstrings and layout."""
    try:
        if name == f"{runtime.MODULE}.py":
            return digest(node_text(node) for source in runtime.cell_sources(content.decode()) for node in ast.parse(source).body)
        if name.endswith(".py"):
            return digest([node_text(ast.parse(content))])
    except (SyntaxError, ValueError, RecursionError):
        pass
    return hashlib.sha256(content).hexdigest()
