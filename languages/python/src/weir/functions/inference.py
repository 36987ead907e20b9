"""Derives SQL types from what a user writes: SQL text, Arrow types, PyFlink types and Python annotations."""

import collections
import collections.abc
import dataclasses
import inspect
import types
import typing
from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any

from . import sql_types
from .errors import FunctionError
from .flink_types import from_flink, is_flink_type
from .sql_types import SqlType

_EXACT: dict[Any, str] = {bool: "BOOLEAN", int: "BIGINT", float: "DOUBLE", str: "STRING", bytes: "BYTES", date: "DATE"}
# These classes stand for several SQL types, so an argument with such an annotation is not cast.
_WIDEST: dict[Any, str] = {Decimal: "DECIMAL(38, 18)", datetime: "TIMESTAMP(6)", time: "TIME(3)", timedelta: sql_types.DAY_TIME}
_ITERABLES = (collections.abc.Iterator, collections.abc.Iterable, collections.abc.Generator, collections.abc.Sequence, list)
_MAX_DEPTH = 32


def to_sql_type(source: Any, depth: int = 0) -> SqlType:
    """Converts any of the supported notations."""
    if depth > _MAX_DEPTH:
        raise FunctionError(f"the annotation {source!r} is recursive or nested too deeply")
    if isinstance(source, SqlType):
        return source
    if isinstance(source, str):
        return sql_types.parse(source)
    if _library(type(source)) == "pyarrow":
        return sql_types.from_arrow(source)
    if is_flink_type(source):
        return from_flink(source)
    return _from_annotation(_without_none(source), depth + 1)


def _from_annotation(annotation: Any, depth: int) -> SqlType:
    origin, parameters = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Annotated:
        return _declared(annotation) or to_sql_type(parameters[0], depth)
    if origin is None and isinstance(annotation, type):
        if text := _EXACT.get(annotation) or _WIDEST.get(annotation):
            return sql_types.parse(text)
        if fields := _fields(annotation):
            return sql_types.row([to_sql_type(field, depth) for field in fields.values()], list(fields))
    children = [to_sql_type(parameter, depth) for parameter in parameters if parameter is not Ellipsis]
    if children and (origin in (list, collections.abc.Sequence) or (origin is tuple and Ellipsis in parameters)):
        return SqlType("ARRAY", children=tuple(children))
    if children and origin is tuple:
        return sql_types.row(children)
    if children and origin in (dict, collections.abc.Mapping, collections.Counter):
        return SqlType("MULTISET" if origin is collections.Counter else "MAP", children=tuple(children))
    raise FunctionError(f"{annotation!r} does not determine a SQL type; write the type as text, such as 'ARRAY<STRING>'")


def _fields(cls: type) -> dict[str, Any]:
    """The annotated fields of a dataclass, named tuple or typed dictionary."""
    if not dataclasses.is_dataclass(cls) and not issubclass(cls, (tuple, dict)):
        return {}
    try:
        hints = typing.get_type_hints(cls, include_extras=True)
    except NameError as error:
        raise FunctionError(f"cannot resolve the annotations of {cls.__name__} ({error}); write the type as SQL text") from error
    return {field.name: hints[field.name] for field in dataclasses.fields(cls)} if dataclasses.is_dataclass(cls) else hints


def _without_none(annotation: Any) -> Any:
    if typing.get_origin(annotation) in (typing.Union, types.UnionType):
        others = [option for option in typing.get_args(annotation) if option is not type(None)]
        if len(others) == 1:
            return others[0]
    return annotation


def _declared(annotation: Any) -> SqlType | None:
    """The type in `Annotated[int, "INT"]`."""
    for note in getattr(annotation, "__metadata__", ()):
        if isinstance(note, str) or _library(type(note)) == "pyarrow":
            return to_sql_type(note)
    return None


def _library(cls: Any) -> str:
    return str(getattr(cls, "__module__", "")).partition(".")[0]


def _undeclared(annotation: Any) -> Any:
    annotation = _without_none(annotation)
    return _without_none(typing.get_args(annotation)[0]) if typing.get_origin(annotation) is typing.Annotated else annotation


def argument_type(annotation: Any) -> SqlType | None:
    """The type to which an argument is cast. `None` accepts any type."""
    plain = _undeclared(annotation)
    text = _EXACT.get(plain) if isinstance(plain, type) else None
    return _declared(_without_none(annotation)) or (SqlType(text) if text else None)


def element_annotation(annotation: Any) -> Any:
    """The `T` of a table function's `Iterator[T]`."""
    annotation = _without_none(annotation)
    if typing.get_origin(annotation) in _ITERABLES and typing.get_args(annotation):
        return typing.get_args(annotation)[0]
    raise FunctionError(f"a table function returns an iterable such as Iterator[str], not {annotation!r}")


def vector_mode(annotation: Any) -> str | None:
    """'pandas' or 'arrow' if the annotation is a column of that library."""
    plain = _undeclared(annotation)
    name = getattr(plain, "__name__", "")
    if _library(plain) == "pandas" and name in ("Series", "DataFrame"):
        return "pandas"
    if _library(plain) == "pyarrow" and name.endswith("Array"):
        return "arrow"
    return None


def resolve_annotations(call: Callable[..., Any], signature: inspect.Signature) -> dict[str, Any]:
    """The annotations by parameter name and under 'return', without those that cannot be resolved."""
    written = {name: parameter.annotation for name, parameter in signature.parameters.items()} | {"return": signature.return_annotation}
    function = inspect.unwrap(call if inspect.isroutine(call) else type(call).__call__)
    resolved: dict[str, Any] = {}
    for name, annotation in written.items():
        if annotation is inspect.Signature.empty:
            continue
        try:
            holder = types.SimpleNamespace(__annotations__={name: annotation})
            resolved |= typing.get_type_hints(holder, getattr(function, "__globals__", {}), include_extras=True)
        except (NameError, AttributeError, SyntaxError, TypeError):
            continue
    return resolved
