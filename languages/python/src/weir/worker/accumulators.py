"""Pickles the accumulators of aggregate functions. Snapshots store them, so `_row` and `_captured_class` must keep their names."""

import contextlib
import functools
import importlib
import io
import pickle
import sys
from collections import Counter
from typing import Any

import cloudpickle

from ..deploy.runtime import MODULE
from ..functions import FunctionError, flink_views
from ..functions.errors import explain
from .from_python import is_flink_row

_PROTOCOL = 5


class Codec:
    """A class that was pickled with the function is stored by name. By value, each accumulator would hold its code and restore an old version."""

    def __init__(self, target: object) -> None:
        finder = _ClassFinder()
        # An imported function need not be picklable, and its classes can be imported.
        with contextlib.suppress(Exception):
            finder.dump(target)
        counts = Counter(cls.__qualname__ for cls in finder.classes)
        self.classes = {cls.__qualname__: cls for cls in finder.classes if counts[cls.__qualname__] == 1}
        self.module = type(target).__module__

    def dumps(self, accumulator: object) -> bytes:
        output = io.BytesIO()
        pickler = _Pickler(output, _PROTOCOL)
        pickler.codec = self
        try:
            pickler.dump(accumulator)
        except (pickle.PicklingError, TypeError, AttributeError, RecursionError) as error:
            raise FunctionError(f"cannot pickle its accumulator: {error}; keep connections and locks in the function, and create them in open()") from None
        return output.getvalue()

    def loads(self, data: bytes) -> Any:
        unpickler = _Unpickler(io.BytesIO(data))
        unpickler.codec = self
        try:
            return unpickler.load()
        except (pickle.UnpicklingError, ImportError, AttributeError, TypeError) as error:
            raise FunctionError(f"cannot read a stored accumulator; restore the classes that it uses, or start without state: {explain(error)}") from None


class _ClassFinder(cloudpickle.CloudPickler):  # type: ignore[misc]
    def __init__(self) -> None:
        super().__init__(io.BytesIO())
        self.classes: set[type] = set()

    def reducer_override(self, obj: Any) -> Any:
        reduced = super().reducer_override(obj)
        if isinstance(obj, type) and reduced is not NotImplemented and obj.__module__ != "builtins":
            self.classes.add(obj)
        return reduced


class _Pickler(cloudpickle.CloudPickler):  # type: ignore[misc]
    codec: Codec

    def reducer_override(self, obj: Any) -> Any:
        if is_flink_row(obj):
            return _row, (list(getattr(obj, "_fields", None) or ()), list(obj), obj.get_row_kind().value)
        if view := flink_views.replacement(obj):
            return view, (), vars(obj)
        if isinstance(obj, type) and self.codec.classes.get(obj.__qualname__) is obj:
            return _captured_class, (obj.__qualname__,)
        return super().reducer_override(obj)


class _Unpickler(pickle.Unpickler):
    codec: Codec

    def find_class(self, module: str, name: str) -> Any:
        if (module, name) == (__name__, _captured_class.__name__):
            return functools.partial(_captured_class, self.codec)
        # The function may have been imported when the accumulator was stored.
        if (cls := self.codec.classes.get(name)) and module in (MODULE, cls.__module__):
            return cls
        return super().find_class(module, name)


def _captured_class(codec: Codec, name: str) -> Any:
    return codec.classes.get(name) or functools.reduce(getattr, name.split("."), sys.modules.get(codec.module))


def _row(names: list[str], values: list[Any], kind: int) -> Any:
    """PyFlink's class if it is installed, and otherwise the stand-in."""
    common = importlib.import_module("pyflink.common")
    row = common.Row(*values)
    if names:
        row.set_field_names(names)
    row.set_row_kind(common.RowKind(kind))
    return row
