"""`weir app import`, and deploying a note."""

import codecs
import json
import subprocess
from pathlib import Path

import nbformat
import pytest
from deploy.files import committed, feed, tables
from support import eventually

import weir
from weir.deploy import DeployError
from weir.deploy.convert import convert
from weir.deploy.zeppelin import import_note

NOTE = Path(__file__).with_name("orders.zpln")
INSERT = "%flink.ssql\nINSERT INTO t VALUES (1)"


def write_note(directory, *paragraphs):
    path = directory / "note.zpln"
    path.write_text(json.dumps({"paragraphs": [{"text": it} if isinstance(it, str) else it for it in paragraphs]}))
    return path


@pytest.mark.long
def test_a_note_becomes_a_notebook(tmp_path):
    note = tmp_path / "orders.zpln"
    note.write_bytes(codecs.BOM_UTF8 + NOTE.read_bytes())
    command = [weir.binary_path(), "app", "import", note]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert done.stdout == f"{tmp_path}/orders.ipynb\n"
    for warning in ("paragraph 4: dropped the options parallelism", "paragraph 6 is kept as a raw cell", "paragraph 7 is kept as a raw cell"):
        assert warning in done.stderr
    notebook = nbformat.read(tmp_path / "orders.ipynb", 4)
    nbformat.validate(notebook)
    assert [cell.source for cell in notebook.cells if cell.cell_type == "markdown"] == ["# Orders", "### Tables"]
    assert [cell.source.splitlines()[-1] for cell in notebook.cells if cell.cell_type == "raw"] == [
        'val table = stenv.from("orders")',
        'z.show(st_env.from_path("orders"))',
    ]
    assert [cell.source for cell in notebook.cells if cell.source.startswith("%%sql")][1:] == [
        "%%sql --chart bar --x id --y n\nSELECT id, COUNT(*) AS n FROM orders GROUP BY id",
        "%%sql\nSET 'execution.runtime-mode' = 'batch';",
        "%%sql\nSELECT MAX(id) FROM orders",
        "%%sql\nSET 'execution.runtime-mode' = 'streaming';",
        "%%sql\nINSERT INTO shown SELECT label(id) FROM orders",
    ]
    again = subprocess.run(command, capture_output=True, text=True, check=False)
    assert again.returncode == 1
    assert "pass --force" in again.stderr


@pytest.mark.long
def test_an_imported_note_runs_in_jupyter(tmp_path):
    from nbclient import NotebookClient

    subprocess.run([weir.binary_path(), "app", "import", NOTE, "--output", tmp_path / "note.ipynb"], check=True)
    notebook = NotebookClient(nbformat.read(tmp_path / "note.ipynb", 4), timeout=120, resources={"metadata": {"path": str(tmp_path)}}).execute()
    assert "has finished" in "".join(output.get("text", "") for output in notebook.cells[-1].outputs)


@pytest.mark.long
def test_a_note_and_its_notebook_run_as_the_same_application(service, tmp_path):
    assert "warning: paragraph 4: dropped the options parallelism" in service.run("app", "deploy", NOTE, "--name=note").stderr
    eventually("the rows are printed", lambda: all(f"café {number}" in service.run("app", "logs", "note").stdout for number in (1, 2, 3)))
    service.run("app", "import", NOTE, "--output", tmp_path / "note.ipynb")
    service.run("app", "deploy", tmp_path / "note.ipynb", "--dry-run")
    service.run("app", "delete", "note")


@pytest.mark.parametrize(
    ("paragraph", "statement"),
    [
        ("%flink.conf\n# zone\nflink.execution.mode local\ntable.local-time-zone  Asia/Tokyo", "SET 'table.local-time-zone' = 'Asia/Tokyo'"),
        ("%flink.conf\npipeline.name=it's", "SET 'pipeline.name' = 'it''s'"),
        ('%flink.pyflink\nst_env.get_config().get_configuration().set_string(\n "table.exec.state.ttl", "1 h")', "SET 'table.exec.state.ttl' = '1 h'"),
        ("%flink.pyflink\ns_env.enable_checkpointing(5000)", "SET 'execution.checkpointing.interval' = '5000 ms'"),
        ('%flink\n// on\nstenv.getConfig.getConfiguration.setBoolean("table.exec.mini-batch.enabled", true)', "SET 'table.exec.mini-batch.enabled' = 'true'"),
        ('%flink\nimport com.example.Mask\nstenv.registerFunction("mask", new Mask())', "FUNCTION `mask` AS 'com.example.Mask' LANGUAGE JAVA"),
        ('%flink.pyflink\nst_env.register_java_function("mask", "com.example.Mask")', "FUNCTION `mask` AS 'com.example.Mask' LANGUAGE JAVA"),
        ("%flink.ssql(parallelism=3)\nINSERT INTO t VALUES (2)", "SET 'parallelism.default' = '3'"),
    ],
)
def test_settings_and_java_functions_become_sql(tmp_path, paragraph, statement):
    converted = convert(write_note(tmp_path, paragraph, INSERT))
    assert converted["script"].splitlines()[0].endswith(f"{statement};")
    assert converted["skipped"] == []


def test_the_jars_of_the_interpreter_are_added(tmp_path):
    converted = convert(write_note(tmp_path, "%flink.conf\nflink.execution.jars /a.jar, /b.jar", INSERT))
    assert converted["script"].splitlines()[:2] == ["ADD JAR '/a.jar';", "ADD JAR '/b.jar';"]
    assert converted["warnings"] == []


def test_a_conflicting_parallelism_is_reported(tmp_path):
    [warning] = convert(write_note(tmp_path, *(INSERT.replace("ssql", f"ssql(parallelism={n})") for n in (2, 2, 3))))["warnings"]
    assert warning.startswith("paragraph 3: parallelism is 3 here and 2 in paragraph 2")


@pytest.mark.parametrize(
    "paragraph",
    [
        "%flink.pyflink\nc = st_env.get_config().get_configuration()\nc.set_string('table.local-time-zone', 'Asia/Tokyo')",
        "%flink.pyflink\nst_env.get_config().set('table.local-time-zone', 'Asia/Tokyo')\nz.show(1)",
        "%flink.pyflink\nst_env.from_path('s').execute_insert('u')",
        "%flink.pyflink\nst_env.create_temporary_view('t', st_env.from_path('s'))",
        '%flink\nstenv.getConfig.setLocalTimeZone(ZoneId.of("Asia/Tokyo"))',
        'stenv.getConfig.getConfiguration\n  .setString("a", "b")',
    ],
)
def test_an_unconverted_use_of_the_environment_is_refused(tmp_path, paragraph):
    note = write_note(tmp_path, paragraph, INSERT)
    import_note(note, tmp_path / "n.ipynb", overwrite=False)
    for path, cell, execute in [(note, 1, False), (note, 1, True), (tmp_path / "n.ipynb", 2, True)]:
        with pytest.raises(DeployError, match=f"cell {cell} was not converted"):
            convert(path, execute=execute)
    assert convert(write_note(tmp_path, {"text": paragraph, "config": {"enabled": False}}, INSERT))["script"]


@pytest.mark.long
def test_a_note_with_computed_sql_and_an_aggregate_function_is_executed(service, tmp_path):
    feed(tmp_path / "in", range(4))
    python = """%flink.pyflink
class Total(AggregateFunction):
    def create_accumulator(self):
        return []
    def accumulate(self, values, value):
        values.append(value)
    def get_value(self, values):
        return sum(values)
st_env.create_temporary_function("total", udaf(Total(), result_type="BIGINT", accumulator_type="ARRAY<BIGINT>"))
q = "INSERT INTO results SELECT id, total(id) OVER (ORDER BY arrived ROWS 1 PRECEDING) FROM numbers"
st_env.execute_sql(q)"""
    note = write_note(tmp_path, f"%flink.ssql\n{tables(tmp_path, 'v BIGINT')}", python)
    assert "--execute" in service.run("app", "deploy", note, check=False).stderr
    service.run("app", "deploy", note, "--execute", "--name=totals")
    eventually("the rows are written", lambda: [row["v"] for row in committed(tmp_path / "out")] == [0, 1, 3, 5])
    service.run("app", "delete", "totals")
