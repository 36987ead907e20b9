"""Compares ordinary queries with Flink."""

import argparse
import random

import tables
import weir_runner
from case_file import Case
from comparison import QUERIES_PER_SEED, SKIPPED, Comparison, Rows
from flink_oracle import FlinkError, Oracle
from queries import Queries
from trial import BATCH_MODE, Trial, shrink
from weir_runner import WeirError

BATCH_SEED_INTERVAL = 10
WRAPPING = ("table.exec.integer-overflow", "WRAP")


class FlinkComparison(Comparison):
    oracle = "Flink 2.3"

    def __init__(self, flink: Oracle, arguments: argparse.Namespace) -> None:
        super().__init__(arguments)
        self.flink = flink

    def run_seed(self, seed):
        generator = random.Random(seed)
        inputs = tables.generate(generator)
        is_batch = seed % BATCH_SEED_INTERVAL == 0
        queries = [Queries(generator).any(is_batch) for _ in range(QUERIES_PER_SEED)]
        case = Case("\n" + (BATCH_MODE if is_batch else "") + "".join(table.text() for table in inputs))
        answers = self.flink.ask_all(case, [str(query) for _, query in queries])
        for number, ((shape, query), expected) in enumerate(zip(queries, answers, strict=True)):
            trial = Trial.of(inputs, query, generator.choice([1, 3]), is_batch)
            self.outcomes[shape][self.judge(f"{shape}_{seed}_{number}", trial, expected)] += 1

    def judge(self, name, trial, expected):
        if not isinstance(expected, FlinkError):
            found = self.on_weir(trial)
            if found != expected:
                # Flink optimizes the queries of one job together, so its answer for the query alone decides.
                expected = self.on_flink(trial.case())
        if isinstance(expected, FlinkError):
            if self.arguments.verbose:
                print(f"{name}: Flink fails: {expected}\n  {trial.query}")
            return SKIPPED
        if found == expected:
            return "equal"
        if self.agrees_with_batch(trial, found):
            print(f"{name}: Flink's streaming result contradicts its batch result, which Weir matches\n  {trial.query}")
            return "equal in batch mode"
        if self.agrees_when_wrapping(trial, found, expected):
            print(f"{name}: Flink wraps an integer, and Weir fails\n  {trial.query}")
            return "equal when integers wrap"
        fails = isinstance(found, WeirError)
        trial = shrink(trial, lambda smaller: self.differs(smaller, fails), self.arguments.shrink_attempts)
        return self.report(name, trial, self.on_flink(trial.case()), self.on_weir(trial))

    def on_weir(self, trial: Trial, settings: dict[str, str] | None = None) -> Rows | WeirError:
        case = trial.case()
        case.settings.update(settings or {})
        try:
            return weir_runner.final_rows(self.arguments.weir, case, trial.parallelism)
        except WeirError as error:
            return error

    def on_flink(self, case):
        try:
            return self.flink.ask(case)
        except FlinkError as error:
            return error

    def agrees_with_batch(self, trial, found):
        case = trial.batch_case()
        return case is not None and not isinstance(found, WeirError) and self.on_flink(case) == found

    def agrees_when_wrapping(self, trial: Trial, found: Rows | WeirError, expected: Rows) -> bool:
        key, value = WRAPPING
        return isinstance(found, WeirError) and key in str(found) and self.on_weir(trial, {key: value}) == expected

    def differs(self, trial, weir_fails):
        found = self.on_weir(trial)
        if isinstance(found, WeirError) != weir_fails:
            return False
        expected = self.on_flink(trial.case())
        if isinstance(expected, FlinkError) or found == expected:
            return False
        return not self.agrees_with_batch(trial, found) and not self.agrees_when_wrapping(trial, found, expected)
