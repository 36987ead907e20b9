"""Finds functions by import path, and moves them between processes."""

import contextlib
import importlib
import os
import pickle
import sys
import sysconfig
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from .definition import Function, has_accumulator
from .errors import FunctionError, explain
from .flink_functions import define_aggregate, from_wrapper, is_flink_function, unsupported_table_aggregate
from .flink_stand_in import TableAggregate, provide_pyflink

_VERSION = f"{sys.version_info.major}.{sys.version_info.minor}"
_HEADER = b"weir function for Python "
# The directory among a job's files that has the content of 'python.archives'.
ARCHIVES_DIRECTORY = "weir-archives"


def is_function(source: Any) -> bool:
    """Whether `source` was returned by one of Weir's or PyFlink's decorators."""
    return issubclass(type(source), (Function, TableAggregate)) or is_flink_function(source)


def as_function(source: Any) -> Function:
    """Converts the result of one of Weir's or PyFlink's decorators."""
    if isinstance(source, Function):
        return source
    if isinstance(source, TableAggregate):
        raise unsupported_table_aggregate(source.name)
    if is_flink_function(source):
        return from_wrapper(source)
    if has_accumulator(source):
        # PyFlink registers an `AggregateFunction` without `udaf` too.
        return define_aggregate(source)
    name = getattr(source, "__name__", type(source).__name__)
    raise FunctionError(f"{name!r} is not a SQL function; decorate it with @weir.udf or @weir.udtf, or with PyFlink's udf, udtf or udaf")


def enter_archives(search_path: Iterable[str]) -> None:
    """As in PyFlink, functions find the content of archives in their working directory."""
    for entry in search_path:
        if (directory := Path(entry, ARCHIVES_DIRECTORY)).is_dir():
            os.chdir(directory)


def load(import_path: str) -> Function:
    """Imports `module.attribute`. Exceptions of the module's own code propagate."""
    module_name, _, attribute = import_path.rpartition(".")
    if not all(import_path.split(".")) or not module_name:
        raise FunctionError(f"{import_path!r} is not an import path; write it as 'module.function'")
    provide_pyflink()
    try:
        module = importlib.import_module(module_name)
    except ModuleNotFoundError as error:
        raise _missing_module(import_path, error) from error
    if not hasattr(module, attribute):
        known = sorted(name for name, value in vars(module).items() if is_function(value))
        raise FunctionError(f"module {module_name!r} has no attribute {attribute!r}; its functions are: {', '.join(known) or 'none'}")
    return as_function(getattr(module, attribute))


def serialize(source: Any) -> bytes:
    """Pickles a function with the globals that it uses. Installed packages are pickled by reference."""
    from .pickling import dumps

    function = as_function(source)
    try:
        with _by_value(getattr(function.target, "__module__", None)):
            return b"%s%s\n%s" % (_HEADER, _VERSION.encode(), dumps(function))
    except (pickle.PicklingError, TypeError, AttributeError, RecursionError) as error:
        raise FunctionError(
            f"cannot pickle function {function.name!r}: {error}; create connections, locks and sessions in an open() method instead of capturing them"
        ) from error


def deserialize(data: bytes) -> Function:
    """The inverse of `serialize`. Runs the code in `data`."""
    header, _, body = data.partition(b"\n")
    if not header.startswith(_HEADER):
        raise FunctionError("the function was not serialized by weir.functions.serialize")
    version = header.removeprefix(_HEADER).decode(errors="replace")
    if version != _VERSION:
        raise FunctionError(
            f"the function was pickled with Python {version}, but the worker runs Python {_VERSION} ({sys.executable}); "
            "use the same version for both (see 'python.executable'), or put the function in a file and use CREATE FUNCTION"
        )
    provide_pyflink()
    try:
        return as_function(pickle.loads(body))
    except ModuleNotFoundError as error:
        raise _missing_module("the pickled function", error) from error


@contextlib.contextmanager
def _by_value(module_name: str | None) -> Iterator[None]:
    """The user's own module does not exist on a task manager, so its helpers travel with the function."""
    import cloudpickle

    module = sys.modules.get(module_name or "")
    file = getattr(module, "__file__", None)
    if not file or is_installed(Path(file)) or module_name in cloudpickle.list_registry_pickle_by_value():
        yield
        return
    cloudpickle.register_pickle_by_value(module)
    try:
        yield
    finally:
        cloudpickle.unregister_pickle_by_value(module)


def is_installed(file: Path) -> bool:
    """Whether a file belongs to Python or to an installed package."""
    return bool({"site-packages", "dist-packages"} & set(file.parts)) or file.is_relative_to(sysconfig.get_path("stdlib"))


def _missing_module(subject: str, error: ModuleNotFoundError) -> FunctionError:
    return FunctionError(f"cannot import {subject}: {explain(error)}\nAdd your own modules to 'python.files' and packages to 'python.requirements'.")
