"""Python functions for SQL jobs: decorators, types, and the loading of Weir's and PyFlink's functions.

This package imports neither pyarrow nor pandas. `weir.worker` runs the functions.
"""

from .decorators import udf, udtf
from .definition import Function, FunctionContext
from .errors import FunctionError
from .flink_stand_in import provide_pyflink
from .loading import as_function, deserialize, is_function, load, serialize
from .values import NanoDatetime, Row

__all__ = [
    "Function",
    "FunctionContext",
    "FunctionError",
    "NanoDatetime",
    "Row",
    "as_function",
    "deserialize",
    "is_function",
    "load",
    "provide_pyflink",
    "serialize",
    "udf",
    "udtf",
]
