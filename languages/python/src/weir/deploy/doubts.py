"""Refuses a notebook whose results can depend on code that is skipped when its cells are only read."""

import ast
import os
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from . import DeployError, sql_text
from .cells import SKIP_TAG
from .local_modules import imported, local_modules, source_files
from .slicing import DECORATORS, REGISTRATIONS, last_name, literal
from .statements import Statement

SQL_METHODS = ("sql", "script", "execute_sql")
# They only show something or run a shell command.
_HARMLESS_MAGICS = re.compile(
    r"""matplotlib|unload_ext|autoreload|config|precision|xmode|colors|pprint|whos?|who_ls|pinfo2?|pdoc|pdef|psource|pycat|lsmagic|magic
    |history|quickref|pwd|pip|conda|mamba|micromamba|uv|ls|ll|cat|cp|mv|rm|mkdir|rmdir|clear|sx|system|bash|sh|script
    |html|HTML|markdown|javascript|js|latex|svg""",
    re.VERBOSE,
)
_HARMLESS_EXTENSIONS = re.compile(r"weir(\.notebook)?|autoreload|autotime|dotenv|watermark|rich|tensorboard|\w+_(profiler|black)")
# They reach the application only through its functions, unless their code uses the session.
_PYTHON_STATE_MAGICS = ("time", "timeit", "prun", "env", "set_env", "cd", "store", "reset", "xdel")
_SESSION_WORDS = re.compile(r"sql|script|session|connect|register|create_temporary|%", re.IGNORECASE)
# IPython also runs these without the percent sign.
_AUTOMAGIC = re.compile(r"\s*(time|timeit|prun|run|env|set_env|cd|store|load)\s+[^\s=(]")
_HARMLESS_DECORATORS = {*DECORATORS, "dataclass", "staticmethod", "classmethod", "property", "wraps", "cache", "lru_cache", "cached_property", "setter"}
_QUERY_START = re.compile(r"\s*(SELECT|WITH|VALUES|TABLE|SHOW|DESC|DESCRIBE|EXPLAIN)\s[^;]*", re.IGNORECASE)


def refusal(cell: int, line: int, problem: str) -> DeployError:
    advice = f"deploy with --execute, which runs the cells, or tag the cell '{SKIP_TAG}' if the application does not need it"
    return DeployError(f"cell {cell}, line {line}: {problem}; {advice}")


def check_magic(cell: int, line: int, text: str, directory: Path) -> DeployError | None:
    """For text that is not Python. Returns the refusal that applies if a deployed function comes after it."""
    found = re.match(r"(?:[\w,\s]+=)?\s*%%?(\w+)(?!\w*\?)", text) or _AUTOMAGIC.match(text)
    if found is None or _HARMLESS_MAGICS.fullmatch(found[1]):
        return None
    error = refusal(cell, line, f"the magic %{found[1]} can change the results")
    arguments, _, body = text[found.end(1) :].partition("\n")
    if found[1] in ("writefile", "file"):
        return None if _is_saved(arguments, body, directory) else error
    if found[1] in ("load_ext", "reload_ext"):
        name = arguments.partition("#")[0].strip()
        if any(map(_uses_session, local_modules([name], directory))):
            raise error
        return None if _HARMLESS_EXTENSIONS.fullmatch(name) else error
    if found[1] not in _PYTHON_STATE_MAGICS or _SESSION_WORDS.search(text, found.end(1)):
        raise error
    return error


def _is_saved(arguments: str, body: str, directory: Path) -> bool:
    """Whether the file of a %%writefile cell has the cell's text."""
    name, appends = re.subn(r"\s(-a|--append)(?!\S)", "", arguments)
    try:
        saved = (directory / os.path.expanduser(name.strip().strip("'\""))).read_text(encoding="utf-8", errors="replace").rstrip()
    except OSError:
        # A function that needs the file fails without it. IPython expands variables in the name.
        return not re.search(r"[${]", name)
    return saved.endswith(body.rstrip()) if appends else saved == body.rstrip()


def _uses_session(module: Path) -> bool:
    return any(re.search(rb"\b(current|use)_session\b", file.read_bytes()) for file in source_files(module))


def check_definitions(skipped: Iterable[Statement], needed: Iterable[Statement]) -> None:
    """A decorator or a base class can register a definition with an object that a deployed function uses."""
    classes = {statement.node.name for statement in needed if isinstance(statement.node, ast.ClassDef)}
    for statement in skipped:
        for node in ast.walk(statement.node):
            if not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
                continue
            for decorator in node.decorator_list:
                if last_name(decorator) not in _HARMLESS_DECORATORS:
                    raise refusal(statement.cell, decorator.lineno, f"the decorator @{ast.unparse(decorator)} can change a deployed function")
            bases = [*node.bases, *(keyword.value for keyword in node.keywords)] if isinstance(node, ast.ClassDef) else []
            if used := [base for base in bases if last_name(base) in classes]:
                raise refusal(statement.cell, node.lineno, f"a subclass of {ast.unparse(used[0])} can change a deployed function")


def check_modules(statements: Iterable[Statement], directory: Path) -> None:
    for statement in statements:
        for module in local_modules(imported(statement.node), directory):
            if _uses_session(module):
                raise refusal(statement.cell, statement.line, f"{module.name} uses the notebook's session")


@dataclass(eq=False)
class Connection:
    """A session of the notebook. `configured` is the cell and line of a `connect` call that passes settings."""

    configured: tuple[int, int] | None = None


@dataclass
class Sessions:
    """Follows the notebook's sessions through its variables. Only the uses that deploying can read are allowed."""

    current: Connection = field(default_factory=Connection)
    _variables: dict[str, Connection] = field(default_factory=dict)
    _connect_names: set[str] = field(default_factory=set)
    # The tables of `register_table`, in upper case, with their cell and line.
    _tables: dict[str, tuple[int, int]] = field(default_factory=dict)

    def resolve(self, node: ast.expr, cell: int) -> Connection | None:
        """The session that an expression is known to be."""
        if isinstance(node, ast.Name):
            return self._variables.get(node.id)
        if not isinstance(node, ast.Call):
            return None
        if last_name(node.func) == "current_session" and not isinstance(node.func, ast.Call):
            return self.current
        if ast.unparse(node.func) in ("weir.connect", *self._connect_names):
            configures = any(keyword.arg in ("settings", "parallelism", None) for keyword in node.keywords)
            return Connection((cell, node.lineno) if configures else None)
        return None

    def follow(self, statement: Statement) -> None:
        """For a statement that is neither deployed SQL nor a registration."""
        if isinstance(statement.node, ast.ImportFrom) and statement.node.module == "weir":
            self._connect_names |= {alias.asname or alias.name for alias in statement.node.names if alias.name == "connect"}
        for parent, node in _in_order(statement.node):
            if problem := self._problem(parent, node, statement):
                raise refusal(statement.cell, node.lineno, problem)

    def check(self, owners: Sequence[Connection], statements: Sequence[sql_text.SqlStatement]) -> None:
        """`owners` has the session of each deployed statement."""
        for owner, statement in zip(owners, statements, strict=True):
            if owner.configured:
                raise refusal(*owner.configured, "the settings of this session are not known without running the cell")
            if owner is not owners[0]:
                raise refusal(statement.cell, statement.line, f"this statement runs in another session than the one in cell {statements[0].cell}")
            for table in self._tables.keys() & statement.tokens:
                raise refusal(*self._tables[table], f"cell {statement.cell} uses this table, whose rows are not known without running the cell")

    def _problem(self, parent: ast.AST, node: ast.expr, statement: Statement) -> str | None:
        call = parent if isinstance(parent, ast.Call) and parent.func is node else None
        name = node.attr if isinstance(node, ast.Attribute) else node.id if isinstance(node, ast.Name) else None
        if isinstance(node, ast.Attribute) and name in SQL_METHODS and (call or self.resolve(node.value, statement.cell)):
            return None if call and call.args and _is_query(call.args[0]) else "this SQL statement depends on running Python code"
        if call and name == "register_table" and call.args and (table := literal(call.args[0])):
            self._tables[table.upper()] = (statement.cell, node.lineno)
        elif call and name == "use_session" and call.args and isinstance(statement.node, ast.Expr) and statement.node.value is call:
            self.current = self.resolve(call.args[0], statement.cell) or Connection((statement.cell, node.lineno))
        elif name in ("register_table", "use_session", *REGISTRATIONS):
            return f"the effect of {name} is not known without running the cell"
        elif isinstance(node, ast.Attribute) and name in ("run_line_magic", "run_cell_magic", "run_cell"):
            return "a magic can change the results"
        elif not isinstance(getattr(node, "ctx", None), ast.Store) and (session := self.resolve(node, statement.cell)):
            return self._passed(parent, session)
        return None

    def _passed(self, parent: ast.AST, session: Connection) -> str | None:
        targets = parent.targets if isinstance(parent, ast.Assign) else [parent.optional_vars] if isinstance(parent, ast.withitem) else []
        names = [target.id for target in targets if isinstance(target, ast.Name)]
        self._variables.update(dict.fromkeys(names, session))
        is_read = isinstance(parent, ast.Attribute | ast.Expr) or (
            isinstance(parent, ast.Call) and last_name(parent.func) in ("use_session", "print", "display")
        )
        return None if is_read or (targets and len(names) == len(targets)) else "code that receives the session can run SQL statements"


def _in_order(parent: ast.AST) -> Iterator[tuple[ast.AST, ast.expr]]:
    """Each expression with its parent, in the order of the source."""
    pending = [(parent, child) for child in reversed(list(ast.iter_child_nodes(parent)))]
    while pending:
        parent, node = pending.pop()
        if isinstance(node, ast.expr):
            yield parent, node
        pending += [(node, child) for child in reversed(list(ast.iter_child_nodes(node)))]


def _is_query(node: ast.expr) -> bool:
    """Whether the text is known to write and define nothing."""
    if (text := literal(node)) is not None:
        return all(statement.reason_to_skip for statement in sql_text.split(text, 0, 1))
    parts = [literal(part) or " " for part in node.values] if isinstance(node, ast.JoinedStr) else []
    return bool(_QUERY_START.fullmatch("".join(parts).rstrip("; \n")))
