"""Random typed scalar expressions."""

import re
from random import Random

from tree import Node, sql

INT, DOUBLE, DECIMAL, STRING, BOOLEAN, TIMESTAMP = "i", "f", "d", "s", "b", "t"
TYPES = (INT, INT, DOUBLE, DECIMAL, STRING, STRING, BOOLEAN, BOOLEAN, TIMESTAMP)
SQL_TYPES = {INT: "INT", DOUBLE: "DOUBLE", DECIMAL: "DECIMAL(10, 2)", STRING: "STRING", BOOLEAN: "BOOLEAN", TIMESTAMP: "TIMESTAMP(3)"}
COMPARISONS = ("=", "<>", "<", "<=", ">", ">=")

LITERALS = {
    INT: ["0", "1", "2", "3", "-1", "7", "100"],
    DOUBLE: ["0e0", "0.5e0", "-2.5e0", "1e0", "1e3"],
    DECIMAL: ["0.00", "1.50", "-2.25", "10.00"],
    STRING: ["'a'", "'b'", "'ab'", "'12'", "'A b'"],
    BOOLEAN: ["TRUE", "FALSE"],
    TIMESTAMP: ["TIMESTAMP '2024-02-29 23:59:59.500'", "TIMESTAMP '2024-03-01 10:00:00.000'"],
}

# `$i` is a new INT expression and `$x` one of the template's own type. `$i1` is the same expression wherever it occurs, `#i` a literal and
# `@` a comparison operator.
GENERIC = [
    "CASE WHEN $b THEN $x ELSE $x END",
    "CASE WHEN $b THEN $x WHEN $b THEN $x END",
    "CASE $i WHEN 1 THEN $x WHEN 2 THEN $x ELSE $x END",
    "COALESCE($x, $x)",
    "NULLIF($x, $x)",
]
# Beyond ASCII, Flink's ASCII and INITCAP are wrong.
ASCII_TEXT = "REGEXP_REPLACE($s, '[éÉ]', 'e')"
TEMPLATES = {
    INT: [
        *("($i + $i)", "($i - $i)", "($i * $i)", "(- $i)", "ABS($i)", "SIGN($i)", "GREATEST($i, $i)", "LEAST($i, $i)", "IFNULL($i, $i)"),
        *("($i / NULLIF($i, 0))", "MOD($i, 3)", "CASE WHEN $i1 <> 0 THEN $i / $i1 ELSE $i END", "CASE WHEN $i1 = 0 THEN $i ELSE MOD($i, $i1) END"),
        *("CHAR_LENGTH($s)", "POSITION($s IN $s)", f"ASCII({ASCII_TEXT})", "TRY_CAST($s AS INT)", "CAST($f AS INT)", "CAST($d AS INT)", "CAST($b AS INT)"),
        *("CAST(EXTRACT(DAY FROM $t) AS INT)", "CAST(DAYOFWEEK($t) AS INT)", "TIMESTAMPDIFF(HOUR, $t, $t)", "ROUND($i, -1)", "IF($b, $i, $i)"),
        "JSON_VALUE(PARSE_JSON(JSON_ARRAY($i, $i))[2], '$' RETURNING INT)",
        *("ARRAY[$i, $i][2]", "CARDINALITY(ARRAY_DISTINCT(ARRAY[$i, $i, $i]))"),
    ],
    DOUBLE: [
        *("($f + $f)", "($f - $i)", "($f * $f)", "($f / $f)", "(- $f)", "ABS($f)", "SQRT($f)", "FLOOR($f)", "CEIL($f)", "SIGN($f)"),
        *("CAST($i AS DOUBLE)", "CAST($d AS DOUBLE)", "TRY_CAST($s AS DOUBLE)", "POWER($i, 2)"),
    ],
    DECIMAL: ["($d + $d)", "($d - $i)", "($d * $d)", "($d / NULLIF($i, 0))", "(- $d)", "ABS($d)", "ROUND($d, 1)", "FLOOR($d)", "CAST($i AS DECIMAL(12, 2))"],
    STRING: [
        *("($s || $s)", "CONCAT($s, $s)", "CONCAT_WS('-', $s, $s)", "UPPER($s)", "LOWER($s)", "TRIM($s)", "REVERSE($s)", f"INITCAP({ASCII_TEXT})"),
        *("SUBSTRING($s FROM $i)", "SUBSTRING($s, $i, 2)", "LEFT($s, $i)", "RIGHT($s, $i)", "LPAD($s, MOD($i, 6), 'xy')", "RPAD($s, 3, $s)"),
        *("REPLACE($s, 'a', $s)", "REGEXP_REPLACE($s, '[ab]+', '_')", "REGEXP_EXTRACT($s, '([0-9]+)', 1)", "SPLIT_INDEX($s, ' ', 1)"),
        *("CAST($i AS STRING)", "CAST($d AS STRING)", "CAST($b AS STRING)", "CAST($t AS STRING)", "DATE_FORMAT($t, 'yyyy-MM-dd HH')", "REPEAT($s, 2)"),
        *("JSON_STRING(TRY_PARSE_JSON($s))", "JSON_STRING(PARSE_JSON(JSON_ARRAY($s, $d, $b))[$i])"),
        "JSON_STRING(PARSE_JSON(JSON_OBJECT('b' VALUE $d, 'a' VALUE $s ABSENT ON NULL))['a'])",
    ],
    BOOLEAN: [
        *("($b AND $b)", "($b OR $b)", "(NOT $b)") * 2,
        *("($i @ $i)", "($i @ $i)", "($s @ $s)", "($f @ $f)", "($d @ $d)", "($i @ $d)", "($i @ $f)", "($t @ $t)", "($b = $b)"),
        *("($i IS NULL)", "($s IS NOT NULL)", "($b IS TRUE)", "($b IS NOT FALSE)", "($i IS DISTINCT FROM $i)", "($s IS NOT DISTINCT FROM $s)"),
        *("($i BETWEEN $i AND $i)", "($i NOT BETWEEN #i AND #i)", "($i IN (#i, #i, #i))", "($i NOT IN ($i, $i))", "($s IN (#s, #s))"),
        *("(TRY_PARSE_JSON($s) IS NULL)", "(TRY_PARSE_JSON($s) = TRY_PARSE_JSON($s))"),
        *("($s LIKE 'a%')", "($s NOT LIKE '%b_')", "($s SIMILAR TO '(a|b)+')", "REGEXP($s, '^[0-9]')", "IS_DIGIT($s)"),
        *("($i1 <> 0 AND $i / $i1 @ $i)", "($i1 = 0 OR MOD($i, $i1) @ $i)", "(REGEXP($s1, '^[0-9]{1,4}\\z') AND CAST($s1 AS INT) @ $i)"),
    ],
    TIMESTAMP: ["($t + INTERVAL '1' DAY)", "($t - INTERVAL '1' MONTH)", "TIMESTAMPADD(MINUTE, MOD($i, 500), $t)", "CAST(FLOOR($t TO HOUR) AS TIMESTAMP(3))"],
}
PLACEHOLDER = re.compile(r"(\$[ifdsbtx]\d?|#[ifdsbt]|@)")


class Expressions:
    """Generates expressions over `columns`, a list of (SQL name, type)."""

    templates = TEMPLATES

    def __init__(self, random: Random, columns: list[tuple[str, str]]) -> None:
        self.random, self.columns = random, columns

    def any(self, depth: int = 2) -> Node:
        return self.of(self.random.choice(TYPES), depth)

    def condition(self, depth: int = 2) -> Node:
        if self.random.random() < 0.06:
            return sql(self.random.choice(["1 = 0", "1 = 1", "CAST(NULL AS BOOLEAN)"]), kind=BOOLEAN)
        return self.of(BOOLEAN, depth)

    def of(self, kind: str, depth: int = 2) -> Node:
        if depth == 0:
            return self.leaf(kind)
        template = self.random.choice(GENERIC if self.random.random() < 0.15 else self.templates[kind])
        named: dict[str, Node] = {}
        pieces: list[str | Node] = []
        for piece in PLACEHOLDER.split(template):
            if piece == "@":
                pieces.append(self.random.choice(COMPARISONS))
            elif piece.startswith("#"):
                pieces.append(self.random.choice(LITERALS[piece[1]]))
            elif piece.startswith("$"):
                operand = self.of(kind if piece[1] == "x" else piece[1], self.random.randrange(depth))
                pieces.append(named.setdefault(piece, operand) if len(piece) == 3 else operand)
            else:
                pieces.append(piece)
        return sql(*pieces, kind=kind, simpler=[self.column(kind)])

    def leaf(self, kind: str) -> Node:
        draw = self.random.random()
        if draw < 0.03:
            return sql(f"CAST(NULL AS {SQL_TYPES[kind]})", kind=kind)
        return self.literal(kind) if draw < 0.2 else self.column(kind)

    def column(self, kind: str) -> Node:
        names = [name for name, column_kind in self.columns if column_kind == kind]
        return sql(self.random.choice(names), kind=kind) if names else self.literal(kind)

    def literal(self, kind: str) -> Node:
        text = self.random.choice(LITERALS[kind])
        # A bare literal is a CHAR(n), which Flink pads with spaces in CASE.
        return sql(f"CAST({text} AS STRING)" if kind == STRING else f"({text})" if text[0] == "-" else text, kind=kind)
