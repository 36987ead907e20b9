"""Samples, state queries and stacks."""

import re
import uuid

import pytest
from support import ENDLESS, eventually

import weir

SINK = "CREATE TEMPORARY TABLE sink (total BIGINT) WITH ('connector' = 'blackhole')"


def holds_the_interpreter_lock(n):
    re.fullmatch("(a+)+b", "a" * 100)


@pytest.mark.long
def test_the_stack_of_a_hanging_function(session):
    session.register_function(weir.udf(holds_the_interpreter_lock, result_type="BIGINT", name="f"))
    job = session.sql(f"{ENDLESS}; {SINK}; INSERT INTO sink SELECT f(n) FROM ticks").job
    try:
        eventually("the stack shows the function", lambda: any("in holds_the_interpreter_lock" in worker.stacks for worker in job.stacks()))
        assert job.status().restarts == 0
    finally:
        job.cancel()


@pytest.mark.long
def test_uuids_in_the_state_of_an_application(remote, tmp_path):
    key, value = uuid.UUID(int=1), uuid.UUID(int=2**128 - 1)
    script = tmp_path / "identified.sql"
    ids = f"SELECT IF(n IS NULL, NULL, UUID '{key}') AS k, IF(n IS NULL, NULL, UUID '{value}') AS v FROM ticks"
    sink = "CREATE TEMPORARY TABLE sink (v UUID) WITH ('connector' = 'blackhole')"
    script.write_text(f"{ENDLESS}; {sink}; INSERT INTO sink SELECT MAX(v) FROM ({ids}) GROUP BY k")
    application = remote.applications.deploy(script).application
    try:
        application.sample(rows=1, duration=60)
        application.snapshot("seen")
        rows = application.query_state("SELECT k, `MAX(v)` AS v FROM group_aggregate_groups", snapshot="seen")
        assert rows == [{"k": str(key), "v": str(value)}]
    finally:
        application.delete()


def test_the_rows_and_state_of_an_application(remote, tmp_path):
    script = tmp_path / "inspected.sql"
    script.write_text(f"{ENDLESS}; {SINK}; INSERT INTO sink SELECT COUNT(*) FROM ticks GROUP BY n")
    application = remote.applications.deploy(script).application
    try:
        [sample] = application.sample(rows=1, duration=60)
        application.snapshot("seen")
        assert application.state_tables()["group_aggregate_groups"]["COUNT(*)"] == "BIGINT"
        [row] = application.query_state("SELECT MAX(`COUNT(*)`) AS total FROM group_aggregate_groups", snapshot="seen")
        assert row["total"] >= sample.rows[0]["total"]
    finally:
        application.delete()
