"""Evaluates calls of aggregate functions (`engine/sql/src/bind/python/aggregate.rs`)."""

import copy
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import accumulate, islice, pairwise
from typing import Any

import pyarrow as pa

from ..functions import Function, FunctionContext, FunctionError, flink_views
from ..functions.definition import has_accumulator
from ..functions.flink_functions import own_method
from ..functions.sql_types import SqlType
from .accumulators import Codec
from .calls import Call, around_failures, blame
from .columns import BINARIES, arrow_type, numbers, scatter
from .failures import Failures, Raised
from .from_python import is_flink_row
from .process import Progress

# The groups of an OVER window overlap, so all their rows at once could take much memory as Python objects.
_CONVERTED_ROWS = 8192


class _Aggregate(Call):
    def _create(self) -> Any:
        accumulator = self.function.target.create_accumulator()
        # PyFlink replaces these fields with views of its state, which accept absent keys.
        if isinstance(accumulator, list) or is_flink_row(accumulator):
            for place, field in enumerate(accumulator):
                if view := flink_views.replacement(field):
                    accumulator[place] = view()
                    vars(accumulator[place]).update(vars(field))
        return accumulator

    def _attempt(self, compute: Callable[[Any], Any], argument: Any) -> Any:
        try:
            return compute(argument)
        except Exception as error:
            return self.raised(error)

    def _value(self, accumulator: Any) -> Any:
        value = self.function.target.get_value(accumulator)
        # It may be a part of the accumulator, which later rows change.
        return copy.deepcopy(value) if self._result.children or self._result.name in BINARIES else value


class CollectedAggregate(_Aggregate):
    """A scalar call whose argument has all rows of a group: ARRAY<ROW<ignored, arguments...>>."""

    def _argument_types(self, planned: list[SqlType]) -> list[SqlType]:
        return list(planned[0].children[0].children[1:])

    def results(self, batch: pa.RecordBatch, failures: Failures) -> list[pa.Array]:
        """The other aggregates have counted a row that raises, so its whole group becomes the dead letter."""
        with blame(self.name):
            [groups], count, mask = self.select(batch)
            if count == 0:
                return [pa.nulls(batch.num_rows, arrow_type(self._result))]
            sizes, members = numbers(groups.value_lengths().fill_null(0)), groups.flatten()
            if self.function.kind == "aggregate":
                parts = (members.slice(start, _CONVERTED_ROWS) for start in range(0, len(members), _CONVERTED_ROWS))
                rows = (row for part in parts for row in self.rows(part.flatten()[1:], len(part)))
                return [self.column_without_failures([self._of_rows(islice(rows, size)) for size in sizes], mask, failures)]
            outcomes = [self._attempt(self._of_series, members[start:end]) for start, end in pairwise(accumulate(sizes, initial=0))]
            columns = [outcome for outcome in outcomes if not isinstance(outcome, Raised)]
            return [around_failures(pa.concat_arrays(columns or [pa.nulls(0, arrow_type(self._result))]), outcomes, mask, failures)]

    def _of_rows(self, rows: Iterator[Iterable[Any]]) -> Any:
        result = self._attempt(self._fold, rows)
        # The rows after a failed one do not belong to the next group.
        deque(rows, maxlen=0)
        return result

    def _fold(self, rows: Iterable[Iterable[Any]]) -> Any:
        accumulator, add = self._create(), self.function.target.accumulate
        for arguments in rows:
            add(accumulator, *arguments)
            self.progress.steps += 1
        self.progress.steps += 1
        return self._value(accumulator)

    def _of_series(self, group: pa.Array) -> pa.Array:
        """Each group is converted by itself, because a NULL in another one would turn its integers into floats."""
        arguments = [self._series.to_series(column, sql) for column, sql in zip(group.flatten()[1:], self._types, strict=True)]
        result = self._fold([arguments]) if has_accumulator(self.function.target) else self.evaluate(*arguments)
        self.progress.steps += 1
        return self._series.from_scalar(result, self._result, *self._zone)


class IncrementalAggregate(_Aggregate):
    """Applies rows to the accumulators that the task manager keeps. The argument is ROW<label, arguments...>, or NULL if FILTER excludes the row."""

    def __init__(self, function: Function, spec: dict[str, Any], progress: Progress, context: FunctionContext) -> None:
        super().__init__(function, spec, progress, context)
        self._stored: int = spec["accumulator"]
        self._codec = Codec(function.target)
        self._retract = own_method(function.target, "retract") or _no_retract

    def _argument_types(self, planned: list[SqlType]) -> list[SqlType]:
        return list(planned[0].children[1:])

    def results(self, batch: pa.RecordBatch, failures: Failures) -> list[pa.Array]:
        """The accumulator and the value after each row that emits. The batch starts with each row's group, its sign, and whether it emits.

        After a failure the results are void, because the task manager sends the batch again without the failed rows.
        """
        void = [pa.nulls(batch.num_rows, pa.binary()), pa.nulls(batch.num_rows, arrow_type(self._result))]
        if failures:
            return void
        with blame(self.name):
            accumulators: dict[int, Any] = {}
            add, pickles, values, groups = self.function.target.accumulate, [], [], []
            for group, sign, is_emitted, arguments, stored in self._steps(batch):
                if stored is not None:
                    accumulators[group] = self._load(stored)
                if arguments is not None and sign:
                    try:
                        (add if sign > 0 else self._retract)(accumulators[group], *arguments)
                    except Exception as error:
                        self._blame_rows(error, batch, failures, set())
                        return void
                if is_emitted:
                    values.append(self._attempt(self._value, accumulators[group]))
                    groups.append(group)
                    pickles.append(self._codec.dumps(accumulators[group]))
                self.progress.steps += 1
            emits = batch.column(2)
            unusable: Failures = {}
            column = self.column_without_failures(values, None, unusable)
            if unusable:
                unsteady = FunctionError("get_value has failed, but not when it was called again with the same rows; make it deterministic")
                self._blame_rows(unsteady, batch, failures, {groups[place] for place in unusable})
                return void
            return [scatter(pa.array(pickles, pa.binary()), emits), scatter(column, emits)]

    def _steps(self, batch: pa.RecordBatch) -> Iterator[tuple[int, int, int, tuple[Any, ...] | None, bytes | None]]:
        """For each row: its group, its sign, whether it emits, its arguments if it counts, and the accumulator to start from."""
        groups, signs, emits = batch.columns[:3]
        argument = batch.column(self._columns[0])
        counted = argument.drop_null()
        rows = iter(self.rows(counted.flatten()[1:], len(counted)))
        arguments = (next(rows) if is_counted else None for is_counted in _flags(argument.is_valid()))
        return zip(numbers(groups), numbers(signs), _flags(emits), arguments, batch.column(self._stored).to_pylist(), strict=True)

    def _load(self, stored: bytes) -> Any:
        return self._codec.loads(stored) if stored else self._create()

    def _blame_rows(self, error: Exception, batch: pa.RecordBatch, failures: Failures, without_value: set[int]) -> None:
        """Adds each row to a copy of its accumulator, which a row that raises may leave half changed. All rows are insertions.

        In the groups `without_value`, a row also fails if the value cannot be computed after it. Raises `error` if no row is to blame.
        """
        if not without_value:
            self.raised(error)
        pickles: dict[int, bytes] = {}
        for row, (group, _, _, arguments, stored) in enumerate(self._steps(batch)):
            if stored is not None:
                pickles[group] = stored
            accumulator = self._load(pickles[group])
            try:
                if arguments is not None:
                    self.function.target.accumulate(accumulator, *arguments)
                if group in without_value:
                    self.column([self._value(accumulator)], None)
            except Exception as cause:
                failures[row] = self.raised(cause)
            else:
                pickles[group] = self._codec.dumps(accumulator)
            self.progress.steps += 1
        if not failures:
            raise error


def _flags(column: pa.Array) -> list[int]:
    return numbers(column.cast(pa.int8()))


def _no_retract(*_: object) -> None:
    raise FunctionError("its input has updates or deletions, so it needs the method retract(accumulator, ...), which undoes accumulate")
