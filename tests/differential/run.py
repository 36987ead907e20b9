"""Runs random queries on Weir and on Flink, and shrinks each difference to a case file."""

import argparse
import collections
import random
import sys
from pathlib import Path

import flink_oracle
import tables
import weir_runner
from case_file import Case
from flink_oracle import FlinkError
from queries import Queries
from trial import BATCH_MODE, Trial, shrink
from weir_runner import WeirError

QUERIES_PER_SEED = 10
BATCH_SEED_INTERVAL = 10


class Comparison:
    def __init__(self, flink, arguments):
        self.flink, self.arguments = flink, arguments
        self.outcomes = collections.defaultdict(collections.Counter)

    def total(self, prefix):
        return sum(count for counts in self.outcomes.values() for outcome, count in counts.items() if outcome.startswith(prefix))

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
            return "Flink fails"
        if found == expected:
            return "equal"
        if self.agrees_with_batch(trial, found):
            print(f"{name}: Flink's streaming result contradicts its batch result, which Weir matches\n  {trial.query}")
            return "equal in batch mode"
        fails = isinstance(found, WeirError)
        self.report(name, shrink(trial, lambda smaller: self.differs(smaller, fails), self.arguments.shrink_attempts))
        return "different"

    def on_weir(self, trial):
        try:
            return weir_runner.final_rows(self.arguments.weir, trial.case(), trial.parallelism)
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

    def differs(self, trial, weir_fails):
        found = self.on_weir(trial)
        if isinstance(found, WeirError) != weir_fails:
            return False
        expected = self.on_flink(trial.case())
        return not isinstance(expected, FlinkError) and found != expected and not self.agrees_with_batch(trial, found)

    def report(self, name, trial):
        expected, found = self.on_flink(trial.case()), self.on_weir(trial)
        path = self.arguments.output / f"{name}.test"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(trial.text(f"A generated query that differed at parallelism {trial.parallelism}. Expected: Flink 2.3.", expected.elements()))
        print(f"{path}\n  {trial.query}")
        if isinstance(found, WeirError):
            print(f"  Weir fails: {found}")
            return
        for engine, rows in (("Flink", expected - found), ("Weir", found - expected)):
            for row, count in list(rows.items())[:3]:
                print(f"  only in {engine}: {row} ({count}x)")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--weir", required=True, type=lambda path: Path(path).absolute(), help="the weir binary")
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="the first seed (default: random)")
    parser.add_argument("--queries", type=int, default=200, help="queries to compare, not counting those that Flink fails")
    parser.add_argument("--shrink-attempts", type=int, default=40, help="reductions to try for each difference")
    parser.add_argument("--output", type=Path, default=Path("differences"), help="directory for the case files")
    parser.add_argument("--verbose", action="store_true", help="also print the queries that Flink fails")
    arguments = parser.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    print(f"first seed: {arguments.seed}")
    with flink_oracle.oracle() as flink:
        comparison = Comparison(flink, arguments)
        # The bound ends a run in which Flink fails most queries.
        for seed in range(arguments.seed, arguments.seed + 2 * arguments.queries // QUERIES_PER_SEED + 1):
            comparison.run_seed(seed)
            if comparison.total("equal") + comparison.total("different") >= arguments.queries:
                break
    for shape, counts in sorted(comparison.outcomes.items()):
        print(f"{shape:15}", ", ".join(f"{count} {outcome}" for outcome, count in sorted(counts.items())))
    passed, failed = comparison.total("equal"), comparison.total("different")
    print(f"{passed} passed, {failed} failed, {comparison.total('Flink fails')} skipped")
    sys.exit(1 if failed or passed < arguments.queries else 0)


if __name__ == "__main__":
    main()
