"""Order, row kinds, watermarks and the kinds of function, on an embedded cluster."""

import asyncio
import sys
import time

import pytest
from support import rows

import weir


def numbers(session: weir.Session, count: int) -> None:
    session.sql(f"""CREATE TEMPORARY TABLE numbers (n BIGINT, t AS TO_TIMESTAMP_LTZ(n, 3), WATERMARK FOR t AS t - INTERVAL '0.001' SECOND) WITH (
        'connector' = 'datagen', 'rows-per-second' = '1000000', 'fields.n.kind' = 'sequence', 'fields.n.start' = '0', 'fields.n.end' = '{count - 1}')""")


@pytest.mark.long
def test_order_is_kept_and_watermarks_wait_for_their_rows(session):
    numbers(session, 100_000)

    @weir.udf
    def slow(n: int) -> int:
        if n % 10_000 == 0:
            time.sleep(0.05)
        return n

    session.register_function(slow)
    assert session.sql("SELECT slow(n) AS n FROM numbers").to_arrow()["n"].to_pylist() == list(range(100_000))
    session.sql("CREATE TEMPORARY VIEW mapped AS SELECT slow(n) AS n, t FROM numbers")
    windows = session.sql(
        "SELECT MIN(n) AS m, COUNT(*) AS c FROM TABLE(TUMBLE(TABLE mapped, DESCRIPTOR(t), INTERVAL '1' SECOND)) GROUP BY window_start, window_end"
    )
    assert sorted(rows(windows)) == [(start, 1000) for start in range(0, 100_000, 1000)]


@pytest.mark.long
def test_retractions_pass_through(session):
    numbers(session, 50_000)
    session.register_function(weir.udf(lambda count: -count, result_type="BIGINT", name="negate"))
    result = session.sql("SELECT SUM(negate(c)) AS total, COUNT(*) AS n FROM (SELECT n % 7, COUNT(*) AS c FROM numbers GROUP BY n % 7)")
    assert rows(result) == [(-50_000, 7)]


@pytest.mark.long
def test_a_guarded_call_sees_only_its_rows(session):
    numbers(session, 3)
    session.register_function(weir.udf(lambda n: 2 // n, result_type="BIGINT", name="divide"))
    session.register_function(weir.udf(lambda: "x", result_type="STRING", name="constant"))
    result = session.sql("SELECT CASE WHEN n > 0 THEN divide(n) ELSE -1 END AS a, constant() AS b FROM numbers")
    assert rows(result) == [(-1, "x"), (2, "x"), (1, "x")]


@pytest.mark.long
def test_a_table_function_answers_in_parts_and_keeps_unmatched_rows(session):
    numbers(session, 5)
    session.register_function(weir.udtf(lambda n: range(10_000 * (n % 2)), result_type="INT", name="spread"))
    result = session.sql("SELECT n, i FROM numbers LEFT JOIN LATERAL TABLE(spread(n)) AS s(i) ON TRUE")
    assert rows(result) == [(n, i) for n in range(5) for i in (range(10_000) if n % 2 else [None])]


@pytest.mark.long
def test_async_calls_overlap_up_to_their_limit_and_keep_order(session):
    numbers(session, 200)

    @weir.udf(result_type="ROW<n BIGINT, running INT>", concurrency=7)
    class probe:
        async def open(self, context):
            self.running = 0

        async def eval(self, n):
            self.running += 1
            running = self.running
            await asyncio.sleep(0.001 * (n % 5))
            self.running -= 1
            return n, running

    session.register_function(probe)
    results = [result for (result,) in rows(session.sql("SELECT probe(n) AS p FROM numbers"))]
    assert [it["n"] for it in results] == list(range(200))
    assert max(it["running"] for it in results) == 7


@pytest.mark.long
def test_invalid_results_and_timeouts_name_the_function(session):
    async def stuck(n):
        await asyncio.sleep(600)

    async def blocking(n):
        time.sleep(0.3)
        return n

    numbers(session, 3)
    for function, message in [
        (weir.udf(lambda n: 0.5, result_type="INT"), "'f' returned the float 0.5 for the type INT"),
        (weir.udf(lambda n: n[1:], result_type="BIGINT", mode="arrow"), r"'f' returned \d values for \d rows"),
        (weir.udf(stuck, result_type="INT", timeout=0.1), "'f' did not return within 0.1 s"),
        (weir.udf(blocking, result_type="INT", timeout=0.1), "'f' did not return within 0.1 s.*blocking calls"),
    ]:
        session.register_function(function, "f")
        with pytest.raises(weir.JobError, match=message):
            session.sql("SELECT f(n) FROM numbers").to_arrow()


@pytest.mark.long
def test_a_missing_interpreter_or_package_is_explained(tmp_path, monkeypatch):
    bare = tmp_path / "python"
    bare.write_text(f'#!/bin/sh\nexec "{sys.executable}" -I -S "$@"\n')
    bare.chmod(0o755)
    for executable, reason in [(tmp_path / "absent", "No such file"), (bare, "No module named 'weir'")]:
        monkeypatch.setenv("WEIR_PYTHON__EXECUTABLE", str(executable))
        with weir.connect() as session:
            session.register_function(weir.udf(lambda: 1, result_type="INT", name="f"))
            with pytest.raises(weir.JobError, match=f"cannot run Python functions with '{executable}'.*{reason}.*Install Weir's wheel"):
                session.sql("SELECT f()").to_arrow()
