"""Converts a Zeppelin note, as MSF Studio exports it, to a Jupyter notebook."""

import ast
import re
import shlex
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from . import DeployError, studio_settings, unconverted
from .cells import Cell, read_json
from .slicing import registration
from .sql_text import set_statement
from .text import unix_lines

# Zeppelin allows comment lines before the directive.
_DIRECTIVE = re.compile(r"(?:\s|--[^\n]*\n)*%(?P<interpreter>[\w.]+)(?:\((?P<options>(?:\"[^\"]*\"|[^)\"])*)\))?")
_OPTION = re.compile(r"([\w.\-]+)\s*(?:=\s*(\"[^\"]*\"|[^,]*))?")
_SQL_MODES = {"ssql": "streaming", "bsql": "batch"}
_MARKDOWN = ("md", "markdown", "md.md")
_PYTHON = ("pyflink", "ipyflink", "python", "python.ipython", "ipython")
# A live table applies whatever changes a query has, so it needs none of these.
_DISPLAY_OPTIONS = ("type", "refreshInterval", "threshold")
_SETTING_OPTIONS = {"parallelism": "parallelism.default", "maxParallelism": "pipeline.max-parallelism"}
_CHARTS = {"lineChart": "line", "stackedAreaChart": "line", "multiBarChart": "bar"}
_TABLE_ENVIRONMENTS = {"st_env", "bt_env", "st_env_2", "bt_env_2"}
_ZEPPELIN_VARIABLES = {*_TABLE_ENVIRONMENTS, "s_env", "b_env", "z"}
_SETUP = "%load_ext weir"
# Zeppelin imports these for every PyFlink paragraph.
_PYFLINK_SETUP = """
import weir.functions
import weir.notebook

weir.functions.provide_pyflink()
from pyflink.table import DataTypes
from pyflink.table.udf import AggregateFunction, ScalarFunction, TableFunction, udaf, udf, udtf"""


@dataclass
class ConvertedNote:
    """A cell has the number of its paragraph. Cells that the conversion adds have 0."""

    cells: list[Cell] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    # The warnings about paragraph options that have no equivalent.
    dropped: list[str] = field(default_factory=list)
    mode: str = "streaming"
    has_python: bool = False
    # The last paragraph with an INSERT, and its options that are settings.
    last_insert: tuple[int, dict[str, str]] | None = None


class _UnsupportedError(Exception):
    """Why a paragraph is kept as a raw cell."""


def is_note(document: Any) -> bool:
    return isinstance(document, dict) and isinstance(document.get("paragraphs"), list)


def import_note(path: Path, output: Path, *, overwrite: bool) -> list[str]:
    """Writes the notebook, and returns what needs the user's attention."""
    import nbformat

    note = convert_note(read_json(path), path)
    if output.exists() and output.samefile(path):
        raise DeployError(f"{output} is the note itself; choose another file with --output")
    kinds = {"code": nbformat.v4.new_code_cell, "markdown": nbformat.v4.new_markdown_cell, "raw": nbformat.v4.new_raw_cell}
    cells = [
        kinds[cell.kind](cell.source, id=f"cell-{number}", metadata={"tags": list(cell.tags)} if cell.tags else {}) for number, cell in enumerate(note.cells, 1)
    ]
    notebook = nbformat.v4.new_notebook(cells=cells, metadata={"kernelspec": {"name": "python3", "display_name": "Python 3", "language": "python"}})
    content = f"{nbformat.writes(notebook)}\n".encode(errors="replace")
    try:
        with output.open("wb" if overwrite else "xb") as file:
            file.write(content)
    except FileExistsError:
        raise DeployError(f"{output} exists; pass --force to overwrite it, or choose another file with --output") from None
    except OSError as error:
        raise DeployError(f"cannot write {output}: {error.strerror}") from None
    return note.warnings


def convert_note(document: Any, path: Path) -> ConvertedNote:
    if not is_note(document):
        raise DeployError(f"{path} is not a Zeppelin note: it has no list in the field 'paragraphs'")
    note = ConvertedNote()
    for number, paragraph in enumerate(document["paragraphs"], 1):
        if not isinstance(paragraph, dict) or not isinstance(paragraph.get("text") or "", str):
            raise DeployError(f"{path}: paragraph {number} is not an object with a string in the field 'text'")
        text = unix_lines(paragraph.get("text") or "").rstrip()
        if title := paragraph.get("title"):
            note.cells.append(Cell(number, "markdown", f"### {title}"))
        try:
            _add_paragraph(note, number, text, paragraph)
        except _UnsupportedError as reason:
            note.cells.append(Cell(number, "raw", f"NOT CONVERTED: {reason}\n\n{text}", (unconverted.TAG,)))
            note.warnings.append(f"paragraph {number} is kept as a raw cell: {reason}")
    note.cells.insert(0, Cell(0, "code", _SETUP + (_PYFLINK_SETUP if note.has_python else "")))
    return note


def _add_paragraph(note: ConvertedNote, number: int, text: str, paragraph: dict[str, Any]) -> None:
    directive = _DIRECTIVE.match(text)
    body = text[directive.end() :] if directive else text
    if not body.strip():
        return
    is_enabled = _find(paragraph, "config", "enabled") is not False
    if not is_enabled and not (directive and directive["interpreter"] in _MARKDOWN):
        raise _UnsupportedError(unconverted.DISABLED)
    if (directive is None or directive["interpreter"] == "flink") and (statements := studio_settings.of_scala(body)):
        return _add_statements(note, number, statements)
    if directive is None:
        raise _UnsupportedError("it names no interpreter, so Zeppelin runs it as Scala; for SQL, start it with %%sql")
    interpreter = directive["interpreter"].removeprefix("flink.")
    # The body begins on the second line, as it usually does in the paragraph.
    body = re.sub(r"\A[ \t]*\n?", "", body)
    if interpreter in _MARKDOWN:
        note.cells.append(Cell(number, "markdown", body))
    elif interpreter in _SQL_MODES:
        options = {name: value.strip().strip('"') for name, value in _OPTION.findall(directive["options"] or "") if name not in _DISPLAY_OPTIONS}
        # The options apply to their paragraph only, but an application is one job with one set of settings.
        if re.search(r"\bINSERT\b", body, re.IGNORECASE):
            _add_settings(note, number, {name: options.pop(name) for name in _SETTING_OPTIONS if name in options})
        _add_sql(note, number, _SQL_MODES[interpreter], f"%%sql{_chart_options(paragraph)}\n{body}")
        if options:
            _drop(note, f"paragraph {number}: dropped the options {', '.join(options)}; use SET for job settings such as 'parallelism.default'")
    elif interpreter == "conf":
        statements, keys = studio_settings.of_conf(body)
        _add_statements(note, number, statements)
        if keys:
            _drop(note, f"paragraph {number}: dropped {', '.join(keys)}, which configure Zeppelin or its cluster; use ADD JAR for jars")
    elif interpreter in _PYTHON:
        note.cells.append(Cell(number, "code", f"# %{directive['interpreter']}\n{_python(body)}"))
        note.has_python = True
    else:
        advice = "; rewrite Scala functions in Python" if interpreter == "flink" else ""
        raise _UnsupportedError(f"%{directive['interpreter']} is not supported{advice}")


def _add_settings(note: ConvertedNote, number: int, options: dict[str, str]) -> None:
    earlier, others = note.last_insert or (number, options)
    for name in _SETTING_OPTIONS:
        if options.get(name) != others.get(name):
            values = f"{name} is {options.get(name, 'not set')} here and {others.get(name, 'not set')} in paragraph {earlier}"
            _drop(note, f"paragraph {number}: {values}, but the INSERT statements of an application share one value")
    note.last_insert = (number, options)
    _add_statements(note, number, [set_statement(_SETTING_OPTIONS[name], value) for name, value in options.items()])


def _drop(note: ConvertedNote, warning: str) -> None:
    note.dropped.append(warning)
    note.warnings.append(warning)


def _add_statements(note: ConvertedNote, number: int, statements: list[str]) -> None:
    if statements:
        note.cells.append(Cell(number, "code", "%%sql\n" + "\n".join(f"{statement};" for statement in statements)))


def _add_sql(note: ConvertedNote, number: int, mode: str, source: str) -> None:
    # Both of Zeppelin's SQL interpreters share their tables, and only jobs depend on the mode.
    if mode != note.mode and re.search(r"\b(SELECT|INSERT)\b", source, re.IGNORECASE):
        note.cells.append(Cell(number, "code", f"%%sql\nSET 'execution.runtime-mode' = '{mode}';"))
        note.mode = mode
    note.cells.append(Cell(number, "code", source))
    if form := re.search(r"\$\$?\{[^}]*\}", source):
        note.warnings.append(f"paragraph {number}: {form[0]} is a dynamic form or variable of Zeppelin; replace it with a value or a :name parameter")


def _find(value: Any, *keys: str) -> Any:
    for key in keys:
        value = value.get(key) if isinstance(value, dict) else None
    return value


def _chart_options(paragraph: dict[str, Any]) -> str:
    graph = _find(paragraph, "config", "results", "0", "graph")
    kind = _CHARTS.get(str(_find(graph, "mode")))
    if kind is None:
        return ""
    words = ["--chart", kind]
    for option, key in (("--x", "keys"), ("--y", "values"), ("--series", "groups")):
        columns = graph.get(key) if isinstance(graph.get(key), list) else []
        names = [name for column in columns if isinstance(name := _find(column, "name"), str) and "\n" not in name]
        if names:
            words += [option, ",".join(names) if option == "--y" else names[0]]
    return f" {shlex.join(words)}"


def _python(source: str) -> str:
    """Sends registrations, settings and DDL to the notebook's session instead of Zeppelin's table environment."""
    try:
        nodes = ast.parse(source).body
    except (SyntaxError, ValueError) as error:
        raise _UnsupportedError(f"it is not valid Python: {error}") from None
    session = "weir.notebook.current_session()"
    lines = source.split("\n")
    for node in reversed(nodes):
        used = [part for part in ast.walk(node) if isinstance(part, ast.Name) and part.id in _ZEPPELIN_VARIABLES]
        assigned = {part.id for part in used if isinstance(part.ctx, ast.Store)} | {part.arg for part in ast.walk(node) if isinstance(part, ast.arg)}
        used = [part for part in used if part.id not in assigned]
        if not used:
            continue
        call = node.value if isinstance(node, ast.Expr) and isinstance(node.value, ast.Call) else None
        found = registration(node)
        if statement := studio_settings.of_python(node):
            text = f"{session}.sql({statement!r})"
        elif found and found[1] and len(used) == 1:
            text = f"{session}.register_function({ast.get_source_segment(source, found[0])}, {found[1]!r})"
        elif call and ast.unparse(call.func) in (f"{name}.execute_sql" for name in _TABLE_ENVIRONMENTS) and call.args and len(used) == 1:
            text = f"{session}.sql({ast.get_source_segment(source, call.args[0])})"
        else:
            raise _UnsupportedError(
                f"it uses Zeppelin's '{used[0].id}' for more than changing a setting, registering a function or running SQL; rewrite it in SQL"
            )
        last = (node.end_lineno or node.lineno) - 1
        before, after = lines[node.lineno - 1].encode()[: node.col_offset], lines[last].encode()[node.end_col_offset :]
        lines[node.lineno - 1 : last + 1] = (before.decode() + text + after.decode()).split("\n")
    return "\n".join(lines)
