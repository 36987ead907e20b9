"""Turns a notebook into a SQL script and a module with its functions, without executing any cell."""

import ast
import contextlib
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from . import DeployError, sql_text, statements, zeppelin
from .cells import SKIP_TAG, Cell, cells_of, read_json
from .runtime import MODULE, module_source
from .slicing import Function, Slicer, declared_functions, literal, registration
from .sql_text import SqlStatement
from .statements import Statement

_SQL_METHODS = ("sql", "script", "execute_sql")
_SQL_START = re.compile(r"\s*(CREATE|INSERT|SET|USE|DROP|ALTER|EXECUTE|BEGIN)\s", re.IGNORECASE)
_CELL_MAGIC = re.compile(r"\s*%%(\w+)(.*)")
_PYTHON_MAGICS = ("time", "capture")
_SHOWN_CHARACTERS = 60


@dataclass
class _Notebook:
    # Each with the number of Python statements before it.
    sql: list[tuple[SqlStatement, int]] = field(default_factory=list)
    python: list[Statement] = field(default_factory=list)
    # Functions that are registered by a call, and not found by their decorator.
    registered: list[Function] = field(default_factory=list)
    sql_cells: set[int] = field(default_factory=set)
    skipped: list[dict[str, Any]] = field(default_factory=list)

    def skip(self, cell: int, line: int | None, text: str, reason: str) -> None:
        start = " ".join(text.split())
        shown = start if len(start) <= _SHOWN_CHARACTERS else f"{start[:_SHOWN_CHARACTERS]}..."
        self.skipped.append({"cell": cell, "line": line, "text": shown, "reason": reason})


def convert(path: Path) -> dict[str, Any]:
    """The script, the cell and line of each of its lines, the functions' code, what was skipped, and warnings."""
    document = read_json(path)
    notebook = _Notebook()
    warnings: list[str] = []
    if zeppelin.is_note(document):
        note = zeppelin.convert_note(document, path)
        cells = note.cells
        warnings = note.dropped
    else:
        cells = cells_of(document, path)
    try:
        return {**_convert(notebook, cells, path.parent), "warnings": warnings}
    except DeployError as error:
        raise DeployError(f"{path}: {error}") from None


def _convert(notebook: _Notebook, cells: Sequence[Cell], directory: Path) -> dict[str, Any]:
    for cell in cells:
        _read_cell(notebook, cell)
    _drop_after_last_insert(notebook)
    functions, needed = _functions(notebook)
    _skip_python(notebook, needed)
    kept = [statement for statement in notebook.python if statement in needed]
    parts = [(it.statement.cell, it.statement.line, _create_function(it)) for it in functions]
    parts += [(statement.cell, statement.line, statement.text) for statement, _ in notebook.sql]
    return {
        "script": "".join(f"{text};\n" for _, _, text in parts),
        "origins": [(cell, line + offset) for cell, line, text in parts for offset in range(text.count("\n") + 1)],
        "functions": {"source": _module(kept), "files": _local_modules((it.node for it in kept), directory)} if functions else None,
        "skipped": sorted((item for item in notebook.skipped if item["cell"]), key=lambda item: (item["cell"], item["line"] or 0)),
    }


def _read_cell(notebook: _Notebook, cell: Cell) -> None:
    if cell.kind == "markdown" or not cell.source.strip():
        return
    magic = _CELL_MAGIC.match(cell.source)
    if cell.kind == "raw" or SKIP_TAG in cell.tags:
        notebook.skip(cell.number, None, cell.source, "a raw cell" if cell.kind == "raw" else f"tagged {SKIP_TAG}")
    elif magic is None:
        _read_python(notebook, cell.number, cell.source)
    elif magic[1] == "sql":
        notebook.sql_cells.add(cell.number)
        start = magic.start(2) if _SQL_START.match(f"{magic[2]} ") else magic.end()
        _read_sql(notebook, cell.number, 1, re.sub(r".", " ", cell.source[:start]) + cell.source[start:])
        if (into := re.search(r"--into[\s=]+['\"]?(\w+)", magic[2])) and into[1].isidentifier():
            # The result replaces any earlier value of the variable.
            _read_python(notebook, cell.number, f"{into[1]} = get_ipython()")
    elif magic[1] in _PYTHON_MAGICS:
        _read_python(notebook, cell.number, "\n" * magic[0].count("\n") + cell.source[magic.end() :])
    else:
        notebook.skip(cell.number, None, cell.source, f"a %%{magic[1]} cell")


def _read_sql(notebook: _Notebook, cell: int, line: int, text: str) -> None:
    for statement in sql_text.split(text, cell, line):
        if reason := statement.reason_to_skip:
            notebook.skip(cell, statement.line, statement.text, reason)
        else:
            notebook.sql.append((statement, len(notebook.python)))


def _read_python(notebook: _Notebook, cell: int, original: str) -> None:
    try:
        source, nodes = statements.parse(original)
        analyzed = [statements.analyze(cell, part, text) for node in nodes for part, text in statements.parts(source, node)]
    except (SyntaxError, ValueError, RecursionError) as error:
        line, message = getattr(error, "lineno", None) or 1, getattr(error, "msg", error)
        if re.search(r"^\s*%%sql", original, re.MULTILINE):
            raise DeployError(f"cell {cell}: %%sql must be the first line of its cell") from None
        if re.search(r"\budt?f\b|^\s*(INSERT|CREATE)\s", original, re.MULTILINE | re.IGNORECASE):
            raise DeployError(f"cell {cell}, line {line}: invalid Python: {message}; fix it, or tag the cell '{SKIP_TAG}'") from None
        notebook.skip(cell, line, original, f"invalid Python ({message})")
        return
    for statement in analyzed:
        if statement.text == "get_ipython()":
            _read_magic(notebook, statement, original.split("\n")[statement.line - 1])
        elif not (_read_sql_call(notebook, statement) or _read_registration(notebook, statement)):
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
    """Reads `session.sql("CREATE ...")` like a SQL cell. An application must not silently lack an INSERT."""
    for node in ast.walk(statement.node):
        if not (isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in _SQL_METHODS and node.args):
            continue
        start = next((text for part in ast.walk(node.args[0]) if isinstance(part, ast.expr) and (text := literal(part))), "")
        if not _SQL_START.match(re.sub(r"--.*", "", start)):
            continue
        text = literal(node.args[0])
        if text is None or len(node.args) > 1 or node.keywords or not isinstance(statement.node, ast.Expr | ast.Assign):
            advice = f"move it to a %%sql cell and use runtime properties for its variable parts, or tag the cell '{SKIP_TAG}'"
            raise DeployError(f"cell {statement.cell}, line {node.lineno}: this SQL statement depends on running Python code; {advice}")
        _read_sql(notebook, statement.cell, node.args[0].lineno, text)
        return True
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


def _drop_after_last_insert(notebook: _Notebook) -> None:
    while notebook.sql and not notebook.sql[-1][0].writes:
        statement, _ = notebook.sql[-1]
        # A misspelled INSERT must reach the planner, which explains it.
        if not _SQL_START.match(f"{statement.tokens[0]} ") and statement.tokens[0] != "RESET":
            return
        notebook.skip(statement.cell, statement.line, statement.text, "after the last INSERT")
        notebook.sql.pop()
    if not notebook.sql:
        raise DeployError("the notebook has no INSERT statement, so there is nothing to deploy; add a %%sql cell with INSERT INTO")


def _functions(notebook: _Notebook) -> tuple[list[Function], set[Statement]]:
    """The functions that the deployed SQL calls, as they are at the last INSERT, and the statements that they need."""
    calls = set().union(*(statement.calls for statement, _ in notebook.sql))
    final = _definitions(notebook, notebook.sql[-1][1], calls, is_final=True)
    in_views: set[str] = set()
    for statement, position in notebook.sql:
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


def _create_function(function: Function) -> str:
    name = function.name.replace("`", "``")
    return f"CREATE TEMPORARY SYSTEM FUNCTION `{name}` AS '{MODULE}.{function.variable}' LANGUAGE PYTHON"


def _module(kept: Sequence[Statement]) -> str:
    """Keeps each statement on its line, for tracebacks."""
    sources: dict[int, str] = {}
    for statement in kept:
        source = sources.get(statement.cell, "")
        gap = statement.line - 1 - source.count("\n")
        sources[statement.cell] = source + ("\n" * gap if gap > 0 or not source else "; ") + statement.text
    return module_source([(cell, f"{source}\n") for cell, source in sources.items()])


def _local_modules(nodes: Iterable[ast.AST], directory: Path) -> list[str]:
    """The modules and packages beside the notebook that the code imports, directly or through each other."""
    found: set[Path] = set()
    pending = list(nodes)
    while pending:
        for name in _imported(pending.pop()):
            package, module = directory / name, directory / f"{name}.py"
            path = package if (package / "__init__.py").is_file() else module
            if name == "weir" or path in found or not path.exists():
                continue
            found.add(path)
            for file in path.rglob("*.py") if path.is_dir() else [path]:
                # Importing the file reports its syntax error.
                with contextlib.suppress(SyntaxError, ValueError):
                    pending.append(ast.parse(file.read_bytes()))
    return sorted(map(str, found))


def _imported(tree: ast.AST) -> set[str]:
    names = {alias.name for node in ast.walk(tree) if isinstance(node, ast.Import) for alias in node.names}
    names |= {node.module for node in ast.walk(tree) if isinstance(node, ast.ImportFrom) and node.module and not node.level}
    return {name.partition(".")[0] for name in names}
