"""Functions written for PyFlink run unchanged, with the real package and with the stand-in."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from functions.twins import pyflink_python

PROGRAM = """
import json
import weir
from weir.functions import provide_pyflink

provide_pyflink()
import pyflink
from pyflink.common import Row
from pyflink.table import DataTypes, ScalarFunction, TableAggregateFunction, TableFunction
from pyflink.table.udf import udf, udtaf, udtf

@udf(input_types=[DataTypes.BIGINT(), DataTypes.BIGINT()], result_type=DataTypes.BIGINT())
def add(a, b):
    return a + b

@udf(result_type="DOUBLE", func_type="pandas")
def half(a):
    return a / 2

class Label(ScalarFunction):
    def open(self, context):
        self.prefix = context.get_job_parameter("prefix", "p") + str(context.get_index_of_this_subtask())
        self.calls = context.get_metric_group().counter("calls")

    def eval(self, pair):
        self.calls.inc()
        return Row(tags=[self.prefix], total=pair[0] + pair[1])

class Split(TableFunction):
    def eval(self, text):
        for word in text.split():
            yield Row(word, len(word))

class Top(TableAggregateFunction):
    create_accumulator = accumulate = emit_value = print

fields = [DataTypes.FIELD("total", DataTypes.DECIMAL(5, 0).not_null()), DataTypes.FIELD("tags", DataTypes.ARRAY(DataTypes.STRING()))]
with weir.connect() as session:
    session.register_function(add, "plus")
    session.register_function(half)
    session.register_function(udf(Label(), result_type=DataTypes.ROW(fields)), "label")
    session.register_function(udtf(Split(), result_types=[DataTypes.STRING(), DataTypes.INT()]), "words")
    columns = "w, plus(n, 1) AS a, half(n) AS b, CAST(label(ROW(n, n)) AS STRING) AS c"
    result = session.sql(f"SELECT {columns} FROM (VALUES ('a bcd')) AS t(s), LATERAL TABLE(words(s)) AS u(w, n)")
    try:
        session.register_function(udtaf(Top(), result_type="INT", accumulator_type="INT"), "top")
    except weir.Error as error:
        print(json.dumps({"rows": result.to_arrow().to_pylist(), "is_real": bool(pyflink.__file__), "refusal": str(error)}))
"""


def check(python: str | Path, is_real: bool) -> None:
    # Without a PATH, nothing can start a JVM.
    done = subprocess.run([python, "-c", PROGRAM], env={**os.environ, "PATH": "", "JAVA_HOME": ""}, capture_output=True, text=True, timeout=180)
    assert done.returncode == 0, done.stderr
    output = json.loads(done.stdout)
    assert output["is_real"] == is_real
    assert output["rows"] == [{"w": "a", "a": 2, "b": 0.5, "c": "(2, [p0])"}, {"w": "bcd", "a": 4, "b": 1.5, "c": "(6, [p0])"}]
    assert "'Top' is a table aggregate function (udtaf)" in output["refusal"]


@pytest.mark.long
def test_with_the_stand_in():
    check(sys.executable, is_real=False)


@pytest.mark.long
def test_with_pyflink():
    check(pyflink_python(), is_real=True)
