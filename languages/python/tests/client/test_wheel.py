"""The wheel, installed as a user would."""

import os
import subprocess
import sys

import pytest
from support import REPOSITORY

PROGRAM = """
import weir

@weir.udf
def shout(page: str) -> str:
    return page.upper()

with weir.connect() as session:
    session.register_table("clicks", {"page": ["a", "b", "a"]})
    session.register_function(shout)
    result = session.sql("SELECT shout(page) AS page, COUNT(*) AS n FROM clicks GROUP BY page")
    print(result.updating, result.to_arrow().sort_by("page").to_pydict(), weir.binary_path(), weir.__version__)
"""


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, **options)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.long
def test_the_wheel_alone_runs_an_updating_query_and_a_function(tmp_path):
    run(REPOSITORY / "tools/python-wheel.sh", os.environ["WEIR_BIN"], tmp_path, env={**os.environ, "WEIR_BUILD_PYTHON": sys.executable})
    (wheel,) = tmp_path.glob("weir-*-py3-none-*linux_*.whl")
    scripts = tmp_path / "environment" / "bin"
    run(sys.executable, "-m", "venv", "--without-pip", scripts.parent)
    outside = {name: value for name, value in os.environ.items() if not name.startswith(("WEIR_", "PYTHON"))}
    dependencies = ["--no-index", "--find-links", f"{sys.prefix}/wheels"]
    run(sys.executable, "-m", "pip", "--python", scripts / "python", "install", "--no-compile", *dependencies, wheel, env=outside)

    version = run(scripts / "weir", "--version").split()[1]
    printed = run(scripts / "python", "-c", PROGRAM, cwd=tmp_path, env={"PATH": "/usr/bin:/bin"})
    assert printed == f"True {{'page': ['A', 'B'], 'n': [2, 1]}} {scripts / 'weir'} {version}\n"
    assert wheel.name.startswith(f"weir-{version}-")
    assert list(scripts.parent.glob("lib/*/site-packages/weir/py.typed"))
