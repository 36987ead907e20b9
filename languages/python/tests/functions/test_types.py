"""Every SQL type survives a round trip in every mode, and results that do not fit are errors."""

from collections import Counter
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal

import pandas as pd
import pyarrow as pa
import pytest
from support import rows

import weir
from weir.functions import NanoDatetime, Row, sql_types
from weir.worker.columns import InvalidResult
from weir.worker.from_arrow import from_arrow
from weir.worker.from_python import from_python
from weir.worker.series import from_series, to_series
from weir.worker.to_python import to_python

UTC = UTC
NANOS = NanoDatetime.of(datetime(1969, 12, 31, 23, 59, 59, 123456), 789)

# The SQL type, a SQL expression, and its Python value.
CASES = [
    ("BOOLEAN", "TRUE", True),
    ("TINYINT", "-128", -128),
    ("SMALLINT", "32767", 32767),
    ("INT", "-2147483647", -2147483647),
    ("BIGINT", "9223372036854775807", 2**63 - 1),
    ("FLOAT", "1.5", 1.5),
    ("DOUBLE", "'-Infinity'", float("-inf")),
    ("DECIMAL(38, 10)", "'1234567890123456789012345678.0123456789'", Decimal("1234567890123456789012345678.0123456789")),
    ("CHAR(2)", "'é€'", "é€"),
    ("VARCHAR(5)", "''", ""),
    ("STRING", "'naïve 🙂'", "naïve 🙂"),
    ("BINARY(2)", "X'00FF'", b"\x00\xff"),
    ("BYTES", "X'C328'", b"\xc3\x28"),
    ("DATE", "'0001-01-01'", date(1, 1, 1)),
    ("TIME(3)", "TIME '23:59:59.999'", time(23, 59, 59, 999000)),
    ("TIMESTAMP(0)", "'9999-12-31 23:59:59'", datetime(9999, 12, 31, 23, 59, 59)),
    ("TIMESTAMP(6)", "'1900-01-01 00:00:00.000001'", datetime(1900, 1, 1, 0, 0, 0, 1)),
    ("TIMESTAMP(9)", "'1969-12-31 23:59:59.123456789'", NANOS),
    ("TIMESTAMP_LTZ(3)", "'2024-07-01 02:00:00.5'", datetime(2024, 7, 1, 0, 0, 0, 500000, UTC)),
    ("TIMESTAMP_LTZ(9)", "'2024-01-01 01:00:00.000000001'", NanoDatetime.of(datetime(2024, 1, 1, tzinfo=UTC), 1)),
    ("INTERVAL YEAR TO MONTH", "INTERVAL '2-3' YEAR TO MONTH", 27),
    ("INTERVAL DAY TO SECOND", "INTERVAL '1 00:00:01.5' DAY TO SECOND", timedelta(days=1, seconds=1.5)),
    ("ARRAY<ARRAY<INT>>", "ARRAY[ARRAY[1, CAST(NULL AS INT)], CAST(NULL AS ARRAY<INT>)]", [[1, None], None]),
    ("MAP<STRING, DECIMAL(3, 1)>", "MAP['a', 1.5, 'b', CAST(NULL AS DECIMAL(3, 1))]", {"a": Decimal("1.5"), "b": None}),
    ("ROW<`count` INT, t ARRAY<TIMESTAMP(9)>>", "ROW(1, ARRAY[TIMESTAMP '1969-12-31 23:59:59.123456789'])", Row(count=1, t=[NANOS])),
]
WITHOUT_LITERAL = [
    ("MULTISET<STRING>", Counter("aab")),
    ("MAP<ARRAY<INT>, ROW<a INT NOT NULL>>", {(1, 2): Row(a=1), (): None}),
    ("MAP<MAP<INT, INT>, INT>", {((1, 2),): 3}),
    ("ARRAY<INTERVAL YEAR TO MONTH>", []),
]


def identity(sql_type: str, mode: str):
    async def later(value):
        return value

    if mode == "async":
        return weir.udf(later, result_type=sql_type)
    return weir.udf(lambda value: value, result_type=sql_type, mode=mode)


def as_text(index, expression):
    """Bytes that are not UTF-8 cannot be cast to a string."""
    return f"TO_BASE64({expression})" if isinstance(CASES[index][2], bytes) else f"CAST({expression} AS STRING)"


def source(session: weir.Session) -> None:
    """The view `samples` has a row of values and a row of NULLs."""
    session.sql("SET 'table.local-time-zone' = 'Europe/Berlin'")
    values = [text if kind.startswith("INTERVAL") else f"CAST({text} AS {kind})" for kind, text, _ in CASES]
    columns = ", ".join(f"CASE WHEN n = 1 THEN {value} END AS c{index}" for index, value in enumerate(values))
    session.sql(f"CREATE TEMPORARY VIEW samples AS SELECT {columns} FROM (VALUES (1), (2)) AS t(n)")


@pytest.mark.long_variations
@pytest.mark.parametrize("mode", ["row", "arrow", "pandas", "async"])
def test_every_type_survives_a_round_trip(session, mode):
    source(session)
    for index, (kind, _, _) in enumerate(CASES):
        session.register_function(identity(kind, mode), f"same{index}")
    before = ", ".join(f"{as_text(index, f'c{index}')} AS c{index}" for index in range(len(CASES)))
    after = ", ".join(f"{as_text(index, f'same{index}(c{index})')} AS c{index}" for index in range(len(CASES)))
    expected = rows(session.sql(f"SELECT {before} FROM samples"))
    assert None not in expected[0] and set(expected[1]) == {None}
    assert rows(session.sql(f"SELECT {after} FROM samples")) == expected


@pytest.mark.long
def test_a_table_function_gets_the_documented_python_values_and_returns_them(session):
    source(session)
    expected = [value for _, _, value in CASES]

    @weir.udtf(result_types=[kind for kind, _, _ in CASES])
    def same(*values):
        if values[0] is not None:
            assert [(type(it).__name__, it) for it in values] == [(type(it).__name__, it) for it in expected]
        yield values

    session.register_function(same)
    columns = range(len(CASES))
    differences = ", ".join(f"{as_text(it, f'c{it}')} IS DISTINCT FROM {as_text(it, f'f{it}')} AS d{it}" for it in columns)
    result = session.sql(f"SELECT {differences} FROM samples, LATERAL TABLE(same({', '.join(f'c{it}' for it in columns)}))")
    assert rows(result) == [(False,) * len(CASES)] * 2


@pytest.mark.long
def test_a_time_is_cut_to_its_precision(session):
    session.register_function(weir.udf(lambda millis: time(10, microsecond=millis * 1000), result_type="TIME", name="ten"))
    result = session.sql("SELECT ten(n) = TIME '10:00:00' AS is_ten FROM (VALUES (100), (900)) AS t(n)")
    assert rows(result) == [(True,), (True,)]


def test_a_multiset_survives_a_round_trip(session):
    session.register_function(weir.udf(lambda counts: counts + counts, result_type="MULTISET<STRING>", name="twice"))
    result = session.sql("SELECT twice(COLLECT(s))['a'] AS n FROM (VALUES ('a'), ('b'), ('a')) AS t(s)")
    assert rows(result) == [(4,)]


@pytest.mark.parametrize(("kind", "value"), [(kind, value) for kind, _, value in CASES] + WITHOUT_LITERAL, ids=str)
def test_conversions_keep_sliced_columns_with_nulls(kind, value):
    sql = sql_types.parse(kind)
    for values in ([value, value, None, value], [value] * 3, [None] * 3, [value]):
        column = from_python(values, sql).slice(1)
        column.validate(full=True)
        assert to_python(column, sql) == values[1:]
        assert from_python(to_python(column, sql), sql).equals(column)
        assert from_arrow(column, sql).equals(column)
        assert from_series(to_series(column, sql), sql).equals(column)


def test_pandas_keeps_large_integers_and_tells_nan_from_null():
    assert to_series(pa.array([2**63 - 1, None]), sql_types.parse("BIGINT")).dtype == "Int64"
    double = sql_types.parse("DOUBLE")
    same = from_series(to_series(pa.array([float("nan"), None]), double), double)
    assert same.is_null().to_pylist() == [False, True]
    assert from_series(pd.Series([1.0, float("nan")]), sql_types.parse("INT")).to_pylist() == [1, None]


def test_time_zones_and_nanoseconds_are_kept():
    tokyo = NanoDatetime.of(datetime(2024, 1, 1, 9, tzinfo=timezone(timedelta(hours=9))), 7)
    for value in (tokyo, tokyo.astimezone(UTC), tokyo + timedelta(days=1) - timedelta(days=1), pd.Timestamp("2024-01-01 00:00:00.000000007Z")):
        assert from_python([value], sql_types.parse("TIMESTAMP_LTZ(9)")).cast(pa.int64()).to_pylist() == [1704067200_000000007]


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("INT", 1.0),
        ("INT", True),
        ("INT", "1"),
        ("TINYINT", 128),
        ("BIGINT", 2**63),
        ("INT NOT NULL", None),
        ("BOOLEAN", 1),
        ("FLOAT", 1e39),
        ("DOUBLE", 2**53 + 1),
        ("DECIMAL(3, 1)", 1.5),
        ("DECIMAL(3, 1)", Decimal("1.55")),
        ("DECIMAL(3, 1)", Decimal("100")),
        ("DECIMAL(3, 1)", Decimal("NaN")),
        ("STRING", b"a"),
        ("STRING", "\ud800"),
        ("VARCHAR(2)", "abc"),
        ("BYTES", "a"),
        ("DATE", datetime(2024, 1, 1, 1)),
        ("TIME(3)", time(1, 1, 1, 1)),
        ("TIME(3)", time(1, tzinfo=UTC)),
        ("TIMESTAMP(0)", datetime(2024, 1, 1, 0, 0, 0, 1000)),
        ("TIMESTAMP(3)", datetime(2024, 1, 1, 0, 0, 0, 1)),
        ("TIMESTAMP(6)", NANOS),
        ("TIMESTAMP(9)", datetime(9999, 1, 1)),
        ("TIMESTAMP(3)", datetime(2024, 1, 1, tzinfo=UTC)),
        ("TIMESTAMP_LTZ(3)", datetime(2024, 1, 1)),
        ("INTERVAL DAY TO SECOND", timedelta(microseconds=1)),
        ("ARRAY<STRING>", "abc"),
        ("ARRAY<INT NOT NULL>", [None]),
        ("MAP<STRING, INT>", {None: 1}),
        ("MULTISET<STRING>", {"a": 0}),
        ("ROW<a INT, b INT>", (1,)),
        ("ROW<a INT, b INT>", {"a": 1, "c": 2}),
        ("ROW<a INT, b INT>", Row(b=1, c=2)),
    ],
    ids=ascii,
)
def test_a_value_that_does_not_fit_is_rejected(kind, value):
    with pytest.raises(InvalidResult):
        from_python([value], sql_types.parse(kind))


@pytest.mark.parametrize(
    ("kind", "column"),
    [
        ("INT", pa.array([2**31])),
        ("INT", pa.array([1.5])),
        ("BIGINT", pa.array([float(2**53)])),
        ("STRING", pa.array([1])),
        ("DECIMAL(3, 1)", pa.array([Decimal("100.0")])),
        ("DECIMAL(3, 1)", pa.array([100])),
        ("TIMESTAMP(3)", pa.array([1], pa.timestamp("ns"))),
        ("TIMESTAMP(3)", pa.array([1], pa.timestamp("ms", "UTC"))),
        ("ARRAY<TINYINT>", pa.array([[300]])),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_column_that_does_not_fit_is_rejected(kind, column):
    with pytest.raises(InvalidResult):
        from_arrow(column, sql_types.parse(kind))
    with pytest.raises(InvalidResult):
        from_series(column.to_pandas(), sql_types.parse(kind))


def test_row_fields_are_matched_by_name():
    sql = sql_types.parse("ROW<a INT, b STRING>")
    expected = [{"a": 1, "b": "x"}]
    assert from_python([Row(b="x", a=1)], sql).to_pylist() == expected
    assert from_series(pd.DataFrame({"b": ["x"], "a": [1]}), sql).to_pylist() == expected


def test_a_reordered_index_is_rejected():
    x, sql = pd.Series([1, 2, 3]), sql_types.parse("BIGINT")
    result = pd.concat([x[x > 1] * 10, x[x <= 1] * 100])
    for reordered, kind in [(result, sql), (result.to_frame("a"), sql_types.parse("ROW<a BIGINT>"))]:
        with pytest.raises(InvalidResult, match=r"sort_index.*reset_index"):
            from_series(reordered, kind)
    assert from_series(result.sort_index(), sql).to_pylist() == [100, 20, 30]
    for positional in (result.reset_index(drop=True), result.to_numpy(), result.set_axis([9, 7, 8]), result.set_axis(["b", "a", "c"])):
        assert from_series(positional, sql).to_pylist() == [20, 30, 100]


def test_a_decimal_that_does_not_fit_is_shown():
    sql = sql_types.parse("DECIMAL(5, 2)")
    for convert, column in [(from_python, list), (from_arrow, pa.array)]:
        with pytest.raises(InvalidResult, match=r"0\.3333.*quantize\(Decimal\('1e-2'\)\)"):
            convert(column([None, Decimal(1), Decimal(1) / 3]), sql)
        with pytest.raises(InvalidResult, match=r"1000.*out of range"):
            convert(column([Decimal(1000)]), sql)
