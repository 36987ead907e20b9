"""Evaluates one call of a function on a batch."""

import contextlib
import dataclasses
import importlib
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain, compress, groupby, islice, repeat, starmap
from operator import itemgetter
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from ..functions import Function, FunctionContext, FunctionError, sql_types
from ..functions.definition import entry_point
from ..functions.errors import explain
from . import flink_values
from .channel import Disconnected
from .columns import InvalidColumn, InvalidResult, arrow_type, numbers, scatter
from .failures import Failures, Raised, is_about_row
from .from_arrow import as_column, from_arrow
from .from_python import field_columns, from_python, is_flink_row
from .process import Progress
from .to_python import to_python

_PART_ROWS = 4096


class Failure(Exception):
    """Fails the job with this text. A restart cannot fix a fatal one."""

    def __init__(self, message: str, *, is_fatal: bool) -> None:
        super().__init__(message)
        self.is_fatal = is_fatal


@contextlib.contextmanager
def blame(name: str) -> Iterator[None]:
    """Attributes any exception to the function `name`."""
    try:
        yield
    except (Failure, Disconnected, GeneratorExit):
        raise
    except InvalidResult as error:
        raise Failure(f"Python function {name!r} returned {error}", is_fatal=True) from None
    except FunctionError as error:
        raise Failure(f"Python function {name!r}: {error}", is_fatal=True) from None
    except BaseException as error:
        raise Failure(f"function {name!r} raised {explain(error)}", is_fatal=False) from None


class Call:
    """A function with the columns and types that the plan has given it."""

    def __init__(self, function: Function, spec: dict[str, Any], progress: Progress, context: FunctionContext) -> None:
        if function.kind != spec["kind"]:
            raise FunctionError(f"it was planned as a function of kind {spec['kind']!r}, but its code now has the kind {function.kind!r}; submit the job again")
        if function.kind in ("pandas", "pandas_aggregate"):
            try:
                self._series = importlib.import_module(".flink_series" if function.is_flink else ".series", __package__)
            except ModuleNotFoundError as error:
                raise FunctionError(f"{error}; install pandas on the task managers, or add it to 'python.requirements'") from error
        self.function = function
        self.name: str = spec["name"]
        self.evaluate = entry_point(function.target)
        self.progress = progress
        self.isolates_rows: bool = spec.get("dead_letters", False)
        self._columns: list[int] = [column for column, _ in spec["arguments"]]
        self._types = self._argument_types([sql_types.parse(text) for _, text in spec["arguments"]])
        self._condition: int | None = spec["condition"]
        self._result = sql_types.parse(spec["result_type"])
        self._zone: tuple[str, ...] = ()
        self._to_arguments: list[flink_values.Conversion | None] = [None] * len(self._types)
        self._to_result: flink_values.Conversion | None = None
        if function.is_flink:
            zone = context.settings.get("table.local-time-zone", "UTC")
            self._zone, self._result = (zone,), flink_values.unchecked(self._result)
            self._to_arguments = list(map(flink_values.argument_conversion, self._types))
            self._to_result = flink_values.result_conversion(self._result, zone)

    def _argument_types(self, planned: list[sql_types.SqlType]) -> list[sql_types.SqlType]:
        """The types that the function receives, given those of the call's columns."""
        return planned

    def results(self, batch: pa.RecordBatch, failures: Failures) -> list[pa.Array]:
        """The call's columns of the response. Adds the rows that become dead letters to `failures`."""
        return [self._isolating_scalar(batch, failures) if self.isolates_rows else self.scalar(batch)]

    def raised(self, error: BaseException) -> Raised:
        """Raises `error` again unless its row becomes a dead letter."""
        if not (self.isolates_rows and is_about_row(error)):
            raise error
        return Raised(self.name, error)

    def select(self, batch: pa.RecordBatch) -> tuple[list[pa.Array], int, pa.Array | None]:
        """The arguments and number of the rows that meet the condition, and their mask unless all do."""
        columns = [batch.column(index) for index in self._columns]
        mask = None if self._condition is None else batch.column(self._condition).fill_null(False)
        if mask is None or mask.true_count == len(mask):
            return columns, batch.num_rows, None
        return [column.filter(mask) for column in columns], mask.true_count, mask

    def values(self, columns: list[pa.Array]) -> list[list[Any]]:
        try:
            return list(map(_converted, map(to_python, columns, self._types), self._to_arguments))
        except (OverflowError, ValueError) as error:
            raise FunctionError(f"an argument is outside of the range of its Python class ({error}); use mode='arrow'") from error

    def rows(self, columns: list[pa.Array], count: int) -> Iterable[tuple[Any, ...]]:
        return zip(*self.values(columns), strict=True) if columns else repeat((), count)

    def column(self, results: list[Any], mask: pa.Array | None) -> pa.Array:
        column = from_python(_converted(results, self._to_result), self._result)
        return column if mask is None else scatter(column, mask)

    def column_without_failures(self, results: list[Any], mask: pa.Array | None, failures: Failures) -> pa.Array:
        """Like `column`, for results that may be `Raised`."""
        try:
            if not self.isolates_rows or Raised not in set(map(type, results)):
                return self.column(results, mask)
            column = self.column([result for result in results if not isinstance(result, Raised)], None)
        except InvalidResult as error:
            self.raised(error)
            results = list(map(self.checked, results))
            column = self.column([result for result in results if not isinstance(result, Raised)], None)
        return around_failures(column, results, mask, failures)

    def checked(self, result: Any) -> Any:
        """The result, or `Raised` if it does not fit its type."""
        try:
            if not isinstance(result, Raised):
                self.column([result], None)
        except InvalidResult as error:
            return self.raised(error)
        return result

    def scalar(self, batch: pa.RecordBatch) -> pa.Array:
        """One result per row of `batch`."""
        with blame(self.name):
            columns, count, mask = self.select(batch)
            if count == 0:
                return pa.nulls(batch.num_rows, arrow_type(self._result))
            if self.function.kind == "scalar":
                return self.column(self._row_by_row(columns, count), mask)
            column = _of_length(self._vectorized(columns), count)
            return column if mask is None else scatter(column, mask)

    def _isolating_scalar(self, batch: pa.RecordBatch, failures: Failures) -> pa.Array:
        with blame(self.name):
            columns, count, mask = self.select(batch)
            results: list[Any] = []
            if self.function.kind != "scalar":
                parts = self._bisect(columns, count, results) if count else []
                column = pa.concat_arrays(parts) if parts else pa.nulls(0, arrow_type(self._result))
                return around_failures(column, results, mask, failures)
            self.progress.watch(results)
            for arguments in self.rows(columns, count):
                try:
                    results.append(self.evaluate(*arguments))
                except Exception as error:
                    results.append(self.raised(error))
            return self.column_without_failures(results, mask, failures)

    def _bisect(self, columns: list[pa.Array], count: int, outcomes: list[Raised | None]) -> list[pa.Array]:
        """Halves the rows of a vectorized call until those that raise are alone. Appends one outcome per row."""
        try:
            column = _of_length(self._vectorized(columns), count)
        except Exception as error:
            raised = self.raised(error)
        else:
            outcomes.extend(repeat(None, count))
            return [column]
        if count == 1:
            outcomes.append(raised)
            return []
        half = count // 2
        first = self._bisect([column[:half] for column in columns], half, outcomes)
        return first + self._bisect([column[half:] for column in columns], count - half, outcomes)

    def _row_by_row(self, columns: list[pa.Array], count: int) -> list[Any]:
        results: list[Any] = []
        self.progress.watch(results)
        results.extend(map(self.evaluate, *self.values(columns)) if columns else starmap(self.evaluate, repeat((), count)))
        if len(results) < count:
            # `map` takes it for the end of the rows.
            raise StopIteration
        return results

    def _vectorized(self, columns: list[pa.Array]) -> pa.Array:
        self.progress.watch(())
        if self.function.kind == "pandas":
            arguments = (self._series.to_series(column, sql) for column, sql in zip(columns, self._types, strict=True))
            return self._series.from_series(self.evaluate(*arguments), self._result, *self._zone)
        result = self.evaluate(*columns)
        return from_python(result, self._result) if isinstance(result, list) else from_arrow(as_column(result), self._result)

    def table(self, batch: pa.RecordBatch, failures: Failures) -> Iterator[tuple[list[pa.Array], bool]]:
        """Parts of bounded size: the input row numbers and the function's columns, and whether the part is the last."""
        with blame(self.name):
            columns, count, mask = self.select(batch)
            origins: list[int] = []
            results: list[Any] = []
            # A failure is sent with a later row's results, or an outer join would take its row for one without any.
            unsent: Failures = {}
            long_rows: set[int] = set()

            def take_part(is_last: bool) -> tuple[list[pa.Array], bool]:
                part = self._valid_part(origins, results, unsent, long_rows)
                end = batch.num_rows if is_last else max(numbers(part[0][-1:]), default=0)
                failures.update({place: unsent.pop(place) for place in list(unsent) if place < end})
                origins.clear()
                results.clear()
                return part, is_last

            self.progress.watch(results)
            for place, arguments in zip(_places(count, mask), self.rows(columns, count), strict=True):
                self.progress.steps += 1
                try:
                    produced = _result_rows(self.evaluate(*arguments))
                    held = self._run_ahead(produced) if self.isolates_rows else []
                except Exception as error:
                    unsent[place] = self.raised(error)
                    continue
                if held:
                    produced = chain(held, produced)
                    if results and len(results) + len(held) >= _PART_ROWS:
                        yield take_part(False)
                    if len(held) == _PART_ROWS:
                        long_rows.add(place)
                while True:
                    results.extend(islice(produced, _PART_ROWS - len(results)))
                    origins.extend(repeat(place, len(results) - len(origins)))
                    if len(results) < _PART_ROWS:
                        break
                    yield take_part(False)
            yield take_part(True)

    def _run_ahead(self, produced: Iterator[Any]) -> list[Any]:
        """A dead letter must have no output, so the first results are held back. An error of a row with more results fails the job."""
        first = []
        for result in islice(produced, _PART_ROWS):
            first.append(result)
            self.progress.steps += 1
        return first

    def _valid_part(self, origins: list[int], results: list[Any], failures: Failures, long_rows: set[int]) -> list[pa.Array]:
        """Leaves out the input rows that have an invalid result, and adds them to `failures`."""
        try:
            return self._part(origins, results)
        except InvalidResult as error:
            self.raised(error)
        for place, pairs in groupby(zip(origins, results, strict=True), itemgetter(0)):
            try:
                self._part([], [result for _, result in pairs])
            except InvalidResult as error:
                if place in long_rows:
                    raise
                failures[place] = self.raised(error)
        is_kept = [place not in failures for place in origins]
        return self._part(list(compress(origins, is_kept)), list(compress(results, is_kept)))

    def _part(self, origins: list[int], results: list[Any]) -> list[pa.Array]:
        row = self._result
        if self.function.is_flink:
            rows = [flink_values.table_row(it, row) for it in results]
            columns = field_columns(_converted([_single_column(it, row) for it in rows] if len(row.names) == 1 else rows, self._to_result), row)
        elif len(row.names) == 1 and set(map(type, results)) <= {str, int, float}:
            columns = [from_python(results, row.children[0])]
        else:
            columns = field_columns([_single_column(it, row) for it in results] if len(row.names) == 1 else results, row)
        return [pa.array(origins, pa.uint32()), *columns]


def _of_length(column: pa.Array, count: int) -> pa.Array:
    if len(column) != count:
        raise InvalidColumn(f"{len(column)} values for {count} rows")
    return column


def _places(count: int, mask: pa.Array | None) -> Iterable[int]:
    """The numbers of the selected rows in their batch."""
    return range(count) if mask is None else numbers(pc.indices_nonzero(mask))


def around_failures(column: pa.Array, outcomes: list[Any], mask: pa.Array | None, failures: Failures) -> pa.Array:
    """Spreads the results over the batch, and adds the rows whose outcome is `Raised` to `failures`."""
    if len(column) < len(outcomes):
        for place, outcome in zip(_places(len(outcomes), mask), outcomes, strict=True):
            if isinstance(outcome, Raised):
                failures.setdefault(place, outcome)
        column = scatter(column, pa.array([not isinstance(outcome, Raised) for outcome in outcomes]))
    return column if mask is None else scatter(column, mask)


def _converted(values: list[Any], convert: flink_values.Conversion | None) -> list[Any]:
    return values if convert is None else list(map(convert, values))


def _result_rows(result: Any) -> Iterator[Any]:
    """As in PyFlink, a table function may return nothing or a single row instead of an iterable."""
    if result is None:
        return iter(())
    is_single = isinstance(result, (tuple, str, bytes, dict)) or is_flink_row(result) or not hasattr(result, "__iter__")
    return iter((result,) if is_single else result)


def _single_column(result: Any, row: sql_types.SqlType) -> Any:
    """The row for a result of a function with one column, which may yield bare values."""
    column = row.children[0].name
    if isinstance(result, tuple) or is_flink_row(result):
        is_row = len(result) == 1 or column not in ("ROW", "ARRAY")
    elif isinstance(result, Mapping):
        is_row = column not in ("MAP", "MULTISET", "ROW", "VARIANT")
    else:
        is_row = (isinstance(result, list) and column not in ("ROW", "ARRAY", "VARIANT")) or (dataclasses.is_dataclass(result) and column != "ROW")
    return result if is_row else (result,)
