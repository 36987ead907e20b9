"""Runs the statements that were extracted from a notebook, when a worker imports their module."""

import __future__

import ast
import linecache
import os
from collections.abc import Sequence
from typing import Any

MODULE = "weir_notebook"


def module_source(cells: Sequence[tuple[int, str]]) -> str:
    """A module that runs the given source of each numbered cell."""
    entries = "".join(f"    ({number}, {source!r}),\n" for number, source in cells)
    return f"__import__('importlib').import_module({__name__!r}).run_cells(globals(), [\n{entries}])\n"


def cell_sources(source: str) -> list[str]:
    """The inverse of `module_source`, without the numbers."""
    [cells] = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.List)]
    return [text for _, text in ast.literal_eval(cells)]


def run_cells(namespace: dict[str, Any], cells: Sequence[tuple[int, str]]) -> None:
    """Stored applications call this, so its signature must not change. Tracebacks name the cell and its line."""
    from weir.functions import provide_pyflink

    provide_pyflink()
    flags = 0
    previous = os.getcwd()
    # A notebook opens files relative to itself, and those in 'python.files' are beside its module.
    os.chdir(os.path.dirname(namespace["__file__"]))
    try:
        for number, source in cells:
            name = f"cell {number}"
            linecache.cache[name] = (len(source), None, source.splitlines(keepends=True), name)
            code = compile(source, name, "exec", flags, dont_inherit=True)
            flags |= code.co_flags & __future__.annotations.compiler_flag
            exec(code, namespace)
    finally:
        os.chdir(previous)
