"""One query with its tables, and how to shrink it."""

import dataclasses
import re
from collections.abc import Callable, Iterable, Iterator

from case_file import Case, with_blanks
from tables import Table
from tree import Node, reductions

BATCH_MODE = "== set\nexecution.runtime-mode = batch\n== no restore\nA batch job needs bounded input.\n"


@dataclasses.dataclass(frozen=True)
class Trial:
    tables: tuple[Table, ...]
    query: Node
    parallelism: int
    is_batch: bool
    settings: tuple[tuple[str, str], ...] = ()

    @staticmethod
    def of(tables: tuple[Table, ...], query: Node, parallelism: int, is_batch: bool, settings: tuple[tuple[str, str], ...] = ()) -> "Trial":
        """Keeps the tables that the query reads. Which rows are late depends on the parallelism, so those run at 1."""
        used = set(re.findall(r"(?:FROM|JOIN|TABLE) (\w+)", str(query)) + re.findall(r", (\w+) AS ", str(query)))
        return Trial(tuple(table for table in tables if table.name in used), query, 1 if "late" in used else parallelism, is_batch, settings)

    def reading(self, tables: tuple[Table, ...]) -> "Trial":
        return Trial.of(tables, self.query, self.parallelism, self.is_batch, self.settings)

    def describe_run(self) -> str:
        files = ", ".join(f"{table.name}: {len(table.records)} records, {table.records_per_file} per file" for table in self.tables)
        mode = "batch" if self.is_batch else "streaming"
        return "; ".join([f"{mode} at parallelism {self.parallelism}", files, *(f"{key} = {value}" for key, value in self.settings)])

    def text(self, description: str = "", rows: Iterable[str] = ()) -> str:
        serial = "== no parallel\nThe input has late rows.\n" if any(table.name == "late" for table in self.tables) else ""
        settings = "".join(f"{key} = {value}\n" for key, value in self.settings)
        mode = BATCH_MODE if self.is_batch else settings and f"== set\n{settings}"
        *views, query = str(self.query).split(";\n")
        statements = "".join(f"== statements\n{view};\n" for view in views)
        expected = "".join(with_blanks(row) + "\n" for row in sorted(rows))
        return f"{description}\n\n{mode}{serial}{''.join(table.text() for table in self.tables)}{statements}== sql\n{query}\n== expect\n{expected}"

    def identity(self) -> tuple[str, int]:
        return self.text(), self.parallelism

    def case(self) -> Case:
        return Case(self.text())

    def batch_case(self) -> Case | None:
        """The query over the final rows in batch mode. None if the result depends on watermarks."""
        if any(table.has_event_time() for table in self.tables):
            return None
        case = dataclasses.replace(self, tables=tuple(table.materialized() for table in self.tables)).case()
        case.settings["execution.runtime-mode"] = "batch"
        return case

    def smaller(self) -> Iterator["Trial"]:
        for query in reductions(self.query):
            if len(str(query)) < len(str(self.query)):
                yield dataclasses.replace(self, query=query).reading(self.tables)
        for setting in self.settings:
            yield dataclasses.replace(self, settings=tuple(other for other in self.settings if other != setting))
        if self.parallelism > 1:
            yield dataclasses.replace(self, parallelism=1)
        for index, table in enumerate(self.tables):
            for subset in table.subsets():
                yield dataclasses.replace(self, tables=(*self.tables[:index], subset, *self.tables[index + 1 :]))


def shrink(trial: Trial, still_differs: Callable[[Trial], bool], attempts: int) -> Trial:
    """Greedily applies reductions that keep the difference, calling `still_differs` at most `attempts` times."""
    tried: set[tuple[str, int]] = set()
    position = 0
    while len(tried) < attempts:
        candidates = list(trial.smaller())
        # Continuing at the last successful position avoids retrying reductions that have just failed.
        order = [*range(position, len(candidates)), *range(min(position, len(candidates)))]
        untried = next((index for index in order if candidates[index].identity() not in tried), None)
        if untried is None:
            break
        position = untried
        tried.add(candidates[position].identity())
        if still_differs(candidates[position]):
            trial = candidates[position]
    return trial
