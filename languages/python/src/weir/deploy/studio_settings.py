"""Finds the settings and Java functions of a Zeppelin note, and writes them as SQL."""

import ast
import re

from .slicing import literal
from .sql_text import quoted_string, set_statement

# These configure Zeppelin or the Flink cluster that it starts.
_INTERPRETER_KEY = re.compile(r"(flink|zeppelin|local|yarn|kubernetes|jobmanager|taskmanager|high-availability|rest|web)\..*|[A-Z_]+")
ENVIRONMENT = r"(?:[sb]t_?env(?:_?2)?|[sb]_?env)"
# The calls in PyFlink's spelling. Scala's are converted to it.
_SETTER = re.compile(ENVIRONMENT + r"\.get_config(?:\.get_configuration)?\.set(?:_string|_boolean|_integer|_long|_float|_double)?")
_JAVA_FUNCTION = re.compile(ENVIRONMENT + r"\.(?:register_(?:java_)?function|create_(?:java_)?temporary_(?:system_)?function)")
_SHORTCUTS = {
    "set_parallelism": "parallelism.default",
    "set_max_parallelism": "pipeline.max-parallelism",
    "enable_checkpointing": "execution.checkpointing.interval",
    "get_config.set_local_timezone": "table.local-time-zone",
}
_SCALA_IMPORT = re.compile(r"import\s+((?:\w+\.)+(\w+));?")
_SCALA_CLASS = re.compile(r"new\s+([\w.]+)(?:\(\))?|classOf\[([\w.]+)\]")


def of_conf(body: str) -> tuple[list[str], list[str]]:
    """The SET and ADD JAR statements of a %flink.conf paragraph, and the keys that do not apply to Weir."""
    statements, dropped = [], []
    for line in body.split("\n"):
        if found := re.fullmatch(r"\s*([^\s#!=:][^\s=:]*)\s*[=:]?\s*(.*?)\s*", line):
            if found[1] == "flink.execution.jars":
                statements += [f"ADD JAR {quoted_string(jar)}" for jar in map(str.strip, found[2].split(",")) if jar]
            elif _INTERPRETER_KEY.fullmatch(found[1]):
                dropped.append(found[1])
            else:
                statements.append(set_statement(found[1], found[2]))
    return statements, dropped


def of_python(node: ast.stmt) -> str | None:
    """The SQL statement for a call that changes a setting or registers a Java function."""
    if not (isinstance(node, ast.Expr) and isinstance(call := node.value, ast.Call)) or call.keywords:
        return None
    values = [_value(argument) for argument in call.args]
    arguments = [value for value in values if value is not None]
    method = ast.unparse(call.func).replace("()", "")
    if len(arguments) != len(values):
        return None
    if len(arguments) == 2 and _SETTER.fullmatch(method):
        return set_statement(*arguments)
    if len(arguments) == 2 and _JAVA_FUNCTION.fullmatch(method):
        return f"CREATE TEMPORARY SYSTEM FUNCTION `{arguments[0].replace('`', '``')}` AS {quoted_string(arguments[1])} LANGUAGE JAVA"
    owner, _, name = method.partition(".")
    if len(arguments) == 1 and re.fullmatch(ENVIRONMENT, owner) and name in _SHORTCUTS:
        return set_statement(_SHORTCUTS[name], f"{arguments[0]} ms" if name == "enable_checkpointing" else arguments[0])
    return None


def of_scala(body: str) -> list[str] | None:
    """The SQL statements of a Scala paragraph that has only imports and the calls of `of_python`, each on one line."""
    classes: dict[str, str] = {}
    statements = []
    for line in map(str.strip, body.split("\n")):
        if found := _SCALA_IMPORT.fullmatch(line):
            classes[found[2]] = found[1]
        elif line and not line.startswith("//"):
            statement = _scala_call(line, classes)
            if statement is None:
                return None
            statements.append(statement)
    return statements or None


def _scala_call(line: str, classes: dict[str, str]) -> str | None:
    # Strings are at the odd positions.
    parts = re.split(r'("(?:[^"\\]|\\.)*")', line)
    for index in range(0, len(parts), 2):
        code = re.sub(r"\.[a-z]\w*(?=[.(])", lambda name: re.sub(r"[A-Z]", lambda letter: f"_{letter[0].lower()}", name[0]), parts[index].partition("//")[0])
        names = [found[1] or found[2] for found in _SCALA_CLASS.finditer(code)]
        # A class without a package is defined in another paragraph.
        if any("." not in classes.get(name, name) for name in names):
            return None
        code = _SCALA_CLASS.sub(lambda found: repr(classes.get(found[1] or found[2], found[1] or found[2])), code)
        parts[index] = re.sub(r"(?<=\d)L\b", "", re.sub(r"\b(true|false)\b", r"'\1'", code))
    try:
        [node] = ast.parse("".join(parts)).body
    except (SyntaxError, ValueError):
        return None
    return of_python(node)


def _value(node: ast.expr) -> str | None:
    if isinstance(node, ast.Constant) and isinstance(node.value, bool | int | float):
        return str(node.value).lower()
    return literal(node)
