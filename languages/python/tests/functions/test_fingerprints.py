"""A fingerprint changes with the code that a function depends on, and with the files that are shipped with it."""

import linecache
import shutil
import subprocess
import sys

import pytest
from support import REPOSITORY

from weir.deploy import pack, runtime
from weir.functions import fingerprint
from weir.functions.fingerprint import imported, shipped

FILES = {
    "mine.py": '''
import os, time
from math import floor as rounded
import weir
from tools import rates
from tools.text import *

STARTED = time.time()
LIMITS = {"a", "b", "c"}
LIMITS.add("d")
x = "a global that a parameter hides"

def unrelated():
    return 1

@weir.udf
def f(x: int) -> str:
    """Documentation."""
    import late
    size = os.path.getsize(os.path.dirname(__file__) + "/model.bin")
    return shout(f"{rounded(x * rates.RATE)} {len(LIMITS)} {STARTED > 0} {late.WORD} {size}")  # A comment.
''',
    "tools/__init__.py": "",
    "tools/rates.py": "from .base import BASE\nRATE = BASE * 2\nOTHER = 5\n",
    "tools/base.py": "BASE = 3\n",
    "tools/text.py": "def shout(text):\n    return text.upper()\n",
    "late.py": "WORD = 'early'\n",
    "model.bin": "weights",
    "notes.txt": "nothing",
}

CELL = """
import dataclasses, functools, weir
WORDS = {"a", "b", "c"}
UNUSED = 1

@dataclasses.dataclass
class Scale:
    factor: int
    def apply(self, x):
        return x * self.factor

@functools.lru_cache
def helper(x):
    return x + 1

def make(scale):
    @weir.udf
    def f(x: int) -> int:
        return scale.apply(helper(x)) + len(WORDS)  # A comment.
    return f

f = make(Scale(2))
"""


def texts(directory, file=None, old="", new=""):
    for name, source in FILES.items():
        assert name != file or old in source
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(source.replace(old, new) if name == file else source)
    return imported.texts("mine", "f", [str(directory)])


@pytest.mark.parametrize(
    ("file", "old", "new", "changes"),
    [
        ("mine.py", "x * rates", "x + rates", True),
        ("mine.py", '"d"', '"a"', True),
        ("mine.py", "floor", "ceil", True),
        ("tools/base.py", "3", "4", True),
        ("tools/text.py", "upper", "lower", True),
        ("late.py", "early", "later", True),
        ("model.bin", "weights", "others", True),
        ("mine.py", "return 1", "return 2\n\n\n", False),
        ("mine.py", "Documentation", "Text", False),
        ("mine.py", "A comment", "Another", False),
        ("mine.py", "hides", "shadows", False),
        ("mine.py", "import os, time", "import json\nimport time, os", False),
        ("tools/rates.py", "5", "6", False),
        ("notes.txt", "nothing", "something", False),
    ],
)
def test_an_imported_function_depends_on_what_it_refers_to(tmp_path, file, old, new, changes):
    assert (texts(tmp_path / "before") != texts(tmp_path / "after", file, old, new)) == changes


INDIRECT = {
    "mine.py": """
import json, pathlib, plugins
from registry import RATES, RULES, add

add("eur", 1)
LABEL = str.upper("unrelated")

def f(x):
    return x * RATES["eur"] + len(RULES) + json.loads((pathlib.Path(__file__).parent / "data" / "r.json").read_text())
""",
    "registry.py": "RATES = {}\nRULES = []\ndef add(key, rate):\n    RATES[key] = rate * 2\ndef rule(function):\n    RULES.append(function)\n",
    "plugins.py": "from registry import rule\n@rule\ndef first():\n    return 5\ndef unused():\n    return 6\n",
    "data/r.json": "1",
    "job.sql": "CREATE FUNCTION f AS 'mine.f' LANGUAGE PYTHON; SELECT 1",
    "job.log": "1",
    "lookup.sql": "SELECT 1",
}


@pytest.mark.parametrize(
    ("file", "old", "new", "changes"),
    [
        ("mine.py", '"eur", 1', '"eur", 10', True),
        ("registry.py", "* 2", "* 3", True),
        ("plugins.py", "5", "7", True),
        ("mine.py", "import json", "lazy import json", True),
        ("data/r.json", "1", "2", True),
        ("plugins.py", "6", "7", True),
        ("plugins.py", "6", "6  # A comment.", False),
        ("job.sql", "1", "2", False),
        ("job.log", "1", "2", False),
        ("lookup.sql", "1", "2", True),
    ],
)
def test_every_shipped_file_counts(tmp_path, file, old, new, changes):
    def indirect(directory, edited):
        for name, source in INDIRECT.items():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_text(source.replace(old, new) if name == edited else source)
        return shipped.texts([directory])

    assert (indirect(tmp_path / "before", None) != indirect(tmp_path / "after", file)) == changes


@pytest.mark.parametrize("name", ["rates.sql", "rates.log"])
def test_listed_and_archived_files_count_whatever_their_suffix(tmp_path, name):
    def packed(content):
        data = tmp_path / content / "data"
        data.mkdir(parents=True)
        (data / name).write_text(content)
        archive = tmp_path / shutil.make_archive(str(data), "zip", data)
        return {*shipped.texts(pack.pack_files([data / name], data.parent) + pack.pack_archives([(archive, "")], data.parent))}

    assert len(packed("1") ^ packed("2")) == 4


def test_a_zip_file_and_a_notebook_are_read_like_modules(tmp_path):
    source = "N = 2\ndef f(x):\n    return x * N\n"
    (tmp_path / "plain").mkdir()
    (tmp_path / "plain" / "mine.py").write_text(source)
    (tmp_path / f"{runtime.MODULE}.py").write_text(runtime.module_source([(3, source[:6]), (7, source[6:])]))
    archive = shutil.make_archive(str(tmp_path / "code"), "zip", tmp_path / "plain")
    expected = imported.texts("mine", "f", [str(tmp_path / "plain")])
    assert len(expected) == 2
    assert imported.texts("mine", "f", [archive]) == imported.texts(runtime.MODULE, "f", [str(tmp_path)]) == expected


def of_cell(source):
    name = f"cell {len(linecache.cache)}"
    linecache.cache[name] = (len(source), None, source.splitlines(keepends=True), name)
    namespace = {"__name__": __name__}
    exec(compile(source, name, "exec"), namespace)
    return fingerprint.of_pickle(namespace["f"])


@pytest.mark.parametrize(
    ("old", "new", "changes"),
    [
        ("Scale(2)", "Scale(3)", True),
        ("x + 1", "x + 2", True),
        ("x * self", "x // self", True),
        ('"c"', '"d"', True),
        ("UNUSED = 1", "\n\nUNUSED = 2", False),
        ('"a", "b"', '"b", "a"', False),
        ("A comment", "Another", False),
        ("f = make(Scale(2))", "f = make(Scale(2))\nf(1)", False),
    ],
)
def test_a_pickled_function_depends_on_what_it_captures(old, new, changes):
    assert (of_cell(CELL) != of_cell(CELL.replace(old, new))) == changes


def test_stored_fingerprints_stay_valid_in_other_processes(tmp_path, monkeypatch):
    texts(tmp_path)
    (tmp_path / "cell.py").write_text(f"{CELL}\nprint(weir.functions.fingerprint.of_pickle(f))".replace("weir\n", "weir, weir.functions.fingerprint\n", 1))
    for seed in ("1", "2"):
        monkeypatch.setenv("PYTHONHASHSEED", seed)
        described = subprocess.check_output([sys.executable, "-m", "weir.functions", "describe", "--path", tmp_path, "mine.f"], text=True)
        assert '"fec92836a39113bf28c05ad03cb5c895+e6708f43c676f34d17bd826d3d29461b/source:873e97d16b3ecc0ac7b66b236e6b279a"' in described
        assert (
            subprocess.check_output([sys.executable, tmp_path / "cell.py"], text=True)
            == "f8e8bbf7205c013d66045ec0205f71a3/values:2c3be0862de5c31f9fee69f37262cdad\n"
        )


CAPTURED = {
    "annotations": "class K:\n    a: int = 1\n    def m(self, x: int) -> int:\n        return super().m(x)",
    "dataclass": "import dataclasses\n@dataclasses.dataclass(frozen=True, slots=True)\nclass K:\n    a: int = 1",
    "enum": "import enum\nclass K(enum.IntEnum):\n    A = 1",
    "protocol": "import typing\nclass K(typing.Protocol):\n    def m(self): return 1",
    "scopes": "from decimal import Decimal\ni = 5\nALL = [i for i in range(3)]\ndef K():\n    class C:\n        z: float\n    d: Decimal = 1\n    return ALL",
}
PRINT_FINGERPRINTS = """
import importlib, sys
from weir.functions import fingerprint
for name in sys.argv[1:]:
    f = importlib.import_module(name).f
    print(name, fingerprint.of_pickle(f), fingerprint.of_import(f, f"{name}.f", ["."]))
"""


def test_fingerprints_are_those_of_the_oldest_python(tmp_path):
    modules = [f"with_{name}" for name in CAPTURED]
    for module, source in zip(modules, CAPTURED.values(), strict=True):
        (tmp_path / f"{module}.py").write_text(f"import weir\n{source}\n@weir.udf\ndef f(x: int) -> int:\n    return len([K])\n")
    oldest = subprocess.check_output([REPOSITORY / "tools/python-find.sh", "pyflink"], text=True).strip()
    old, new = (subprocess.check_output([python, "-B", "-c", PRINT_FINGERPRINTS, *modules], cwd=tmp_path, text=True) for python in (oldest, sys.executable))
    assert new.splitlines() == old.splitlines()
    assert len(new.splitlines()) == len(modules)
