"""What the comparisons with both oracles share: running Weir, counting outcomes and writing differences as case files."""

import abc
import argparse
import collections

import weir_runner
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
        # The bound ends a run in which the oracle fails most queries.
        for seed in range(first, first + 2 * wanted // QUERIES_PER_SEED + 1):
            self.run_seed(seed)
            if self.total("equal") + self.total("different") >= wanted:
                break
        print(f"compared with {self.oracle}:")
        for shape, counts in sorted(self.outcomes.items()):
            print(f"{shape:20}", ", ".join(f"{count} {outcome}" for outcome, count in sorted(counts.items())))
        passed, failed = self.total("equal"), self.total("different")
        print(f"{passed} passed, {failed} failed, {self.total(SKIPPED)} skipped")
        return failed == 0 and passed >= wanted

    def total(self, prefix: str) -> int:
        return sum(count for counts in self.outcomes.values() for outcome, count in counts.items() if outcome.startswith(prefix))

    def on_weir(self, trial: Trial, settings: dict[str, str] | None = None) -> Rows | WeirError:
        case = trial.case()
        case.settings.update(settings or {})
        try:
            return weir_runner.final_rows(self.arguments.weir, case, trial.parallelism)
        except WeirError as error:
            return error

    def report(self, name: str, trial: Trial, expected: Rows | Exception, found: Rows | WeirError) -> str:
        path = self.arguments.output / f"{name}.test"
        path.parent.mkdir(parents=True, exist_ok=True)
        rows = () if isinstance(expected, Exception) else expected.elements()
        path.write_text(trial.text(f"A generated query that differed at parallelism {trial.parallelism}. Expected: {self.oracle}.", rows))
        print(f"{path}\n  {trial.query}")
        if isinstance(found, WeirError):
            print(f"  Weir fails: {found}")
        elif isinstance(expected, Exception):
            print(f"  {self.oracle} fails: {expected}\n  Weir returns {list(found)[:3]}")
        else:
            for engine, only in ((self.oracle, expected - found), ("Weir", found - expected)):
                for row, count in list(only.items())[:3]:
                    print(f"  only in {engine}: {row} ({count}x)")
        return "different"
