"""The top-level Python statements of a notebook, and the global names that each reads and changes. Nothing is executed."""

import ast
import copy
import re
import symtable
import warnings
from collections.abc import Iterator
from dataclasses import dataclass, field

_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


@dataclass(eq=False)
class Statement:
    cell: int
    node: ast.stmt
    text: str
    # Names that it assigns, and objects that it changes in place.
    binds: set[str] = field(default_factory=set)
    mutates: set[str] = field(default_factory=set)
    # Names that it reads when it runs, and names that its functions read when they are called.
    reads: set[str] = field(default_factory=set)
    reads_later: set[str] = field(default_factory=set)
    # Globals that its functions assign when they are called.
    binds_later: set[str] = field(default_factory=set)

    @property
    def line(self) -> int:
        return first_line(self.node)

    @property
    def place(self) -> str:
        return f"cell {self.cell}, line {self.line}"

    @property
    def is_import(self) -> bool:
        return isinstance(self.node, ast.Import | ast.ImportFrom)

    @property
    def always_binds(self) -> bool:
        """Earlier values of the names that it binds do not matter after it."""
        if isinstance(self.node, ast.Import):
            return all(alias.asname or "." not in alias.name for alias in self.node.names)
        if isinstance(self.node, ast.AnnAssign):
            return self.node.value is not None
        return isinstance(self.node, (ast.Assign, ast.ImportFrom, *_DEFINITIONS))


def first_line(node: ast.stmt) -> int:
    return node.decorator_list[0].lineno if isinstance(node, _DEFINITIONS) and node.decorator_list else node.lineno


def parse(source: str) -> tuple[str, list[ast.stmt]]:
    """The source with IPython's syntax replaced, and its statements. Raises SyntaxError."""
    lines = source.split("\n")
    while True:
        try:
            with warnings.catch_warnings():
                warnings.simplefilter("ignore")
                return "\n".join(lines), ast.parse("\n".join(lines)).body
        except SyntaxError as error:
            index = min(error.lineno or 1, len(lines)) - 1
            replaced = re.sub(r"^(\s*(?:[\w, ]+=\s*)?)(?:[%!?].*|[\w.]+\?+\s*)$", r"\1get_ipython()", lines[index])
            if replaced == lines[index]:
                raise
            lines[index] = replaced


def parts(source: str, node: ast.stmt) -> list[tuple[ast.stmt, str]]:
    """A statement with its text. `import a, b` is split, because task managers may lack a library that no function needs."""
    if isinstance(node, ast.Import):
        imports = [copy.copy(node) for _ in node.names]
        for single, alias in zip(imports, node.names, strict=True):
            single.names = [alias]
        return [(single, ast.unparse(single)) for single in imports]
    decorators = source.split("\n")[first_line(node) - 1 : node.lineno - 1]
    return [(node, "\n".join([*decorators, ast.get_source_segment(source, node) or ""]))]


def analyze(cell: int, node: ast.stmt, text: str) -> Statement:
    """Raises SyntaxError."""
    statement = Statement(cell, node, text)
    table = symbols(node)
    for symbol in table.get_symbols():
        if symbol.is_assigned() or symbol.is_imported():
            statement.binds.add(symbol.get_name())
        if symbol.is_referenced():
            statement.reads.add(symbol.get_name())
    for symbol in _nested_globals(table):
        (statement.binds_later if symbol.is_assigned() else statement.reads_later).add(symbol.get_name())
    statement.reads_later |= statement.binds_later
    if not isinstance(node, _DEFINITIONS):
        statement.mutates = {name for child in ast.walk(node) if (name := _changed_by(child))}
        statement.reads = (statement.reads | statement.mutates & statement.binds) - _assigned_before_use(node)
    return statement


def symbols(node: ast.stmt) -> symtable.SymbolTable:
    """The scopes of a top-level statement. Raises SyntaxError."""
    return symtable.symtable(ast.unparse(_PlainScopes().visit(copy.deepcopy(node))), "cell", "exec")


class _PlainScopes(ast.NodeTransformer):
    """Makes symtable answer alike in every version of Python.

    Since 3.12, it lists the variables of a comprehension in the enclosing scope, but not those of a generator.
    Since 3.14, it leaves out the annotations of local variables.
    """

    def visit(self, node: ast.AST) -> ast.AST:
        self.generic_visit(node)
        if isinstance(node, ast.AnnAssign):
            return ast.If(node.annotation, [node], [])
        if isinstance(node, ast.DictComp):
            return ast.GeneratorExp(ast.Tuple(results_of(node), ast.Load()), node.generators)
        return ast.GeneratorExp(node.elt, node.generators) if isinstance(node, ast.ListComp | ast.SetComp) else node


def results_of(node: ast.ListComp | ast.SetComp | ast.DictComp | ast.GeneratorExp) -> list[ast.expr]:
    """What a comprehension evaluates for each item. `{**it for it in items}` has only a key."""
    return [it for it in (node.key, node.value) if it] if isinstance(node, ast.DictComp) else [node.elt]


def _nested_globals(table: symtable.SymbolTable) -> Iterator[symtable.Symbol]:
    for child in table.get_children():
        yield from (symbol for symbol in child.get_symbols() if symbol.is_global())
        yield from _nested_globals(child)


def _assigned_before_use(node: ast.stmt) -> set[str]:
    """Such as the variable of a loop."""
    assigned: dict[str, bool] = {}

    def visit(node: ast.AST) -> None:
        if isinstance(node, ast.Name):
            assigned.setdefault(node.id, isinstance(node.ctx, ast.Store))
        elif isinstance(node, ast.AugAssign) and isinstance(node.target, ast.Name):
            assigned.setdefault(node.target.id, False)
        elif isinstance(node, ast.alias | ast.ExceptHandler):
            assigned.setdefault(getattr(node, "asname", None) or node.name or "", True)
        evaluated_first = getattr(node, "iter", None) or getattr(node, "value", None)
        if isinstance(evaluated_first, ast.AST):
            visit(evaluated_first)
        # Names in a nested scope are not globals.
        if not isinstance(node, (ast.Lambda, ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp, *_DEFINITIONS)):
            for child in ast.iter_child_nodes(node):
                if child is not evaluated_first:
                    visit(child)

    visit(node)
    return {name for name, is_assigned in assigned.items() if is_assigned}


def _changed_by(node: ast.AST) -> str | None:
    if isinstance(node, ast.Attribute | ast.Subscript) and not isinstance(node.ctx, ast.Load):
        return _root(node)
    if isinstance(node, ast.AugAssign):
        return _root(node.target)
    return None


def _root(node: ast.expr) -> str | None:
    while isinstance(node, ast.Attribute | ast.Subscript | ast.Call):
        node = node.func if isinstance(node, ast.Call) else node.value
    return node.id if isinstance(node, ast.Name) else None
