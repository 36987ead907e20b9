"""Notebooks that run as applications."""

import json
import os
import signal

import psutil
import pytest
from deploy.files import committed, feed, tables, write_notebook
from support import Service, eventually

KEYS = 7
BATCH = 500

# While the file hold-ID exists, the worker that has this row reports its process ID and waits.
FUNCTION = """import os
import time
from pathlib import Path

import weir

@weir.udf
def label(number: int) -> str:
    hold = DIRECTORY / f"hold-{number}"
    if hold.exists():
        (DIRECTORY / f"worker-{number}-{os.getpid()}").touch()
        while hold.exists():
            time.sleep(0.02)
    return f"{PREFIX}{number}"
"""
INSERT = f"""%%sql
INSERT INTO results
SELECT id, label, COUNT(*) OVER (PARTITION BY k ORDER BY arrived ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW)
FROM (SELECT id, id % {KEYS} AS k, label(id) AS label, arrived FROM numbers)
"""


def write(directory, prefix):
    return write_notebook(
        directory / "analysis.ipynb",
        "%load_ext weir",
        f"%%sql\nSET 'execution.checkpointing.interval' = '200 ms';\n{tables(directory, 'label STRING, seen BIGINT', watch=True)}",
        FUNCTION,
        f"DIRECTORY = Path({str(directory)!r})\nPREFIX = {prefix!r}",
        "%%sql\nSELECT label(id) FROM numbers",
        "raise SystemExit('an exploratory cell was executed')",
        INSERT,
    )


@pytest.mark.long
def test_output_is_exact_across_kills_a_rescale_and_a_new_function(tmp_path):
    batches = (range(start, start + BATCH) for start in range(0, 100 * BATCH, BATCH))

    def process(ids):
        feed(tmp_path / "in", ids)
        eventually(f"{ids} is committed", lambda: len(committed(tmp_path / "out")) >= ids.stop, 120)

    def kill_during(ids, victim):
        hold = tmp_path / f"hold-{ids[-10]}"
        hold.touch()
        feed(tmp_path / "in", ids)
        report = eventually("a worker holds the row", lambda: next(tmp_path.glob(f"worker-{ids[-10]}-*"), None))
        target = victim(psutil.Process(int(report.name.rpartition("-")[2])))
        assert target in service.descendants()
        os.kill(target.pid, signal.SIGKILL)
        hold.unlink()
        eventually(f"{ids} is committed", lambda: len(committed(tmp_path / "out")) >= ids.stop, 120)

    def deploy(prefix, *flags):
        return json.loads(service.run("app", "deploy", write(tmp_path, prefix), "--format=json", *flags).stdout)

    (tmp_path / "in").mkdir()
    (tmp_path / "service").mkdir()
    with Service(tmp_path / "service") as service:
        assert [item["cell"] for item in deploy("old-")["skipped"]] == [5, 6]
        process(next(batches))
        kill_during(next(batches), lambda worker: worker)
        kill_during(next(batches), lambda worker: worker.parent())
        assert deploy("old-")["change"] == "NONE"
        feed(tmp_path / "in", next(batches))
        assert deploy("old-", "--parallelism=2")["change"] == "RESCALE"
        process(next(batches))
        assert deploy("new-")["change"] == "UPDATE"
        process(next(batches))
        service.run("app", "stop", "analysis")
    rows = committed(tmp_path / "out")
    assert [(row["id"], row["label"]) for row in rows] == [(number, f"{'old' if number < 5 * BATCH else 'new'}-{number}") for number in range(6 * BATCH)]
    for key in range(KEYS):
        counts = sorted(row["seen"] for row in rows if row["id"] % KEYS == key)
        assert counts == list(range(1, len(counts) + 1))


def test_a_notebook_with_only_sql_runs_from_an_application_file(service, tmp_path):
    feed(tmp_path / "in", range(3))
    ddl = tables(tmp_path, "twice BIGINT").replace(f"{tmp_path}/out", "${output.path}")
    write_notebook(tmp_path / "plain.ipynb", f"%%sql\n{ddl}", "%%sql\nSELECT * FROM numbers", "%%sql\nINSERT INTO results SELECT id, 2 * id FROM numbers")
    (tmp_path / "app.yaml").write_text(f"name: plain\ncode: plain.ipynb\nproperties:\n  output:\n    path: {tmp_path}/out\n")
    assert "cell 2, line 2: a query without a sink: SELECT * FROM numbers" in service.run("app", "deploy", tmp_path / "app.yaml").stderr
    eventually("the rows are written", lambda: [row["twice"] for row in committed(tmp_path / "out")] == [0, 2, 4])
    service.run("app", "delete", "plain")


@pytest.mark.long_variations
@pytest.mark.parametrize(
    ("cells", "message"),
    [
        (["%%sql\nINSERT INTO results\nSELECT id, nope FROM numbers"], "bad.ipynb: cell 2, line 3, column 12:"),
        (["%%sql\nINSRT INTO results SELECT 1"], "bad.ipynb: cell 2, line 2, column 1:"),
        (
            ["import weir\nK = 1 // 0\n@weir.udf\ndef f(x: int) -> int:\n    return K", "%%sql\nINSERT INTO results SELECT id, f(id) FROM numbers"],
            '"cell 2", line 2',
        ),
    ],
)
def test_an_error_names_the_cell_and_line(service, tmp_path, cells, message):
    refused = service.run("app", "deploy", write_notebook(tmp_path / "bad.ipynb", f"%%sql\n{tables(tmp_path, 'n BIGINT')}", *cells), check=False)
    assert refused.returncode == 1
    assert message in refused.stderr
