"""Code as text that does not depend on its layout or on the Python version."""

import ast
import functools
import hashlib
import linecache
from collections.abc import Iterable
from types import CodeType

_IGNORED_FIELDS = {"annotation", "ctx", "kind", "returns", "type_comment"}


def digest(texts: Iterable[str]) -> str:
    return hashlib.sha256("\0".join(texts).encode(errors="backslashreplace")).hexdigest()[:32]


def node_text(root: ast.AST) -> str:
    """Leaves out empty fields, because newer versions of Python add some."""
    words: list[str] = []
    pending: list[object] = [root]
    while pending:
        item = pending.pop()
        if isinstance(item, ast.Constant):
            words.append(ascii(hex(item.value) if type(item.value) is int else (item.value,)))
        elif isinstance(item, ast.AST):
            fields = [(name, value) for name, value in ast.iter_fields(item) if name not in _IGNORED_FIELDS and not _is_empty(name, value)]
            words.append(f"{type(item).__name__}({','.join(name for name, _ in fields)})")
            pending.extend(value for _, value in fields)
        elif isinstance(item, list):
            kept = [part for part in item if not _has_no_effect(part)]
            words.append(f"[{len(kept)}]")
            pending.extend(kept)
        else:
            words.append(str(item))
    return " ".join(words)


def _is_empty(field: str, value: object) -> bool:
    return value in (None, []) or (field, value) == ("is_lazy", 0)


def function_text(code: CodeType) -> str:
    """The parameters and body of a function, or its bytecode if it has no source."""
    source = "".join(linecache.getlines(code.co_filename))
    found = _functions(source).get((code.co_name, code.co_firstlineno), [])
    if len(found) == 1:
        node = found[0]
        return " ".join(node_text(part) for part in [node.args, *(node.body if isinstance(node.body, list) else [node.body])] if not _has_no_effect(part))
    return _bytecode_text(code)


def _bytecode_text(value: object) -> str:
    if isinstance(value, CodeType):
        return ascii([value.co_code, value.co_names, [_bytecode_text(constant) for constant in value.co_consts]])
    return ascii(sorted(map(ascii, value)) if isinstance(value, frozenset) else value)


@functools.lru_cache(maxsize=8)
def _functions(source: str) -> dict[tuple[str, int], list[ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda]]:
    """By the name and first line that their code objects have."""
    try:
        tree = ast.parse(source)
    except (SyntaxError, ValueError):
        return {}
    found: dict[tuple[str, int], list[ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda]] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Lambda):
            found.setdefault(("<lambda>", node.lineno), []).append(node)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            found.setdefault((node.name, min([node.lineno, *(it.lineno for it in node.decorator_list)])), []).append(node)
    return found


def _has_no_effect(node: object) -> bool:
    """A docstring."""
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
