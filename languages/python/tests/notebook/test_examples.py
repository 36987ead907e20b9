"""Runs the notebooks of `examples/notebooks` under nbclient."""

import os
import socket
import subprocess

import nbformat
import pytest
from nbclient import NotebookClient
from support import REPOSITORY, Service

# Waits until all three live outputs have rows, so that a job that fails after its cell has ended is noticed.
LIVE_OUTPUTS = """
import time, ipywidgets
for _ in range(900):
    texts = [it.value for it in list(ipywidgets.widgets.widget._instances.values()) if isinstance(it, ipywidgets.HTML)]
    assert not any("Failed" in text for text in texts), texts
    running = sum("Running" in text and "· 0 rows" not in text for text in texts)
    if running >= 3:
        break
    time.sleep(0.1)
print(running if running == 3 else texts)
"""


def run(name, directory, *checks, **environment):
    """Returns what each of the added cells has printed."""
    notebook = nbformat.read(REPOSITORY / "examples" / "notebooks" / name, as_version=4)
    assert not any(cell.get("outputs") for cell in notebook.cells), "clear the outputs of the example"
    notebook.cells += map(nbformat.v4.new_code_cell, checks)
    client = NotebookClient(notebook, timeout=180, startup_timeout=120, shutdown_kernel="immediate")
    client.execute(cwd=str(directory), env={**os.environ, "IPYTHONDIR": str(directory), **environment})
    return ["".join(output.get("text", "") for output in cell.outputs).strip() for cell in notebook.cells[-len(checks) :]]


@pytest.fixture
def kinesis(tmp_path):
    """The URL of an emulator that has the example's streams."""
    with socket.create_server(("127.0.0.1", 0)) as plain, socket.create_server(("127.0.0.1", 0)) as tls:
        port, tls_port = plain.getsockname()[1], tls.getsockname()[1]
    settings = {"KINESIS_PORT": str(port), "KINESIS_TLS_PORT": str(tls_port), "KINESIS_STREAMS": "requests:1:us-east-1,slow-requests:1:us-east-1"}
    environment = {**os.environ, **settings, "WEIR_RUN": str(tmp_path / "run")}
    script = REPOSITORY / "tests" / "services" / "kinesis.sh"
    subprocess.run([script, "start"], env=environment, check=True)
    yield f"http://127.0.0.1:{port}"
    subprocess.run([script, "remove"], env=environment, check=True)


@pytest.mark.long
def test_getting_started(tmp_path):
    check = "print(len(sample), sample.amount.min() >= 30, ((sample.category == 'large') == (sample.amount >= 70)).all())"
    assert run("getting-started.ipynb", tmp_path, LIVE_OUTPUTS, check) == ["3", "20 True True"]


@pytest.mark.long
def test_kinesis(tmp_path, kinesis):
    routes = ["/users/{id}", "/orders/{id}", "/products/{id}"]
    expected = [[n, routes[n % 3], n * 37 % 1000] for n in range(1, 201) if n * 37 % 1000 >= 900]
    read = f"%%sql --into slow --limit {len(expected)} --timeout 120\nSELECT * FROM slow_requests"
    printed = run("kinesis.ipynb", tmp_path, LIVE_OUTPUTS, read, "print(sorted(slow.values.tolist()))", AWS_ENDPOINT_URL=kinesis)
    assert (printed[0], printed[2]) == ("3", str(expected))


@pytest.mark.long
def test_the_kinesis_notebook_can_be_deployed(tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1")
    with Service(tmp_path) as service:
        done = service.run("app", "deploy", REPOSITORY / "examples" / "notebooks" / "kinesis.ipynb", "--name=slow-requests", "--no-start")
        assert "weir-skip" in done.stdout + done.stderr
        assert "slow-requests" in service.run("app", "list").stdout
