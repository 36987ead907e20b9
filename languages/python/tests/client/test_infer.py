import pytest

import weir


def test_an_inferred_table_reads_its_file(tmp_path):
    path = tmp_path / "orders.csv"
    path.write_text("id zip\n1 01067\n")
    with weir.connect() as session:
        session.sql(weir.infer(path, options={"csv.field-delimiter": " "}))
        assert session.sql("SELECT * FROM orders").to_arrow().to_pylist() == [{"id": 1, "zip": "01067"}]


def test_a_missing_source_is_an_error(tmp_path):
    with pytest.raises(weir.Error, match="no such file"):
        weir.infer(tmp_path / "missing")
