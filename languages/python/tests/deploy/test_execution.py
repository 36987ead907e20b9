"""`weir app deploy --execute`, and deploying a live session. The expected rows are those that the cells give in a kernel."""

import json
import os
import subprocess
import sys

import pytest
from deploy.files import committed, feed, tables, write_notebook
from support import ENDLESS, eventually

import weir

INSERT = "%%sql\nINSERT INTO results SELECT id, CAST(f(id) AS STRING) FROM numbers"


def function(result):
    return f"import weir\n@weir.udf\ndef f(x: int) -> int:\n    return {result}"


def execute(directory, *cells):
    """The answer of the tool that the binary calls."""
    request = {"command": "execute", "path": str(write_notebook(directory / "n.ipynb", *cells)), "binary": os.environ["WEIR_BIN"]}
    command = [sys.executable, "-c", "from weir.deploy.tool import main; main()"]
    return json.loads(subprocess.run(command, input=json.dumps(request), capture_output=True, text=True, check=True).stdout)


@pytest.mark.long
def test_the_application_gives_the_rows_of_the_notebook(service, tmp_path):
    feed(tmp_path / "in", range(1, 3))
    (tmp_path / "params.py").write_text("OFFSET = 7")
    (tmp_path / "helper.py").write_text("from lib.sums import twice")
    (tmp_path / "lib").mkdir()
    (tmp_path / "lib" / "sums.py").write_text("def twice(x):\n    return 2 * x")
    notebook = write_notebook(
        tmp_path / "executed.ipynb",
        "%load_ext weir\n%matplotlib inline\n%env FACTOR=3\nimport os, helper, weir\nfrom weir.notebook import current_session, use_session",
        "use_session(weir.connect(settings={'table.local-time-zone': 'Asia/Tokyo'}))",
        f"%%sql\n{tables(tmp_path, 'v STRING')}",
        "RULES, r = [], {'k': 1}\ndef rule(g):\n    RULES.append(g)\n@rule\ndef one(x):\n    return 1",
        "%time r.update(k=100)\n%run params.py\n!touch shell\nprint('noise')",
        "%%bash\ntouch script",
        function("sum(g(x) for g in RULES) + r['k'] * int(os.environ['FACTOR']) + OFFSET + helper.twice(x)"),
        "%%sql --into frame\nSELECT f(id) FROM numbers",
        INSERT,
        "q = 'INSERT INTO results SELECT 10, CAST(TO_TIMESTAMP_LTZ(0, 3) AS STRING)'\ncurrent_session().sql(q)",
        "current_session().register_table('names', {'id': [20, 21], 'name': ['a', 'b']})\nsuffix, first = \"'; ${x.y}\", 21",
        "%%sql\nINSERT INTO results SELECT id, name || :suffix FROM names WHERE id >= :first",
    )
    refused = service.run("app", "deploy", notebook, check=False)
    assert "cell 5, line 2: the magic %run" in refused.stderr and "--execute" in refused.stderr
    deployed = json.loads(service.run("app", "deploy", notebook, "--execute", "--format=json").stdout)
    assert [item["cell"] for item in deployed["skipped"]] == [5, 6, 8]
    eventually("the rows are written", lambda: len(committed(tmp_path / "out")) >= 4)
    assert [row["v"] for row in committed(tmp_path / "out")] == ["310", "312", "1970-01-01 09:00:00.000", "b'; ${x.y}"]
    assert not (tmp_path / "shell").exists() and not (tmp_path / "script").exists()
    assert json.loads(service.run("app", "deploy", notebook, "--execute", "--dry-run", "--format=json").stdout)["change"] == "NONE"
    service.run("app", "delete", "executed")


@pytest.mark.long_variations
@pytest.mark.parametrize(
    ("cells", "message"),
    [
        (["%%sql --into frame\nSELECT 1", "try:\n    K = len(frame)\nexcept Exception:\n    K = 0"], "cell 2 uses the result of the query in cell 1"),
        (["%%sql --into K\nSELECT 1", function("K"), INSERT], "cell 3 uses the result of the query in cell 1"),
        (["%%sql --into frame\nSELECT 1", "isinstance(frame, dict)"], "cell 2 uses the result of the query in cell 1"),
        (["import weir", "weir.connect().sql('SELECT 1').to_pandas()"], "cell 2 uses the result of a query"),
        (["%%sql --into K\nSELECT 1", "N = len(repr(K))"], "cell 2 uses the result of the query in cell 1"),
        (["import weir", "N = repr(weir.connect().sql('SHOW TABLES'))"], "cell 2 uses the result of a query"),
        (["import os\n%env RATE_EUR=3\nC = 'EUR'", function("int(os.environ.get('RATE_' + C, 1))"), INSERT], "cell 3: a function computes the name"),
        (["from os import getenv as read\n%env RATE_1=3", function("int(read(f'RATE_{x}', 1))"), INSERT], "it may read RATE_1"),
        (["files = !ls", "files[0]"], "cell 2 uses the output of the shell command in cell 1"),
        (["1", "pass\n1 // 0"], "cell 2 failed; fix it, or tag it 'weir-skip':\n  File \"cell 2\", line 2"),
        (["%%capture\n1 // 0"], "cell 1 failed"),
        (["K = 1", function("K"), INSERT, "K = 2", INSERT], "cell 5: function 'f' or a variable that it uses has changed since the INSERT in cell 3"),
        ([INSERT, "import weir\nweir.connect().sql('INSERT INTO t VALUES (1)')"], "cells 1 and 2 run in different sessions"),
        (["%%sql\nSELECT 1"], "has no INSERT"),
    ],
)
def test_a_notebook_is_refused_with_its_cell(tmp_path, cells, message):
    assert message in execute(tmp_path, *cells)["error"]


def test_only_the_variables_that_a_function_names_are_stored(tmp_path):
    answer = execute(tmp_path, "import os\n%env NAMED=1\n%env OTHER=hidden\n%env TZ=Asia/Tokyo", function("int(os.environ['NAMED'])"), INSERT)
    assert [warning.rpartition(": ")[2] for warning in answer["warnings"]] == ["NAMED, TZ", "OTHER"]
    assert "hidden" not in answer["functions"]["source"]


@pytest.mark.long
def test_a_literal_name_is_not_taken_for_a_computed_one(tmp_path):
    (tmp_path / "h.py").write_text("import os\nfrom os import getenv\n# Reads environ.\ndef k():\n    return int(getenv('K')) if 'K' in os.environ else 1")
    assert execute(tmp_path, "%env OTHER=1\nimport h", function("h.k()"), INSERT)["functions"]


@pytest.mark.long
def test_waiting_for_an_insert_does_not_advise_skipping_it(tmp_path):
    error = execute(tmp_path, "import weir\nweir.connect().sql('INSERT INTO t VALUES (1)').job.wait()")["error"]
    assert "cell 1 uses the job of an INSERT" in error and "remove only that use" in error and "weir-skip" not in error


@pytest.mark.long
@pytest.mark.parametrize("cell", [f"from lib import h\n{function('h.K')}", function("h.K").replace("return", "from lib import h\n    return")])
def test_a_namespace_package_is_shipped(tmp_path, cell):
    (tmp_path / "lib").mkdir()
    (tmp_path / "lib" / "h.py").write_text("K = 3")
    assert execute(tmp_path, cell, INSERT)["functions"]["files"] == [str(tmp_path / "lib")]


@pytest.mark.long
def test_settings_in_a_loop_are_deployed(tmp_path):
    loop = """import weir
for key, value in {'table.local-time-zone': 'Asia/Tokyo', 'parallelism.default': 2}.items():
    weir.notebook.current_session().sql(f"SET '{key}' = '{value}'")"""
    script = execute(tmp_path, loop, "%%sql\nINSERT INTO t VALUES (1)")["script"]
    assert script.splitlines() == ["SET 'table.local-time-zone' = 'Asia/Tokyo';", "SET 'parallelism.default' = '2';", "INSERT INTO t VALUES (1);"]


@pytest.mark.long
def test_reset_returns_to_the_settings_of_the_connection(tmp_path):
    connect = "import weir\nweir.notebook.use_session(weir.connect(parallelism=2))"
    script = execute(tmp_path, connect, "%%sql\nRESET;\nINSERT INTO t VALUES (1)")["script"]
    assert script.splitlines() == ["SET 'parallelism.default' = '2';", "RESET;", "SET 'parallelism.default' = '2';", "INSERT INTO t VALUES (1);"]


def test_only_a_notebook_can_be_executed(service, tmp_path):
    (tmp_path / "job.sql").write_text("SELECT 1")
    assert "--execute applies only to a notebook" in service.run("app", "deploy", tmp_path / "job.sql", "--execute", check=False).stderr


def test_a_live_session_is_deployed(remote, session, tmp_path):
    feed(tmp_path / "in", range(2))
    factor = 5
    session.register_function(weir.udf(lambda x: x * factor, result_type="BIGINT"), "scaled")
    session.register_table("names", {"id": [0, 1], "name": ["a", "b"]})
    with pytest.raises(weir.SqlError):
        session.sql(f"{tables(tmp_path, 'v STRING')} INSERT INTO absent VALUES (1)")
    session.sql("INSERT INTO results SELECT id, name || CAST(scaled(id) + ? AS STRING) FROM numbers JOIN names USING (id)", [1])
    expected = committed(tmp_path / "out")
    assert [row["v"] for row in expected] == ["a1", "b6"]
    (tmp_path / "out").rename(tmp_path / "tried")
    application = remote.applications.deploy(session, name="live").application
    eventually("the rows are written", lambda: committed(tmp_path / "out") == expected)
    application.delete()


@pytest.mark.long
def test_a_session_with_a_running_insert_is_refused(remote):
    remote.sql(f"{ENDLESS}; CREATE TEMPORARY TABLE nowhere (n INT) WITH ('connector' = 'blackhole')")
    job = remote.sql("INSERT INTO nowhere SELECT n FROM ticks").job
    with pytest.raises(weir.Error, match=f"job {job.id} of the session is still running"):
        remote.applications.deploy(remote, name="twice")
    job.cancel()
    remote.applications.deploy(remote, name="twice").application.delete()
