"""Finds the parameters and the ends of queries in a cell. All real parsing happens in the session."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator

_TOKEN = re.compile(
    r"""(?P<comment>--[^\n]*|/\*.*?(?:\*/|\Z))
      | '[^']*'?|`[^`]*`?|"[^"]*"?
      | (?<![\w':]):(?P<parameter>[^\W\d]\w*)
      | \w+|\S""",
    re.VERBOSE | re.DOTALL,
)
_QUERY_STARTS = {"SELECT", "WITH", "VALUES", "TABLE", "("}
_NAME = r"(?:`[^`]*`(?: ?`[^`]*`)*|\w+)"
_TEMPORARY = re.compile(rf"CREATE (?:OR REPLACE )?TEMPORARY (?P<kind>TABLE|VIEW) (?!IF NOT EXISTS )(?P<name>{_NAME}(?: \. {_NAME})*)", re.IGNORECASE)
_DEFINITION_TOKENS = 32


def parameter_names(text: str) -> set[str]:
    """The names of the `:name` placeholders outside of strings and comments."""
    return {token["parameter"] for token in _TOKEN.finditer(text) if token["parameter"]}


def words(text: str) -> set[str]:
    """The tokens in lower case, without identifier quotes."""
    return {token[0].strip("`").lower() for token in _TOKEN.finditer(text)}


def parts(text: str) -> Iterator[str]:
    """Splits the text after each query, so that a query can run before the statements that follow it, and before each temporary table or view.

    Each part is padded to its position in the text, which keeps the lines and columns of errors right.
    """
    start = 0
    first_word = None
    has_statement = False
    for token in _TOKEN.finditer(text):
        if token["comment"]:
            continue
        if token[0] != ";":
            if has_statement and first_word is None and token[0].upper() == "CREATE" and temporary_definition(text[token.start() :]):
                yield _padded(text, start, token.start())
                start = token.start()
            first_word = first_word or token[0].upper()
            has_statement = True
            continue
        if first_word in _QUERY_STARTS:
            yield _padded(text, start, token.end())
            start, has_statement = token.end(), False
        first_word = None
    if has_statement:
        yield _padded(text, start, len(text))


def temporary_definition(text: str) -> tuple[str, str] | None:
    """TABLE or VIEW, and the quoted name, if the text begins by creating a temporary one without IF NOT EXISTS."""
    tokens = (token for token in _TOKEN.finditer(text) if not token["comment"])
    found = _TEMPORARY.match(" ".join(token[0] for token in itertools.islice(tokens, _DEFINITION_TOKENS)))
    if found is None:
        return None
    # The tokenizer ends a name at a doubled backtick.
    names = re.findall(_NAME, found["name"].replace("` `", "``"))
    return found["kind"].upper(), ".".join(name if name.startswith("`") else f"`{name}`" for name in names)


def _padded(text: str, start: int, end: int) -> str:
    column = start - text.rfind("\n", 0, start) - 1
    return "\n" * text.count("\n", 0, start) + " " * column + text[start:end]
