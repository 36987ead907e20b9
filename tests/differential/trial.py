"""One query with its tables, and how to shrink it."""

import dataclasses
import re

from case_file import Case, with_blanks
from tree import Node, reductions

BATCH_MODE = "== set\nexecution.runtime-mode = batch\n== no restore\nA batch job needs bounded input.\n"


@dataclasses.dataclass(frozen=True)
class Trial:
    tables: tuple
    query: Node
    parallelism: int
    is_batch: bool

    @staticmethod
    def of(tables, query, parallelism, is_batch):
        """Keeps the tables that the query reads. Which rows are late depends on the parallelism, so those run at 1."""
        used = set(re.findall(r"(?:FROM|JOIN|TABLE) (\w+)", str(query)))
        return Trial(tuple(table for table in tables if table.name in used), query, 1 if "late" in used else parallelism, is_batch)

    def text(self, description="", rows=()):
        serial = "== no parallel\nThe input has late rows.\n" if any(table.name == "late" for table in self.tables) else ""
        mode = BATCH_MODE if self.is_batch else ""
        expected = "".join(with_blanks(row) + "\n" for row in sorted(rows))
        return f"{description}\n\n{mode}{serial}{''.join(table.text() for table in self.tables)}== sql\n{self.query}\n== expect\n{expected}"

    def case(self):
        return Case(self.text())

    def batch_case(self):
        """The query over the final rows in batch mode. None if the result depends on watermarks."""
        if any(table.has_event_time() for table in self.tables):
            return None
        case = dataclasses.replace(self, tables=tuple(table.materialized() for table in self.tables)).case()
        case.settings["execution.runtime-mode"] = "batch"
        return case

    def smaller(self):
        for query in reductions(self.query):
            if len(str(query)) < len(str(self.query)):
                yield Trial.of(self.tables, query, self.parallelism, self.is_batch)
        for index, table in enumerate(self.tables):
            for subset in table.subsets():
                yield dataclasses.replace(self, tables=(*self.tables[:index], subset, *self.tables[index + 1 :]))


def shrink(trial, still_differs, attempts):
    """Greedily applies reductions that keep the difference, calling `still_differs` at most `attempts` times."""
    tried, position = set(), 0
    while len(tried) < attempts:
        candidates = list(trial.smaller())
        # Continuing at the last successful position avoids retrying reductions that have just failed.
        order = [*range(position, len(candidates)), *range(min(position, len(candidates)))]
        position = next((index for index in order if candidates[index].text() not in tried), None)
        if position is None:
            break
        tried.add(candidates[position].text())
        if still_differs(candidates[position]):
            trial = candidates[position]
    return trial
