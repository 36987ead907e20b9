"""`@udf` and `@udtf`."""

import inspect
import sys
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Literal, TypedDict, overload

from . import inference, sql_types
from .definition import DEFAULT_CONCURRENCY, DEFAULT_TIMEOUT, Function, Kind, entry_point
from .errors import FunctionError
from .sql_types import SqlType

Mode = Literal["row", "arrow", "pandas"]
Decorator = Callable[[Any], Function]

_KINDS: dict[str, Kind] = {"row": "scalar", "arrow": "arrow", "pandas": "pandas"}
_MAX_CONCURRENCY = 1024


class _Arguments(TypedDict):
    argument_types: tuple[SqlType | None, ...]
    min_arguments: int
    max_arguments: int | None


@overload
def udf(
    target: None = None,
    /,
    *,
    result_type: Any = None,
    input_types: Any = None,
    name: str | None = None,
    mode: Mode | None = None,
    deterministic: bool = True,
    concurrency: int | None = None,
    timeout: float | None = None,
) -> Decorator: ...
@overload
def udf(
    target: object,
    /,
    *,
    result_type: Any = None,
    input_types: Any = None,
    name: str | None = None,
    mode: Mode | None = None,
    deterministic: bool = True,
    concurrency: int | None = None,
    timeout: float | None = None,
) -> Function: ...
def udf(
    target: object = None,
    /,
    *,
    result_type: Any = None,
    input_types: Any = None,
    name: str | None = None,
    mode: Mode | None = None,
    deterministic: bool = True,
    concurrency: int | None = None,
    timeout: float | None = None,
) -> Function | Decorator:
    """Defines a scalar function from a function, a class, or an object with an `eval` method.

    Args:
        result_type: SQL text, an Arrow type or a Python type. Default: the return annotation.
        input_types: One type per argument; `None` accepts any. Default: the annotations.
        name: The name in SQL. Default: the Python name.
        mode: 'row' calls the function per row, 'arrow' and 'pandas' per batch. Default: by the annotations.
        deterministic: Whether the same arguments always give the same result.
        concurrency: For `async def`, the most calls at once in each subtask. Default: 10.
        timeout: For `async def`, the seconds after which a call fails the job. Default: 180.
    """

    def decorate(target: Any) -> Function:
        function = define(target, name=name, input_types=input_types, result_type=result_type, mode=mode, deterministic=deterministic)
        if function.kind != "async" and (concurrency, timeout) != (None, None):
            raise FunctionError(f"function {function.name!r}: concurrency and timeout apply only to `async def` functions")
        if concurrency is not None and not (isinstance(concurrency, int) and 1 <= concurrency <= _MAX_CONCURRENCY):
            raise FunctionError(f"function {function.name!r}: concurrency must be between 1 and {_MAX_CONCURRENCY}")
        if timeout is not None and not timeout > 0:
            raise FunctionError(f"function {function.name!r}: timeout must be a positive number of seconds")
        return replace(function, concurrency=concurrency or DEFAULT_CONCURRENCY, timeout=timeout or DEFAULT_TIMEOUT)

    return decorate if target is None else decorate(target)


@overload
def udtf(
    target: None = None, /, *, result_type: Any = None, result_types: Any = None, input_types: Any = None, name: str | None = None, deterministic: bool = True
) -> Decorator: ...
@overload
def udtf(
    target: object, /, *, result_type: Any = None, result_types: Any = None, input_types: Any = None, name: str | None = None, deterministic: bool = True
) -> Function: ...
def udtf(
    target: object = None, /, *, result_type: Any = None, result_types: Any = None, input_types: Any = None, name: str | None = None, deterministic: bool = True
) -> Function | Decorator:
    """Defines a table function, which yields any number of rows per call.

    Args:
        result_type: A ROW of the columns, or the type of a single column. Default: `T` of an `Iterator[T]` annotation.
        result_types: Instead, a list of column types. The columns are named f0, f1 and so on.
        input_types, name, deterministic: As for `udf`.
    """
    if result_type is not None and result_types is not None:
        raise FunctionError("pass either result_type or result_types")
    declared = result_types if result_type is None else result_type

    def decorate(target: Any) -> Function:
        return define(target, name=name, input_types=input_types, result_type=declared, mode="row", deterministic=deterministic, is_table=True)

    return decorate if target is None else decorate(target)


def define(
    target: Any, *, name: str | None, input_types: Any, result_type: Any, mode: str | None, deterministic: bool, is_table: bool = False, infer: bool = True
) -> Function:
    """Checks a definition. `infer` is false for PyFlink's decorators, which ignore annotations."""
    if isinstance(target, Function):
        target = target.target
    if inspect.isclass(target) and {"eval", "__call__"} & set(dir(target)):
        target = target()
    call = entry_point(target)
    if not callable(call):
        raise FunctionError(f"{target!r} is not a function; pass types by keyword, as in udf(result_type='STRING')")
    name = name or str(getattr(target, "__name__", type(target).__name__))
    try:
        signature = _signature(call)
        annotations = inference.resolve_annotations(call, signature) if infer else {}
        kind = _kind(call, mode, annotations, is_table)
        result = _result(result_type, annotations, is_table)
        return Function(target, name, kind, result, deterministic=deterministic, **_arguments(signature, annotations, input_types))
    except FunctionError as error:
        raise FunctionError(f"function {name!r}: {error}") from None


def _signature(call: Callable[..., Any]) -> inspect.Signature:
    try:
        if sys.version_info >= (3, 14):
            from annotationlib import Format

            # An annotation may name what only a type checker imports.
            return inspect.signature(call, annotation_format=Format.FORWARDREF)
        return inspect.signature(call)
    except (TypeError, ValueError):
        # Some built-in functions have none.
        return inspect.Signature([inspect.Parameter("arguments", inspect.Parameter.VAR_POSITIONAL)])


def _kind(call: Callable[..., Any], mode: str | None, annotations: dict[str, Any], is_table: bool) -> Kind:
    mode = mode or next(filter(None, map(inference.vector_mode, annotations.values())), "row")
    if mode not in _KINDS:
        raise FunctionError(f"mode must be 'row', 'arrow' or 'pandas', not {mode!r}")
    candidates = (call, type(call).__call__)
    is_async = any(inspect.iscoroutinefunction(it) or inspect.isasyncgenfunction(it) for it in candidates)
    if is_async and (is_table or mode != "row"):
        raise FunctionError("table functions and vectorized functions cannot be `async def`")
    if not is_table and any(inspect.isgeneratorfunction(it) or inspect.isasyncgenfunction(it) for it in candidates):
        raise FunctionError("a function that yields rows is a table function; use udtf")
    return "table" if is_table else "async" if is_async else _KINDS[mode]


def _result(declared: Any, annotations: dict[str, Any], is_table: bool) -> SqlType:
    if declared is None:
        if "return" not in annotations:
            raise FunctionError("its result type is unknown; add a return annotation, or pass result_type='STRING', for example")
        declared = inference.element_annotation(annotations["return"]) if is_table else annotations["return"]
        if inference.vector_mode(declared) and not hasattr(declared, "__metadata__"):
            raise FunctionError("a column annotation does not determine the result type; pass result_type='DOUBLE', for example")
    if is_table and isinstance(declared, (list, tuple)):
        return sql_types.row([inference.to_sql_type(column) for column in declared])
    result = inference.to_sql_type(declared)
    return sql_types.row([result]) if is_table and result.name != "ROW" else result


def _arguments(signature: inspect.Signature, annotations: dict[str, Any], input_types: Any) -> _Arguments:
    parameters = list(signature.parameters.values())
    for parameter in parameters:
        if parameter.kind is parameter.KEYWORD_ONLY and parameter.default is parameter.empty:
            raise FunctionError(f"SQL cannot pass the keyword-only parameter {parameter.name!r}; give it a default")
    positional = [it for it in parameters if it.kind in (it.POSITIONAL_ONLY, it.POSITIONAL_OR_KEYWORD)]
    least = sum(it.default is it.empty for it in positional)
    most = None if any(it.kind is it.VAR_POSITIONAL for it in parameters) else len(positional)
    if input_types is None:
        types = tuple(inference.argument_type(annotations.get(it.name)) for it in positional)
        return {"argument_types": types, "min_arguments": least, "max_arguments": most}
    declared = input_types if isinstance(input_types, (list, tuple)) else [input_types]
    if len(declared) < least or (most is not None and len(declared) > most):
        raise FunctionError(f"input_types has {len(declared)} types, but the parameters are {signature}")
    types = tuple(None if it is None else inference.to_sql_type(it) for it in declared)
    return {"argument_types": types, "min_arguments": len(types) if most is None else least, "max_arguments": len(types)}
