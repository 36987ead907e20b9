"""The state behind live tables and charts."""

import collections
import math
import random

import pyarrow as pa
import pytest

from weir import ChangeBatch, RowKind
from weir.notebook import script
from weir.notebook.charts import Chart
from weir.notebook.options import parse
from weir.notebook.rows import AppendedRows, UpdatedRows, sort, to_rows


def changes(*items):
    kinds, keys, values = zip(*items, strict=True)
    return ChangeBatch(pa.record_batch({"k": list(keys), "v": list(values)}), [RowKind(kind) for kind in kinds])


@pytest.mark.parametrize("key", [[], [0]])
@pytest.mark.parametrize("capacity", [5, 100])
def test_random_changes_leave_the_current_rows(key, capacity):
    rng = random.Random(7)
    rows, current = UpdatedRows(capacity, key), {}
    for _ in range(1000):
        k, v = rng.randrange(20), rng.randrange(3)
        if k not in current:
            rows.apply(changes(("+I", k, v)))
            current[k] = v
        elif rng.random() < 0.3:
            rows.apply(changes(("-D", k, current.pop(k))))
        else:
            rows.apply(changes(("-U", k, current[k]), ("+U", k, v)))
            current[k] = v
        assert rows.total == len(current)
        assert len(rows.rows()) <= capacity
        assert collections.Counter(rows.rows()) <= collections.Counter(current.items())
        assert capacity < 20 or len(rows.rows()) == len(current)


def test_a_retraction_removes_one_of_equal_rows_with_nested_values_and_nan():
    rows = UpdatedRows(10, [])
    rows.apply(changes(("+I", [1], math.nan), ("+I", [1], math.nan), ("-D", [1], math.nan)))
    assert len(rows.rows()) == 1


def test_a_key_survives_an_update_that_overtakes_its_retraction():
    rows = UpdatedRows(10, [0])
    rows.apply(changes(("+I", 1, 1), ("+U", 1, 2), ("-U", 1, 1)))
    assert rows.rows() == [(1, 2)]


def test_only_the_latest_appended_rows_are_kept():
    rows = AppendedRows(3)
    for n in range(0, 100, 2):
        rows.apply(changes(("+I", n, 0), ("+I", n + 1, 0)))
    assert (rows.total, rows.rows()) == (100, [(97, 0), (98, 0), (99, 0)])


def test_sorting_places_nulls():
    rows = [(1, "b"), (None, "a"), (2, None), (1, "a")]
    assert sort(rows, [(0, True, True), (1, False, False)]) == [(None, "a"), (2, None), (1, "a"), (1, "b")]


def test_a_date_that_python_cannot_hold_becomes_text():
    assert to_rows(pa.table({"d": pa.array([-719528], pa.date32())})) == [("0000-01-01",)]


def test_parameters_are_not_found_in_strings_and_comments():
    assert script.parameter_names("SELECT :a, 'it''s :b', `:c`, JSON_OBJECT('k':d) /* :e */ -- :f\nWHERE x=:g") == {"a", "g"}


def test_a_script_is_split_only_after_queries():
    statement_set = "EXECUTE STATEMENT SET BEGIN INSERT INTO t SELECT 1; INSERT INTO t SELECT 2; END; SELECT ';';"
    assert [part.strip() for part in script.parts(f"{statement_set} SELECT 2; -- done")] == [statement_set, "SELECT 2;"]


def test_a_line_chart_has_a_line_for_each_series_and_drops_deleted_ones():
    chart = Chart(pa.schema({"t": pa.int32(), "s": pa.string(), "v": pa.float64()}), parse("--chart line --series s"), [])
    chart.draw([(2, "a", 20.0), (1, "a", 10.0), (1, "b", 5.0)])
    assert [(mark.labels, list(mark.x), list(mark.y)) for mark in chart.widget.marks] == [(["a"], [1, 2], [10, 20]), (["b"], [1], [5])]
    chart.draw([(1, "b", 6.0)])
    assert [(mark.labels, list(mark.y)) for mark in chart.widget.marks] == [(["b"], [6])]


def test_a_bar_chart_follows_the_order_of_the_query_and_drops_deleted_bars():
    chart = Chart(pa.schema({"k": pa.string(), "n": pa.int64()}), parse("--chart bar"), [(1, True, False)])
    chart.draw([("a", 1), ("b", 3), (None, 2)])
    assert list(chart.widget.marks[0].x) == ["b", "NULL", "a"]
    chart.draw([("a", 4)])
    assert (list(chart.widget.marks[0].x), chart.widget.marks[0].y.tolist(), chart.widget.axes[1].scale.max) == (["a"], [[4]], 4)
    chart.draw([])
    assert chart.widget.marks == []
