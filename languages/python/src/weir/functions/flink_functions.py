"""Converts what PyFlink's `udf`, `udtf` and `udaf` return, without a JVM."""

from dataclasses import replace
from functools import partial
from typing import Any

from . import sql_types
from .decorators import define
from .definition import Function, has_accumulator
from .errors import FunctionError

_MODES = {"general": "row", "pandas": "pandas", "arrow": "arrow"}


def is_flink_function(source: Any) -> bool:
    return any(cls.__module__ == "pyflink.table.udf" and cls.__name__ == "UserDefinedFunctionWrapper" for cls in type(source).__mro__)


def from_wrapper(source: Any) -> Function:
    if getattr(source, "_is_table_aggregate", False):
        raise unsupported_table_aggregate(source._name)
    if "Aggregate" in type(source).__name__:
        return define_aggregate(source._func, source._input_types, source._result_type, source._deterministic, source._name, source._func_type)
    is_table = hasattr(source, "_result_types")
    result_type = source._result_types if is_table else source._result_type
    return define_as_flink(source._func, source._input_types, result_type, source._deterministic, source._name, source._func_type, is_table=is_table)


def define_as_flink(target: Any, input_types: Any, result_type: Any, deterministic: bool | None, name: str | None, func_type: str, is_table: bool) -> Function:
    """Defines a function from the parameters of PyFlink's decorators."""
    if func_type not in _MODES:
        raise FunctionError(f"func_type must be 'general' or 'pandas', not {func_type!r}")
    if deterministic is None:
        deterministic = target.is_deterministic() if hasattr(target, "is_deterministic") else True
    if isinstance(input_types, sql_types.SqlType) and input_types.name == "ROW":
        input_types = input_types.children
    if is_table and isinstance(result_type, sql_types.SqlType) and result_type.name == "ROW":
        # PyFlink drops the field names of a `DataTypes.ROW`.
        result_type = result_type.children
    mode = _MODES[func_type]
    function = define(
        target, name=name, input_types=input_types, result_type=result_type, mode=mode, deterministic=deterministic, is_table=is_table, infer=False
    )
    return replace(function, is_flink=True)


def define_aggregate(
    target: Any, input_types: Any = None, result_type: Any = None, deterministic: bool | None = None, name: str | None = None, func_type: str = "general"
) -> Function:
    """Defines a function from the parameters of `udaf`. The accumulator is pickled, so its type does not matter."""
    name = name or str(getattr(target, "__name__", type(target).__name__))
    if func_type not in ("general", "pandas"):
        raise FunctionError(f"func_type must be 'general' or 'pandas', not {func_type!r}")
    if isinstance(target, type) or not (has_accumulator(target) or func_type == "pandas"):
        expected = "an instance of an AggregateFunction with create_accumulator, accumulate and get_value, or a function with func_type='pandas'"
        raise FunctionError(f"function {name!r}: udaf takes {expected}")
    if result_type is None:
        if (declare := own_method(target, "get_result_type")) is None:
            raise FunctionError(f"function {name!r}: its result type is unknown; pass result_type to udaf, or define get_result_type")
        result_type = declare()
    if deterministic is None and hasattr(target, "is_deterministic"):
        deterministic = target.is_deterministic()
    call = partial(target.accumulate, None) if has_accumulator(target) else target
    function = define_as_flink(call, input_types, result_type, deterministic, name, func_type, is_table=False)
    if function.kind == "async":
        raise FunctionError(f"function {name!r}: aggregate functions cannot be `async def`")
    return replace(function, target=target, kind="pandas_aggregate" if func_type == "pandas" else "aggregate")


def own_method(target: Any, name: str) -> Any:
    """None for an optional method that only PyFlink's base class has."""
    method = getattr(target, name, None)
    return None if getattr(method, "__module__", None) in ("pyflink.table.udf", f"{__package__}.flink_stand_in") else method


def unsupported_table_aggregate(name: str) -> FunctionError:
    return FunctionError(f"{name!r} is a table aggregate function (udtaf), which SQL cannot call; use a udaf that returns an ARRAY, and UNNEST")
