"""The definitions of aggregate functions, and their accumulators in the worker. No job runs."""

import linecache
import subprocess
import sys
import threading
from types import SimpleNamespace

import pyarrow as pa
import pytest
from functions.twins import pyflink_python

from weir.functions import FunctionContext, FunctionError, as_function, fingerprint
from weir.functions.flink_stand_in import udaf
from weir.worker.accumulators import Codec
from weir.worker.aggregates import IncrementalAggregate

CELL = """
import collections
from weir.functions.flink_stand_in import AggregateFunction

class State:
    def __init__(self):
        self.values, self.counts = [], collections.defaultdict(lambda: 7)

class Seen(AggregateFunction):
    def create_accumulator(self):
        return State()
    def accumulate(self, state, value):
        assert isinstance(state, State) and state.counts[value] == 7
        state.values.append(value)
    def retract(self, state, value):
        state.values.remove(value)
    def get_value(self, state):
        return state.values
    def get_result_type(self):
        return "ARRAY<BIGINT>"
"""
ROUND_TRIP = """
import sys
from weir.functions import provide_pyflink
from weir.worker.accumulators import Codec
provide_pyflink()
from pyflink.common import Row
from pyflink.table import ListView, MapView
codec, stored = Codec(None), sys.stdin.buffer.read()
row = codec.loads(stored) if stored else Row(n=Row(0), seen=ListView(), last=MapView())
assert isinstance(row, Row) and list(row.seen) == list(row.last.keys()) == list(range(int(sys.argv[1])))
row.seen.add(row.n[0])
row.last[row.n[0]] = True
row.n[0] += 1
sys.stdout.buffer.write(codec.dumps(row))
"""


def of_cell(source=CELL):
    name, namespace = f"cell {len(linecache.cache)}", {"__name__": __name__}
    linecache.cache[name] = (len(source), None, source.splitlines(keepends=True), name)
    exec(compile(source, name, "exec"), namespace)
    return as_function(namespace["Seen"]())


def apply(*steps):
    """Each step has a group, a sign, whether it emits, the argument and the stored accumulator. The classes are new for each call."""
    spec = {
        "name": "f",
        "kind": "aggregate",
        "arguments": [[3, "ROW<a STRING, b BIGINT>"]],
        "condition": None,
        "accumulator": 4,
        "result_type": "ARRAY<BIGINT>",
    }
    types = [pa.uint32(), pa.int8(), pa.bool_(), pa.struct([("a", pa.string()), ("b", pa.int64())]), pa.binary()]
    batch = pa.record_batch(list(map(pa.array, zip(*steps, strict=True), types)), names=list("01234"))
    progress = SimpleNamespace(steps=0)
    columns = IncrementalAggregate(of_cell(), spec, progress, FunctionContext()).results(batch, {})
    assert progress.steps == len(steps)
    return [column.to_pylist() for column in columns]


def test_rows_are_applied_to_the_accumulators_of_their_groups():
    stored, values = apply((0, 1, True, ("", 1), b""), (1, 0, False, ("", 9), b""), (1, 1, True, None, b""), (0, 1, True, ("", 2), None))
    assert values == [[1], None, [], [1, 2]]
    assert stored[1] is None
    assert apply((0, -1, False, ("", 1), stored[3]), (0, 1, True, ("", 3), None))[1] == [None, [2, 3]]
    assert apply((0, -1, False, ("", 1), stored[0])) == [[None], [None]]
    with pytest.raises(FunctionError, match="cannot read a stored accumulator.*State"):
        Codec(of_cell(CELL.replace("State", "Renamed")).target).loads(stored[0])


def test_an_accumulator_must_be_picklable():
    with pytest.raises(FunctionError, match="cannot pickle its accumulator"):
        Codec(None).dumps([threading.Lock()])


@pytest.mark.long
@pytest.mark.parametrize("is_real", [False, True])
def test_rows_and_views_load_with_and_without_pyflink(is_real):
    other, stored = pyflink_python() if is_real else sys.executable, b""
    for count, python in enumerate([other, sys.executable, other]):
        stored = subprocess.check_output([python, "-c", ROUND_TRIP, str(count)], input=stored)


@pytest.mark.parametrize("old", ["return State()", ".append(value)", ".remove(value)", "return state.values"])
def test_both_parts_of_the_fingerprint_cover_every_method(old):
    was, same, now = (fingerprint.of_pickle(of_cell(CELL.replace(old, old + more))).split("/") for more in ("", "  # A comment.", " or None"))
    assert was == same and was[0] != now[0] and was[1] != now[1]


def test_the_signature_excludes_the_accumulator():
    described = of_cell().describe()
    assert (described["kind"], described["min_arguments"], described["max_arguments"]) == ("aggregate", 1, 1)


def test_an_incomplete_definition_is_refused():
    with pytest.raises(FunctionError, match="udaf takes an instance"):
        udaf(lambda values: 1, result_type="INT")
    with pytest.raises(FunctionError, match="define get_result_type"):
        of_cell(CELL.replace("get_result_type", "other"))
