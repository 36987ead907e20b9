"""Queries with Python functions, compared with the same computation in plain Python."""

import collections
import random
import re
from collections.abc import Iterator

import pytest
from support import REPOSITORY

import weir

Event = collections.namedtuple("Event", "id k x s")
_random = random.Random(24)
EVENTS = [Event(at, _random.randrange(5), _random.choice([None, 0, *range(-4, 9)]), _random.choice(["7", "12", "a b", "c d e", ""])) for at in range(200)]
KNOWN = [event for event in EVENTS if event.x is not None]
LIMITS = {0: 3, 1: 100, 2: -20, 7: 1}


@pytest.fixture(scope="module")
def sql() -> Iterator[weir.Session]:
    # Local functions are pickled by value, so that workers need not import this module.
    @weir.udf(result_type="BIGINT", input_types=["BIGINT"])
    def twice(x):
        return None if x is None else 2 * x

    @weir.udf(result_type="BIGINT", input_types=["BIGINT"])
    def share(x):
        """Fails for 0 and NULL."""
        return 120 // x

    @weir.udf(result_type="BOOLEAN")
    def is_number(s):
        return s.isdigit()

    @weir.udf(result_type="INT", deterministic=False)
    def dice():
        return random.randrange(1, 7)

    @weir.udtf(result_type="ROW<word STRING, place INT>")
    def words(s):
        for place, word in enumerate(s.split()):
            yield word, place

    with weir.connect() as session:
        for function in (twice, share, is_number, dice, words):
            session.register_function(function)
        session.register_table("events", dict(zip(Event._fields, map(list, zip(*EVENTS, strict=True)), strict=True)))
        session.register_table("limits", {"k": list(LIMITS), "most": list(LIMITS.values())})
        yield session


def check(session: weir.Session, query: str, expected) -> None:
    expected = collections.Counter(expected)
    assert expected, "the oracle selects no rows"
    columns = [column.to_pylist() for column in session.sql(query).to_arrow().columns]
    assert collections.Counter(zip(*columns, strict=True)) == expected


@pytest.mark.long
def test_calls_nest_in_each_other_and_in_built_in_functions(sql):
    query = "SELECT id, twice(ABS(twice(x)) + 1), twice(20 + 1), twice(NULL), 'n' || CAST(twice(id) AS STRING) FROM events"
    check(sql, query, [(e.id, None if e.x is None else 2 * (abs(2 * e.x) + 1), 42, None, f"n{2 * e.id}") for e in EVENTS])


@pytest.mark.long
def test_where_guards_calls_and_calls_guard_casts(sql):
    query = "SELECT id, share(x), CAST(s AS INT) FROM events WHERE x <> 0 AND share(x) > 15 AND is_number(s) AND CAST(s AS INT) > 7"
    check(sql, query, [(e.id, 120 // e.x, 12) for e in KNOWN if e.x and 120 // e.x > 15 and e.s == "12"])


@pytest.mark.long
def test_an_outer_filter_guards_the_calls_of_a_view(sql):
    sql.sql("CREATE VIEW shares AS SELECT id, x, share(x) AS part FROM events")
    check(sql, "SELECT id, part + part FROM shares WHERE x <> 0 AND part < 60", [(e.id, 2 * (120 // e.x)) for e in KNOWN if e.x and 120 // e.x < 60])


@pytest.mark.long
def test_a_call_guards_the_columns_of_a_subquery_or_table(sql, tmp_path):
    numbers = [int(e.s) for e in EVENTS if e.s.isdigit()]
    query = "SELECT n + n, ok FROM (SELECT CAST(s AS INT) AS n, is_number(s) AS ok FROM events) WHERE ok AND n > 7"
    check(sql, query, [(2 * n, True) for n in numbers if n > 7])
    (tmp_path / "texts.csv").write_text("".join(f"{e.id},{e.s}\n" for e in EVENTS if e.s))
    columns = "n AS CAST(s AS INT), id INT, s STRING"
    sql.sql(f"CREATE TABLE texts ({columns}) WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = ?)", [str(tmp_path)])
    check(sql, "SELECT n, n + 1 FROM texts WHERE is_number(s) AND n > 7", [(n, n + 1) for n in numbers if n > 7])


def test_conditional_expressions_guard_calls(sql):
    query = """SELECT id,
        CASE WHEN x IS NULL THEN -1 WHEN x = 0 THEN -2 ELSE share(x) END,
        CASE WHEN is_number(s) THEN share(CAST(s AS INT)) END,
        x IS NULL OR x = 0 OR share(x) > 20,
        IF(x > 0, twice(840 / x), 0),
        COALESCE(CASE WHEN x IS NULL OR x = 0 THEN twice(id) END, share(x))
        FROM events"""

    def expected(e):
        first = -1 if e.x is None else -2 if e.x == 0 else 120 // e.x
        second = 120 // int(e.s) if e.s.isdigit() else None
        return e.id, first, second, not e.x or 120 // e.x > 20, 2 * (840 // e.x) if (e.x or 0) > 0 else 0, 120 // e.x if e.x else 2 * e.id

    check(sql, query, map(expected, EVENTS))


def random_number(rng: random.Random, depth: int):
    """An integer expression as SQL and as a function of an event. Python raises where an unguarded `share` would."""
    choice = rng.randrange(6) if depth else None
    if choice is None:
        name = rng.choice(["x", "k"])
        return name, lambda e: getattr(e, name)
    (a, first), (b, second), (c, third) = (random_number(rng, rng.randrange(depth)) for _ in range(3))
    return [
        (f"twice({a})", lambda e: None if first(e) is None else 2 * first(e)),
        (f"CASE WHEN {a} <> 0 THEN share({a}) ELSE {b} END", lambda e: 120 // first(e) if first(e) else second(e)),
        (f"CASE WHEN {a} IS NULL OR {a} = 0 OR share({a}) > 20 THEN {b} END", lambda e: second(e) if not first(e) or 120 // first(e) > 20 else None),
        (f"COALESCE({a}, {b}, {c})", lambda e: next((value for value in (first(e), second(e), third(e)) if value is not None), None)),
        (f"({a} - {b})", lambda e: None if None in (first(e), second(e)) else first(e) - second(e)),
        (f"NULLIF({a}, {b})", lambda e: None if first(e) == second(e) else first(e)),
    ][choice]


@pytest.mark.long
@pytest.mark.parametrize("seed", range(4))
def test_random_expressions(sql, seed):
    rng = random.Random(seed)
    (condition, wanted), *columns = (random_number(rng, 3) for _ in range(7))
    query = f"SELECT id, {', '.join(text for text, _ in columns)} FROM events WHERE id < 20 OR {condition} > 0"
    check(sql, query, [(e.id, *(value(e) for _, value in columns)) for e in EVENTS if e.id < 20 or (wanted(e) or 0) > 0])


@pytest.mark.long
def test_non_deterministic_values_are_computed_once(sql):
    query = "SELECT d - d, d BETWEEN 1 AND 6, CASE WHEN RAND() < 0.5 THEN twice(id) ELSE 2 * id END FROM (SELECT id, dice() AS d FROM events)"
    check(sql, query, [(0, True, 2 * e.id) for e in EVENTS])


def test_aggregation_and_retractions(sql):
    totals = collections.Counter()
    for event in KNOWN:
        totals[2 * event.k] += 2 * event.x
    least = sorted(totals.values())[1]
    query = f"""SELECT twice(total), COUNT(*) FROM (
        SELECT twice(k) AS g, SUM(twice(x)) AS total FROM events GROUP BY twice(k) HAVING twice(SUM(twice(x))) >= {2 * least}
        ) GROUP BY twice(total)"""
    check(sql, query, collections.Counter(2 * total for total in totals.values() if total >= least).items())


@pytest.mark.long
def test_join_conditions(sql):
    query = "SELECT id, most FROM events e JOIN limits l ON twice(e.k) = l.k AND twice(x + most) > 0"
    check(sql, query, [(e.id, LIMITS[2 * e.k]) for e in KNOWN if 2 * e.k in LIMITS and e.x + LIMITS[2 * e.k] > 0])
    query = "SELECT id, most FROM events e LEFT JOIN limits l ON e.k = l.k AND twice(most) > 0"
    check(sql, query, [(e.id, LIMITS[e.k] if LIMITS.get(e.k, 0) > 0 else None) for e in EVENTS])


@pytest.mark.long
def test_table_functions(sql):
    query = "SELECT id, w, twice(p) FROM events, LATERAL TABLE(words(UPPER(s))) AS t (w, p) WHERE k > 1 AND p <> 1"
    check(sql, query, [(e.id, word, 2 * place) for e in EVENTS if e.k > 1 for place, word in enumerate(e.s.upper().split()) if place != 1])
    query = "SELECT id, word FROM events LEFT JOIN LATERAL TABLE(words(s)) ON TRUE"
    check(sql, query, [(e.id, word) for e in EVENTS for word in e.s.split() or [None]])
    check(sql, "SELECT * FROM TABLE(words('x y'))", [("x", 0), ("y", 1)])


@pytest.mark.long
def test_a_table_function_retracts_its_rows(sql):
    query = "SELECT k, word FROM (SELECT k, COUNT(*) AS n FROM events GROUP BY k), LATERAL TABLE(words('n ' || CAST(n AS STRING)))"
    check(sql, query, [(k, word) for k, n in collections.Counter(e.k for e in EVENTS).items() for word in ("n", str(n))])


@pytest.mark.long
def test_computed_columns_windows_and_over(sql):
    sql.sql("""CREATE TABLE ticks (doubled AS twice(n), n BIGINT, ts AS CAST(TO_TIMESTAMP_LTZ(n * 1000, 3) AS TIMESTAMP(3)), WATERMARK FOR ts AS ts)
        WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '29')""")
    query = "SELECT SUM(doubled) FROM TUMBLE(TABLE ticks, DESCRIPTOR(ts), INTERVAL '10' SECOND) GROUP BY window_start, window_end"
    check(sql, query, [(sum(2 * n for n in range(start, start + 10)),) for start in (0, 10, 20)])
    query = "SELECT n, SUM(twice(doubled)) OVER (ORDER BY ts ROWS BETWEEN 1 PRECEDING AND CURRENT ROW) FROM ticks"
    check(sql, query, [(n, 4 * n + 4 * max(n - 1, 0)) for n in range(30)])


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("SELECT id,\n  twice(s) FROM events", "line 2, column 3: argument 1 of Python function 'twice' must be BIGINT, not STRING"),
        ("SELECT twice(1, 2)", "line 1, column 8: Python function 'twice' takes 1 argument, not 2"),
        ("SELECT id FROM events e LEFT JOIN limits l ON twice(x + most) > 0", "column 47: Python function 'twice' in the condition of an outer join"),
    ],
)
def test_mistakes_are_reported_with_their_position(sql, query, message):
    with pytest.raises(weir.Error, match=re.escape(message)):
        sql.sql(query)


def test_create_function_imports_from_python_files(session, tmp_path):
    (tmp_path / "shapes.py").write_text("import weir\n\n@weir.udf\ndef square(x: int) -> int:\n    return x * x\n")
    session.sql("CREATE FUNCTION sq AS 'shapes.square' LANGUAGE PYTHON; SET 'python.files' = ?", [str(tmp_path / "shapes.py")])
    check(session, "SELECT SQ(x) FROM (VALUES (2), (3)) AS t (x)", [(4,), (9,)])
    check(session, "SHOW USER FUNCTIONS", [("sq",)])
    with pytest.raises(weir.Error, match="unknown function 'sq'"):
        session.sql("DROP FUNCTION sq; SELECT sq(1)")


@pytest.mark.long
def test_the_examples_of_the_manual():
    blocks = re.findall(r"```python\n(.*?)```", (REPOSITORY / "docs/python/sql.md").read_text(), re.DOTALL)
    names = {"__name__": "__main__"}
    exec("\n".join(blocks), names)
    with names["session"]:
        assert names["rows"].num_rows == 3


@pytest.mark.long
def test_filter_guards_the_argument_of_an_aggregate(sql):
    query = "SELECT k, SUM(share(x)) FILTER (WHERE x <> 0), COUNT(DISTINCT share(x)) FILTER (WHERE twice(x) > 0) FROM events GROUP BY k"
    groups = {k: [e.x for e in KNOWN if e.k == k and e.x] for k in range(5)}
    check(sql, query, [(k, sum(120 // x for x in xs), len({120 // x for x in xs if x > 0})) for k, xs in groups.items()])
