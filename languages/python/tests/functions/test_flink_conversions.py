"""PyFlink's decorators convert as PyFlink does, unless that would change a value. The long test gets the same expectations from PyFlink itself."""

import tarfile
import zipfile
from datetime import UTC, date, datetime, time
from decimal import Decimal
from zoneinfo import ZoneInfo

import pandas as pd
import pyarrow as pa
import pytest
from functions.twins import on_pyflink, on_weir

from weir.functions import sql_types
from weir.worker import flink_series, flink_values
from weir.worker.columns import InvalidResult, arrow_type
from weir.worker.from_python import from_python
from weir.worker.to_python import to_python

FUNCTIONS = """
import datetime as dt
from decimal import Decimal
import numpy as np
import pandas as pd
from pyflink.common import Row
from pyflink.table import DataTypes as T
from pyflink.table.udf import udf, udtf

def pandas(body, result):
    return udf(body, result_type=result, func_type="pandas")

def renamed(row):
    row[0] = row.a + 1
    return f"{row['a']} {'b' in row} {isinstance(row, Row)}"

PAIR = T.ROW([T.FIELD("a", T.INT()), T.FIELD("b", T.INT())])
not_test = pandas(lambda s: s != "test", T.BOOLEAN())
not_large = pandas(lambda x: ~(x > 1), T.BOOLEAN())
level = pandas(lambda x: pd.Series(np.where(x > 1, "high", "low")), T.STRING())
bare_level = pandas(lambda x: np.where(x > 1, "high", "low"), T.STRING())
total = pandas(lambda r: r["a"] + r["b"], T.INT())
reordered = pandas(lambda x: x.set_axis(x.index[::-1]), T.INT())
swapped = pandas(lambda x: pd.DataFrame({"b": x, "a": x * 2}), PAIR)
gross = udf(lambda d: d * Decimal("1.19"), result_type=T.DECIMAL(10, 2))
half_even = udf(lambda: Decimal("0.125"), result_type=T.DECIMAL(10, 2))
micros = udf(lambda: dt.datetime(2020, 1, 2, 3, 4, 5, 678999, dt.timezone.utc), result_type=T.TIMESTAMP(3))
naive = udf(lambda: dt.datetime(2020, 1, 2, 3, 4, 5, 678999), result_type=T.TIMESTAMP(3))
whole = udf(lambda x: -x / 7, result_type=T.INT())
truth = udf(lambda x: x, result_type=T.BOOLEAN())
day = udf(lambda: dt.datetime(2020, 1, 2), result_type=T.DATE())
mutated = udf(renamed, result_type=T.STRING())
picked = udf(lambda: Row(c=3, b=2, a=1), result_type=PAIR)
positional = udtf(lambda: [Row(f1=1, f0=2), (3, 4, 5)], result_types=[T.INT(), T.INT()])
rate = udf(lambda: open("data/rate.txt").read() + open("more.tar.gz/more.txt").read(), result_type=T.STRING())
"""
NAMES = "not_test not_large level bare_level total reordered swapped gross half_even micros naive whole truth day mutated picked positional rate".split()
CASES = {
    "SELECT id FROM numbers WHERE p_not_test(s)": ["2"],
    "SELECT id FROM numbers WHERE p_not_large(x)": ["2"],
    "SELECT p_level(x) FROM numbers": ["high", "low"],
    "SELECT p_total(p_swapped(x)) FROM numbers": ["15", "None"],
    "SELECT id, p_reordered(id) FROM numbers": ["1 1", "2 2"],
    "SELECT r.a, r.b FROM (SELECT p_swapped(id) AS r FROM numbers)": ["1 2", "2 4"],
    "SELECT p_gross(d), p_half_even() FROM (VALUES (9.99)) AS t(d)": ["11.89 0.12"],
    "SELECT p_micros(), p_day(), p_whole(x), p_truth(x) FROM (VALUES (7)) AS t(x)": ["2020-01-02 03:04:05.678000 2020-01-02 -1 True"],
    "SELECT p_naive() FROM (VALUES (7)) AS t(x)": ["2020-01-02 03:04:05.678000"],
    "SELECT p_mutated(CAST(ROW(x, x) AS ROW<a INT, b INT>)) FROM (VALUES (7)) AS t(x)": ["8 True True"],
    "SELECT r.a, r.b FROM (SELECT p_picked() AS r FROM (VALUES (7)) AS t(x))": ["1 2"],
    "SELECT a, b FROM (VALUES (7)) AS t(x), LATERAL TABLE(p_positional()) AS u(a, b)": ["1 2", "3 4"],
    "SELECT p_rate() FROM (VALUES (7)) AS t(x)": ["12"],
}


@pytest.fixture
def job(tmp_path):
    """The settings, and the statements that declare the table and the functions."""
    (tmp_path / "probes.py").write_text(FUNCTIONS)
    (tmp_path / "more.txt").write_text("2")
    with zipfile.ZipFile(tmp_path / "rates.zip", "w") as archive:
        archive.writestr("rate.txt", "1")
    with tarfile.open(tmp_path / "more.tar.gz", "w:gz") as archive:
        archive.add(tmp_path / "more.txt", "more.txt")
    settings = {"python.files": f"{tmp_path}/probes.py", "python.archives": f"{tmp_path}/rates.zip#data,{tmp_path}/more.tar.gz", "parallelism.default": "1"}
    (tmp_path / "numbers.json").write_text('{"id": 1, "x": 5, "s": "test"}\n{"id": 2}\n')
    table = f"CREATE TABLE numbers (id INT, x INT, s STRING) WITH ('connector' = 'filesystem', 'path' = '{tmp_path}/numbers.json', 'format' = 'json')"
    return settings, [table] + [f"CREATE TEMPORARY SYSTEM FUNCTION p_{name} AS 'probes.{name}' LANGUAGE PYTHON" for name in NAMES]


@pytest.mark.long
def test_on_weir(job):
    # PyFlink accepts only a Series as the result.
    cases = CASES | {"SELECT p_bare_level(x) FROM numbers": ["high", "low"]}
    assert on_weir(*job, cases) == cases


@pytest.mark.long
def test_on_pyflink(job, tmp_path):
    assert on_pyflink(*job, CASES, tmp_path) == CASES


ZONE = "Europe/Berlin"
NOON = datetime(2026, 1, 1, 12)


def as_scalar(value, sql):
    convert = flink_values.result_conversion(sql, ZONE)
    return from_python([convert(value) if convert else value], sql)


def as_series(value, sql):
    return flink_series.from_series(pd.Series([value]), sql, ZONE)


@pytest.mark.parametrize("convert", [as_scalar, as_series])
@pytest.mark.parametrize(
    ("kind", "value", "expected"),
    [
        ("INT", 2.0, 2),
        ("INT", True, 1),
        ("BOOLEAN", 256, True),
        ("DECIMAL(3, 1)", Decimal("1.26"), Decimal("1.3")),
        ("DATE", datetime(2026, 1, 1), date(2026, 1, 1)),
        ("TIMESTAMP(3)", NOON.replace(tzinfo=ZoneInfo(ZONE)), NOON),
        ("TIMESTAMP_LTZ(3)", NOON.replace(tzinfo=ZoneInfo("Asia/Tokyo")), NOON.replace(hour=3, tzinfo=UTC)),
        ("TIMESTAMP_LTZ(3)", NOON, NOON.replace(tzinfo=UTC)),
        ("ARRAY<INT>", [1.0, None], [1, None]),
    ],
    ids=str,
)
def test_a_result_keeps_its_value(convert, kind, value, expected):
    assert convert(value, sql_types.parse(kind)).to_pylist() == [expected]


@pytest.mark.parametrize("convert", [as_scalar, as_series])
@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("INT", 19.99),
        ("INT", Decimal("0.5")),
        ("INT", 2**31),
        ("BIGINT", 2.0**53),
        ("BOOLEAN", 0.5),
        ("FLOAT", 1e39),
        ("DOUBLE", Decimal("1e400")),
        ("DECIMAL(3, 1)", Decimal("100")),
        ("DATE", NOON),
        ("TIME(3)", time(12, tzinfo=UTC)),
        ("TIMESTAMP(3)", NOON.replace(tzinfo=ZoneInfo("Asia/Tokyo"))),
        ("ARRAY<INT>", [1.5]),
        ("MAP<STRING, INT>", {"a": 1.5}),
        ("ROW<a INT>", (1.5,)),
    ],
    ids=str,
)
def test_a_result_that_would_change_is_rejected(convert, kind, value):
    with pytest.raises(InvalidResult):
        convert(value, sql_types.parse(kind))


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("BIGINT", 2**53 + 1),
        ("TIMESTAMP_LTZ(3)", datetime(2026, 3, 29, 2, 30, tzinfo=UTC)),
        ("TIMESTAMP(9)", pd.Timestamp("2026-01-01 00:00:00.000000001")),
        ("ARRAY<DOUBLE>", [1.5, None]),
        ("ARRAY<TIMESTAMP(9)>", [pd.Timestamp("2026-01-01 00:00:00.000000001"), None]),
        ("MAP<STRING, INT>", [("a", 1), ("b", None)]),
    ],
    ids=str,
)
def test_an_argument_that_is_returned_is_unchanged(kind, value):
    sql = sql_types.parse(kind)
    column = pa.array([value, None], arrow_type(sql))
    assert flink_series.from_series(flink_series.to_series(column, sql), sql, ZONE).equals(column)
    assert as_scalar(to_python(column, sql)[0], sql).equals(column[:1])
