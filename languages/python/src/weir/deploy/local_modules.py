"""Finds the modules and packages beside a notebook that its code imports."""

import ast
import contextlib
import os
from collections.abc import Iterable
from importlib.machinery import PathFinder
from pathlib import Path


def local_modules(names: Iterable[str], directory: Path) -> list[Path]:
    """Those of the given names, which may have dots, and those that they import in turn."""
    found: set[Path] = set()
    pending = list(names)
    while pending:
        name, *inner = pending.pop().split(".")
        package, module = directory / name, directory / f"{name}.py"
        path = package if (package / "__init__.py").is_file() or (not module.exists() and _is_namespace(package, inner)) else module
        if name == "weir" or path in found or not path.exists():
            continue
        found.add(path)
        for file in source_files(path):
            # Importing the file reports its syntax error.
            with contextlib.suppress(SyntaxError, ValueError):
                pending += imported(ast.parse(file.read_bytes()))
    return sorted(found)


def _is_namespace(directory: Path, inner: list[str]) -> bool:
    """A directory without `__init__.py` may only have data, so it counts if a module in it is named, and no installed package hides it."""
    paths = [directory.joinpath(*inner[:depth]) for depth in range(1, len(inner) + 1)]
    if not any(os.path.isfile(f"{path}.py") or os.path.isfile(path / "__init__.py") for path in paths):
        return False
    installed = PathFinder.find_spec(directory.name)
    return installed is None or installed.origin is None


def source_files(module: Path) -> Iterable[Path]:
    return module.rglob("*.py") if module.is_dir() else [module]


def imported(tree: ast.AST) -> set[str]:
    names = {alias.name for node in ast.walk(tree) if isinstance(node, ast.Import) for alias in node.names}
    absolute = (node for node in ast.walk(tree) if isinstance(node, ast.ImportFrom) and node.module and not node.level)
    return names | {f"{node.module}.{alias.name}" for node in absolute for alias in node.names}
