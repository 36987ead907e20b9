"""The files that are shipped with a function. Any of them can change its results, for example through code that runs on import."""

import ast
import hashlib
import zipfile
from collections.abc import Iterable, Iterator
from pathlib import Path

from ...deploy import runtime
from .syntax import digest, node_text

# A directory in 'python.files' often has the job's own script and logs too.
_IGNORED_SUFFIXES = ("/", ".pyc", ".sql", ".ipynb", ".log")


def texts(search_path: Iterable[str | Path]) -> list[str]:
    """One for each file in these directories, zip files or modules."""
    return sorted(f"{name} {_text(name, content)}" for root in search_path for name, content in _files(Path(root)))


def _files(root: Path) -> Iterator[tuple[str, bytes]]:
    if root.is_dir():
        paths = (path for path in root.rglob("*") if path.is_file() and not path.name.endswith(_IGNORED_SUFFIXES))
        yield from ((path.relative_to(root).as_posix(), path.read_bytes()) for path in paths)
    elif zipfile.is_zipfile(root):
        with zipfile.ZipFile(root) as archive:
            yield from ((name, archive.read(name)) for name in archive.namelist() if not name.endswith(_IGNORED_SUFFIXES))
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
