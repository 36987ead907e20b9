"""Compares with DuckDB where Flink cannot be trusted: at the edges of each type, and in batch mode over several files."""

import argparse
import dataclasses
import random

import edges
import tables
from comparison import QUERIES_PER_SEED, SKIPPED, Comparison, Rows
from duckdb_oracle import Answer, Oracle, Unsupported, ValueFails
from standard_queries import StandardQueries
from trial import Trial, shrink
from weir_runner import WeirError

# A job that has failed on a value says so. Any other error is a difference.
FAILED_JOB = "the job failed"


class DuckDbComparison(Comparison):
    oracle = "DuckDB"

    def __init__(self, arguments: argparse.Namespace) -> None:
        super().__init__(arguments)
        self.duckdb = Oracle()

    def run_seed(self, seed: int) -> None:
        generator = random.Random(seed)
        inputs = (*tables.generate(generator), *edges.generate(generator))
        files = tuple(dataclasses.replace(table.materialized(), records_per_file=generator.choice([1, 2, 5])) for table in inputs)
        for number in range(QUERIES_PER_SEED):
            is_batch = generator.random() < 0.6
            shape, query = generator.choice([edges.EdgeQueries, StandardQueries])(generator).any(is_batch)
            trial = Trial.of(files if is_batch else inputs, query, generator.choice([1, 3]), is_batch)
            name = f"{shape}_{seed}_{number}"
            try:
                outcome = self.judge(name, trial)
            except Unsupported as error:
                if self.arguments.verbose:
                    print(f"{name}: DuckDB fails: {error}\n  {query.for_duckdb()}")
                outcome = SKIPPED
            self.outcomes[shape][outcome] += 1

    def judge(self, name: str, trial: Trial) -> str:
        parts = self.around_failure(trial) if isinstance(self.duckdb.ask(trial), ValueFails) else [trial]
        for part in parts:
            if self.differs(part):
                part = shrink(part, self.differs, self.arguments.shrink_attempts)
                return self.report(name, part, *self.results(part))
        return "equal" if parts == [trial] else "equal, also in failing"

    def around_failure(self, trial: Trial) -> list[Trial]:
        """One failing row would hide all others. Returns the trial with only the rows that pass, and with one more that fails."""
        table, *others = trial.tables

        def with_records(records: list[object]) -> Trial:
            return dataclasses.replace(trial, tables=(dataclasses.replace(table, records=tuple(records)), *others))

        passing: list[object] = []
        failing = trial
        for record in table.materialized().records:
            candidate = with_records([*passing, record])
            if isinstance(self.duckdb.ask(candidate), ValueFails):
                failing = candidate
            else:
                passing.append(record)
        return [with_records(passing), failing]

    def results(self, trial: Trial) -> tuple[Rows | ValueFails, Rows | WeirError]:
        expected, found = self.duckdb.ask(trial), self.on_weir(trial)
        if not isinstance(expected, Answer):
            return expected, found
        return expected.rows, found if isinstance(found, WeirError) else expected.like_own(found)

    def differs(self, trial: Trial) -> bool:
        expected, found = self.results(trial)
        if isinstance(expected, ValueFails):
            return not (isinstance(found, WeirError) and FAILED_JOB in str(found) and "panic" not in str(found))
        return found != expected
