"""`%%sql` in a real kernel that is connected to a service."""

import os
import re

import nbformat
import pytest
from jupyter_client.manager import start_new_kernel
from support import ENDLESS, REPOSITORY, eventually


class Kernel:
    def __init__(self, address, directory):
        environment = {**os.environ, "WEIR_JOBMANAGER_ADDRESS": address, "IPYTHONDIR": str(directory), "XDG_STATE_HOME": str(directory)}
        self.manager, self.client = start_new_kernel(startup_timeout=120, env=environment, cwd=str(directory))
        self.run("import weir\n%load_ext weir")
        self.run(f"%%sql\n{ENDLESS}")

    def run(self, code, **metadata):
        """Returns the cell's outputs as text, and keeps the last HTML output."""
        content = {"code": code, "silent": False, "store_history": True, "stop_on_error": False}
        request = self.client.session.msg("execute_request", content, metadata=metadata)
        self.client.shell_channel.send(request)
        text = ""
        while True:
            message = self.client.get_iopub_msg(timeout=120)
            content = message["content"]
            if message["parent_header"].get("msg_id") != request["header"]["msg_id"]:
                continue
            if content.get("execution_state") == "idle":
                return text.strip()
            if message["msg_type"] in ("display_data", "execute_result"):
                text += content["data"]["text/plain"] + "\n"
                self.html = content["data"].get("text/html")
            text += content.get("text", "") + "\n".join(content.get("traceback", []))

    def widgets(self):
        """The text of all open HTML widgets."""
        return self.run("import ipywidgets as w; print([it.value for it in list(w.widgets.widget._instances.values()) if isinstance(it, w.HTML)])")

    def running_job(self):
        (job,) = re.findall(r"(?:Running|Created|Scheduling|Deploying)[^<]* job ([\w-]+)", self.widgets())
        return job

    def close(self):
        self.client.stop_channels()
        self.manager.shutdown_kernel(now=True)


@pytest.fixture(scope="module")
def kernel(service, tmp_path_factory):
    kernel = Kernel(service.address, tmp_path_factory.mktemp("kernel"))
    yield kernel
    kernel.close()


def wait_until_cancelled(session, job):
    eventually("the job is cancelled", lambda: session.jobs.get(job).status().state == "CANCELED")


def test_a_bounded_query_shows_bound_values_as_text(kernel):
    kernel.run('''name = "<b>x'; --</b>"''')
    assert kernel.run("%%sql\nSELECT :name AS `<i>`, ':other' AS o, CAST(NULL AS INT) AS n") == "<i> | o | n\n<b>x'; --</b> | :other | NULL\n1 row"
    assert "&lt;b&gt;" in kernel.html and "<b>" not in kernel.html and "<i>" not in kernel.html


def test_statements_run_in_order(kernel, tmp_path):
    table = f"CREATE TEMPORARY TABLE f (n INT) WITH ('connector' = 'filesystem', 'path' = '{tmp_path}', 'format' = 'csv')"
    shown = kernel.run(f"%%sql\n{table}; INSERT INTO f VALUES (1); SELECT SUM(n) AS s FROM f; INSERT INTO f VALUES (2); SELECT SUM(n) AS s FROM f;")
    assert re.findall(r"^s\n(\d+)", shown, re.MULTILINE) == ["1", "3"]


def test_a_long_result_says_that_it_is_cut(kernel):
    shown = kernel.run("%%sql --max-rows 2\nSELECT * FROM (VALUES (1), (3), (2)) AS t (n) ORDER BY n DESC LIMIT 3")
    assert shown == "n\n3\n2\nThe first 2 rows; use --max-rows or --into for more"


def test_an_error_has_its_position_and_no_traceback(kernel):
    shown = kernel.run("%%sql\nSHOW TABLES;\nSELECT 1; SELECT missing FROM ticks")
    assert re.search(r"SqlError: .*line 3, column 18", shown, re.DOTALL), shown
    assert "Traceback" not in shown and ".py" not in shown


@pytest.mark.parametrize(
    ("cell", "message"),
    [
        ("--colour red\nSELECT 1", "unrecognized arguments: --colour"),
        ("\nSELECT :undefined", "no value for the parameter :undefined"),
        ("--into df\nSELECT * FROM ticks", "--into needs --limit N or --timeout SECONDS"),
        ("--chart bar --y m\nSELECT n, n + 1 AS k FROM ticks", "no column 'm'; its columns are n, k"),
        ("--chart line\nSELECT n FROM ticks", "a chart needs a numeric column"),
    ],
)
def test_mistakes_are_explained(kernel, cell, message):
    shown = kernel.run(f"%%sql {cell}")
    assert message in shown and "Traceback" not in shown


@pytest.mark.long
def test_a_redefined_function_is_used_and_the_result_is_stored(kernel):
    for factor in (2, 3):
        kernel.run(f"@weir.udf(result_type='INT')\ndef scaled(n):\n    return n * {factor}\nscaled")
        assert kernel.run("%%sql --into df --limit 5\nSELECT n, scaled(n) AS m FROM ticks WHERE n > 0") == "Stored 5 rows in df."
        assert kernel.run("print(set(df.m // df.n))") == f"{{{factor}}}"


@pytest.mark.long
def test_a_deleted_function_is_dropped_unless_it_was_registered_explicitly(kernel):
    define, query = "@weir.udf\ndef upper(text: str) -> str:\n    return 'mine'", "%%sql\nSELECT upper('a') AS u"
    kernel.run(define)
    assert kernel.run(query) == "u\nmine\n1 row"
    kernel.run("del upper")
    assert kernel.run(query) == "u\nA\n1 row"
    kernel.run(f"{define}\nweir.notebook.current_session().register_function(upper)\ndel upper")
    assert kernel.run(query) == "u\nmine\n1 row"


def test_running_a_cell_again_or_deleting_it_cancels_its_job(kernel, remote):
    kernel.run("%%sql --max-rows 10\nSELECT * FROM ticks", cellId="live")
    first = kernel.running_job()
    eventually("rows are dropped", lambda: "showing the latest 10, " in kernel.widgets())
    assert kernel.widgets().count("<td") == 10
    kernel.run("%%sql\nCREATE TEMPORARY TABLE sink (n INT) WITH ('connector' = 'blackhole'); INSERT INTO sink SELECT * FROM ticks", cellId="live")
    second = kernel.running_job()
    wait_until_cancelled(remote, first)
    assert not remote.jobs.get(second).status().ended
    kernel.run("pass", deletedCells=["live"])
    wait_until_cancelled(remote, second)


@pytest.mark.long
def test_a_failure_appears_in_the_widget(kernel):
    kernel.run("%%sql\nSELECT CAST('<b>' || CAST(n AS STRING) AS INT) FROM ticks", cellId="failing")
    shown = eventually("the job fails", lambda: "Failed" in (text := kernel.widgets()) and text)
    assert "&lt;b&gt;" in shown and "<b>" not in shown


@pytest.mark.long
def test_restarting_the_kernel_cancels_its_queries(service, remote, tmp_path):
    kernel = Kernel(service.address, tmp_path)
    try:
        kernel.run("%%sql\nSELECT n, COUNT(*) FROM ticks GROUP BY n")
        job = kernel.running_job()
        kernel.manager.restart_kernel()
        wait_until_cancelled(remote, job)
    finally:
        kernel.close()


def test_an_edited_cell_replaces_its_temporary_tables_and_views(kernel, tmp_path):
    for number in (1, 2):
        path = tmp_path / f"{number}.csv"
        path.write_text(f"{number}\n")
        table = f"CREATE TEMPORARY TABLE `g``1` (n INT) WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'csv')"
        view = f"-- scaled\ncreate or replace temporary view v AS SELECT n * {number}0 AS m FROM `g``1`"
        shown = kernel.run(f"%%sql\nSHOW VIEWS; {table};\n{view}; SELECT * FROM v", cellId="edited")
        assert shown.endswith(f"m\n{number * number * 10}\n1 row"), shown
    assert "exists already" in kernel.run("%%sql\nCREATE TEMPORARY VIEW IF NOT EXISTS v AS SELECT 1 AS m")
    assert "line 3, column 35" in kernel.run("%%sql\nSHOW VIEWS;\nCREATE TEMPORARY VIEW v AS SELECT missing FROM ticks")


@pytest.mark.long
def test_a_cell_that_fails_after_its_insert_still_replaces_the_job(kernel, remote):
    insert = "%%sql\nCREATE TEMPORARY TABLE once (n INT) WITH ('connector' = 'blackhole'); INSERT INTO once SELECT * FROM ticks"
    assert "missing" in kernel.run(f"{insert}; SELECT missing FROM ticks", cellId="half")
    first = kernel.running_job()
    assert "Warning" not in kernel.run(insert, cellId="half")
    assert kernel.running_job() != first
    wait_until_cancelled(remote, first)
    kernel.run("pass", deletedCells=["half"])


@pytest.mark.long
def test_a_restarting_insert_shows_why(kernel, tmp_path):
    (tmp_path / "file").write_text("")
    sink = f"CREATE TEMPORARY TABLE blocked (n INT) WITH ('connector' = 'filesystem', 'path' = '{tmp_path}/file/rows', 'format' = 'csv')"
    kernel.run(f"%%sql\n{sink}; INSERT INTO blocked SELECT * FROM ticks", cellId="restarting")
    eventually("the failure is shown", lambda: re.search(r"\d+ restarts?.*Last failure: .*file/rows", kernel.widgets()))
    kernel.run("pass", deletedCells=["restarting"])


@pytest.mark.long
def test_after_a_restart_a_cell_replaces_its_job_and_another_cell_names_it(service, remote, tmp_path):
    insert = "%%sql\nCREATE TEMPORARY TABLE kept (n INT) WITH ('connector' = 'blackhole'); INSERT INTO kept SELECT * FROM ticks"
    jobs, outputs = [], []
    for cell in ("first", "first", "moved"):
        kernel = Kernel(service.address, tmp_path)
        try:
            outputs.append(kernel.run(insert, cellId=cell))
            jobs.append(kernel.running_job())
            if cell == "moved":
                remote.jobs.get(jobs[2]).cancel()
                refusal = kernel.run("s = weir.notebook.current_session()\ns.applications.deploy(s, name='twice')")
        finally:
            kernel.close()
    assert f"Cancelled job {jobs[0]}" in outputs[1] and "Warning" not in outputs[1]
    assert remote.jobs.get(jobs[0]).status().state == "CANCELED"
    assert f"weir job cancel {jobs[1]}" in outputs[2]
    assert f"job {jobs[1]} of the session is still running" in refusal
    remote.jobs.get(jobs[1]).cancel()


@pytest.mark.long
def test_a_live_notebook_deploys_the_last_run_of_each_cell(service, remote, tmp_path):
    kernel = Kernel(service.address, tmp_path)
    try:
        kernel.run("%%sql\nCREATE TABLE live_shown (v STRING) WITH ('connector' = 'print')")
        for text in ("first", "second"):
            kernel.run(f"@weir.udf\ndef word() -> str:\n    return {text!r}", cellId="function")
            kernel.run("%%sql\nINSERT INTO live_shown SELECT word()", cellId="insert")
        shown = kernel.run("s = weir.notebook.current_session()\n[it['cell'] for it in s.applications.deploy(s, name='kernel').skipped]")
    finally:
        kernel.close()
    assert shown == "[5]"
    application = remote.applications.get("kernel")
    assert eventually("the row is printed", lambda: [line.message for line in application.logs() if "+I" in line.message]) == ["+I[second]"]
    application.delete()
    remote.sql("DROP TABLE live_shown")


@pytest.mark.long
def test_the_guide_leads_to_an_application(service, remote, tmp_path):
    *cells, commands, expected = re.findall(r"```\w+\n(.*?)```", (REPOSITORY / "docs/guides/notebook-to-application.md").read_text(), re.DOTALL)
    saved = [nbformat.v4.new_code_cell(cell, id=str(number)) for number, cell in enumerate(cells)]
    nbformat.write(nbformat.v4.new_notebook(cells=saved), tmp_path / "sizes.ipynb")
    kernel = Kernel(service.address, tmp_path)
    try:
        for number, cell in enumerate(cells):
            assert "Error" not in kernel.run(cell, cellId=str(number))
        early = kernel.run("%%bash\n$WEIR_BIN app deploy sizes.ipynb --execute --dry-run")
        kernel.run("pass", deletedCells=[str(number) for number in range(len(cells))])
        shown = kernel.run("%%bash\n" + commands.replace("weir ", "$WEIR_BIN "))
    finally:
        kernel.close()
    assert "from this notebook or a copy of it, is still running" in early, early
    assert "sizes: RUNNING" in shown and "still running" not in shown, shown
    application = remote.applications.get("sizes")
    eventually("a row is printed", lambda: any(expected.strip() in line.message for line in application.logs()))
    application.delete()
