"""Query parameters."""

import datetime as dt
from decimal import Decimal

import numpy as np
import pandas as pd
import pytest
from support import rows

import weir

VALUES = [
    True,
    -(2**63),
    7,
    -1.5e-300,
    float("inf"),
    Decimal("-0.050"),
    "it's'; DROP TABLE t; -- ? :x \\ $ \r\n ü \U0001f600",
    "",
    b"\x00\xff",
    dt.date(2024, 2, 29),
    dt.time(23, 59, 1, 5000),
    dt.datetime(2024, 2, 29, 1, 2, 3, 456789),
    dt.datetime(2024, 2, 29, 1, 2, 3, 456789, dt.timezone(dt.timedelta(hours=5, minutes=30))),
    -dt.timedelta(days=400, milliseconds=5),
    [1, None, 3],
    ["a", "bcd"],
]


def test_every_type_comes_back_unchanged(session):
    session.sql("SET 'table.local-time-zone' = 'America/New_York'")
    assert rows(session.sql(f"SELECT {', '.join('?' * len(VALUES))}", VALUES)) == [tuple(VALUES)]
    assert rows(session.sql("SELECT CAST(? AS INT), ?['k'], 1 -?", [None, {"k": np.int64(2)}, -3])) == [(None, 2, 4)]


def test_named_parameters_in_lists_limits_and_json(session):
    session.register_table("t", {"n": [1, 2, 3, 4]})
    query = "SELECT n, ':n ?', JSON_OBJECT('k' VALUE :n) FROM t /* :n */ WHERE n IN :wanted AND n>:n ORDER BY n LIMIT :n"
    assert rows(session.sql(query, {"wanted": [1, 3, 4], "n": 1})) == [(3, ":n ?", '{"k":1}')]


def test_parameters_in_sort_keys_and_rows_are_values(session):
    session.register_table("t", {"k": ["a", "b", "c"], "n": [1, 2, 3]})
    assert rows(session.sql("SELECT k FROM t ORDER BY ? * n, MOD(n, ?) LIMIT ?", [-1, 2, 2])) == [("c",), ("b",)]
    assert rows(session.sql("SELECT k FROM t WHERE (k, n) IN ? ORDER BY k", [[("a", 1), ("b", 3), ("c", 3)]])) == [("a",), ("c",)]


@pytest.mark.filterwarnings("ignore::weir.WeirWarning")
def test_a_question_mark_in_a_pattern_is_a_quantifier(shared_session):
    shared_session.sql("CREATE TABLE s (n INT, p AS PROCTIME()) WITH ('connector' = 'datagen', 'fields.n.min' = '5', 'fields.n.max' = '5')")
    query = "SELECT * FROM s MATCH_RECOGNIZE (ORDER BY p MEASURES C.n AS n PATTERN (A B? C) DEFINE B AS B.n < ?, C AS C.n = ?)"
    assert shared_session.sql(query, [0, 5]).to_arrow(limit=1).to_pylist() == [{"n": 5}]


@pytest.mark.parametrize(
    ("query", "params", "message"),
    [
        ("SELECT ?, ?", [1], "column 11: no value for placeholder 2"),
        ("SELECT :a a", None, "column 8: no value for the parameter :a"),
        ("SELECT 'ü',\n 'ü', ?", None, r"line 2, column 7: no value for the parameter \?"),
        ("SELECT n FROM t WHERE n IN :a", None, "no value for the parameter :a"),
        ("SELECT n FROM t LIMIT :a", None, "no value for the parameter :a"),
        ("SELECT '?'", [1], "too many parameters"),
        ("SELECT :nme", {"name": 1}, "did you mean 'name'"),
        ("SELECT 1", {"a": 1}, ":a is not used"),
        ("SELECT ?", {"a": 1}, "named"),
        ("SELECT 1 IN ?", [[]], "empty"),
        ("SELECT n FROM t ORDER BY ?", [1], "cannot select the column"),
        ("SELECT n FROM t ORDER BY ABS(n), (:a) DESC", {"a": "n"}, "cannot select the column"),
        ("SELECT COUNT(*) FROM t GROUP BY ? HAVING TRUE", [1], "cannot select the column"),
        ("SELECT n FROM t WHERE (n, n) IN ?", [[(1, 1), 2]], "must be a tuple"),
        ("SELECT * FROM ?", ["t"], "cannot name a table"),
        ("SELECT * FROM t, ?", ["t"], "cannot name a table"),
        ("CREATE VIEW v AS SELECT ?", [1], "definition of a view"),
        ("CREATE TABLE u (a INT, b AS a + ?) WITH ('connector' = 'datagen')", [1], "definition of a view or column"),
    ],
)
def test_misplaced_parameters_are_rejected(shared_session, query, params, message):
    shared_session.register_table("t", {"n": [1]})
    with pytest.raises(weir.SqlError, match=message):
        shared_session.sql(query, params)


def test_unsupported_values_are_named(shared_session):
    with pytest.raises(weir.DataError, match="parameter 2.*object"):
        shared_session.sql("SELECT ?, ?", [1, object()])
    with pytest.raises(weir.ArgumentError, match="list"):
        shared_session.sql("SELECT ?", "a")


@pytest.mark.parametrize(
    "value",
    [
        np.datetime64("2026-01-01T00:00:00.000000001"),
        np.datetime64("20000-01-01"),
        np.timedelta64(1, "M"),
        pd.Timestamp("2026-01-01 00:00:00.000000001Z"),
        pd.Timedelta(1),
    ],
    ids=repr,
)
def test_a_time_is_not_cut(shared_session, value):
    with pytest.raises(weir.DataError, match="parameter 1"):
        shared_session.sql("SELECT ?", [value])
