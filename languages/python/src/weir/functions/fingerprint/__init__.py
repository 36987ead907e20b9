"""Digests of a function's code, by which a restore detects that the function has changed.

Snapshots store them, so their computation must not change. They ignore comments, docstrings, layout, code that the function
does not refer to, and installed packages. The form is `OWN/METHOD:ALL`: OWN covers the function's body, and ALL also covers what
it refers to. Two values of ALL are comparable only if they have the same METHOD. OWN can end in `+INDIRECT`, which covers import-time
code and data files; Weir 0.1.0 does not write it.
"""

import inspect
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path

from ...deploy.local_modules import source_files
from ...deploy.runtime import FINGERPRINTS
from ..definition import Function, entry_point
from . import imported, pickled
from .syntax import digest, function_text


def of_import(function: Function, import_path: str, search_path: list[str]) -> str:
    """For a function that workers import. Modules outside of `search_path` count as installed."""
    module, _, name = import_path.rpartition(".")
    if recorded := getattr(sys.modules.get(module), FINGERPRINTS, {}).get(name):
        return str(recorded)
    indirect = digest(imported.indirect_texts(module, name, search_path))
    return f"{_own(function)}+{indirect}/source:{digest(imported.texts(module, name, search_path))}"


def of_pickle(function: Function) -> str:
    """For a function that is pickled with the current values of its variables."""
    return f"{_own(function)}/values:{pickled.value_digest(function.target)}"


def with_surroundings(fingerprint: str, modules: Iterable[Path], environment: Mapping[str, str]) -> str:
    """Adds to the result of `of_pickle` the modules and environment variables that are deployed with the function."""
    own, _, rest = fingerprint.partition("/")
    sources = [file.read_bytes().hex() for module in modules for file in sorted(source_files(module))]
    return f"{own}+{digest([*sources, repr(sorted(environment.items()))])}/{rest}"


def _own(function: Function) -> str:
    call = entry_point(function.target)
    code = getattr(inspect.unwrap(call if inspect.isroutine(call) else type(call).__call__), "__code__", None)
    return digest([function_text(code) if code else ""])
