"""PyFlink's decorators convert as PyFlink does. The long test gets the same expectations from PyFlink itself."""

import tarfile
import zipfile

import pytest
from functions.twins import on_pyflink, on_weir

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
whole = udf(lambda x: -x / 4, result_type=T.INT())
truth = udf(lambda x: x, result_type=T.BOOLEAN())
day = udf(lambda: dt.datetime(2020, 1, 2, 3), result_type=T.DATE())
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


def test_on_weir(job):
    # PyFlink accepts only a Series as the result.
    cases = CASES | {"SELECT p_bare_level(x) FROM numbers": ["high", "low"]}
    assert on_weir(*job, cases) == cases


@pytest.mark.long
def test_on_pyflink(job, tmp_path):
    assert on_pyflink(*job, CASES, tmp_path) == CASES
