"""Tables with values at the edges of each type, and random queries that compute with them."""

import random

from draws import Draws
from exact import BITS, bounds
from tables import Row, Table
from tree import Node, dialects, optional, sql

MONEY, WIDE, TIMESTAMP = "DECIMAL(10, 2)", "DECIMAL(38, 0)", "TIMESTAMP(3)"
EXACT = [*BITS, MONEY, WIDE]


def integers(bits: int) -> list[object]:
    limit = 2 ** (bits - 1)
    return [-limit, -limit + 1, limit - 1, limit - 2, limit // 2, -limit // 2, 2 ** (bits // 2), -1, 0, 1, 2, 5, -15]


# Each column with its type and values.
COLUMNS: dict[str, tuple[str, list[object]]] = {
    **{f"i{bits}": (kind, integers(bits)) for kind, bits in BITS.items()},
    "m": (MONEY, ["99999999.99", "-99999999.99", "127.50", "-128.99", "32767.99", "0.01", "-0.50", "0", "2.50", "10000"]),
    "w": (WIDE, [10**38 - 1, 1 - 10**38, 6 * 10**37, 10**19, 2**63, -(2**63), 2**63 - 1, 10**8, -1, 0, 3]),
    "d": ("DOUBLE", ["NaN", "Infinity", "-Infinity", 1e300, -1e20, 2.0**63, -(2.0**63), 2147483647.9, -2147483648.9, 127.9, 99999999.995, 1e-300, -0.5, 0.0]),
    "s": ("STRING", ["127", "128", "-32769", "2147483648", "9223372036854775807", "9223372036854775808", "9" * 38, "1" + "0" * 38, " 12 ", "1", "0", "x", ""]),
    "c": ("STRING", ["2024-02-29", "2026-02-29", "2026-04-31", "2026-13-01", "1969-12-31", "0002-01-01", "9999-12-31", "1900-02-29", "x"]),
    "t": (
        TIMESTAMP,
        [
            *("0002-01-01 00:00:00", "1582-10-10 12:00:00", "1900-03-01 06:00:00", "1965-05-10 14:30:00", "1969-12-31 23:59:59.999", "1970-01-01 00:00:00"),
            *("2024-01-15 12:00:00", "2024-02-15 11:00:00", "2024-02-15 12:00:00", "2038-01-19 03:14:08", "9998-12-27 23:59:59.999"),
        ],
    ),
}
COLUMNS |= {f"other_{name}": column for name, column in COLUMNS.items() if name not in ("s", "c")}
DEFINITION = "id INT, k INT, " + ", ".join(f"{name} {kind}" for name, (kind, _) in COLUMNS.items())

# Flink's template, DuckDB's, and the types of the operands.
Form = tuple[str, str, tuple[str, ...]]


def same(template: str, *operands: str) -> Form:
    return template, template, operands


def casts(kind: str) -> list[Form]:
    """DuckDB rounds to an integer where Flink SQL drops the fraction, and reads a DOUBLE by its binary value instead of its digits."""
    forms: list[Form] = []
    for function in ("CAST", "TRY_CAST"):
        for source in (*EXACT, "DOUBLE", "STRING"):
            value = "{0}"
            if kind in BITS and source in (MONEY, "DOUBLE"):
                value = "trunc({0})"
            elif source == "DOUBLE":
                value = "CAST({0} AS VARCHAR)"
            forms.append((f"{function}({{0}} AS {kind})", f"{function}({value} AS {kind})", (source,)))
    return forms


def arithmetic(kind: str) -> list[Form]:
    """DuckDB computes in a wider type, and checks the result. Weir may pass on an integer that exceeds its type."""
    wide = "DECIMAL(38, 2)" if kind == MONEY else "HUGEINT"
    templates = ["({0} + {1})", "({0} - {1})", "({0} * {1})", "(- {0})", "ABS({0})"]
    if kind in BITS:
        templates += ["({0} / NULLIF({1}, 0))", "MOD({0}, NULLIF({1}, 0))", "ROUND({0}, -1)"]
    forms: list[Form] = []
    for template in templates:
        value = template.replace("{0}", f"CAST({{0}} AS {wide})")
        checked = f"narrowed({value}, {bounds(kind)})" if kind in BITS else f"CAST({value} AS {kind})"
        forms.append((f"CAST({template} AS {kind})" if kind == MONEY else template, checked, (kind,) * template.count("{")))
    return forms


def comparison(sign: str, left: str, right: str) -> Form:
    """No decimal of DuckDB holds both a product of BIGINTs and a fraction. DOUBLE keeps the order of an integer and an amount."""
    template = f"({{0}} {sign} {{1}})"
    return template, f"(CAST({{0}} AS DOUBLE) {sign} CAST({{1}} AS DOUBLE))" if MONEY in (left, right) else template, (left, right)


def forms() -> dict[str, list[Form]]:
    by_type = {kind: casts(kind) + arithmetic(kind) * 2 for kind in EXACT}
    by_type[MONEY] += [same(f"CAST({call} AS {MONEY})", MONEY) for call in ("ROUND({0}, 1)", "ROUND({0}, -1)", "CEIL({0})", "FLOOR({0})")]
    for unit in ("SECOND", "MINUTE", "HOUR", "DAY", "MONTH", "YEAR"):
        by_type["INT"].append((f"TIMESTAMPDIFF({unit}, {{0}}, {{1}})", f"narrowed(date_sub('{unit}', {{0}}, {{1}}), {bounds('INT')})", (TIMESTAMP, TIMESTAMP)))
        by_type["BIGINT"].append(same(f"EXTRACT({unit} FROM {{0}})", TIMESTAMP))
    by_type["DOUBLE"] = [same("CAST({0} AS DOUBLE)", kind) for kind in EXACT] + [same(f"({{0}} {sign} {{1}})", "DOUBLE", "DOUBLE") for sign in "+-*"]
    by_type["BOOLEAN"] = [comparison(sign, left, right) for sign in "<=" for left in EXACT[:5] for right in EXACT[:5]]
    by_type["DATE"] = [same("CAST({0} AS DATE)", TIMESTAMP), same("CAST(x.c AS DATE)"), same("TRY_CAST(x.c AS DATE)")]
    by_type[TIMESTAMP] = [
        *(same(f"({{0}} {sign} INTERVAL '1' {unit})", TIMESTAMP) for sign in "+-" for unit in ("DAY", "MONTH")),
        *((f"FLOOR({{0}} TO {unit})", f"date_trunc('{unit}', {{0}})", (TIMESTAMP,)) for unit in ("MINUTE", "HOUR", "DAY", "MONTH")),
        *(same(f"{function}(x.c || ' 10:00:00' AS {TIMESTAMP})") for function in ("CAST", "TRY_CAST")),
    ]
    return by_type


FORMS = forms()


def generate(generator: random.Random) -> tuple[Table, Table]:
    """`edge` is append-only. `history` is a changelog in which every extreme DOUBLE is replaced or deleted."""

    def row(number: int) -> Row:
        values = {name: None if generator.random() < 0.1 else generator.choice(choices) for name, (_, choices) in COLUMNS.items()}
        return {"id": number, "k": generator.randrange(4), **values}

    first = [row(number) for number in range(12)]
    updates = [(("-U", old), ("+U", row(number) | {"d": generator.choice([0.1, 1.0, -2.5, 1e-3])})) for number, old in enumerate(first[:8])]
    changes = (*((("+I", new),) for new in first), *updates, *((("-D", old),) for old in first[8:]))
    return Table("edge", DEFINITION, tuple((("+I", row(number)),) for number in range(16))), Table("history", DEFINITION, changes)


class EdgeQueries(Draws):
    def any(self, is_batch: bool) -> tuple[str, Node]:
        return self.one_of([self.edge_values, self.edge_groups, self.edge_frames] if is_batch else [self.edge_values] * 3 + [self.edge_history])

    def expression(self, kind: str, depth: int) -> Node:
        columns = [name for name, (column_type, _) in COLUMNS.items() if column_type == kind]
        if kind == "STRING":
            return sql("x.s", kind=kind)
        if columns and depth <= 0:
            return sql(f"x.{self.random.choice(columns)}", kind=kind)
        flink, duckdb, operands = self.random.choice(FORMS[kind])
        return dialects(flink, duckdb, *(self.operand(operand, self.random.randrange(depth)) for operand in operands), kind=kind)

    def operand(self, kind: str, depth: int) -> Node:
        """Weir passes on more than 38 digits unless the query casts them, and DuckDB cannot."""
        value = self.expression(kind, depth)
        return dialects(f"CAST({{0}} AS {WIDE})", "attempted({0})", value) if kind == WIDE and depth > 0 else value

    def aggregate(self, window: str = "") -> Node:
        kind = self.random.choice(EXACT)
        total = f"SUM({{0}}){window}"
        # DuckDB's own sum of decimals has only 128 bits.
        exact = f"CAST(CAST(SUM(CAST(CAST({{0}} AS VARCHAR) AS BIGNUM)){window} AS VARCHAR) AS {WIDE})"
        sums = {MONEY: total, WIDE: exact}.get(kind, f"CAST({total} AS {kind})")
        choices = [(total, sums, (kind,))] * 3 + [same(f"{name}({{0}}){window}", self.random.choice([kind, "DOUBLE", TIMESTAMP])) for name in ("MIN", "MAX")]
        if kind in BITS:
            choices.append((f"AVG({{0}}){window}", f"{total} / NULLIF(COUNT({{0}}){window}, 0)", (kind,)))
            choices.append(same(f"{self.random.choice(['VAR_POP', 'STDDEV_SAMP'])}(CAST(x.i32 AS DOUBLE)){window}"))
        flink, duckdb, operands = self.random.choice(choices)
        return dialects(flink, duckdb, *(self.expression(operand, 0) for operand in operands))

    def outputs(self, values: list[Node]) -> Node:
        return sql(*(optional(", ", value, f" AS o{number}") for number, value in enumerate(values)))

    def edge_values(self) -> Node:
        values = [self.expression(self.random.choice(list(FORMS)), self.random.choice([1, 2])) for _ in range(2)]
        return sql("SELECT x.id", self.outputs(values), " FROM edge AS x")

    def edge_groups(self) -> Node:
        return sql("SELECT x.k", self.outputs([self.aggregate(), self.aggregate()]), " FROM edge AS x GROUP BY x.k")

    def edge_frames(self) -> Node:
        frame = self.random.choice(["2 PRECEDING AND CURRENT ROW", "UNBOUNDED PRECEDING AND CURRENT ROW", "1 PRECEDING AND 1 FOLLOWING"])
        return sql("SELECT x.id", self.outputs([self.aggregate(f" OVER (PARTITION BY x.k ORDER BY x.id ROWS BETWEEN {frame})")]), " FROM edge AS x")

    def edge_history(self) -> Node:
        calls = ["SUM(x.d)", "AVG(x.d)", "MIN(x.d)", "MAX(x.d)", "VAR_POP(x.d)", "STDDEV_SAMP(x.d)", "SUM(DISTINCT x.d)", "SUM(x.m)", "MAX(x.w)"]
        return sql("SELECT x.k", self.outputs([sql(call) for call in self.random.sample(calls, 3)]), " FROM history AS x GROUP BY x.k")
