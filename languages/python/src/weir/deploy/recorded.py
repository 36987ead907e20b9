"""Turns the recording of a session into a SQL script and a module with the pickles of its functions."""

import json
import os
import pickletools
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from .. import _parameters
from .._platform import initial_environment
from .._recording import BYTES_MAX, Entry, PickledFunction, Recording, dropped_function
from ..errors import Error
from . import DeployError, sql_text
from .draft import Draft, create_function
from .local_modules import local_modules, source_files
from .runtime import pickles_source
from .sql_text import SqlStatement

# The only key of the file through which a live session reaches `weir app deploy`.
SAVED_KEY = "weir_recording"
_MODULE_NAME_MAX = 200
# Weir and Jupyter set these environment variables for themselves.
_OF_TOOLS = re.compile(r"(WEIR|JPY|PYDEVD)_.*|TERM|CLICOLOR(_FORCE)?|FORCE_COLOR|(GIT_)?PAGER|MPLBACKEND|LC_CTYPE|_")
_ENVIRONMENT_READ = re.compile(r"""\b(?:environb?|getenvb?|expandvars)\b(?P<literal>(?:\.get)?[(\[]\s*["']\w+["']\s*[,)\]])?""")
# Comments, imports that keep the name, and tests for a named variable.
_HARMLESS_MENTION = re.compile(r"""^[ \t]*(?:#|from os import (?!.*(?: as |;))).*|(?<!\+)(?<!\+ )["']\w+["'] (?:not )?in (?:os\.)?environ\b""", re.MULTILINE)
# Writes encoded parameters into a text.
Inline = Callable[[str, Any], str]


def save(recording: Recording, inline: Inline, path: Path) -> None:
    path.write_text(json.dumps({SAVED_KEY: convert(recording, inline, Path.cwd(), Draft())}), encoding="utf-8")


def convert(recording: Recording, inline: Inline, directory: Path, draft: Draft) -> dict[str, Any]:
    """`directory` has the notebook's own modules."""
    if recording.overflowed:
        raise DeployError(f"its statements and functions take more than {BYTES_MAX >> 20} MiB; run only the cells of the application in a new session")
    entries = _add_statements(recording, inline, draft)
    draft.drop_after_last_insert()
    statements = list(zip(draft.sql, entries, strict=False))
    functions = _functions(statements)
    variables = {name: f"function_{name.encode().hex()}" for name in functions}
    script = _settings(recording.settings, draft.sql[0])
    declared: set[str] = set()
    for statement, entry in statements:
        for name in sorted((statement.calls & entry.functions.keys()) - declared):
            declared.add(name)
            script.append(create_function(functions[name].name, variables[name], statement.cell, statement.line))
        # A registered function that no statement has called is not in the script.
        if (dropped := dropped_function(statement.text)) and dropped not in declared:
            script.append(_changed(statement, f"DROP TEMPORARY SYSTEM FUNCTION IF EXISTS `{dropped}`"))
            continue
        declared.discard(dropped or "")
        script.append(statement)
        if statement.tokens[0] == "RESET":
            defaults = {key: value for key, value in recording.settings.items() if len(statement.tokens) == 1 or f"'{key}'" in statement.text}
            script += _settings(defaults, statement)
    if not functions:
        return draft.answer(script, None, [])
    strings = {text.partition(".")[0] if text == function.module else text for function in functions.values() for text in _strings(function)}
    modules = local_modules(_module_names(strings, directory), directory)
    cell = next(statement.cell for statement in draft.sql if statement.calls & functions.keys())
    environment = _shipped_variables(recording.environment, strings, modules, draft, cell)
    pickles = [(variables[name], function.content, function.fingerprint) for name, function in functions.items()]
    return draft.answer(script, pickles_source(sorted(pickles), environment), list(map(str, modules)))


def _add_statements(recording: Recording, inline: Inline, draft: Draft) -> list[Entry]:
    """Returns the entry of each statement of the draft."""
    split = [(entry, [] if entry.frame else _statements(entry, inline)) for entry in recording.entries]
    named = {token for _, statements in split for statement in statements if not statement.reason_to_skip for token in statement.tokens}
    kept: list[Entry] = []
    for index, (entry, statements) in enumerate(split):
        if entry.frame and entry.frame.name.upper() in named and _is_read(entry.frame.name, split[index + 1 :]):
            try:
                text = inline(entry.text, _parameters.encode([entry.frame.rows()]))
            except OSError:
                raise DeployError(f"the rows of the table {entry.frame.name} ended with the session; deploy it before you close it") from None
            statements = list(sql_text.split(text, entry.cell.number, entry.line))
        for statement in statements:
            if statement.writes and entry.cell.replaced:
                draft.skip(statement.cell, statement.line, statement.text, "its cell was run again or deleted")
            elif draft.add(statement):
                kept.append(entry)
    return kept


def _statements(entry: Entry, inline: Inline) -> list[SqlStatement]:
    try:
        return list(sql_text.split(inline(entry.text, entry.parameters), entry.cell.number, entry.line))[: entry.executed]
    except Error as error:
        raise DeployError(f"cell {entry.cell.number}: {error}") from None


def _is_read(table: str, later: Iterable[tuple[Entry, list[SqlStatement]]]) -> bool:
    """Whether a deployed statement can read the table before it is registered again. An INSERT can read it through a view."""
    for entry, statements in later:
        if entry.frame and entry.frame.name == table:
            return False
        if any(not statement.reason_to_skip and (statement.writes or table.upper() in statement.tokens) for statement in statements):
            return True
    return False


def _functions(statements: Iterable[tuple[SqlStatement, Entry]]) -> dict[str, PickledFunction]:
    """Each function as the INSERT statements found it. One that only definitions call is taken from the last of them."""
    functions: dict[str, PickledFunction] = {}
    first_use: dict[str, SqlStatement] = {}
    in_definitions: set[str] = set()
    for statement, entry in statements:
        if not statement.writes:
            in_definitions |= statement.calls
        for name in (statement.calls | in_definitions if statement.writes else statement.calls) & entry.functions.keys():
            function = entry.functions[name]
            if name not in first_use:
                functions[name] = function
            elif statement.writes and function.content != functions[name].content:
                reason = f"function '{function.name}' or a variable that it uses has changed since the INSERT in cell {first_use[name].cell}"
                raise DeployError(f"cell {statement.cell}: {reason}; an application has one definition of each function, so rename one")
            if statement.writes:
                first_use.setdefault(name, statement)
    return functions


def _settings(settings: Mapping[str, str], origin: SqlStatement) -> list[SqlStatement]:
    return [_changed(origin, sql_text.set_statement(key, value)) for key, value in settings.items()]


def _changed(statement: SqlStatement, text: str) -> SqlStatement:
    return SqlStatement(statement.cell, statement.line, text, statement.tokens)


def _strings(function: PickledFunction) -> Iterator[str]:
    """Includes the names of the modules that the pickle or its code imports, and the code's constants."""
    return (argument for _, argument, _ in pickletools.genops(function.content.partition(b"\n")[2]) if isinstance(argument, str))


def _module_names(strings: set[str], directory: Path) -> set[str]:
    names = {text for text in strings if len(text) < _MODULE_NAME_MAX and all(map(str.isidentifier, text.split(".")))}
    # Code has the two names of `from package import module` apart.
    packages = {name: path for name in names if os.path.isdir(path := directory.joinpath(*name.split(".")))}
    return names | {f"{name}.{child.stem}" for name, path in packages.items() for child in path.iterdir() if child.stem in names}


def _computes_variable_names(strings: set[str], sources: list[bytes]) -> bool:
    """A pickle has the source lines of its code. If none of them shows how the environment is read, it has another name there."""
    code = [*(text for text in strings if text.endswith("\n")), *(source.decode(errors="replace") for source in sources)]
    if not any(map(_ENVIRONMENT_READ.search, code)):
        return any(map(_ENVIRONMENT_READ.fullmatch, strings))
    return not all(read["literal"] for text in code for read in _ENVIRONMENT_READ.finditer(_HARMLESS_MENTION.sub("", text)))


def _shipped_variables(environment: Mapping[str, str], strings: set[str], modules: Iterable[Path], draft: Draft, cell: int) -> dict[str, str]:
    """Those that the notebook has set and its functions name. Others may be credentials, which must not be stored with the application."""
    sources = [file.read_bytes() for module in modules for file in source_files(module)]
    initial = initial_environment() or set()

    def is_named(name: str) -> bool:
        return name in strings or any(os.fsencode(f"{quote}{name}{quote}") in source for quote in "'\"" for source in sources)

    variables = {name for name in environment if not _OF_TOOLS.fullmatch(name)}
    changed = {name for name in variables if f"{name}={environment[name]}" not in initial}
    named = {name for name in variables if is_named(name) or (name == "TZ" and name in changed)}
    if (unnamed := sorted(changed - named)) and _computes_variable_names(strings, sources):
        problem = f"a function computes the name of an environment variable, so it may read {', '.join(unnamed)}, which the notebook has set"
        advice = "write the name out, as in os.environ['NAME'], or read the values into a variable before the function"
        place = f"cell {cell}: " if cell else ""
        raise DeployError(f"{place}{problem}; only variables that a function names are stored, because others may be credentials; {advice}")
    if shipped := sorted(changed & named):
        draft.warnings.append(f"the application stores the values of the environment variables that its functions read: {', '.join(shipped)}")
    if others := sorted(changed ^ named):
        draft.warnings.append(f"these environment variables are not deployed; if a function needs one, set it on the task managers: {', '.join(others)}")
    return {name: environment[name] for name in shipped}
