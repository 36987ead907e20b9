"""`weir studio`, and its notebooks in Chromium. WEIR_SCREENSHOT names a file for the manual's picture."""

import contextlib
import os
import re
import shutil
import socket
import subprocess
import sys
import urllib.error
import urllib.request
import venv
from pathlib import Path

import nbformat
import psutil
import pytest
from playwright.sync_api import expect, sync_playwright
from support import ENDLESS, eventually, has_exited

import weir

CHROMIUM_FLAGS = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"]
HTML = "<img src=x onerror=alert(1)> $a$"

CELLS = [
    "%load_ext weir",
    """%%sql
SET 'table.exec.state.ttl' = '1 h';
CREATE TEMPORARY TABLE orders (product STRING, amount INT, order_time AS PROCTIME()) WITH (
  'connector' = 'faker', 'rows-per-second' = '50',
  'fields.product.expression' = '#{Options.option ''coffee'',''tea'',''cocoa''}',
  'fields.amount.expression' = '#{Number.numberBetween ''1'',''100''}')""",
    "%%sql\nSELECT product, COUNT(*) AS orders, SUM(amount) AS revenue FROM orders GROUP BY product",
    """%%sql --chart line --x window_end --y revenue --series product
SELECT window_end, product, SUM(amount) AS revenue
FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(order_time), INTERVAL '1' SECOND))
GROUP BY window_start, window_end, product""",
    f"markup = {HTML!r}",
    "%%sql\nSELECT :markup AS `<img src=y>`, COUNT(*) AS n FROM orders",
    """%%sql --chart bar
SELECT IF(amount > 30, :markup, product) AS `<img src=y>`, COUNT(*) AS n, MAX(amount) AS `<img src=z>`
FROM orders GROUP BY IF(amount > 30, :markup, product)""",
    "%%sql\nSELECT :markup AS `<img src=y>`",
]


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@contextlib.contextmanager
def studio(directory, *arguments):
    """Yields the process, JupyterLab's port and token, and the address of the service."""
    port, log = free_port(), directory / "studio.log"
    variables = ("JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR", "JUPYTER_RUNTIME_DIR", "IPYTHONDIR", "XDG_STATE_HOME")
    homes = {name: str(directory / ".jupyter" / name) for name in variables}
    with log.open("wb") as output:
        command = [weir.binary_path(), "studio", "--no-browser", f"--port={port}", *arguments]
        process = subprocess.Popen(command, cwd=directory, env={**os.environ, **homes}, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def announced():
        assert process.poll() is None, log.read_text()
        return re.search(rf"use the Weir service at (\S+)\.\n.*http://127.0.0.1:{port}/lab\?token=(\w+)\n", log.read_text(), re.DOTALL)

    try:
        address, token = eventually("JupyterLab has started", announced, 180).groups()
        yield process, port, token, address
    finally:
        process.terminate()
        try:
            process.wait(60)
        finally:
            process.kill()


@pytest.fixture
def page():
    installed = filter(None, map(shutil.which, ["chromium", "chromium-browser", "google-chrome", "google-chrome-stable"]))
    chromium = os.environ.get("WEIR_CHROMIUM") or next(installed, None)
    assert chromium, "the browser tests need Chromium or Chrome on PATH, or WEIR_CHROMIUM"
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=chromium, args=CHROMIUM_FLAGS)
        page = browser.new_page(viewport={"width": 1000, "height": 2200})
        page.set_default_timeout(120_000)
        expect.set_options(timeout=60_000)
        yield page
        if path := os.environ.get("WEIR_SCREENSHOT"):
            page.screenshot(path=f"{path}.page.png")
        browser.close()


def run_all_cells(page, url):
    """Returns the list into which requests to other hosts are put instead of being sent."""
    external = []
    page.route(re.compile(r"^(?!http://127\.0\.0\.1:)"), lambda route: (external.append(route.request.url), route.abort()))
    page.goto(url)
    expect(page.locator("#jp-main-statusbar")).to_contain_text("(ipykernel) | Idle")
    page.get_by_role("menuitem", name="Run", exact=True).click()
    page.locator(".lm-Menu [data-command='runmenu:run-all']").click()
    return external


def expect_change(locator, attribute):
    expect(locator).to_have_attribute(attribute, re.compile(r"\d"))
    expect(locator).not_to_have_attribute(attribute, locator.get_attribute(attribute))


def save_screenshot(page, first, last):
    if path := os.environ.get("WEIR_SCREENSHOT"):
        expect(last).to_contain_text(re.compile(r"· ([4-9]\d|\d{3}) rows"))
        top, bottom = first.bounding_box(), last.bounding_box()
        page.screenshot(path=path, clip={**top, "height": bottom["y"] + bottom["height"] - top["y"]})


def write_notebook(path: Path, cells: list[str]) -> None:
    kernel = {"kernelspec": {"name": "python3", "display_name": "Python 3"}}
    nbformat.write(nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, cells)), metadata=kernel), path)


@pytest.mark.long
def test_live_results_in_jupyterlab(tmp_path, page):
    write_notebook(tmp_path / "live.ipynb", CELLS)
    with studio(tmp_path, f"--conf=jobmanager.bind=127.0.0.1:{free_port()}") as (process, port, token, address), weir.connect(address) as session:
        with pytest.raises(urllib.error.HTTPError, match="403"):
            urllib.request.urlopen(f"http://127.0.0.1:{port}/api/contents")
        assert {it.laddr.ip for it in psutil.Process(process.pid).net_connections() if it.status == "LISTEN"} == {"127.0.0.1"}

        external = run_all_cells(page, f"http://127.0.0.1:{port}/doc/tree/live.ipynb?token={token}")
        table, line, _, live_markup, bar, final_markup = (page.locator(".jp-CodeCell").nth(index) for index in range(2, 8))
        expect(table.locator("tbody td:first-child")).to_have_text(["cocoa", "coffee", "tea"])
        expect(table.locator("tbody")).not_to_have_text(table.locator("tbody").text_content())
        expect_change(line.locator("path.line").first, "d")
        expect(bar.locator("rect.bar")).to_have_count(8)
        expect_change(bar.locator("rect.bar").last, "height")

        for cell in (live_markup, final_markup):
            expect(cell.locator("td").first).to_have_text(HTML)
            expect(cell.locator("th").first).to_have_text("<img src=y>")
        expect(bar.locator("svg .tick text", has_text=HTML)).to_have_count(1)
        assert page.locator(".jp-OutputArea img").count() == 0
        save_screenshot(page, table, line)

        jobs = [session.jobs.get(re.search(r"job ([\w-]+)", cell.locator(".jp-OutputArea").inner_text())[1]) for cell in (table, line)]
        assert [job.status().state for job in jobs] == ["RUNNING", "RUNNING"]
        table.get_by_role("button", name="Stop").click()
        expect(table).to_contain_text("Stopped · 3 rows")
        assert [job.status().state for job in jobs] == ["CANCELED", "RUNNING"]
        assert external == []
        descendants = psutil.Process(process.pid).children(recursive=True)
    eventually("the service and the kernel have exited", lambda: all(map(has_exited, descendants)))


@pytest.mark.long
def test_after_a_kernel_restart_no_widget_claims_to_be_running(tmp_path, page, service, remote):
    insert = "CREATE TEMPORARY TABLE outlived (n INT) WITH ('connector' = 'blackhole'); INSERT INTO outlived SELECT * FROM ticks"
    write_notebook(tmp_path / "restarted.ipynb", ["%load_ext weir", f"%%sql\n{ENDLESS}", "%%sql\nSELECT * FROM ticks", f"%%sql\n{insert}"])
    with studio(tmp_path, f"--jobmanager={service.address}") as (_, port, token, _):
        run_all_cells(page, f"http://127.0.0.1:{port}/doc/tree/restarted.ipynb?token={token}")
        query, writer = (page.locator(".jp-CodeCell .jp-OutputArea").nth(index) for index in (2, 3))
        for output in (query, writer):
            expect(output.get_by_text("Running ·")).to_be_visible()
            expect(output.get_by_text("Disconnected")).to_be_hidden()
        job = remote.jobs.get(re.search(r"job ([\w-]+)", writer.inner_text())[1])
        try:
            page.get_by_role("menuitem", name="Kernel", exact=True).click()
            page.locator(".lm-Menu [data-command='kernelmenu:restart']").click()
            page.locator(".jp-Dialog .jp-mod-accept").click()
            expect(writer.get_by_text("the job may still be writing")).to_be_visible()
            expect(writer.get_by_role("button", name="Stop")).to_be_hidden()
            # A kernel that exits in time reports the end of its query.
            expect(query).to_contain_text(re.compile("Disconnected|Stopped"), use_inner_text=True)
            assert "Running" not in query.inner_text() + writer.inner_text()
            # JupyterLab cannot shut down in the middle of a restart.
            expect(page.locator("#jp-main-statusbar")).to_contain_text("(ipykernel) | Idle")
        finally:
            job.cancel()


@pytest.mark.long
def test_a_running_service_is_used_and_left_running(tmp_path, service, remote):
    with studio(tmp_path, f"--conf=jobmanager.bind={service.address}") as (_, _, _, address):
        assert address == service.address
    assert not (tmp_path / "weir-data").exists()
    assert remote.sql("SELECT 1 AS n").to_arrow().to_pylist() == [{"n": 1}]


def failure(service, *arguments, **environment):
    command = [weir.binary_path(), "studio", f"--jobmanager={service.address}", "--no-browser", *arguments]
    done = subprocess.run(command, env={**os.environ, **environment}, capture_output=True, text=True, timeout=120)
    assert done.returncode == 1 and "Traceback" not in done.stderr, done.stderr
    return done.stderr


@pytest.mark.long
def test_missing_packages_and_paths_are_explained(tmp_path, service):
    venv.create(tmp_path / "empty", symlinks=True)
    empty = f"--conf=python.executable={tmp_path}/empty/bin/python"
    assert "needs the notebook extra" in failure(service, empty)
    assert "cannot import Weir's Python package" in failure(service, empty, PYTHONPATH="")
    assert "needs Python 3.11 or later" in failure(service, f"--conf=python.executable={tmp_path}/absent")
    assert "absent.ipynb does not exist" in failure(service, f"--conf=python.executable={sys.executable}", str(tmp_path / "absent.ipynb"))
