"""Finds skipped statements that can change state which no variable shows: that of a module, or the position of an iterator."""

import ast
from collections.abc import Mapping, Sequence
from pathlib import Path

from . import DeployError
from . import known_calls as known
from .doubts import refusal
from .local_modules import imported, local_modules, source_files
from .mutations import Tracker
from .slicing import declared_functions, last_name
from .statements import Statement

_READING = (known.SCALAR_FUNCTIONS, known.COPYING_FUNCTIONS, known.SELECTING_FUNCTIONS, known.SELECTING_METHODS, known.READING_METHODS)
_STATELESS_MODULES = {"base64", "date", "datetime", "hashlib", "json", "math", "re", "statistics"}
_CONTAINERS = (ast.List, ast.Set, ast.Dict, ast.ListComp, ast.SetComp, ast.DictComp)


def check_modules(statements: Sequence[Statement], needed: set[Statement], directory: Path) -> None:
    names = {name for statement in needed for name in imported(statement.node)}
    packages, shipped = {name.partition(".")[0] for name in names}, set(local_modules(names, directory))
    imports = {name for statement in statements for name in imported(statement.node)}
    aliases = (alias for statement in needed if isinstance(statement.node, ast.Import) for alias in statement.node.names)
    own_names = {alias.asname or alias.name.partition(".")[0] for alias in aliases if local_modules([alias.name], directory)}
    read_by_functions = {name for statement in needed for name in statement.reads_later}
    tracker = Tracker()
    for statement in statements:
        effects = tracker.run(statement.node, (function.variable for function in declared_functions([statement]).values()))
        if statement in needed and (changed := effects.changes & own_names & read_by_functions):
            # The workers of a live session import the module again.
            problem = f"the application would see this change of the module '{min(changed)}', but the notebook's queries do not"
            raise DeployError(f"{statement.place}: {problem}; make it in the module's file, or deploy with --execute to leave it out")
        for package in sorted(effects.called_packages) if statement not in needed else ():
            if own := local_modules((name for name in imports if name.partition(".")[0] == package), directory):
                matters = not shipped.isdisjoint(own) and not all(_only_reads(file) for module in own for file in source_files(module))
            else:
                matters = package in packages and package in effects.commanded_packages
            if matters:
                raise refusal(statement.cell, statement.line, f"this call of the module '{package}' can change a deployed function")


def _only_reads(file: Path) -> bool:
    """Whether the functions of a module are known to keep no state."""
    try:
        tree = ast.parse(file.read_bytes())
    except (SyntaxError, ValueError):
        return False
    functions = [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda)]
    own = {getattr(function, "name", None) for function in functions}
    for function in functions:
        local = _local_containers(function)
        for node in ast.walk(function):
            if isinstance(node, ast.Global | ast.Nonlocal):
                return False
            if isinstance(node, ast.Attribute | ast.Subscript) and not isinstance(node.ctx, ast.Load) and ast.unparse(node.value) not in local:
                return False
            if isinstance(node, ast.Call):
                callee, name = ast.unparse(node.func), last_name(node) or ""
                is_known = callee in own or callee.rpartition(".")[0] in local or callee.partition(".")[0] in _STATELESS_MODULES
                if not (is_known or name.endswith("Error") or any(names.fullmatch(name) for names in _READING)):
                    return False
    return True


def _local_containers(function: ast.AST) -> set[str]:
    """The variables that only ever hold a list, set or dictionary which the function has created."""
    nodes = list(ast.walk(function))
    created = {node.targets[0] for node in nodes if isinstance(node, ast.Assign) and len(node.targets) == 1 and isinstance(node.value, _CONTAINERS)}
    bound = [node for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)]
    others = {node.id for node in bound if node not in created} | {node.arg for node in nodes if isinstance(node, ast.arg)}
    return {node.id for node in bound} - others


def check_iterators(statements: Sequence[Statement], needed: set[Statement]) -> None:
    """Any use of an iterator can advance it, and those from which it was made."""
    calls = (node for statement in statements for node in ast.walk(statement.node) if isinstance(node, ast.Call))
    advanced = {ast.unparse(call.args[0]) for call in calls if last_name(call) == "next" and call.args}
    # For each variable, the statements that have created the iterators which it advances.
    iterators: dict[str, set[Statement]] = {}
    definitions: dict[str, Statement] = {}
    consumers: dict[Statement, Statement] = {}

    def reached(names: set[str]) -> set[Statement]:
        return {origin for name in names for origin in iterators.get(name, ())}

    def check(origins: set[Statement]) -> None:
        for origin, consumer in consumers.items():
            if origin in origins:
                raise refusal(consumer.cell, consumer.line, f"this statement can advance the iterator of {origin.place}, which a deployed function needs")

    for statement in statements:
        origins, is_function = reached(statement.reads | statement.reads_later), isinstance(statement.node, ast.FunctionDef)
        if statement in needed:
            check(origins)
        elif not is_function:
            consumers = dict.fromkeys(origins, statement) | consumers
        for name in statement.binds:
            is_iterator = name in advanced or _is_iterator(getattr(statement.node, "value", None), iterators, definitions)
            is_helper = is_function and not declared_functions([statement])
            iterators[name] = origins | {statement} if is_iterator else origins if is_helper else set()
            definitions[name] = statement
    for statement in needed:
        if isinstance(statement.node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef) or declared_functions([statement]):
            check(reached(statement.reads_later))


def _is_iterator(value: ast.expr | None, iterators: Mapping[str, set[Statement]], definitions: Mapping[str, Statement]) -> bool:
    if not isinstance(value, ast.Call):
        return isinstance(value, ast.GeneratorExp) or (isinstance(value, ast.Name) and bool(iterators.get(value.id)))
    callee = ast.unparse(value.func)
    is_generator = callee in definitions and any(isinstance(node, ast.Yield | ast.YieldFrom) for node in ast.walk(definitions[callee].node))
    return is_generator or bool(known.ITERATOR_FUNCTIONS.fullmatch(callee))
