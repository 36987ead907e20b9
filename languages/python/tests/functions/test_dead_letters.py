"""With a dead-letter table, a row for which a function raises is set aside, and the others go on in order."""

import json

import pytest

import weir
from weir.functions.flink_stand_in import AggregateFunction, udaf, udf

GOOD, BAD = [1, 2, 4, 5], [0, 3, 6]


def plain(n):
    if n % 3 == 0:
        raise ValueError(f"bad number {n}")
    return n


def vectorized(column):
    return [plain(n) for n in column.to_pylist()]


async def awaited(n):
    return plain(n)


def twice(n):
    if n != 4:
        yield n
        yield plain(n)


def read(directory):
    return [json.loads(line) for file in sorted(directory.glob("part-*")) for line in file.read_text().splitlines()]


def run(session, directory, query, computed=""):
    """The output of the query, whose dead letters must be the rows `BAD`."""
    (directory / "numbers").write_text("".join(f'{{"n": {n}}}\n' for n in range(7)))
    for table, columns in [("numbers", f"n INT{computed}"), ("results", "v INT"), ("letters", "reason STRING, record STRING")]:
        session.sql(f"CREATE TEMPORARY TABLE {table} ({columns}) WITH ('connector' = 'filesystem', 'path' = '{directory / table}', 'format' = 'json')")
    session.sql("SET 'parallelism.default' = '1'; SET 'table.exec.dead-letter-table' = 'letters'")
    session.sql(f"INSERT INTO results {query}").job.wait()
    letters = [(json.loads(letter["record"])["n"], letter["reason"].splitlines()[0]) for letter in read(directory / "letters")]
    assert sorted(letters) == [(n, f"FAILED: function 'f' raised ValueError: bad number {n}") for n in BAD]
    return [row["v"] for row in read(directory / "results")]


@pytest.mark.long_variations
@pytest.mark.parametrize(("function", "options"), [(plain, {}), (vectorized, {"mode": "arrow"}), (awaited, {})])
def test_scalar_functions(session, tmp_path, function, options):
    session.register_function(weir.udf(function, result_type="INT NOT NULL", name="f", **options))
    assert run(session, tmp_path, "SELECT CASE WHEN n <> 1 THEN f(n) ELSE n END FROM numbers") == GOOD


@pytest.mark.long
def test_a_failed_row_of_a_table_function_has_no_output(session, tmp_path):
    session.register_function(weir.udtf(twice, result_type="INT", name="f"))
    assert run(session, tmp_path, "SELECT v FROM numbers LEFT JOIN LATERAL TABLE(f(n)) AS t(v) ON TRUE") == [1, 1, 2, 2, None, 5, 5]


@pytest.mark.long
def test_a_function_on_which_the_watermark_depends(session, tmp_path):
    session.register_function(weir.udf(plain, result_type="INT", name="f"))
    computed = ", ts AS TO_TIMESTAMP_LTZ(f(n), 0), WATERMARK FOR ts AS ts"
    query = "SELECT MAX(n) FROM TABLE(TUMBLE(TABLE numbers, DESCRIPTOR(ts), INTERVAL '1' SECOND)) GROUP BY window_start, window_end"
    assert sorted(run(session, tmp_path, query, computed)) == GOOD


class Total(AggregateFunction):
    def create_accumulator(self):
        return [0]

    def accumulate(self, accumulator, n):
        # What a failed row has added must not stay.
        accumulator[0] += n
        plain(n)

    def get_value(self, accumulator):
        return accumulator[0]


def aggregated(session, directory, query):
    """The last change of the result, and the number of dead letters."""
    session.register_function(udaf(Total(), result_type="INT"), "f")
    (directory / "numbers").write_text("".join(f'{{"n": {n}}}\n' for n in range(7)))
    timed = "n INT, ts AS TO_TIMESTAMP_LTZ(n, 0), WATERMARK FOR ts AS ts"
    for table, columns, form in [("numbers", timed, "json"), ("results", "v INT, c BIGINT", "debezium-json"), ("letters", "reason STRING", "json")]:
        session.sql(f"CREATE TEMPORARY TABLE {table} ({columns}) WITH ('connector' = 'filesystem', 'path' = '{directory / table}', 'format' = '{form}')")
    session.sql("SET 'parallelism.default' = '1'; SET 'table.exec.dead-letter-table' = 'letters'")
    session.sql(f"INSERT INTO results {query}").job.wait()
    letters = read(directory / "letters")
    assert all("raised ValueError: bad number" in letter["reason"] for letter in letters)
    return [change["after"] for change in read(directory / "results")][-1:], len(letters)


@pytest.mark.long
@pytest.mark.parametrize(("condition", "last"), [("TRUE", [{"v": sum(GOOD), "c": len(GOOD)}]), ("MOD(n, 3) = 0", [{"v": None, "c": 0}])])
def test_no_aggregate_counts_a_row_for_which_one_raises(session, tmp_path, condition, last):
    assert aggregated(session, tmp_path, f"SELECT f(n), COUNT(*) FROM numbers WHERE {condition}") == (last, len(BAD))


@pytest.mark.long
def test_a_window_in_which_an_aggregate_raises_is_one_letter(session, tmp_path):
    query = "SELECT f(n), COUNT(*) FROM TABLE(TUMBLE(TABLE numbers, DESCRIPTOR(ts), INTERVAL '2' SECOND)) GROUP BY window_start, window_end"
    assert aggregated(session, tmp_path, query) == ([{"v": 9, "c": 2}], 3)


def third(n):
    return n + 0.5 if n % 3 == 0 else n


async def awaited_third(n):
    return third(n)


def many_thirds(n):
    yield from [n] * 3000
    yield third(n)


class Latest(AggregateFunction):
    def __init__(self, result):
        self.result = result

    def create_accumulator(self):
        return []

    def accumulate(self, accumulator, n):
        accumulator.append(n)

    def get_value(self, accumulator):
        return self.result(accumulator[-1])


GROUPED = "SELECT f(n) FROM numbers GROUP BY n"
OUTER = "SELECT DISTINCT COALESCE(v, -1) FROM numbers LEFT JOIN LATERAL TABLE(f(n)) AS t(v) ON TRUE"


@pytest.mark.long
@pytest.mark.parametrize(
    ("function", "query", "reason"),
    [
        (weir.udf(third, result_type="INT"), "SELECT f(n) FROM numbers", "returned the float"),
        (weir.udf(awaited_third, result_type="INT"), "SELECT f(n) FROM numbers", "returned the float"),
        (udf(third, result_type="INT"), "SELECT f(n) FROM numbers", "returned the float"),
        (udf(lambda column: column.map(third), result_type="INT", func_type="pandas"), "SELECT f(n) FROM numbers", "returned the float"),
        (weir.udtf(many_thirds, result_type="INT"), OUTER, "returned the float"),
        (udaf(Latest(third), result_type="INT"), GROUPED, "returned the float"),
        (udaf(Latest(plain), result_type="INT"), GROUPED, "raised ValueError"),
    ],
)
def test_a_row_without_a_valid_result_is_a_letter(session, tmp_path, function, query, reason):
    session.register_function(function, "f")
    (tmp_path / "numbers").write_text("".join(f'{{"n": {n}}}\n' for n in range(7)))
    for table, columns, form in [("numbers", "n INT", "json"), ("results", "v INT", "debezium-json"), ("letters", "reason STRING, record STRING", "json")]:
        session.sql(f"CREATE TEMPORARY TABLE {table} ({columns}) WITH ('connector' = 'filesystem', 'path' = '{tmp_path / table}', 'format' = '{form}')")
    session.sql("SET 'parallelism.default' = '1'; SET 'table.exec.dead-letter-table' = 'letters'")
    session.sql(f"INSERT INTO results {query}").job.wait()
    assert sorted(change["after"]["v"] for change in read(tmp_path / "results")) == GOOD
    letters = read(tmp_path / "letters")
    assert sorted(json.loads(letter["record"])["n"] for letter in letters) == BAD
    assert all(reason in letter["reason"] for letter in letters)
