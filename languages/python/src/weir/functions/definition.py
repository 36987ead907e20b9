"""A function with its signature, and the context in which it runs."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from .sql_types import SqlType

Kind = Literal["scalar", "arrow", "pandas", "async", "table", "aggregate", "pandas_aggregate"]

DEFAULT_CONCURRENCY = 10
DEFAULT_TIMEOUT = 180.0


@dataclass(frozen=True, eq=False)
class Function:
    """A Python function that SQL can call. Calling it in Python runs the undecorated function.

    Deployed applications store pickles of this class and of `SqlType`, so their names are permanent and new fields need defaults.
    """

    target: Any
    """A callable, an object with an `eval` method, or an `AggregateFunction`. An object may also have `open(context)` and `close()`."""
    name: str
    kind: Kind
    result_type: SqlType
    argument_types: tuple[SqlType | None, ...]
    min_arguments: int
    max_arguments: int | None
    deterministic: bool = True
    concurrency: int = DEFAULT_CONCURRENCY
    timeout: float | None = DEFAULT_TIMEOUT
    is_flink: bool = False
    """It was defined with PyFlink's decorators, so its arguments and results are converted as in PyFlink."""

    def __call__(self, *arguments: Any, **keywords: Any) -> Any:
        return entry_point(self.target)(*arguments, **keywords)

    def __repr__(self) -> str:
        arguments = ", ".join(str(argument or "ANY") for argument in self.argument_types)
        return f"<{self.kind} function {self.name}({arguments}) -> {self.result_type}>"

    def describe(self) -> dict[str, Any]:
        """The signature for the planner, as JSON values."""
        return {
            "name": self.name,
            "kind": self.kind,
            "argument_types": [argument and str(argument) for argument in self.argument_types],
            "min_arguments": self.min_arguments,
            "max_arguments": self.max_arguments,
            "result_type": str(self.result_type),
            "deterministic": self.deterministic,
        }


def entry_point(target: Any) -> Callable[..., Any]:
    """What is called for each row or batch."""
    call: Callable[..., Any] = target if callable(target) else getattr(target, "eval", target)
    return call


def has_accumulator(target: Any) -> bool:
    """Whether it has the methods of PyFlink's `AggregateFunction`."""
    return all(hasattr(type(target), method) for method in ("create_accumulator", "accumulate", "get_value"))


@dataclass(frozen=True)
class FunctionContext:
    """Passed to a function's `open` method. The `get_` methods are those of PyFlink's class."""

    job_name: str = ""
    task_name: str = ""
    subtask_index: int = 0
    parallelism: int = 1
    max_parallelism: int = 128
    attempt: int = 1
    """Counts from 1."""
    settings: Mapping[str, str] = field(default_factory=dict)

    def get_job_parameter(self, key: str, default_value: str | None = None) -> str | None:
        """An entry of `pipeline.global-job-parameters` (`key:value,key:value`), or else a job setting."""
        for entry in self.settings.get("pipeline.global-job-parameters", "").split(","):
            name, separator, value = entry.partition(":")
            if separator and name.strip() == key:
                return value.strip()
        return self.settings.get(key, default_value)

    def get_task_name(self) -> str:
        return self.task_name

    def get_task_name_with_subtasks(self) -> str:
        return f"{self.task_name} ({self.subtask_index + 1}/{self.parallelism})"

    def get_index_of_this_subtask(self) -> int:
        return self.subtask_index

    def get_number_of_parallel_subtasks(self) -> int:
        return self.parallelism

    def get_max_number_of_parallel_subtasks(self) -> int:
        return self.max_parallelism

    def get_attempt_number(self) -> int:
        return self.attempt - 1

    def get_metric_group(self) -> _UnexportedMetrics:
        """Lets functions that register PyFlink metrics run, with a warning that the metrics are not exported."""
        logging.getLogger("weir").warning("Weir does not export the metrics of Python functions")
        return _UnexportedMetrics()


class _UnexportedMetrics:
    """A metric group, counter, meter or distribution."""

    def __init__(self) -> None:
        self._count = 0

    def add_group(self, *_: Any, **__: Any) -> _UnexportedMetrics:
        return _UnexportedMetrics()

    counter = gauge = meter = distribution = add_group

    def inc(self, n: int = 1) -> None:
        self._count += n

    def dec(self, n: int = 1) -> None:
        self._count -= n

    mark_event = update = inc

    def get_count(self) -> int:
        return self._count
