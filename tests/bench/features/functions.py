"""A case for each family of functions, generated from the examples in the planner's list."""

import re
from pathlib import Path

from case import Case, Script

LIST = Path(__file__).parents[3] / "engine/sql/tests/functions.txt"
# The first literal of an example becomes a column with values of the same kind. The first matching pattern decides.
COLUMN_OF_LITERAL = {
    r"ARRAY\[\d[^]]*\]": "numbers",
    r"ARRAY\['[^]]*\]": "words",
    r"MAP\[[^]]*\]": "MAP['a', v, digits, g]",
    r"DATE '[^']*'": "dt",
    r"TIME '[^']*'": "CAST(ts AS TIME)",
    r"TIMESTAMP '[^']*'": "CAST(ts AS TIMESTAMP(3))",
    r"INTERVAL '[^']*' \w+": r"dt + \g<0>",
    r"X'[^']*'": "CAST(s AS BYTES)",
    r"'%[^']*', 1": "'%d %s', v",
    r"'\{[^']*'": "doc",
    r"'http[^']*'|'a%20'": "url",
    r"'[\d-]{10} [\d:]{8}'": "time_text",
    r"'[\d-]{10}'": "day_text",
    r"'(\d+\.){3}\d+'": "ip",
    r"'\d\d'": "hex",
    r"'\d'": "digits",
    r"'\w+=='": "b64",
    r"'a[,=][^']*'": "pairs",
    r"(?<=KEY )'a'": "CAST(id AS STRING)",
    r"'[^']*'": "s",
    r"\b\d+\.\d+\b": "price",
    r"\b\d+\b": "v",
    r"\bTRUE\b": "flag",
}
# Where the first literal is not the data.
EXAMPLES = {
    "CONCAT_WS": "CONCAT_WS(',', s, url)",
    "ELEMENT": "ELEMENT(ARRAY[v])",
    "ELT": "ELT(1 + MOD(v, 2), s, url)",
    "JSON_OBJECT": "JSON_OBJECT(KEY 'a' VALUE v, KEY 's' VALUE s)",
    "LOCATE": "LOCATE('b', s)",
    "LOG": "LOG(2, v)",
    "MAP_FROM_ARRAYS": "MAP_FROM_ARRAYS(words, ARRAY[v, g, v])",
    "POSITION": "POSITION('b' IN s)",
    "TRIM": "TRIM(BOTH 'a' FROM s)",
    # Flink's variance of integers is not exact.
    **{name: f"{name}(d)" for name in ("VAR_POP", "VAR_SAMP", "VARIANCE")},
}
# Their values differ between runs, so their columns get a name that the check skips.
VOLATILE = re.compile(r"RAND|UUID|NOW|PROCTIME|CURRENT_|LOCALTIME")
# Only batch jobs have it.
SKIPPED = {"APPROX_COUNT_DISTINCT"}


def with_column(example: str) -> str:
    found = [(match, column) for pattern, column in COLUMN_OF_LITERAL.items() if (match := re.search(pattern, example))]
    if not found:
        return example
    match, column = min(found, key=lambda pair: pair[0].start())
    return example[: match.start()] + match.expand(column) + example[match.end() :]


def families() -> dict[str, dict[str, str]]:
    """The expression of each supported function, by family and name."""
    found: dict[str, dict[str, str]] = {}
    for section in LIST.read_text().split("\n## ")[1:]:
        title, *lines = section.splitlines()
        examples = (line.split(": ", 1) for line in lines if ": " in line and not line.startswith(" "))
        found[title.split()[0].lower()] = {
            name: EXAMPLES.get(name) or with_column(example.removesuffix(" FROM t")) for name, example in examples if name not in SKIPPED
        }
    return {family: functions for family, functions in found.items() if functions}


def case(name: str, expressions: list[str], is_aggregate: bool) -> Case:
    columns = ", ".join(f"{text} AS {'unchecked' if VOLATILE.match(text) else 'f'}{number}" for number, text in enumerate(expressions))
    # Groups of ten keep the results of collecting functions small in every shape.
    query = f"SELECT {columns} FROM t" + " GROUP BY id / 10" * is_aggregate
    return Case(name, lambda _: Script([], query), divisor=5 if len(expressions) > 10 else 1)


def by_family() -> list[Case]:
    return [case(f"functions/{family}", list(functions.values()), family == "aggregates") for family, functions in families().items()]


def by_function() -> list[Case]:
    return [case(f"function/{name}", [text], family == "aggregates") for family, functions in families().items() for name, text in functions.items()]
