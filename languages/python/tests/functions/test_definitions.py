"""Decorators, signatures, pickles and the describe command."""

import json
import subprocess
import sys
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Annotated

import pandas as pd
import pyarrow as pa
import pytest

from weir.functions import FunctionError, deserialize, serialize, sql_types, udf, udtf


@dataclass
class Word:
    text: str
    position: Annotated[int, "INT"]


def test_a_signature_is_inferred_from_annotations():
    @udf
    def f(a: "int | None", b: datetime, c: Annotated[int, "TINYINT"] = 0) -> dict[str, list[float]]:
        return {"a": [a]}

    assert f(1, None) == {"a": [1]}
    assert f.describe() == {
        "name": "f",
        "kind": "scalar",
        "argument_types": ["BIGINT", None, "TINYINT"],
        "min_arguments": 2,
        "max_arguments": 3,
        "result_type": "MAP<STRING, ARRAY<DOUBLE>>",
        "deterministic": True,
    }


def test_classes_are_instantiated_unless_they_convert_values():
    class Twice:
        def eval(self, n: int) -> int:
            return 2 * n

    assert udf(Twice)(2) == 4
    assert udf(str, result_type="STRING")(2) == "2"


def test_the_kind_is_inferred():
    def series(a: pd.Series) -> pd.Series: ...
    def arrays(a: pa.Array) -> Annotated[pa.Array, pa.timestamp("ns", "UTC")]: ...
    async def later(a) -> str: ...
    def words(*texts) -> Iterator[Word]: ...

    described = [it.describe() for it in (udf(series, result_type=pa.int8()), udf(arrays), udf(later), udtf(words))]
    assert [(it["kind"], it["result_type"]) for it in described] == [
        ("pandas", "TINYINT"),
        ("arrow", "TIMESTAMP_LTZ(9)"),
        ("async", "STRING"),
        ("table", "ROW<`text` STRING, `position` INT>"),
    ]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("timestamp(3) with local time zone not null", "TIMESTAMP_LTZ(3) NOT NULL"),
        ("Row(a integer array 'comment', `b``c` numeric)", "ROW<`a` ARRAY<INT>, `b``c` DECIMAL(10, 0)>"),
        ("INTERVAL HOUR TO SECOND(3)", "INTERVAL DAY TO SECOND"),
    ],
)
def test_sql_types_are_normalized(text, expected):
    assert str(sql_types.parse(text)) == expected


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({}, "result type is unknown"),
        ({"result_type": "TEXT"}, "invalid SQL type 'TEXT'"),
        ({"result_type": "ARRAY<INT"}, "expected '>', found the end"),
        ({"result_type": "DECIMAL(39, 0)"}, "between 1 and 38"),
        ({"result_type": list}, "does not determine a SQL type"),
        ({"result_type": pa.uint8()}, "has no SQL type"),
        ({"result_type": int, "input_types": [int, int]}, "input_types has 2 types"),
        ({"result_type": int, "mode": "numpy"}, "mode must be"),
        ({"result_type": int, "timeout": 1}, "only to `async def`"),
    ],
)
def test_a_wrong_definition_names_the_function(options, message):
    with pytest.raises(FunctionError, match=f"function 'f': .*{message}"):
        udf(lambda a: a, name="f", **options)


def test_annotations_may_name_what_only_a_type_checker_imports():
    source = """
import abc
class Scale(abc.ABC):
    last: Missing
    def apply(self, x: Missing) -> Missing:
        return 2 * x
def f(a: Missing, b: int, c: list[Missing] | None = None) -> int:
    return Scale().apply(b)
"""
    namespace = {"__name__": "__main__"}
    exec(source, namespace)
    function = deserialize(serialize(udf(namespace["f"])))
    assert [it and it.name for it in function.argument_types] == [None, "BIGINT", None]
    assert function(0, 4) == 8
    namespace["Missing"] = str
    assert namespace["f"].__annotations__["a"] is str


def test_a_pickle_from_another_python_version_is_rejected():
    data = serialize(udf(lambda: 7, result_type=int))
    assert deserialize(data)() == 7
    with pytest.raises(FunctionError, match="pickled with Python 2.* but the worker runs Python 3"):
        deserialize(data.replace(b"Python 3", b"Python 2", 1))


def test_a_function_that_cannot_be_pickled_says_what_to_do():
    lock = threading.Lock()
    with pytest.raises(FunctionError, match=r"cannot pickle function 'f'.*open\(\)"):
        serialize(udf(lambda: lock.locked(), result_type=bool, name="f"))


@pytest.mark.long
def test_describe_prints_json_despite_prints_and_explains_failures(tmp_path):
    (tmp_path / "mine.py").write_text("import weir\nprint('noise')\nf = weir.udf(len, result_type='INT')\ndef plain(): ...")
    (tmp_path / "broken.py").write_text("1 / 0")

    def describe(name):
        return subprocess.run([sys.executable, "-m", "weir.functions", "describe", "--path", tmp_path, name], capture_output=True, text=True)

    assert json.loads(describe("mine.f").stdout)["mine.f"]["result_type"] == "INT"
    for name, message in {"mine.g": "its functions are: f", "mine.plain": "decorate it", "broken.f": "ZeroDivisionError", "no.f": "python.files"}.items():
        done = describe(name)
        assert (done.returncode, done.stdout) == (1, "") and message in done.stderr
