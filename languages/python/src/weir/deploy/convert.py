"""Turns a notebook into a SQL script and a module with its functions. No cell runs unless that is requested."""

import ast
import importlib.util
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from .._started_jobs import started_by
from . import DeployError, doubts, hidden_state, recorded, sql_text, statements, unconverted, zeppelin
from .cells import SKIP_TAG, Cell, cells_of, read_json
from .draft import SQL_START, Draft, create_function
from .local_modules import imported, local_modules
from .runtime import module_source
from .slicing import Function, Slicer, declared_functions, literal, registration
from .statements import Statement

_CELL_MAGIC = re.compile(r"\s*%%(\w+)(.*)")
_PYTHON_MAGICS = ("time", "capture")


@dataclass
class _Notebook(Draft):
    directory: Path = Path()
    # For each SQL statement, the number of Python statements before it, and its session.
    positions: list[int] = field(default_factory=list)
    owners: list[doubts.Connection] = field(default_factory=list)
    sessions: doubts.Sessions = field(default_factory=doubts.Sessions)
    python: list[Statement] = field(default_factory=list)
    # Functions that are registered by a call, and not found by their decorator.
    registered: list[Function] = field(default_factory=list)
    sql_cells: set[int] = field(default_factory=set)
    # The refusals of magics that can change a function, each with the number of SQL statements before it.
    magics: list[tuple[int, DeployError]] = field(default_factory=list)

    def check_magic(self, cell: int, line: int, text: str) -> None:
        if refusal := doubts.check_magic(cell, line, text, self.directory):
            self.magics.append((len(self.sql), refusal))


def convert(path: Path, *, execute: bool = False) -> dict[str, Any]:
    """See `Draft.answer`. The key `jobs` lists the jobs that a kernel has started from the cells."""
    document = read_json(path)
    if isinstance(document, dict) and isinstance(saved := document.get(recorded.SAVED_KEY), dict):
        return saved
    note = zeppelin.convert_note(document, path) if zeppelin.is_note(document) else None
    cells, notebook = note.cells if note else cells_of(document, path), _Notebook(warnings=note.dropped if note else [], directory=path.parent)
    try:
        unconverted.check(cells)
        answer = _execute(notebook, cells, path.absolute().parent) if execute else _convert(notebook, cells, path.parent)
    except DeployError as error:
        raise DeployError(f"{path}: {error}") from None
    return {**answer, "jobs": started_by(cell.id for cell in cells if cell.id)}


def _execute(draft: Draft, cells: list[Cell], directory: Path) -> dict[str, Any]:
    if importlib.util.find_spec("IPython") is None:
        raise DeployError("--execute needs IPython; install Weir's wheel with the notebook extra, as in `pip install 'PATH/TO/WHEEL[notebook]'`")
    from .execute import execute

    return execute(cells, directory, draft)


def _convert(notebook: _Notebook, cells: Sequence[Cell], directory: Path) -> dict[str, Any]:
    for cell in cells:
        _read_cell(notebook, cell)
    doubts.check_modules(notebook.python, directory)
    notebook.drop_after_last_insert()
    del notebook.positions[len(notebook.sql) :], notebook.owners[len(notebook.sql) :]
    notebook.sessions.check(notebook.owners, notebook.sql)
    functions, needed = _functions(notebook)
    _skip_python(notebook, needed)
    if not functions:
        return notebook.answer(notebook.sql, None, [])
    for position, refusal in notebook.magics:
        if position < len(notebook.sql):
            raise refusal
    kept = [statement for statement in notebook.python if statement in needed]
    doubts.check_definitions((statement for statement in notebook.python[: notebook.positions[-1]] if statement not in needed), kept)
    hidden_state.check_modules(notebook.python[: notebook.positions[-1]], needed, directory)
    hidden_state.check_iterators(notebook.python[: notebook.positions[-1]], needed)
    created = [create_function(it.name, it.variable, it.statement.cell, it.statement.line) for it in functions]
    modules = local_modules((name for statement in kept for name in imported(statement.node)), directory)
    return notebook.answer([*created, *notebook.sql], _module(kept), list(map(str, modules)))


def _read_cell(notebook: _Notebook, cell: Cell) -> None:
    if cell.kind == "markdown" or not cell.source.strip():
        return
    magic = _CELL_MAGIC.match(cell.source)
    if reason := cell.reason_to_skip:
        notebook.skip(cell.number, None, cell.source, reason)
    elif magic is None:
        _read_python(notebook, cell.number, cell.source)
    elif magic[1] == "sql":
        notebook.sql_cells.add(cell.number)
        start = magic.start(2) if SQL_START.match(f"{magic[2]} ") else magic.end()
        _read_sql(notebook, cell.number, 1, re.sub(r".", " ", cell.source[:start]) + cell.source[start:])
        if (into := re.search(r"--into[\s=]+['\"]?(\w+)", magic[2])) and into[1].isidentifier():
            # The result replaces any earlier value of the variable.
            _read_python(notebook, cell.number, f"{into[1]} = get_ipython()")
    elif magic[1] in _PYTHON_MAGICS:
        _read_python(notebook, cell.number, "\n" * magic[0].count("\n") + cell.source[magic.end() :])
    else:
        notebook.check_magic(cell.number, 1 + magic[0].count("\n"), cell.source)
        notebook.skip(cell.number, None, cell.source, f"a %%{magic[1]} cell")


def _read_sql(notebook: _Notebook, cell: int, line: int, text: str, session: doubts.Connection | None = None) -> None:
    for statement in sql_text.split(text, cell, line):
        if notebook.add(statement):
            notebook.positions.append(len(notebook.python))
            notebook.owners.append(session or notebook.sessions.current)


def _read_python(notebook: _Notebook, cell: int, original: str) -> None:
    lines = original.split("\n")
    try:
        source, nodes = statements.parse(original)
        analyzed = [statements.analyze(cell, part, text) for node in nodes for part, text in statements.parts(source, node)]
    except (SyntaxError, ValueError, RecursionError) as error:
        line, message = getattr(error, "lineno", None) or 1, getattr(error, "msg", error)
        if re.search(r"^\s*%%sql", original, re.MULTILINE):
            raise DeployError(f"cell {cell}: %%sql must be the first line of its cell") from None
        if re.search(r"\bud[ta]?f\b|^\s*(INSERT|CREATE)\s", original, re.MULTILINE | re.IGNORECASE):
            raise DeployError(f"cell {cell}, line {line}: invalid Python: {message}; fix it, or tag the cell '{SKIP_TAG}'") from None
        notebook.check_magic(cell, 1, original)
        notebook.skip(cell, line, original, f"invalid Python ({message})")
        return
    for number, (line, replaced) in enumerate(zip(lines, source.split("\n"), strict=True), 1):
        if line != replaced and not re.match(r"%%sql|%sql ", line):
            notebook.check_magic(cell, number, line)
    for statement in analyzed:
        if statement.text == "get_ipython()":
            _read_magic(notebook, statement, lines[statement.line - 1])
        elif not (_read_sql_call(notebook, statement) or _read_registration(notebook, statement)):
            notebook.sessions.follow(statement)
            notebook.python.append(statement)


def _read_magic(notebook: _Notebook, statement: Statement, line: str) -> None:
    if line.startswith("%%sql"):
        raise DeployError(f"{statement.place}: %%sql must be the first line of its cell")
    if line.startswith("%sql "):
        _read_sql(notebook, statement.cell, statement.line, line.replace("%sql", "    ", 1))
    elif re.match(r"[%!]pip\s+install", line):
        notebook.skip(statement.cell, statement.line, line, "list the packages that functions need in 'python.requirements'")
    elif not re.match(r"%(re)?load_ext\s", line):
        notebook.skip(statement.cell, statement.line, line, "a magic or shell command")


def _read_sql_call(notebook: _Notebook, statement: Statement) -> bool:
    """Reads `session.sql("CREATE ...")` like a SQL cell, also if methods of its result are called."""
    node = statement.node.value if isinstance(statement.node, ast.Expr | ast.Assign) else None
    while isinstance(node, ast.Call | ast.Attribute):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in doubts.SQL_METHODS:
            text = literal(node.args[0]) if len(node.args) == 1 and not node.keywords else None
            if text is None or all(it.reason_to_skip for it in sql_text.split(text, statement.cell, node.args[0].lineno)):
                return False
            _read_sql(notebook, statement.cell, node.args[0].lineno, text, notebook.sessions.resolve(node.func.value, statement.cell))
            return True
        node = node.func if isinstance(node, ast.Call) else node.value
    return False


def _read_registration(notebook: _Notebook, statement: Statement) -> bool:
    """Replaces the call with an assignment, because an application has no session."""
    found = registration(statement.node)
    if found is None:
        return False
    function, name = found
    if name is None and isinstance(function, ast.Name):
        known = [it.name for it in declared_functions(notebook.python).values() if it.variable == function.id]
        name = known[0] if known else function.id
    if name is None:
        raise DeployError(f"{statement.place}: the function's name is not known without running the cell; pass it as a string")
    variable = f"_registered_{name.encode().hex()}" if not name.isidentifier() else f"_registered_{name}"
    text = f"{variable} = {ast.unparse(function)}"
    node = ast.increment_lineno(ast.parse(text), statement.line - 1).body[0]
    notebook.python.append(statements.analyze(statement.cell, node, text))
    notebook.registered.append(Function(name, variable, notebook.python[-1]))
    return True


def _functions(notebook: _Notebook) -> tuple[list[Function], set[Statement]]:
    """The functions that the deployed SQL calls, as they are at the last INSERT, and the statements that they need."""
    calls = set().union(*(statement.calls for statement in notebook.sql))
    final = _definitions(notebook, notebook.positions[-1], calls, is_final=True)
    in_views: set[str] = set()
    for statement, position in zip(notebook.sql, notebook.positions, strict=True):
        if "VIEW" in statement.tokens[:5]:
            in_views |= statement.calls
        earlier = _definitions(notebook, position, statement.calls | in_views) if statement.writes else {}
        for name, (function, needed) in earlier.items():
            changes = [it for it in notebook.python[position:] if it in final[name][1] - needed and not it.is_import]
            if changes:
                reason = f"this changes function '{function.name}' after the INSERT in cell {statement.cell} has used it"
                raise DeployError(f"{changes[0].place}: {reason}; an application has one definition of each function, so rename one")
    return [function for function, _ in final.values()], set().union(*(needed for _, needed in final.values()))


def _definitions(notebook: _Notebook, position: int, calls: set[str], *, is_final: bool = False) -> dict[str, tuple[Function, set[Statement]]]:
    before = notebook.python[:position]
    functions = declared_functions(before)
    for function in notebook.registered:
        known = functions.get(function.name.upper())
        if function.statement in before and (known is None or before.index(known.statement) <= before.index(function.statement)):
            functions[function.name.upper()] = function
    slicer = Slicer(before)
    definitions = {name: (function, slicer.needed_by(function)) for name, function in functions.items() if name in calls}
    if is_final:
        slicer.check_skipped(set().union(*(needed for _, needed in definitions.values())))
    return definitions


def _skip_python(notebook: _Notebook, needed: set[Statement]) -> None:
    reason = "no deployed function needs it"
    for cell in sorted({statement.cell for statement in notebook.python}):
        of_cell = [statement for statement in notebook.python if statement.cell == cell]
        unused = [statement for statement in of_cell if statement not in needed and not statement.is_import and cell not in notebook.sql_cells]
        if unused and needed.isdisjoint(of_cell):
            notebook.skip(cell, None, unused[0].text, reason)
        else:
            for statement in unused:
                notebook.skip(cell, statement.line, statement.text, reason)


def _module(kept: Sequence[Statement]) -> str:
    """Keeps each statement on its line, for tracebacks."""
    sources: dict[int, str] = {}
    for statement in kept:
        source = sources.get(statement.cell, "")
        gap = statement.line - 1 - source.count("\n")
        sources[statement.cell] = source + ("\n" * gap if gap > 0 or not source else "; ") + statement.text
    return module_source([(cell, f"{source}\n") for cell, source in sources.items()])
