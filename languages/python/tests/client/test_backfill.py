"""Deploying with a backfill."""

from datetime import date, datetime, timedelta
from pathlib import Path

import pytest
from support import Service, eventually

import weir

pytestmark = pytest.mark.filterwarnings("ignore:.*in state indefinitely")

# Adds so much input that the replay lasts until it is cancelled.
FLOODED = "(SELECT * FROM numbers UNION ALL SELECT * FROM flood)"


def write_script(directory: Path, key: str, source: str = "numbers") -> Path:
    script = directory / "sums.sql"
    script.write_text(f"""
        CREATE TABLE numbers (n BIGINT) WITH (
          'connector' = 'filesystem', 'path' = '{directory / "input"}', 'format' = 'csv', 'source.monitor-interval' = '200 ms');
        CREATE TABLE flood (n INT) WITH ('connector' = 'datagen',
          'number-of-rows' = '1000000000000', 'rows-per-second' = '1000000000000');
        CREATE TABLE totals (k BIGINT, total BIGINT) WITH ('connector' = 'print');
        INSERT INTO totals SELECT {key}, SUM(n) FROM {source} GROUP BY {key};""")
    return script


def wait_for_row(application: weir.Application, row: str) -> None:
    eventually(f"{row} is printed", lambda: any(row in line.message for line in application.logs()))


@pytest.mark.long
def test_a_refused_edit_is_backfilled(tmp_path: Path) -> None:
    (tmp_path / "input").mkdir()
    (tmp_path / "input" / "1.csv").write_text("100\n200\n400\n")
    with Service(tmp_path) as service, weir.connect(service.address) as session:
        deploy = session.applications.deploy
        sums = deploy(write_script(tmp_path, "n % 2")).application
        wait_for_row(sums, "[0, 700]")

        edit = write_script(tmp_path, "n % 3")
        with pytest.raises(weir.Error, match="backfill=True"):
            deploy(edit)
        for start in ("oldest", date(2020, 1, 1), datetime(2020, 1, 1, 8), timedelta(days=3)):
            assert "totals" in deploy(edit, backfill_from=start, dry_run=True).backfill[0]

        deploy(write_script(tmp_path, "n % 3", FLOODED), backfill=True, wait=False)
        eventually("there is progress", lambda: sums.status().progress)
        edit = write_script(tmp_path, "n % 3")
        with pytest.raises(weir.Error, match=r"cancel_backfill\(\)"):
            deploy(edit, backfill=True)
        assert sums.cancel_backfill().status == "CANCELLED"

        assert deploy(edit, backfill=True).operation.backfill
        wait_for_row(sums, "[1, 500]")
        assert "n % 2" in sums.code(1)

        diff = session.applications.diff(write_script(tmp_path, "n % 2"))
        assert (diff.verdict, diff.sample) == ("refused", ["table 'numbers': all of its 3 rows"])
        assert diff.sinks["totals"].added_rows == ['{"k": 0, "total": 700}']
        assert diff.sinks["totals"].removed == 2

        assert sums.rollback(backfill=True).backfill
        assert "n % 2" in sums.code()
