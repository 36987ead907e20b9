"""Which parts of a notebook are deployed. No service runs."""

import json
import traceback
from pathlib import Path

import pytest
from deploy.files import write_notebook

from weir.deploy import DeployError
from weir.deploy.convert import convert

INSERT = "%%sql\nINSERT INTO t SELECT f(id) FROM s"
FUNCTION = "import weir\n@weir.udf\ndef f(x: int) -> int:\n    return x * RATE"
EXPLORATION = "raise RuntimeError('an exploratory cell was executed')"


def load(tmp_path: Path, *cells: str) -> dict:
    """The namespace of the deployed module."""
    namespace = {"__name__": "weir_notebook", "__file__": str(tmp_path / "weir_notebook.py")}
    exec(convert(write_notebook(tmp_path / "n.ipynb", *cells))["functions"]["source"], namespace)
    return namespace


@pytest.mark.parametrize(
    ("cells", "rate"),
    [
        (["RATE = 2", FUNCTION], 2),
        ([FUNCTION, "RATE = 2", "RATE += 1"], 3),
        (["RATE = undefined", "RATE = 2", FUNCTION], 2),
        (["a = 2; b = undefined; RATE = a * 2", "a = undefined", FUNCTION], 4),
        (["for n in undefined: pass", "RATE = 0\nfor n in range(4):\n    RATE += n", FUNCTION], 6),
        (["T = {}", "T['a'] = 1", "T.update(b=2)", "RATE = sum([x for x in T.values()])", "x = undefined", FUNCTION], 3),
        (["T = []\ndef fill():\n    T.append(5)", "fill()", "RATE = T[0]", FUNCTION], 5),
        (["T = []\ndef fill(into):\n    into.append(5)", "fill(T)", "RATE = T[0]", FUNCTION], 5),
        (["from math import *", "%matplotlib inline\n!ls\nRATE = floor(pi)\nRATE?", FUNCTION], 3),
        (["import absent_module, math", "RATE = math.isqrt(9)", FUNCTION], 3),
        (["lazy import absent_module, math", "RATE = math.isqrt(9)", FUNCTION], 3),
        (["D = [{'a': 1}, {'b': 2}]", "RATE = sum({**d for d in D}.values()) + len([*d for d in D])", "d = undefined", FUNCTION], 5),
        (["n = 4", "RATE = t'{n}'.values[0]", FUNCTION], 4),
        (["type Rate = int", "other: int = undefined", "RATE: Rate = 2", FUNCTION], 2),
        (["%%time\nRATE = 7", FUNCTION], 7),
        (["import os, pathlib\nP = pathlib.Path('absent')", "os.remove('absent')\nP.unlink()", "RATE = len(os.fspath(P))", FUNCTION], 6),
        (
            ["import os.path", "import os", "try:\n    import absent_module as m\nexcept ImportError:\n    m = None\nRATE = 1 if m else len(os.sep)", FUNCTION],
            1,
        ),
    ],
)
def test_a_function_gets_the_values_that_it_has_at_the_insert(tmp_path, cells, rate):
    namespace = load(tmp_path, EXPLORATION, *cells, EXPLORATION, INSERT, "RATE = 100")
    assert namespace["RATE"] == rate
    assert "f" in namespace


@pytest.mark.parametrize(
    ("setup", "change", "read"),
    [
        ("C = [{'r': 1}]", "for c in C:\n    c['r'] = 2", "C[0]['r']"),
        ("A = {'r': 1}", "B = A\nB['r'] = 2", "A['r']"),
        ("A = {'r': 1}\nB = [A]", "A['r'] = 2", "B[0]['r']"),
        ("A = [1]\nD = {}", "D['a'] = A\nfor k, v in D.items():\n    v += [2]", "A[-1]"),
        ("A = {'x': [1]}", "B = A.copy()\nB.get('x').append(2)", "A['x'][-1]"),
        ("P = [2, 1]", "last = P.pop()", "P[-1]"),
        ("P = [2, 1]", "print(P.pop())", "P[-1]"),
        ("import heapq\nH = [5]", "heapq.heappush(H, 2)", "H[0]"),
        ("from bisect import insort as put_in\nH = [5]", "put_in(H, 2)", "H[0]"),
        ("class K:\n    r = 1", "setattr(K, 'r', 2)", "K.r"),
        ("class K:\n    r = 1\n    def bump(self):\n        self.r += 1\nk = K()", "k.bump()", "k.r"),
        ("C = [{'r': 1}]", "[c.update(r=2) for c in C]", "C[0]['r']"),
        ("C = [{'r': 1}]", "list(map(lambda c: c.update(r=2), C))", "C[0]['r']"),
        ("C = [{'r': 1}]\ndef first():\n    return C[0]", "c = first()\nc['r'] = 2", "C[0]['r']"),
        ("C = [[1]]\ndef inner(c):\n    c.append(2)\ndef outer(cs):\n    inner(cs[0])", "outer(cs=C)", "C[0][-1]"),
        ("I = iter([1, 2])", "next(I)", "next(I)"),
        ("import numpy as np\nA = np.array([1])", "np.add(A, 1, out=A)", "A[0]"),
        ("from unittest import mock\nM = mock.Mock()\nM.send()\nsent = M.send()", "M", "M.send.call_count"),
    ],
)
def test_a_change_in_place_is_deployed(tmp_path, setup, change, read):
    function = f"import weir\n@weir.udf\ndef f(x: int) -> int:\n    return {read}"
    assert load(tmp_path, setup, EXPLORATION, change, function, INSERT)["f"](0) == 2


def test_exploration_that_only_reads_is_skipped(tmp_path):
    setup = "import json, plots\nT = {'a': [1]}\nRATE = 2\ndef size(t):\n    return len(t)"
    function = "import weir\n@weir.udf\ndef f(x: int) -> int:\n    return T.setdefault('b', x) * RATE"
    exploration = [
        *("T", "print(T, len(T))", "display(T['a'])", "f(1)", "size(T)", "json.dumps(T)", "plots.draw(RATE)", "T.get('a')"),
        *("for k, v in sorted(T.items()):\n    print(k, f(v[0]))", "U = dict(T)\nU['c'] = 1", "V = T\nV = {}\nV['c'] = 1"),
        "df = session.sql('SELECT 1').to_pandas()\ndf['t'] = df.k.map(T)\ndf['f'] = df.k.apply(f)\ndf.head().plot()",
    ]
    converted = convert(write_notebook(tmp_path / "n.ipynb", setup, function, *exploration, INSERT))
    assert [item["cell"] for item in converted["skipped"] if item["line"] is None] == list(range(3, 3 + len(exploration)))


def test_a_magic_that_cannot_matter_is_skipped(tmp_path):
    assert convert(write_notebook(tmp_path / "n.ipynb", "%env AWS_REGION=eu-west-1", INSERT))["functions"] is None
    assert load(tmp_path, "RATE = 2", FUNCTION, INSERT, "%timeit f(1)")["f"](1) == 2


CONFIGURABLE = "K = 2\ndef conf(k):\n    global K\n    K = k\n"


@pytest.fixture
def modules(tmp_path):
    (tmp_path / "h.py").write_text(CONFIGURABLE)
    (tmp_path / "outer.py").write_text("import h\ndef set_up():\n    h.conf(3)")
    (tmp_path / "pure.py").write_text("import json\ndef twice(x):\n    out = []\n    out.append(json.loads(str(x)))\n    out[0] *= 2\n    return out[0]")
    return tmp_path


@pytest.mark.parametrize(
    ("cells", "message"),
    [
        (["import h", "h.conf(3)", "RATE = h.K"], "cell 2, line 1: this call of the module 'h'"),
        (["from h import conf\nold = conf(3)", "from h import K as RATE"], "cell 1, line 2: this call of the module 'h'"),
        (["import h, outer", "outer.set_up()", "RATE = h.K"], "cell 2, line 1: this call of the module 'outer'"),
        (["import installed\ninstalled.configure(3)", "RATE = installed.K"], "cell 1, line 2: this call of the module 'installed'"),
        (["it = iter([1, 3])", "for _ in it: break", "RATE = next(it)"], "cell 2, line 1: this statement can advance the iterator of cell 1"),
        (["def g():\n    yield 1\nit = g()", "print(list(it))", "RATE = sum(it)"], "cell 2, line 1: this statement can advance"),
        (["RATE = (n for n in [1])", "1 in RATE"], "cell 2, line 1: this statement can advance"),
        (["RATE = 1", "%load_ext ext"], "cell 2, line 1: the magic %load_ext"),
        (["%%writefile h.py\nK = 3", "from h import K as RATE"], "cell 1, line 1: the magic %writefile"),
    ],
)
def test_a_skipped_change_of_hidden_state_is_refused(modules, cells, message):
    with pytest.raises(DeployError, match=f"{message}.*--execute"):
        convert(write_notebook(modules / "n.ipynb", *cells, FUNCTION, INSERT))


@pytest.mark.parametrize(
    "cells",
    [
        ["import h, pure", "h.conf(3)\npure.twice(4)", "RATE = pure.twice(1)"],
        ["import installed", "print(installed.version())", "RATE = installed.K"],
        ["it = iter([2, 3])", "RATE = next(it)", "print(RATE, list(it))"],
        ["%load_ext weir\n%load_ext autoreload", f"%%writefile h.py\n{CONFIGURABLE}", "from h import K as RATE"],
    ],
)
def test_hidden_state_that_cannot_matter_is_accepted(modules, cells):
    assert convert(write_notebook(modules / "n.ipynb", *cells, FUNCTION, INSERT))["functions"]


def test_a_change_of_a_module_that_queries_do_not_see_is_refused(modules):
    with pytest.raises(DeployError, match=r"cell 2.*this change of the module 'h'"):
        convert(write_notebook(modules / "n.ipynb", "import h", "h.K = 3", FUNCTION.replace("RATE", "h.K"), INSERT))


def test_a_namespace_package_is_shipped_but_no_directory_of_data(tmp_path):
    for name in ("lib/inner/h.py", "json/orders.json"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text("K = 1")
    converted = convert(write_notebook(tmp_path / "n.ipynb", "import json\nfrom lib.inner import h\nRATE = json.dumps(h.K)", FUNCTION, INSERT))
    assert converted["functions"]["files"] == [str(tmp_path / "lib")]


def test_a_traceback_names_the_cell_and_line(tmp_path):
    with pytest.raises(ZeroDivisionError) as raised:
        load(tmp_path, FUNCTION, "print(1)\n\nRATE = 1 // 0", INSERT)
    frame = traceback.extract_tb(raised.value.__traceback__)[-1]
    assert (frame.filename, frame.lineno, frame.line) == ("cell 2", 3, "RATE = 1 // 0")


def test_statements_are_split_and_skipped_with_their_position(tmp_path):
    first = "%%sql --chart bar\nCREATE VIEW v AS SELECT ';' AS `a;b` -- ; it's\n;\nSELECT 1; SHOW TABLES"
    statement_set = "%%sql\n/* ; */ EXECUTE STATEMENT SET BEGIN\nINSERT INTO t SELECT CASE WHEN a THEN 1 END;\nEND"
    converted = convert(
        write_notebook(tmp_path / "n.ipynb", first, "session.sql('SET \\'a\\' = \\'b\\'')", statement_set, "%%sql\nDROP VIEW v", "%%bash\nls", "df.plot()")
    )
    assert [line.strip() for line in converted["script"].splitlines()] == [
        "CREATE VIEW v AS SELECT ';' AS `a;b`;",
        "SET 'a' = 'b';",
        "EXECUTE STATEMENT SET BEGIN",
        "INSERT INTO t SELECT CASE WHEN a THEN 1 END;",
        "END;",
    ]
    assert converted["origins"] == [(1, 2), (2, 1), (3, 2), (3, 3), (3, 4)]
    assert [(item["cell"], item["line"], item["reason"]) for item in converted["skipped"]] == [
        (1, 4, "a query without a sink"),
        (1, 4, "only shows information"),
        (4, 2, "after the last INSERT"),
        (5, None, "a %%bash cell"),
        (6, None, "no deployed function needs it"),
    ]
    assert converted["functions"] is None


def test_a_final_hint_and_a_table_from_a_query_are_deployed(tmp_path):
    statements = ["INSERT INTO t SELECT * FROM s /*+ OPTIONS('a' = 'b') */", "CREATE TABLE u WITH ('connector' = 'print') AS (SELECT 1)"]
    converted = convert(write_notebook(tmp_path / "n.ipynb", *(f"%%sql\n{statement}" for statement in statements)))
    assert converted["script"].splitlines() == [f"{statement};" for statement in statements]


def test_a_notebook_of_format_3_is_upgraded(tmp_path):
    cell = {"cell_type": "code", "language": "python", "input": INSERT, "outputs": [], "metadata": {}}
    (tmp_path / "n.ipynb").write_text(json.dumps({"nbformat": 3, "nbformat_minor": 0, "metadata": {}, "worksheets": [{"cells": [cell]}]}))
    assert convert(tmp_path / "n.ipynb")["script"] == "INSERT INTO t SELECT f(id) FROM s;\n"


def test_modules_beside_the_notebook_are_shipped(tmp_path):
    for name, source in (("first", "import second\nRATE = 1"), ("second", ""), ("plots", "")):
        (tmp_path / f"{name}.py").write_text(source)
    converted = convert(write_notebook(tmp_path / "n.ipynb", "import plots\nfrom first import RATE", FUNCTION, INSERT))
    assert [Path(path).name for path in converted["functions"]["files"]] == ["first.py", "second.py"]


@pytest.mark.parametrize(
    ("cells", "message"),
    [
        (["%%sql\nCREATE TABLE t (a INT);\nSELECT 1"], "has no INSERT"),
        ([FUNCTION, INSERT], "cell 1, line 2: function 'f' needs 'RATE'"),
        (["import weir\ns = weir.connect()\nRATE = len(s.sql('SELECT 1').to_arrow())", FUNCTION, INSERT], "cell 1, line 2: function 'f' depends on this line"),
        (["RATE = 1", "%%sql --into RATE\nSELECT 1", FUNCTION, INSERT], "cell 2, line 1: function 'f' depends on this line"),
        (["RATE = 1", FUNCTION, INSERT, "RATE = 2", INSERT], "cell 4, line 1: this changes function 'f' after the INSERT in cell 3"),
        (["RATE = 1", FUNCTION, "%%sql\nCREATE VIEW v AS SELECT f(1);\nINSERT INTO t SELECT * FROM v", "RATE = 2", INSERT], "cell 4, line 1: this changes"),
        (["RATE = [1]", "import lib\nlib.adjust(RATE)", FUNCTION, INSERT], "cell 2, line 2: this statement may change 'RATE'.*move it to cell 1.*weir-skip"),
        (["import lib\nRATE = lib.Rate()", "r = RATE\nold = r.bump()", FUNCTION, INSERT], "cell 2, line 2: this statement may change 'RATE'"),
        (["RATE = 1", "globals()['RATE'] = 2", FUNCTION, INSERT], "cell 2, line 1: this statement may change 'RATE'"),
        (["@weir.udf\ndef f(:\n  pass", INSERT], "cell 1, line 2: invalid Python"),
        (["# load\n%%sql\nINSERT INTO t VALUES (1)", INSERT], "%%sql must be the first line"),
        (["x = 1\nsession.sql(f'INSERT INTO {x} VALUES (1)')", INSERT], "cell 1, line 2: this SQL statement depends on running Python"),
        (["RATE = 1", "%time T.update(k=3)", FUNCTION, INSERT], "cell 2, line 1: the magic %time .*--execute"),
        (["RATE = 1\nif RATE:\n    %env FACTOR=3", FUNCTION, INSERT], "cell 1, line 3: the magic %env .*--execute"),
        (["run params.py", INSERT], "cell 1, line 1: the magic %run .*--execute"),
        (["%%timeit\ns.sql(q)", INSERT], "cell 1, line 1: the magic %timeit .*--execute"),
        (["RATE = []", "@rule\ndef g(x): pass", FUNCTION, INSERT], "cell 2, line 1: the decorator @rule .*--execute"),
        (["class RATE: pass", "class B(RATE): pass", FUNCTION, INSERT], "cell 2, line 1: a subclass of RATE .*--execute"),
        ([INSERT, "q = 'INSERT INTO t VALUES (1)'\ncurrent_session().sql(q)"], "cell 2, line 2: this SQL statement depends .*--execute"),
        (["[s.sql('INSERT INTO t VALUES (1)') for _ in range(2)]", INSERT], "cell 1, line 1: this SQL statement depends"),
        (["s = current_session()\nrun = s.sql", INSERT], "cell 1, line 2: this SQL statement depends"),
        (["import lib\nlib.set_up(current_session())", INSERT], "cell 1, line 2: code that receives the session"),
        (["use_session(weir.connect(settings={'a': 'b'}))", INSERT], "cell 1, line 1: the settings of this session .*--execute"),
        (["s = weir.connect()\ns.sql(\"SET 'a' = 'b'\")", INSERT], "cell 2, line 2: this statement runs in another session"),
        (["current_session().register_table('s', frame)", INSERT], "cell 1, line 1: cell 2 uses this table"),
        (["%%sql\n\nINSERT INTO t VALUES ('a)"], "cell 1, line 3: ' is not closed"),
    ],
)
def test_a_notebook_that_cannot_be_deployed_is_refused(tmp_path, cells, message):
    with pytest.raises(DeployError, match=message):
        convert(write_notebook(tmp_path / "n.ipynb", *cells))


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("", "line 1, column 1: the file is not valid JSON"),
        ("[]", "not a Jupyter notebook"),
        ('{"nbformat": 99}', "not a valid Jupyter notebook"),
        (json.dumps({"nbformat": 4, "metadata": {}, "cells": [{"cell_type": "code"}]}), "not a valid Jupyter notebook"),
        ('{"paragraphs": [3]}', "paragraph 1 is not an object"),
    ],
)
def test_a_malformed_file_is_refused(tmp_path, content, message):
    (tmp_path / "n.ipynb").write_text(content)
    with pytest.raises(DeployError, match=message):
        convert(tmp_path / "n.ipynb")
