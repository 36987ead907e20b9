"""Defines the functions of a PyFlink program from PyFlink's pickles, also where PyFlink is not installed."""

import base64
import io
import pickle
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from ..functions import Function, FunctionError, fingerprint, provide_pyflink
from ..functions.fingerprint import shipped
from ..functions.flink_functions import define_aggregate, define_as_flink
from . import DeployError
from .runtime import ENVIRONMENT, FINGERPRINTS, MODULE

_PROPERTIES = b"application_properties.json"


def module_of(functions: Sequence[Mapping[str, Any]], files: Sequence[str], interpreter: str) -> dict[str, Any]:
    """What the command `pack` takes as a notebook, with the import path of each function. `interpreter` has pickled them.

    `executable` names an interpreter that can load them if this one cannot.
    """
    pickles = {f"function {function['name']!r}": bytes.fromhex(function["pickle"]) for function in functions}
    modules = ((name, content) for path in files for name, content in shipped.files(Path(path)) if name.endswith(".py"))
    if reader := next((name for name, content in [*pickles.items(), *modules] if _PROPERTIES in content), None):
        raise DeployError(f"{reader} reads the runtime properties; read them in the script, and let the function use the values")
    probe = [interpreter, "-c", "import sys; print(sys.version_info.minor)"]
    minor = int(subprocess.run(probe, capture_output=True, check=False, stdin=subprocess.DEVNULL).stdout.split()[-1])
    entries = {
        function["name"].replace(".", "%"): {**function, "pickle": base64.b64encode(content)}
        for function, content in zip(functions, pickles.values(), strict=True)
    }
    source = f"__import__('importlib').import_module({__name__!r}).load_functions(globals(), {minor}, {entries!r})\n"
    return {"source": source, "files": [], "import_paths": [f"{MODULE}.{variable}" for variable in entries], "executable": _executable_for(minor)}


def _executable_for(minor: int) -> str | None:
    """A name instead of a path, because each task manager looks it up."""
    name = f"python3.{minor}"
    if minor == sys.version_info.minor or not shutil.which(name):
        return None
    probe = subprocess.run([name, "-c", "import weir.worker.main"], capture_output=True, check=False, stdin=subprocess.DEVNULL)
    return name if probe.returncode == 0 else None


def load_functions(namespace: dict[str, Any], minor: int, entries: Mapping[str, Mapping[str, Any]]) -> None:
    """Stored applications call this, so its signature must not change."""
    if minor != sys.version_info.minor:
        raise FunctionError(
            f"the program runs on Python 3.{minor}, but {sys.executable} is Python 3.{sys.version_info.minor}; "
            f"install Weir's wheel for a python3.{minor} on the PATH, and deploy again; if 'python.executable' is set, it must name such an interpreter"
        )
    provide_pyflink()
    functions = {variable: _define(entry) for variable, entry in entries.items()}
    namespace.update({**functions, FINGERPRINTS: _Fingerprints(functions), ENVIRONMENT: {}})


def _define(entry: Mapping[str, Any]) -> Function:
    target = _Unpickler(io.BytesIO(base64.b64decode(entry["pickle"]))).load()
    if isinstance(target, _Delegate):
        target = target.func
    kind = entry["kind"]
    if "PANDAS" in kind and find_spec("pandas") is None:
        raise FunctionError(f"function {entry['name']!r} needs pandas; install it for {sys.executable}")
    arguments = (target, entry["input_types"] or None, entry["result_type"], entry["deterministic"], entry["name"], "pandas" if "PANDAS" in kind else "general")
    return define_aggregate(*arguments) if kind.endswith("AGGREGATE") else define_as_flink(*arguments, is_table=kind == "KIND_TABLE")


class _Delegate:
    """In place of the classes in which PyFlink wraps a plain function."""

    func: Any


class _Unpickler(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        return _Delegate if module == "pyflink.table.udf" and name.startswith("Delegat") else super().find_class(module, name)


class _Fingerprints:
    """Only planning asks for them, while the program's source is still there."""

    def __init__(self, functions: Mapping[str, Function]) -> None:
        self._functions = functions

    def get(self, variable: str) -> str:
        # The script was `__main__`. Its code would count as installed, like the `__main__` of this process.
        vars(sys.modules["__main__"]).pop("__file__", None)
        return fingerprint.of_pickle(self._functions[variable])
