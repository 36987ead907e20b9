"""VARIANT values in functions, registered tables and results."""

import json
from decimal import Decimal

import pyarrow as pa
import pytest

import weir

DOCUMENT = '{"a":[1,0.5,null,"é"],"big":0.12345678901234567890123}'


def values(session: weir.Session, query: str) -> list[object]:
    return list(session.sql(query).to_arrow().column(0).to_pylist())


@pytest.mark.long
@pytest.mark.parametrize("mode", ["row", "arrow", "pandas"])
def test_values_survive_a_round_trip(session: weir.Session, mode: str) -> None:
    session.register_function(weir.udf(lambda value: value, result_type="VARIANT", mode=mode), "same")
    session.register_function(weir.udf(lambda value: value, result_type="ARRAY<VARIANT>", mode=mode), "same_array")
    texts = f"""(VALUES ('{DOCUMENT}'), ('"1"'), ('[]'), (CAST(NULL AS STRING))) AS t(s)"""
    expected = [DOCUMENT, '"1"', "[]", None]
    assert values(session, f"SELECT same(PARSE_JSON(s)) FROM {texts}") == expected
    assert values(session, f"SELECT same_array(ARRAY[PARSE_JSON(s)]) FROM {texts}") == [[text] for text in expected]


@pytest.mark.long
def test_a_function_gets_python_values_and_its_result_is_normalized(session: weir.Session) -> None:
    @weir.udf(result_type="VARIANT")
    def rebuild(value: object) -> object:
        assert value == {"a": [1, 0.5, None, "é"], "big": Decimal("0.12345678901234567890123")}
        return {"z": (True, Decimal("1.50")), "y": 1e20}

    session.register_function(rebuild)
    assert values(session, f"SELECT rebuild(PARSE_JSON('{DOCUMENT}'))") == ['{"y":1.0E20,"z":[true,1.5]}']


@pytest.mark.long
def test_a_table_function_yields_objects_and_arrays(session: weir.Session) -> None:
    session.register_function(weir.udtf(lambda items: iter(items), result_types=["VARIANT"]), "each_of")
    query = """SELECT item FROM (VALUES ('[{"a": 1}, [2], 3]')) AS t(s), LATERAL TABLE(each_of(PARSE_JSON(s))) AS u(item)"""
    assert values(session, query) == ['{"a":1}', "[2]", "3"]


@pytest.mark.long
@pytest.mark.parametrize(("result", "mode"), [({1: 2}, "row"), ([float("nan")], "row"), (b"", "row"), (pa.array(["{"]), "arrow")])
def test_a_result_that_is_not_json_is_rejected(session: weir.Session, result: object, mode: str) -> None:
    session.register_function(weir.udf(lambda _: result, result_type="VARIANT", mode=mode), "wrong")
    with pytest.raises(weir.Error, match="for the type VARIANT"):
        values(session, "SELECT wrong(n) FROM (VALUES (1)) AS t(n)")


def test_a_registered_json_column_is_a_variant(session: weir.Session) -> None:
    session.register_table("documents", pa.table({"v": pa.array([json.dumps({"a": {"c": 1, "b": 2}}), None], pa.json_())}))
    assert values(session, "SELECT v['a'] FROM documents") == ['{"b":2,"c":1}', None]
