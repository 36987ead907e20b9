"""Tests and previews of an application with a Python function."""

import pytest

import weir

SCRIPT = """
SET 'python.files' = 'doubling.py';
CREATE TEMPORARY FUNCTION twice AS 'doubling.twice' LANGUAGE PYTHON;
CREATE TABLE numbers (n BIGINT) WITH ('connector' = 'datagen',
  'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '${input.last}');
CREATE TABLE totals (total BIGINT) WITH ('connector' = 'print');
INSERT INTO totals SELECT SUM(twice(n)) FROM numbers;
"""

CASES = """
application: sums.sql
properties: {input: {last: 9}}
cases:
  - {name: right, given: {numbers: [{n: 2}, {n: 3}]}, expect: {totals: [{total: 10}]}}
  - {name: wrong, given: {numbers: [{n: 2}]}, expect: {totals: [{total: 2}]}}
"""


@pytest.fixture
def project(tmp_path):
    (tmp_path / "doubling.py").write_text("import weir\n\n@weir.udf\ndef twice(n: int) -> int:\n    return 2 * n\n")
    (tmp_path / "sums.sql").write_text(SCRIPT)
    (tmp_path / "sums.test.yaml").write_text(CASES)
    return tmp_path


@pytest.mark.long
def test_a_difference_fails_with_its_rows(project):
    with pytest.raises(AssertionError, match=r'(?s)^wrong: .*\+ {"total": 4}'):
        weir.run_tests(project / "sums.test.yaml")


def test_a_preview_returns_the_rows_of_each_sink(project):
    assert weir.preview(project / "sums.sql", properties={"input.last": 3}, duration=60) == {"totals": [{"total": 12}]}
