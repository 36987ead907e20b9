"""Operations that can fail, and the rule that says whether their failure counts.

DuckDB computes each of them exactly, so neither its types nor the order in which it evaluates expressions decide a verdict. It runs a query in up to two ways:

1. Strictly: every failure is an error. The query's guards are spelled as CASE, so rows that they exclude are not evaluated.
   If DuckDB answers, Weir must give that answer.
2. Otherwise once for each of `SUBSTITUTES`, which stands in for the values that do not exist. If the answers differ, the result depends on
   such a value, and Weir must fail. If they are equal, Weir may give that answer or fail.
"""

import dataclasses

from tree import Node, dialects, sql

BITS = {"TINYINT": 8, "SMALLINT": 16, "INT": 32, "BIGINT": 64}
FAILURE = "a value fails"
STRICT = f"error('{FAILURE}')"
SUBSTITUTES = ("NULL", "0", "1", "2", "-100", "100")

MACROS = """
CREATE MACRO failed() AS NULL;
CREATE MACRO overflowed(v) AS v;
CREATE MACRO converted(v, low, high) AS CASE WHEN v < low OR v > high THEN failed() ELSE v END;
CREATE MACRO narrowed(v, low, high) AS CASE WHEN v < low OR v > high THEN overflowed(v) ELSE v END;
CREATE MACRO attempted(v) AS CASE WHEN TRY(v IS NULL) IS NULL THEN failed() ELSE v END;
CREATE MACRO parsed(s) AS CASE WHEN s IS NOT NULL AND TRY_CAST(s AS INT) IS NULL THEN failed() ELSE TRY_CAST(s AS INT) END;
CREATE MACRO quotient(a, b) AS CASE WHEN b = 0 AND a IS NOT NULL THEN failed() ELSE a::HUGEINT // NULLIF(b, 0) END;
CREATE MACRO remainder(a, b) AS CASE WHEN b = 0 AND a IS NOT NULL THEN failed() ELSE a::HUGEINT % NULLIF(b, 0) END;
CREATE MACRO rounded_quotient(a, b) AS quotient(2 * a::HUGEINT + sign(a) * abs(b), 2 * b::HUGEINT);
"""


def failing_as(substitute: str) -> str:
    """The statements that select one way of running a query."""
    overflowed = STRICT if substitute == STRICT else "v"
    return f"CREATE OR REPLACE MACRO failed() AS {substitute}; CREATE OR REPLACE MACRO overflowed(v) AS {overflowed}"


def bounds(kind: str) -> str:
    limit = 2 ** (BITS[kind] - 1)
    return f"{-limit}, {limit - 1}"


def cast(value: Node, kind: str) -> Node:
    return dialects(f"CAST({{0}} AS {kind})", f"converted({{0}}, {bounds(kind)})", value)


def cast_to_decimal(value: Node, digits: int) -> Node:
    """Casts an integer to a decimal with that many digits before the point."""
    largest = 10**digits - 1
    return dialects(f"CAST({{0}} AS DECIMAL({digits + 2}, 2))", f"converted({{0}}, {-largest}, {largest})", value)


def narrowed(value: Node, kind: str) -> Node:
    """Marks a place where Weir may keep a result in that type. It need not fail there if it returns the exact value."""
    return dialects("{0}", f"narrowed({{0}}, {bounds(kind)})", value)


def shown(total: Node) -> Node:
    """A column of a result must fit its type, and a sum has the type of its argument."""
    return sql("CAST(", total, " AS DECIMAL(38, 2))")


def wide(template: str, *operands: Node) -> Node:
    return dialects(template, template.replace("{0}", "CAST({0} AS HUGEINT)"), *operands)


def parse(text: Node) -> Node:
    return dialects("CAST({0} AS INT)", "parsed({0})", text)


def divide(dividend: Node, divisor: Node) -> Node:
    return dialects("({0} / {1})", "quotient({0}, {1})", dividend, divisor)


def modulo(dividend: Node, divisor: Node) -> Node:
    return dialects("MOD({0}, {1})", "remainder({0}, {1})", dividend, divisor)


def percentage(part: Node, total: Node) -> Node:
    return dialects(
        "CAST(100.0 * {0} / {1} AS DECIMAL(5, 2))",
        "(CAST(converted(rounded_quotient(10000 * {0}, {1}), -99999, 99999) AS DECIMAL(9, 0)) * 0.01)",
        part,
        total,
    )


def both(guard: Node, condition: Node) -> Node:
    """A conjunction in WHERE, ON or HAVING, where NULL excludes a row as FALSE does."""
    return dialects("{0} AND {1}", "CASE WHEN {0} THEN {1} ELSE FALSE END", guard, condition)


def either(guard: Node, condition: Node) -> Node:
    return dialects("({0} OR {1})", "CASE WHEN {0} THEN TRUE ELSE {0} OR {1} END", guard, condition)


def filtered(function: str, value: Node, guard: Node) -> Node:
    """DuckDB evaluates the argument of an aggregate before its FILTER."""
    return dialects(f"{function}({{0}}) FILTER (WHERE {{1}})", f"{function}(CASE WHEN {{1}} THEN {{0}} END)", value, guard)


def compared_exactly(value: Node) -> Node:
    """A number beyond the range of a join key equals no key, so Weir need not cast it."""
    head, *rest = value.duckdb or ("",)
    return dataclasses.replace(value, duckdb=("narrowed(", *rest)) if head == "converted(" else value
