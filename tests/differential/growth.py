"""Finds queries whose CPU time grows much faster than their input and their result."""

import dataclasses
import math
import random

import scalable_queries
from duckdb_oracle import Oracle
from trial import Trial, shrink
from weir_session import OverBudget, Session

SMALL_ROWS = 500
LARGE_ROWS = 10 * SMALL_ROWS
GROWTH_MAX = 20
FILES = 5
# A busy machine only adds CPU time, so the lowest of several measurements counts.
REPETITIONS = 3
# The cost of the small input is the difference of two measurements. It is not resolved below this share of a job's fixed cost.
RESOLUTION = 0.4


@dataclasses.dataclass(frozen=True)
class Costs:
    """The CPU seconds that a trial with the large input takes without rows, and with the small input."""

    trial: Trial
    fixed_s: float = math.inf
    small_s: float = math.inf

    def budget_s(self) -> float:
        return self.fixed_s + GROWTH_MAX * max(self.small_s - self.fixed_s, RESOLUTION * self.fixed_s)

    def __str__(self) -> str:
        return f"no rows take {self.fixed_s:.2f} CPU seconds, {SMALL_ROWS} take {self.small_s:.2f}, and {LARGE_ROWS} more than {self.budget_s():.2f}"


class Growth:
    def __init__(self, weir: Session) -> None:
        self.weir = weir
        sizes = (0, SMALL_ROWS, LARGE_ROWS)
        self.tables = {size: scalable_queries.generate(random.Random(size), size) for size in sizes}
        # These queries cannot fail, so DuckDB may optimize them. Each oracle keeps its tables.
        self.oracles = {size: Oracle(optimizes=True) for size in sizes}

    def sized(self, trial: Trial, size: int) -> Trial:
        tables = tuple(dataclasses.replace(table, records_per_file=max(size // FILES, 1)) for table in self.tables[size])
        return trial.reading(tables)

    def result_grows(self, trial: Trial) -> bool:
        """A result that is no larger than the input explains no growth."""
        small, large = (self.oracles[size].count(self.sized(trial, size)) for size in (SMALL_ROWS, LARGE_ROWS))
        return large > GROWTH_MAX * max(small, SMALL_ROWS)

    def excess(self, trial: Trial) -> Costs | None:
        """The costs of the smaller inputs, if the large one exceeds their budget in each repetition."""
        costs = Costs(self.sized(trial, LARGE_ROWS))
        for _ in range(REPETITIONS):
            costs = Costs(costs.trial, min(costs.fixed_s, self.cpu_s(trial, 0)), min(costs.small_s, self.cpu_s(trial, SMALL_ROWS)))
            try:
                if self.weir.run(costs.trial.case(), trial.parallelism, costs.budget_s()).cpu_s <= costs.budget_s():
                    return None
            except OverBudget:
                # The first job of the restarted process costs more.
                self.cpu_s(trial, 0)
        return costs

    def shrunk(self, excess: Costs, attempts: int) -> Costs:
        """Only the query and its settings shrink, because the sizes are fixed."""
        found = [excess]

        def still_grows(trial: Trial) -> bool:
            if self.result_grows(trial) or (costs := self.excess(trial)) is None:
                return False
            found.append(costs)
            return True

        shrink(excess.trial.reading(()), still_grows, attempts)
        return found[-1]

    def cpu_s(self, trial: Trial, size: int) -> float:
        return self.weir.run(self.sized(trial, size).case(), trial.parallelism).cpu_s
