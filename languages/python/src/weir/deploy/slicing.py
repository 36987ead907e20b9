"""Finds a notebook's functions, and the statements that they depend on."""

import ast
import builtins
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from . import DeployError
from .cells import SKIP_TAG
from .mutations import Tracker
from .statements import Statement

DECORATORS = {"udf", "udtf", "udaf", "udtaf"}
_INTERACTIVE = re.compile(r"\b(weir\.connect|weir\.notebook\.\w+|current_session|get_ipython|input)\(")
REGISTRATIONS = ("register_function", "create_temporary_function", "create_temporary_system_function")


@dataclass(frozen=True)
class Function:
    # The name in SQL, and the variable that holds it.
    name: str
    variable: str
    statement: Statement


def registration(node: ast.stmt) -> tuple[ast.expr, str | None] | None:
    """The function and the name in `session.register_function(f, "name")`, or in PyFlink's equivalents."""
    if not (isinstance(node, ast.Expr) and isinstance(call := node.value, ast.Call) and last_name(call.func) in REGISTRATIONS):
        return None
    arguments = [*call.args, *(keyword.value for keyword in call.keywords)]
    names = [text for argument in arguments if (text := literal(argument)) is not None]
    functions = [argument for argument in arguments if literal(argument) is None]
    return (functions[0], names[0] if names else None) if len(functions) == 1 else None


def literal(node: ast.expr) -> str | None:
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else None


def last_name(node: ast.expr) -> str | None:
    while isinstance(node, ast.Call):
        node = node.func
    return node.attr if isinstance(node, ast.Attribute) else node.id if isinstance(node, ast.Name) else None


def declared_functions(statements: Sequence[Statement]) -> dict[str, Function]:
    """By their upper-case name in SQL. A later definition replaces an earlier one."""
    decorators = set(DECORATORS)
    functions: dict[str, Function] = {}
    for statement in statements:
        if isinstance(statement.node, ast.ImportFrom):
            decorators |= {alias.asname for alias in statement.node.names if alias.asname and alias.name in DECORATORS}
        functions.update({function.name.upper(): function for function in _declared_by(statement, decorators)})
    return functions


def _declared_by(statement: Statement, decorators: set[str]) -> Iterator[Function]:
    node = statement.node
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        variable, calls = node.name, node.decorator_list
    elif isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name) and isinstance(node.value, ast.Call):
        variable, calls = node.targets[0].id, [node.value]
    else:
        return
    for call in calls:
        if last_name(call) in decorators:
            keywords = [keyword for part in ast.walk(call) if isinstance(part, ast.Call) and last_name(part) in decorators for keyword in part.keywords]
            names = [name for keyword in keywords if keyword.arg == "name" and (name := literal(keyword.value))]
            wrapped = (
                [argument.id for argument in call.args[:1] if isinstance(argument, ast.Name)]
                if isinstance(call, ast.Call) and isinstance(node, ast.Assign)
                else []
            )
            yield from (Function(name, variable, statement) for name in names or [variable, *wrapped])


class Slicer:
    """Answers for the namespace as it is after `statements` have run in order."""

    def __init__(self, statements: Sequence[Statement]) -> None:
        self._statements = statements
        self._changes: list[set[str]] = []
        # The names that each statement may change, with the cells that define them.
        self._doubts: list[dict[str, int]] = []
        # The statements of that kind that `needed_by` has passed over.
        self._doubted: dict[int, tuple[Function, str]] = {}
        definitions: dict[str, Statement] = {}
        tracker = Tracker()
        for statement in statements:
            try:
                effects = tracker.run(statement.node, (it.variable for it in _declared_by(statement, DECORATORS)))
            except RecursionError:
                raise DeployError(f"{statement.place}: the code is nested too deeply; move it to a module, or tag the cell '{SKIP_TAG}'") from None
            doubts = {name: definitions[name].cell for name in effects.may_change & definitions.keys()}
            # In the cell that creates an object, an unknown call sets it up. Later, it may be an experiment such as `client.send(...)`.
            setup = {name for name in (effects.may_change | effects.touches) & definitions.keys() if definitions[name].cell == statement.cell}
            self._changes.append(_assigned(statement, definitions) | effects.changes | setup)
            self._doubts.append(doubts)
            definitions.update(dict.fromkeys(statement.binds, statement))

    def needed_by(self, function: Function) -> set[Statement]:
        """Raises DeployError if the function depends on something that only a running notebook has."""
        end = len(self._statements)
        needed = {statement for statement in self._statements if isinstance(statement.node, ast.ImportFrom) and statement.node.module == "__future__"}
        # A name, the position at which it is read, and the statement that reads it.
        pending = [(function.variable, end, function.statement)]
        seen = set()
        while pending:
            name, position, reader = pending.pop()
            if (name, position) in seen:
                continue
            seen.add((name, position))
            for index in self._writers(name, position, function) or self._fallback(name, function, reader):
                statement = self._statements[index]
                _check_deployable(statement, function)
                needed.add(statement)
                pending += [(read, index, statement) for read in statement.reads | statement.reads_later]
                pending += [(read, when, statement) for read in statement.reads_later for when in (position, end)]
        return needed

    def check_skipped(self, deployed: set[Statement]) -> None:
        """Raises DeployError if leaving out the other statements may change the results of a function that was passed to `needed_by`."""
        for index, (function, name) in sorted(self._doubted.items()):
            if (statement := self._statements[index]) not in deployed:
                problem = f"this statement may change '{name}', which function '{function.name}' needs"
                cell = self._doubts[index][name]
                advice = f"to deploy it, pass --execute or move it to cell {cell}, which defines '{name}'; to leave it out, tag its cell '{SKIP_TAG}'"
                raise DeployError(f"{statement.place}: {problem}; {advice}")

    def _writers(self, name: str, position: int, function: Function) -> list[int]:
        writers = []
        for index in reversed(range(position)):
            statement = self._statements[index]
            if name in self._changes[index]:
                writers.append(index)
                if name in statement.binds and statement.always_binds:
                    break
            elif name in self._doubts[index]:
                self._doubted.setdefault(index, (function, name))
        return writers

    def _fallback(self, name: str, function: Function, reader: Statement) -> list[int]:
        """For a name that nothing has assigned yet."""
        stars = [index for index, it in enumerate(self._statements) if isinstance(it.node, ast.ImportFrom) and it.node.names[0].name == "*"]
        if stars or hasattr(builtins, name) or name.startswith("__") or any(name in it.binds | it.binds_later for it in self._statements):
            return stars
        raise DeployError(f"{reader.place}: function '{function.name}' needs '{name}', which no Python cell before the INSERT defines")


def _assigned(statement: Statement, definitions: dict[str, Statement]) -> set[str]:
    """Includes what the notebook's own functions assign when the statement calls them."""
    changes = statement.binds | statement.mutates
    if isinstance(statement.node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        return changes
    calls = [node for node in ast.walk(statement.node) if isinstance(node, ast.Call) and isinstance(node.func, ast.Name)]
    pending, seen = [name for call in calls if (name := last_name(call.func))], set()
    while pending:
        callee = definitions.get(pending.pop())
        if callee is None or callee in seen or any(_declared_by(callee, DECORATORS)):
            continue
        seen.add(callee)
        changes |= callee.binds_later
        pending += callee.reads_later
    return changes


def _check_deployable(statement: Statement, function: Function) -> None:
    for node in ast.walk(statement.node):
        if isinstance(node, ast.Call) and _INTERACTIVE.match(f"{ast.unparse(node.func)}("):
            advice = "an application has no session, query results, magics or input, so use a constant, or a file in 'python.files'"
            raise DeployError(f"cell {statement.cell}, line {node.lineno}: function '{function.name}' depends on this line; {advice}")
