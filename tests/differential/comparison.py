"""What the comparisons with both oracles share: running Weir, counting outcomes and writing differences as case files."""

import abc
import argparse
import collections
import itertools

from trial import Trial
from weir_runner import WeirError

Rows = collections.Counter[str]

QUERIES_PER_SEED = 10
SKIPPED = "that the oracle cannot run"


class Comparison(abc.ABC):
    oracle: str

    def __init__(self, arguments: argparse.Namespace) -> None:
        self.arguments = arguments
        self.outcomes: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)

    @abc.abstractmethod
    def run_seed(self, seed: int) -> None:
        """Adds the outcomes of the seed's queries."""

    def run(self) -> bool:
        """Compares the requested number of queries, and returns whether all were equal."""
        first, wanted = self.arguments.seed, self.arguments.queries
        for seed in itertools.count(first):
            self.run_seed(seed)
            if self.total("equal") + self.total("different") >= wanted or self.total(SKIPPED) > wanted:
                break
        print(f"compared with {self.oracle}:")
        for shape, counts in sorted(self.outcomes.items()):
            print(f"{shape:30}", ", ".join(f"{count} {outcome}" for outcome, count in sorted(counts.items())))
        passed, failed = self.total("equal"), self.total("different")
        print(f"{passed} passed, {failed} failed, {self.total(SKIPPED)} skipped")
        return failed == 0 and passed >= wanted

    def total(self, prefix: str) -> int:
        return sum(count for counts in self.outcomes.values() for outcome, count in counts.items() if outcome.startswith(prefix))

    def report(self, name: str, trial: Trial, expected: Rows | Exception, found: Rows | WeirError, outcome: str = "different") -> str:
        path = self.arguments.output / f"{name}.test"
        path.parent.mkdir(parents=True, exist_ok=True)
        rows = () if isinstance(expected, Exception) else expected.elements()
        path.write_text(trial.text(f"A generated query at parallelism {trial.parallelism} ({outcome}). Expected: {self.oracle}.", rows))
        print(f"{path} ({outcome})\n  {trial.query}\n  {trial.describe_run()}")
        if isinstance(found, WeirError):
            print(f"  Weir fails: {found}")
        elif isinstance(expected, Exception):
            print(f"  {self.oracle} fails: {expected}\n  Weir returns {list(found)[:3]}")
        else:
            for engine, only in ((self.oracle, expected - found), ("Weir", found - expected)):
                for row, count in list(only.items())[:3]:
                    print(f"  only in {engine}: {row} ({count}x)")
        return outcome
