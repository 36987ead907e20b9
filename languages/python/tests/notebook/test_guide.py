"""Follows the guide from a notebook to an application."""

import re
from pathlib import Path

import nbformat
from support import eventually
from test_cells import Kernel

GUIDE = Path(__file__).parents[4] / "docs/guides/notebook-to-application.md"


def test_the_cells_run_and_the_notebook_deploys(service, remote, tmp_path):
    *cells, commands, expected = re.findall(r"```\w+\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    nbformat.write(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(cell) for cell in cells]), tmp_path / "sizes.ipynb")
    kernel = Kernel(service.address, tmp_path)
    try:
        for number, cell in enumerate(cells):
            assert "Error" not in kernel.run(cell, cellId=str(number))
        kernel.run("pass", deletedCells=[str(number) for number in range(len(cells))])
        shown = kernel.run("%%bash\n" + commands.replace("weir ", "$WEIR_BIN "))
    finally:
        kernel.close()
    assert "sizes: RUNNING" in shown, shown
    application = remote.applications.get("sizes")
    eventually("a row is printed", lambda: any(expected.strip() in line.message for line in application.logs()))
    application.delete()
