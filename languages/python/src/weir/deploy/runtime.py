"""Defines a notebook's functions when a worker imports their module, from the notebook's statements or from pickles."""

import __future__

import ast
import base64
import linecache
import os
import time
from collections.abc import Mapping, Sequence
from typing import Any

MODULE = "weir_notebook"
# The variables of the module that have the fingerprint of each pickled function, and the shipped environment variables.
FINGERPRINTS = "__fingerprints__"
ENVIRONMENT = "__environment__"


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


def pickles_source(functions: Sequence[tuple[str, bytes, str]], environment: Mapping[str, str]) -> str:
    """A module with a variable for each function, given as the variable's name, the pickle and the fingerprint."""
    entries = "".join(f"    ({variable!r}, {base64.b64encode(content)!r}, {fingerprint!r}),\n" for variable, content, fingerprint in functions)
    return f"__import__('importlib').import_module({__name__!r}).load_pickles(globals(), [\n{entries}], {dict(environment)!r})\n"


def load_pickles(namespace: dict[str, Any], functions: Sequence[tuple[str, bytes, str]], environment: Mapping[str, str]) -> None:
    """Stored applications call this, so its signature must not change."""
    from weir.functions import deserialize

    os.environ.update(environment)
    time.tzset()
    namespace[ENVIRONMENT] = environment
    namespace.update({variable: deserialize(base64.b64decode(content)) for variable, content, _ in functions})
    namespace[FINGERPRINTS] = {variable: fingerprint for variable, _, fingerprint in functions}
