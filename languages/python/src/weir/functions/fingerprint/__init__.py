"""Digests of a function's code, by which a restore detects that the function has changed.

Snapshots store them, so their computation must not change. They ignore comments, docstrings, layout and installed
packages. The form is `OWN/METHOD:ALL`: OWN covers the function's body, and ALL also covers what
it refers to. Two values of ALL are comparable only if they have the same METHOD. OWN can end in `+INDIRECT`, which covers all
shipped files; Weir 0.1.0 does not write it.
"""

import inspect
import sys
from collections.abc import Iterable, Mapping
from typing import Any

from ...deploy.runtime import ENVIRONMENT, FINGERPRINTS, MODULE
from ..definition import Function, entry_point, has_accumulator
from ..flink_functions import own_method
from . import imported, pickled, shipped
from .syntax import digest, function_text


def of_import(function: Function, import_path: str, search_path: list[str]) -> str:
    """For a function that workers import. Modules outside of `search_path` count as installed."""
    module, _, name = import_path.rpartition(".")
    if recorded := getattr(sys.modules.get(module), FINGERPRINTS, {}).get(name):
        # A pickle differs between runs of the same notebook, so its module counts only through the function's values.
        files = [text for text in shipped.texts(search_path) if not text.startswith(f"{MODULE}.py ")]
        return with_files(recorded, files, vars(sys.modules[module])[ENVIRONMENT])
    return f"{_own(function)}+{digest(shipped.texts(search_path))}/source:{digest(imported.texts(module, name, search_path))}"


def of_pickle(function: Function) -> str:
    """For a function that is pickled with the current values of its variables."""
    return f"{_own(function)}/values:{pickled.value_digest(function.target)}"


def with_files(fingerprint: str, files: Iterable[str], environment: Mapping[str, str]) -> str:
    """Adds INDIRECT to a result of `of_pickle`. `files` are from `shipped.texts`."""
    own, _, values = fingerprint.partition("/")
    return f"{own}+{digest([*sorted(set(files)), repr(environment)])}/{values}"


def _own(function: Function) -> str:
    target = function.target
    if function.kind in ("aggregate", "pandas_aggregate") and has_accumulator(target):
        names = [name for name in dir(type(target)) if not name.startswith("__")]
        return digest(f"{name} {_body(method)}" for name in names if inspect.isroutine(method := own_method(type(target), name)))
    return digest([_body(entry_point(target))])


def _body(call: Any) -> str:
    code = getattr(inspect.unwrap(call if inspect.isroutine(call) else type(call).__call__), "__code__", None)
    return function_text(code) if code else ""
