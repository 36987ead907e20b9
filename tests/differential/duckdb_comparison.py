"""Compares with DuckDB where Flink cannot be trusted: for values that fail or lie at the edges of their type, and in every way of running a job."""

import argparse
import contextlib
import dataclasses
import random

import edges
import guard_queries
import ratio_queries
import scalable_queries
import tables
import width_queries
from comparison import QUERIES_PER_SEED, SKIPPED, Comparison, Rows
from draws import Draws
from duckdb_oracle import Answer, Oracle, Unsupported, ValueFails
from growth import LARGE_ROWS, SMALL_ROWS, Growth
from standard_queries import StandardQueries
from trial import Trial, shrink
from weir_runner import WeirError
from weir_session import JobFailed, Session

# Each family of queries with its weight.
FAMILIES: dict[str, tuple[type[Draws], int]] = {
    "standard": (StandardQueries, 3),
    "edges": (edges.EdgeQueries, 2),
    "guards": (guard_queries.GuardQueries, 5),
    "ratios": (ratio_queries.RatioQueries, 3),
    "widths": (width_queries.WidthQueries, 3),
    "partners": (scalable_queries.PartnerQueries, 3),
    "growth": (scalable_queries.ScalableQueries, 1),
}
CHECKPOINTS = ("execution.checkpointing.interval", "2 ms")
UNALIGNED = ("execution.checkpointing.unaligned.enabled", "true")
OPTIMIZATIONS = (("table.exec.mini-batch.enabled", "true"), ("table.optimizer.multi-join.enabled", "true"))


@dataclasses.dataclass(frozen=True)
class Verdict:
    """Whether a job fails can depend on timing, so a report shows the run that was judged."""

    outcome: str
    trial: Trial
    expected: Answer | ValueFails
    found: Rows | WeirError

    def differs(self) -> bool:
        return self.outcome.startswith("different")


class DuckDbComparison(Comparison):
    oracle = "DuckDB"

    def __init__(self, weir: Session, arguments: argparse.Namespace) -> None:
        super().__init__(arguments)
        self.weir = weir
        self.duckdb = Oracle()
        self.growth = Growth(weir)

    def run_seed(self, seed: int) -> None:
        modules = (tables, edges, guard_queries, ratio_queries, width_queries, scalable_queries)
        inputs = tuple(table for module in modules for table in module.generate(random.Random(f"{seed} {module.__name__}")))
        for number in range(QUERIES_PER_SEED):
            # A query does not depend on the families that are selected, or on the queries before it.
            generator = random.Random(f"{seed} {number}")
            (family,) = generator.choices(list(FAMILIES), [weight for _, weight in FAMILIES.values()])
            if family not in self.arguments.families:
                continue
            is_batch = generator.random() < (0.5 if family == "edges" else 0.15)
            shape, query = FAMILIES[family][0](generator).any(is_batch)
            trial = Trial.of(laid_out(generator, inputs, is_batch), query, generator.choice([1, 1, 1, 2, 3, 4]), is_batch, settings(generator, is_batch))
            name = f"{shape}_{seed}_{number}"
            try:
                outcome = self.judge_growth(name, trial) if family == "growth" else self.judge(name, trial)
            except Unsupported as error:
                if self.arguments.verbose:
                    print(f"{name}: DuckDB fails: {error}\n  {query.for_duckdb()}")
                outcome = SKIPPED
            self.outcomes[f"{family}: {shape}"][outcome] += 1

    def judge(self, name: str, trial: Trial) -> str:
        for part in self.around_failure(trial) if self.duckdb.fails(trial) else [trial]:
            verdict = self.compare(part)
            if verdict.differs():
                return self.report_verdict(name, self.shrunk(verdict))
        return verdict.outcome

    def around_failure(self, trial: Trial) -> list[Trial]:
        """One failing row would hide all others. Returns the trial with only the rows that pass, and with one more that fails."""
        table, *others = trial.tables

        def with_rows(ids: list[object]) -> Trial:
            return dataclasses.replace(trial, tables=(table.only(ids), *others))

        passing: list[object] = []
        failing = []
        for number in table.ids():
            candidate = with_rows([*passing, number])
            if self.duckdb.fails(candidate):
                failing.append(candidate)
            else:
                passing.append(number)
        certain = (candidate for candidate in reversed(failing) if isinstance(self.duckdb.ask(candidate), ValueFails))
        return [with_rows(passing), next(certain, trial)]

    def compare(self, trial: Trial, oracle: Oracle | None = None) -> Verdict:
        expected = (oracle or self.duckdb).ask(trial)
        found: Rows | WeirError
        try:
            rows = self.weir.run(trial.case(), trial.parallelism).rows
            found = expected.like_own(rows) if isinstance(expected, Answer) else Rows(map(", ".join, rows.elements()))
        except WeirError as error:
            found = error
        return Verdict(outcome_of(expected, found), trial, expected, found)

    def shrunk(self, verdict: Verdict) -> Verdict:
        verdicts = [verdict]

        def still_differs(trial: Trial) -> bool:
            with contextlib.suppress(Unsupported):
                if (smaller := self.compare(trial)).outcome == verdict.outcome:
                    verdicts.append(smaller)
                    return True
            return False

        shrink(verdict.trial, still_differs, self.arguments.shrink_attempts)
        return verdicts[-1]

    def report_verdict(self, name: str, verdict: Verdict) -> str:
        expected = verdict.expected.rows if isinstance(verdict.expected, Answer) else verdict.expected
        return self.report(name, verdict.trial, expected, verdict.found, verdict.outcome)

    def judge_growth(self, name: str, trial: Trial) -> str:
        """Checkpoints cost CPU time for each second, so they would measure the machine's load."""
        trial = dataclasses.replace(trial, settings=tuple(setting for setting in trial.settings if setting in OPTIMIZATIONS))
        if self.growth.result_grows(trial):
            return "not measured, because the result grows"
        verdict = self.compare(self.growth.sized(trial, SMALL_ROWS), self.growth.oracles[SMALL_ROWS])
        if verdict.differs():
            return self.report_verdict(name, self.shrunk(verdict))
        if (excess := self.growth.excess(trial)) is None:
            return "equal"
        excess = self.growth.shrunk(excess, self.arguments.shrink_attempts)
        expected = self.growth.oracles[LARGE_ROWS].ask(excess.trial)
        return self.report_verdict(name, Verdict("different: growth", excess.trial, expected, WeirError(excess)))


def outcome_of(expected: Answer | ValueFails, found: Rows | WeirError) -> str:
    has_failed = isinstance(found, JobFailed) and "panic" not in str(found)
    if isinstance(found, WeirError) and not has_failed:
        return "different: refused or crashed"
    if isinstance(expected, ValueFails):
        return "equal, also in failing" if has_failed else "different: error swallowed"
    if has_failed:
        return "equal, failing where it may" if expected.may_fail else "different: false failure"
    return "equal" if found == expected.rows else "different rows"


def laid_out(generator: random.Random, inputs: tuple[tables.Table, ...], is_batch: bool) -> tuple[tables.Table, ...]:
    """A source emits each file as a batch."""
    sizes = generator.choice([[1], [1, 2, 5], [2, 5, 1000], [1000]])
    return tuple(dataclasses.replace(table.materialized() if is_batch else table, records_per_file=generator.choice(sizes)) for table in inputs)


def settings(generator: random.Random, is_batch: bool) -> tuple[tuple[str, str], ...]:
    checkpoints = generator.choice([(), (), (), (), (CHECKPOINTS,), (CHECKPOINTS, UNALIGNED)])
    optimizations = tuple(setting for setting in OPTIMIZATIONS if generator.random() < 0.15)
    return () if is_batch else checkpoints + optimizations
