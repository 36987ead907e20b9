"""Finds the modules and packages beside a notebook that its code imports."""

import ast
import contextlib
from collections.abc import Iterable
from pathlib import Path


def local_modules(names: Iterable[str], directory: Path) -> list[Path]:
    """Those of the given top-level names, and those that they import in turn."""
    found: set[Path] = set()
    pending = list(names)
    while pending:
        name = pending.pop()
        package, module = directory / name, directory / f"{name}.py"
        path = package if (package / "__init__.py").is_file() else module
        if name == "weir" or path in found or not path.exists():
            continue
        found.add(path)
        for file in source_files(path):
            # Importing the file reports its syntax error.
            with contextlib.suppress(SyntaxError, ValueError):
                pending += imported(ast.parse(file.read_bytes()))
    return sorted(found)


def source_files(module: Path) -> Iterable[Path]:
    return module.rglob("*.py") if module.is_dir() else [module]


def imported(tree: ast.AST) -> set[str]:
    names = {alias.name for node in ast.walk(tree) if isinstance(node, ast.Import) for alias in node.names}
    names |= {node.module for node in ast.walk(tree) if isinstance(node, ast.ImportFrom) and node.module and not node.level}
    return {name.partition(".")[0] for name in names}
