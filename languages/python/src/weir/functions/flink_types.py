"""Reads PyFlink's `DataTypes` by their attributes, because their own conversion to text needs a JVM."""

from dataclasses import replace
from typing import Any

from . import sql_types
from .errors import FunctionError
from .sql_types import SqlType

_RENAMED = {"LOCALZONEDTIMESTAMP": "TIMESTAMP_LTZ", "YEARMONTHINTERVAL": sql_types.YEAR_MONTH, "DAYTIMEINTERVAL": sql_types.DAY_TIME}
_PLAIN = {"NULL", "BOOLEAN", "TINYINT", "SMALLINT", "INT", "BIGINT", "FLOAT", "DOUBLE", "DATE", sql_types.YEAR_MONTH, sql_types.DAY_TIME}


def is_flink_type(source: Any) -> bool:
    return any(cls.__module__ == "pyflink.table.types" and cls.__name__ == "DataType" for cls in type(source).__mro__)


def from_flink(source: Any) -> SqlType:
    return replace(_nullable(source), nullable=source._nullable)


def _nullable(source: Any) -> SqlType:
    name = type(source).__name__.removesuffix("Type").upper()
    name = _RENAMED.get(name, name)
    if name in _PLAIN:
        return SqlType(name)
    if name in ("CHAR", "VARCHAR", "BINARY", "VARBINARY"):
        return sql_types.sized(name, source.length)
    if name in ("DECIMAL", "TIME", "TIMESTAMP", "TIMESTAMP_LTZ"):
        return sql_types.sized(name, source.precision, getattr(source, "scale", 0))
    if name in ("ARRAY", "MULTISET"):
        return SqlType(name, children=(from_flink(source.element_type),))
    if name == "MAP":
        return SqlType(name, children=(from_flink(source.key_type), from_flink(source.value_type)))
    if name == "ROW":
        return sql_types.row([from_flink(field.data_type) for field in source.fields], [field.name for field in source.fields])
    raise FunctionError(f"PyFlink's {type(source).__name__} is not supported in Python functions")
