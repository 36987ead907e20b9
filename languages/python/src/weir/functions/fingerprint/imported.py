"""The statements that an imported function depends on.

Statements are compared instead of values, because a value such as `time.time()` or a client differs with every import.
"""

import ast
import hashlib
import importlib.util
import os
from collections.abc import Iterator
from dataclasses import dataclass
from importlib.machinery import PathFinder
from pathlib import Path
from typing import Any

from ...deploy import runtime
from ...deploy.statements import symbols
from .syntax import node_text

_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


@dataclass(frozen=True)
class _Module:
    package: str
    directory: Path
    statements: list[ast.stmt]


def texts(module: str, name: str, search_path: list[str]) -> list[str]:
    """The statements that define a global of a module, and those that they refer to in turn."""
    return sorted(_Search(search_path).of_global(module, name).texts)


class _Search:
    def __init__(self, search_path: list[str]) -> None:
        self._search_path = search_path
        self.texts: set[str] = set()
        # A module, one of its globals, and the attributes that may be read from that global.
        self.pending: list[tuple[str, str, frozenset[str]]] = []
        self._seen: set[tuple[str, str, frozenset[str]]] = set()
        self._modules: dict[str, _Module | None] = {}

    def of_global(self, module_name: str, name: str) -> "_Search":
        self.pending.append((module_name, name, frozenset()))
        while self.pending:
            self.visit(*self.pending.pop())
        return self

    def visit(self, module_name: str, name: str, attributes: frozenset[str]) -> None:
        module = self._module(module_name)
        if module is None or (module_name, name, attributes) in self._seen:
            return
        self._seen.add((module_name, name, attributes))
        defining = []
        for statement in module.statements:
            for node in _at_top_level(statement):
                self._follow_import(module, node, name, attributes)
            if _defines(statement, name):
                defining.append(node_text(statement))
                self._follow_statement(module_name, module, statement, attributes)
        if defining:
            self.texts.add("\n".join(defining))

    def _follow_statement(self, module_name: str, module: _Module, statement: ast.stmt, outer: frozenset[str]) -> None:
        nodes = list(ast.walk(statement))
        attributes = frozenset(node.attr for node in nodes if isinstance(node, ast.Attribute))
        # An assignment may give a module another name.
        attributes |= outer if isinstance(statement, ast.Assign) and isinstance(statement.value, ast.Name) else frozenset()
        names = set(_globals(statement))
        self.pending.extend((module_name, name, attributes) for name in names)
        for node in nodes:
            self._follow_import(module, node, None, attributes)
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                self._add_data_file(module.directory, node.value.lstrip("/"))

    def _follow_import(self, module: _Module, node: ast.AST, name: str | None, attributes: frozenset[str]) -> None:
        """Follows an import if it binds `name`, or in any case if `name` is None."""
        if isinstance(node, ast.Import):
            for alias in node.names:
                root = alias.name.partition(".")[0]
                if name in (None, alias.asname or root):
                    self._follow_module(alias.name if alias.asname else root, attributes)
        elif isinstance(node, ast.ImportFrom):
            try:
                origin = importlib.util.resolve_name("." * node.level + (node.module or ""), module.package)
            except ImportError:
                return
            for alias in node.names:
                if alias.name == "*" and name is not None:
                    self.pending.append((origin, name, attributes))
                elif name in (None, alias.asname or alias.name):
                    self.pending.append((origin, alias.name, attributes))
                    self._follow_module(f"{origin}.{alias.name}", attributes)

    def _follow_module(self, name: str, attributes: frozenset[str]) -> None:
        if self._module(name) is None:
            # Importing `floor` instead of `ceil` under the same name is a change. Moving a helper to another module is not.
            if self._module(name.partition(".")[0]) is None:
                self.texts.add(name)
            return
        for attribute in attributes:
            self.pending.append((name, attribute, attributes))
            if self._module(f"{name}.{attribute}") is not None:
                self._follow_module(f"{name}.{attribute}", attributes)

    def _add_data_file(self, directory: Path, name: str) -> None:
        if ".." not in Path(name).parts and not name.endswith((".py", ".log")) and os.path.isfile(directory / name):
            self.texts.add(hashlib.sha256((directory / name).read_bytes()).hexdigest())

    def _module(self, name: str) -> _Module | None:
        if name not in self._modules:
            self._modules[name] = _read_module(name, self._search_path)
        return self._modules[name]


def _read_module(name: str, search_path: list[str]) -> _Module | None:
    """A module of the user's, without importing it or its packages."""
    spec, locations = None, search_path
    for part in name.split("."):
        spec = PathFinder.find_spec(part, locations)
        if spec is None:
            return None
        locations = list(spec.submodule_search_locations or [])
    assert spec is not None
    loader: Any = spec.loader
    source = loader.get_source(spec.name) if hasattr(loader, "get_source") else None
    try:
        sources = runtime.cell_sources(source or "") if name == runtime.MODULE else [source or ""]
        statements = [statement for text in sources for statement in ast.parse(text).body]
    except (SyntaxError, ValueError):
        return None
    package = name if locations else name.rpartition(".")[0]
    return _Module(package, Path(spec.origin or "").parent, [it for it in statements if not _is_main_guard(it)])


def _is_main_guard(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.If) and not statement.orelse and ast.unparse(statement.test) == "__name__ == '__main__'"


def _at_top_level(statement: ast.stmt) -> Iterator[ast.AST]:
    """The nodes of a statement that are in the module's scope."""
    pending: list[ast.AST] = [statement]
    while pending:
        yield (node := pending.pop())
        if not isinstance(node, (*_DEFINITIONS, ast.Lambda, ast.comprehension)):
            pending.extend(ast.iter_child_nodes(node))


def _defines(statement: ast.stmt, name: str) -> bool:
    """Whether it assigns the global or changes it in place."""
    for node in _at_top_level(statement):
        if isinstance(node, _DEFINITIONS):
            registers = any(_root(decorator) == name and "register" in ast.unparse(decorator) for decorator in node.decorator_list)
            if node.name == name or registers or any(isinstance(it, ast.Global) and name in it.names for it in ast.walk(node)):
                return True
        elif isinstance(node, ast.Expr) and isinstance(node.value, ast.Call) and isinstance(node.value.func, ast.Attribute):
            if _root(node.value) == name:
                return True
        elif isinstance(getattr(node, "ctx", None), ast.Store | ast.Del) and _root(node) == name:
            return True
    return False


def _root(node: ast.AST) -> str | None:
    """`a` of `a.b[0].c()`."""
    while isinstance(node, ast.Attribute | ast.Subscript | ast.Call):
        node = node.func if isinstance(node, ast.Call) else node.value
    return node.id if isinstance(node, ast.Name) else None


def _globals(statement: ast.stmt) -> Iterator[str]:
    pending = [symbols(statement)]
    while pending:
        table = pending.pop()
        pending.extend(table.get_children())
        is_module = table.get_name() == "top" and table.get_lineno() == 0
        yield from (symbol.get_name() for symbol in table.get_symbols() if symbol.is_referenced() and (is_module or symbol.is_global()))
