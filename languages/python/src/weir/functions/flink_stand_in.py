"""The part of PyFlink's API that defines functions, for machines without PyFlink."""

import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import partial
from importlib.machinery import ModuleSpec
from importlib.util import find_spec, module_from_spec
from typing import Any, Generic, TypeVar

from . import sql_types
from .definition import FunctionContext
from .flink_functions import define_aggregate, define_as_flink, unsupported_table_aggregate
from .flink_row import FlinkRow, RowKind, create_row
from .flink_views import DataView, ListView, MapView
from .sql_types import SqlType

T = TypeVar("T")
ACC = TypeVar("ACC")


class UserDefinedFunction:
    def open(self, function_context: FunctionContext) -> None:
        """Called before the first row."""

    def close(self) -> None:
        """Called when the subtask ends."""

    def is_deterministic(self) -> bool:
        return True


class ScalarFunction(UserDefinedFunction):
    """Subclasses define `eval`."""


class AsyncScalarFunction(UserDefinedFunction):
    """Subclasses define `async def eval`."""


class TableFunction(UserDefinedFunction):
    """Subclasses define an `eval` that yields rows."""


class AggregateFunction(UserDefinedFunction, Generic[T, ACC]):
    """Subclasses define `create_accumulator`, `accumulate` and `get_value`, and `retract` for an updating input."""


class TableAggregateFunction(UserDefinedFunction, Generic[T, ACC]):
    """Exists so that a module with table aggregate functions can be imported for its other functions."""


@dataclass(frozen=True)
class TableAggregate:
    name: str

    def __call__(self, *_: Any) -> Any:
        raise unsupported_table_aggregate(self.name)


def udf(
    f: Any = None, input_types: Any = None, result_type: Any = None, deterministic: bool | None = None, name: str | None = None, func_type: str = "general"
) -> Any:
    def decorate(target: Any) -> Any:
        return define_as_flink(target, input_types, result_type, deterministic, name, func_type, is_table=False)

    return decorate if f is None else decorate(f)


def udtf(f: Any = None, input_types: Any = None, result_types: Any = None, deterministic: bool | None = None, name: str | None = None) -> Any:
    def decorate(target: Any) -> Any:
        return define_as_flink(target, input_types, result_types, deterministic, name, "general", is_table=True)

    return decorate if f is None else decorate(f)


def udaf(
    f: Any = None,
    input_types: Any = None,
    result_type: Any = None,
    accumulator_type: Any = None,
    deterministic: bool | None = None,
    name: str | None = None,
    func_type: str = "general",
) -> Any:
    def decorate(target: Any) -> Any:
        return define_aggregate(target, input_types, result_type, deterministic, name, func_type)

    return decorate if f is None else decorate(f)


def udtaf(f: Any = None, *_: Any, **__: Any) -> Any:
    return udtaf if f is None else TableAggregate(getattr(f, "__name__", type(f).__name__))


def _plain(name: str, nullable: bool = True) -> SqlType:
    return SqlType(name, nullable=nullable)


def _text(name: str, length: int, nullable: bool = True) -> SqlType:
    return replace(sql_types.sized(name, length), nullable=nullable)


def _temporal(name: str, precision: int | None = None, nullable: bool = True) -> SqlType:
    return replace(sql_types.sized(name, precision), nullable=nullable)


def _collection(name: str, element_type: SqlType, nullable: bool = True) -> SqlType:
    return SqlType(name, children=(element_type,), nullable=nullable)


def _resolution(name: str, precision: int | None = None) -> str:
    return name


def _each(factory: Callable[..., Any], names: str) -> list[Any]:
    return [staticmethod(partial(factory, name)) for name in names.split()]


class DataTypes:
    NULL, BOOLEAN, STRING, BYTES, DATE = _each(_plain, "NULL BOOLEAN STRING BYTES DATE")
    TINYINT, SMALLINT, INT, BIGINT, FLOAT, DOUBLE = _each(_plain, "TINYINT SMALLINT INT BIGINT FLOAT DOUBLE")
    CHAR, VARCHAR, BINARY, VARBINARY = _each(_text, "CHAR VARCHAR BINARY VARBINARY")
    TIME, TIMESTAMP, TIMESTAMP_LTZ = _each(_temporal, "TIME TIMESTAMP TIMESTAMP_LTZ")
    TIMESTAMP_WITH_LOCAL_TIME_ZONE = TIMESTAMP_LTZ
    ARRAY, MULTISET = _each(_collection, "ARRAY MULTISET")
    YEAR, MONTH, DAY, HOUR, MINUTE, SECOND = _each(_resolution, "YEAR MONTH DAY HOUR MINUTE SECOND")

    @staticmethod
    def DECIMAL(precision: int, scale: int, nullable: bool = True) -> SqlType:
        return replace(sql_types.sized("DECIMAL", precision, scale), nullable=nullable)

    @staticmethod
    def INTERVAL(upper_resolution: str, lower_resolution: str | None = None) -> SqlType:
        return sql_types.parse(f"INTERVAL {upper_resolution} TO {lower_resolution or upper_resolution}")

    @staticmethod
    def MAP(key_type: SqlType, value_type: SqlType, nullable: bool = True) -> SqlType:
        return SqlType("MAP", children=(key_type, value_type), nullable=nullable)

    LIST_VIEW, MAP_VIEW = ARRAY, MAP

    @staticmethod
    def FIELD(name: str, data_type: SqlType, description: str | None = None) -> tuple[str, SqlType]:
        return name, data_type

    @staticmethod
    def ROW(row_fields: Iterable[tuple[str, SqlType]] = (), nullable: bool = True) -> SqlType:
        fields = list(row_fields)
        return replace(sql_types.row([child for _, child in fields], [name for name, _ in fields]), nullable=nullable)


_CLASSES = {
    cls.__name__: cls
    for cls in (UserDefinedFunction, ScalarFunction, AsyncScalarFunction, TableFunction, AggregateFunction, TableAggregateFunction, FunctionContext)
}
_VIEWS = {"DataView": DataView, "ListView": ListView, "MapView": MapView}
_TYPES = {"DataTypes": DataTypes, "DataType": SqlType, "Row": FlinkRow}
_ROWS = {"Row": FlinkRow, "RowKind": RowKind}
_MODULES: dict[str, dict[str, Any]] = {
    "pyflink": {},
    "pyflink.common": _ROWS,
    "pyflink.common.types": {**_ROWS, "_create_row": create_row},
    "pyflink.table": {**_CLASSES, **_TYPES, **_VIEWS},
    "pyflink.table.data_view": _VIEWS,
    "pyflink.table.types": _TYPES,
    "pyflink.table.udf": {**_CLASSES, "udf": udf, "udtf": udtf, "udaf": udaf, "udtaf": udtaf, "T": T, "ACC": ACC},
}


def provide_pyflink() -> None:
    """Makes `pyflink.table.udf`, `DataTypes` and `Row` importable, unless PyFlink is installed."""
    if "pyflink" in sys.modules or find_spec("pyflink") is not None:
        return
    for name, members in _MODULES.items():
        module = sys.modules[name] = module_from_spec(ModuleSpec(name, None, is_package=True))
        vars(module).update(members, __getattr__=partial(_missing, name))
        parent, _, child = name.rpartition(".")
        if parent:
            setattr(sys.modules[parent], child, module)


def _missing(module: str, name: str) -> Any:
    if not name[0].isupper():
        # Tools that inspect all modules expect this for the attributes that they probe.
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    raise ImportError(
        f"{module}.{name} needs the apache-flink package; without it, Weir provides only udf, udtf, udaf, their base classes, data views, DataTypes and Row"
    )
