"""The code and the values that a pickled function captures.

The pickle itself is no basis for a digest: it contains line numbers, class IDs and sets in hash order.
"""

import datetime as dt
import dis
import enum
import functools
import numbers
import re
import sys
import uuid
from collections.abc import Iterator, Mapping
from decimal import Decimal
from pathlib import Path, PurePath
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from ..definition import Function
from ..loading import is_installed
from .syntax import digest, function_text

_DEPTH_MAX = 100
_PLAIN = (type(None), str, bytes, bytearray, numbers.Number, Decimal, range, dt.date, dt.time, dt.timedelta, uuid.UUID, PurePath)
_METHODS = (FunctionType, staticmethod, classmethod, property)
# What versions of Python after 3.11 add to a class.
_LATER_MEMBERS = ("__annotate__", "__annotate_func__", "_hashable_values_", "_unhashable_values_map_")
_GLOBAL_LOADS = ("LOAD_GLOBAL", "LOAD_NAME", "LOAD_FROM_DICT_OR_GLOBALS")


def value_digest(value: object) -> str:
    return _Walk().digest(value)


class _Walk:
    def __init__(self) -> None:
        # Each entry keeps its value alive, so that the ID is not reused.
        self._known: dict[int, tuple[object, str]] = {}
        self._depth = 0

    def digest(self, value: object) -> str:
        if type(value) is int:
            return ascii(hex(value))
        if isinstance(value, _PLAIN):
            return ascii((str(value), isinstance(value, str)))
        if id(value) not in self._known and self._depth < _DEPTH_MAX:
            self._known[id(value)] = (value, "cycle")
            self._depth += 1
            self._known[id(value)] = (value, digest(self._parts(value)))
            self._depth -= 1
        return self._known.get(id(value), (None, "too deep"))[1]

    def _parts(self, value: Any) -> Iterator[str]:
        if isinstance(value, set | frozenset):
            yield from sorted(value_digest(item) for item in value)
        elif isinstance(value, list | tuple):
            yield from map(self.digest, value)
        elif isinstance(value, Mapping) and (isinstance(value, dict) or _is_own(type(value).__module__)):
            yield from (self.digest(item) for _, item in sorted(((value_digest(item[0]), item) for item in value.items()), key=lambda it: it[0]))
        elif isinstance(value, FunctionType):
            yield from self._function(value)
        elif isinstance(value, type):
            yield from self._class(value)
        else:
            yield from map(self.digest, _components(value))

    def _function(self, function: FunctionType) -> Iterator[str]:
        if not _is_own(function.__globals__.get("__name__")):
            yield from (function.__qualname__, self.digest(getattr(function, "__wrapped__", None)))
            return
        yield function_text(function.__code__)
        instructions = list(_instructions(function.__code__))
        loaded = {it.argval for it in instructions if it.opname in _GLOBAL_LOADS}
        # Before Python 3.14, the body of a class with annotations loads this name.
        loaded |= {"__annotations__" for it in instructions if (it.opname, it.argval) == ("STORE_NAME", "__annotate_func__")}
        names = sorted(loaded - {"__file__", "__name__"})
        attributes = sorted({it.argval for it in instructions if it.opname in ("LOAD_ATTR", "LOAD_METHOD")})
        captured = [function.__globals__.get(name) for name in names] + [_content(cell) for cell in function.__closure__ or ()]
        for value in [function.__defaults__, function.__kwdefaults__, *captured]:
            yield self.digest(value)
            if isinstance(value, ModuleType) and _is_own(value.__name__):
                yield from (self.digest(vars(value)[name]) for name in attributes if name in vars(value))

    def _class(self, cls: type) -> Iterator[str]:
        if not _is_own(cls.__module__):
            yield cls.__qualname__
            return
        members = {name: _unwrapped(it) for name, it in vars(cls).items() if name not in _LATER_MEMBERS}
        members = {name: it for name, it in members.items() if isinstance(it, _METHODS) or not name.startswith(("__", "_abc_"))}
        yield self.digest({name: it for name, it in members.items() if not (name.startswith("__") and _is_generated(it))})
        yield self.digest(cls.__bases__)


def _unwrapped(member: object) -> object:
    """The methods that enums and protocols get are plain functions in Python 3.11."""
    if isinstance(member, staticmethod | classmethod) and getattr(member.__func__, "__module__", None) in ("enum", "typing"):
        return member.__func__
    return member


def _is_generated(member: object) -> bool:
    """Whether it is a method such as those of a dataclass, which differ between Python versions."""
    return isinstance(member, FunctionType) and (member.__code__.co_filename == "<string>" or is_installed(Path(member.__code__.co_filename)))


def _components(value: Any) -> list[object]:
    """What tells an object apart. Of most objects from installed packages, that is only the class: their state may change with use."""
    kind = type(value)
    if isinstance(value, ModuleType):
        return [value.__name__]
    if isinstance(value, Function):
        return [value.target]
    if isinstance(value, MethodType):
        return [value.__func__, value.__self__]
    if isinstance(value, functools.partial):
        return [value.func, value.args, value.keywords]
    if isinstance(value, property):
        return [value.fget]
    if isinstance(value, re.Pattern):
        return [value.pattern, value.flags]
    if isinstance(value, enum.Enum):
        return [value.name, value.value]
    if _is_own(kind.__module__):
        slots = [name for cls in kind.__mro__ for name, it in vars(cls).items() if type(it).__name__ == "member_descriptor"]
        return [kind, getattr(value, "__dict__", None), [getattr(value, name, None) for name in slots]]
    if kind.__module__.partition(".")[0] in ("numpy", "pandas") and (convert := getattr(value, "to_dict", None) or getattr(value, "tolist", None)):
        return [convert()]
    if callable(value):
        return [kind, getattr(value, "__qualname__", None), getattr(value, "__wrapped__", None)]
    return [kind]


def _instructions(code: CodeType) -> Iterator[dis.Instruction]:
    yield from dis.get_instructions(code)
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _instructions(constant)


def _content(cell: Any) -> object:
    try:
        return cell.cell_contents
    except ValueError:
        return None


def _is_own(module_name: str | None) -> bool:
    """Whether a module is the user's, as opposed to Python's or an installed one."""
    if (module_name or "").partition(".")[0] in ("weir", "pyflink", *sys.builtin_module_names):
        return False
    file = getattr(sys.modules.get(module_name or ""), "__file__", None)
    return not file or not is_installed(Path(file))
