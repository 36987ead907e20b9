"""Converts what PyFlink's `udf` and `udtf` return, without a JVM."""

from dataclasses import replace
from typing import Any

from . import sql_types
from .decorators import define
from .definition import Function
from .errors import FunctionError

_MODES = {"general": "row", "pandas": "pandas", "arrow": "arrow"}


def is_flink_function(source: Any) -> bool:
    return any(cls.__module__ == "pyflink.table.udf" and cls.__name__ == "UserDefinedFunctionWrapper" for cls in type(source).__mro__)


def from_wrapper(source: Any) -> Function:
    if "Aggregate" in type(source).__name__:
        raise unsupported_aggregate(source._name)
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


def unsupported_aggregate(name: str) -> FunctionError:
    return FunctionError(f"{name!r} is an aggregate function; Python aggregate functions (udaf, udtaf) are not supported")
