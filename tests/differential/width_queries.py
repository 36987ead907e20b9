"""Random queries over narrow integers, wide decimals and times of low precision, whose values must keep their digits and fit their types."""

import random

import exact
from draws import Draws, append_only, changelog
from exact import BITS
from queries import JOINS
from tables import Row, Table
from tree import Node, dialects, sql

UNITS = ("MILLISECOND", "SECOND", "MINUTE", "DAY")
PRECISIONS = (0, 1, 2, 4)


def extremes(bits: int) -> list[object]:
    limit = 2 ** (bits - 1)
    return [-limit, limit - 1, limit - 1, limit - 28, limit // 2, -1, 0, 1]


# These have at most nine digits on each side of the point, so that DuckDB can multiply them exactly.
DECIMALS: list[object] = ["0.00000012", "0.123456789", "-0.000000001", "1", "2", "-3.5", "0.000001", "987654321.123456789"]
FRACTIONS = ("", ".04", ".1", ".149", ".15", ".9", ".99996")
COLUMNS: dict[str, tuple[str, list[object]]] = {
    **{f"{side}{bits}": (kind, extremes(bits)) for kind, bits in BITS.items() for side in "ab"},
    "starts": ("TIMESTAMP(3)", ["1900-01-01 00:00:00", "2024-01-01 10:00:00", "2024-01-01 10:59:59.999"]),
    "ends": ("TIMESTAMP(3)", ["2024-01-01 11:00:00", "2024-03-01 00:00:00", "9999-12-31 00:00:00"]),
    "d18": ("DECIMAL(38, 18)", DECIMALS),
    "e18": ("DECIMAL(38, 18)", DECIMALS),
    "d10": ("DECIMAL(38, 10)", DECIMALS),
    "d9": ("DECIMAL(20, 9)", DECIMALS),
    **{
        f"t{digits}": (f"TIMESTAMP({digits})", [f"{day} 23:59:59{part}" for day in ("1969-12-31", "2024-02-29") for part in FRACTIONS]) for digits in PRECISIONS
    },
    "clock": ("TIME(0)", [f"10:00:0{second}{part[:4]}" for second in (0, 1) for part in FRACTIONS]),
}
DEFINITION = "id INT, k INT, " + ", ".join(f"{name} {kind}" for name, (kind, _) in COLUMNS.items())


def generate(generator: random.Random) -> tuple[Table, ...]:
    def rows(count: int) -> list[Row]:
        return [
            {"id": number, "k": generator.randrange(3)}
            | {name: None if generator.random() < 0.1 else generator.choice(values) for name, (_, values) in COLUMNS.items()}
            for number in range(count)
        ]

    return append_only("measures", DEFINITION, rows(10)), changelog(generator, "corrected", DEFINITION, rows(7), generator.sample(rows(10), 4))


class WidthQueries(Draws):
    def any(self, is_batch: bool) -> tuple[str, Node]:
        return self.one_of([self.wide_sum, self.wide_sum, self.wide_difference, self.wide_difference, self.wide_decimal, self.coarse_time])

    def rows(self) -> str:
        return f" FROM {self.pick('measures', 'measures', 'corrected')} AS x"

    def kind(self) -> str:
        return self.pick("TINYINT", "TINYINT", "SMALLINT", "INT", "INT", "BIGINT")

    def column(self, kind: str) -> Node:
        return sql(f"x.{self.pick('a', 'b')}{BITS[kind]}")

    def difference(self, kind: str) -> Node:
        """A result that can exceed the type of its operands."""
        template = self.pick("({0} - {1})", "({0} - {1})", "({0} + {1})", "ABS({0})", "(- {0})", "ABS({0} - {1})")
        return exact.wide(template, self.column(kind), self.column(kind))

    def taken(self, value: Node, kind: str) -> Node:
        """Passes a value of that type to a consumer. Only the result must fit its type."""
        target = self.pick(*BITS)
        return self.pick(
            exact.cast(value, "BIGINT"),
            exact.cast(value, target),
            exact.cast(self.pick(exact.cast(value, target), sql("TRY_CAST(", value, f" AS {target})")), "BIGINT"),
            exact.cast_to_decimal(value, 30),
            sql("CAST(", value, " AS DOUBLE)"),
            sql("(", self.compared(value, 0, 100, 3600, 5000000000, "x.k"), ")"),
            sql("(", value, " BETWEEN -200 AND 40000)"),
            sql("CASE WHEN ", value, " > 100 THEN 'high' ELSE 'low' END"),
            exact.cast_to_decimal(sql(self.pick("COALESCE(", "NULLIF("), value, ", 0)"), 30),
            exact.narrowed(exact.wide("({0} + CAST(x.k AS BIGINT))", value), "BIGINT"),
            exact.modulo(value, sql("8")),
            exact.narrowed(exact.divide(value, sql("1000")), "BIGINT" if kind == "BIGINT" else "INT"),
            sql("CAST(", value, " * 0.5 AS DECIMAL(38, 1))"),
            exact.narrowed(value, kind),
        )

    def consumer(self, value: Node, kind: str, source: Node, clause: str) -> Node:
        derived = sql("(SELECT x.k, ", value, " AS v", source, ") AS x")
        # An operator stores an integer as a BIGINT at most.
        stored = sql("(SELECT x.k, ", exact.narrowed(value, "BIGINT"), " AS v", source, ") AS x")
        relation = self.pick(
            derived,
            sql(stored, f" {self.pick('JOIN', 'LEFT JOIN')} measures AS y ON {self.pick('x.k = y.id', 'x.v = y.a64', 'x.v > y.a16')}"),
            sql("(SELECT x.k, MAX(x.v) AS v FROM ", stored, " GROUP BY x.k) AS x"),
            sql("(SELECT DISTINCT x.k, x.v FROM ", stored, ") AS x"),
            sql("(SELECT x.k, x.v FROM ", stored, " ORDER BY x.v DESC, x.k LIMIT 2) AS x"),
            sql("(SELECT x.k, x.v FROM ", stored, " UNION ALL SELECT k, a8 FROM measures) AS x"),
        )
        return self.pick(
            *[sql("SELECT x.k, ", self.taken(value, kind), " AS o", self.sometimes(0.3, ", ", self.taken(value, kind), " AS q"), source)] * 2,
            sql("SELECT x.k", source, f" {clause} ", self.compared(value, 0, 100, 3600)),
            *[sql("SELECT x.k, ", self.taken(sql("x.v"), kind), " AS o FROM ", sql(relation, simpler=[derived]))] * 2,
        )

    def wide_sum(self) -> Node:
        kind = self.kind()

        def total() -> Node:
            call = sql("SUM(", self.pick("", "", "", "DISTINCT "), self.pick(*[self.column(kind)] * 3, exact.narrowed(self.difference(kind), "BIGINT")), ")")
            return sql(call, self.sometimes(0.2, " FILTER (WHERE x.id > 1)"))

        value = self.pick(total(), total(), sql("(", total(), " - ", total(), ")"))
        join = self.sometimes(0.2, f" {self.pick(*JOINS)} measures AS y ON x.k = y.k")
        return self.consumer(value, kind, sql(self.rows(), join, " GROUP BY x.k"), "HAVING")

    def wide_difference(self) -> Node:
        source = sql(self.rows())
        if self.random.random() < 0.3:
            unit = self.pick(*UNITS)
            ends = self.random.sample([sql("x.starts"), sql("x.ends")], 2)
            return self.consumer(dialects(f"TIMESTAMPDIFF({unit}, {{0}}, {{1}})", f"date_sub('{unit}', {{0}}, {{1}})", *ends), "INT", source, "WHERE")
        kind = self.kind()
        return self.consumer(self.difference(kind), kind, source, "WHERE")

    def wide_decimal(self) -> Node:
        def column() -> Node:
            name = f"x.{self.pick('d18', 'e18', 'd10', 'd9')}"
            return dialects(name, f"CAST({name} AS DECIMAL(19, 9))")

        finest = dialects("x.d18", "CAST(x.d18 AS DECIMAL(19, 9))")
        factor = self.pick(sql("2"), sql("x.k"), sql("x.a16"), sql("CAST(x.k AS BIGINT)"))
        unscaled = "CAST({0} * 1000000000 AS HUGEINT) * 1000000000000"
        quotient = f"(CAST(rounded_quotient({unscaled}, NULLIF(CAST({{1}} * 1000000000 AS HUGEINT), 0)) AS DECIMAL(38, 0)) * 0.000000000001)"
        value = self.pick(
            sql("(", column(), self.pick(" + ", " - "), column(), ")"),
            sql("(", column(), " * ", factor, ")"),
            sql("(", finest, " * ", column(), ")"),
            dialects("ROUND({0} / NULLIF({1}, 0), 12)", quotient, finest, self.pick(column(), dialects("{0}", "CAST({0} AS HUGEINT)", factor))),
            sql("COALESCE(", column(), ", ", factor, ")"),
        )
        return self.pick(
            sql("SELECT x.id, ", value, " AS o", self.rows()),
            sql("SELECT x.id", self.rows(), " WHERE ", self.compared(value, 0, "0.00000024", 1)),
            sql(f"SELECT x.k, {self.pick('SUM', 'MAX')}(", value, ") AS o", self.rows(), " GROUP BY x.k"),
        )

    def coarse_time(self) -> Node:
        def time(alias: str) -> Node:
            column = f"{alias}.t{self.pick(*PRECISIONS)}"
            return self.pick(sql(column), sql(column), dialects(f"CAST({column} AS TIMESTAMP(0))", f"date_trunc('second', {column})"))

        key = self.pick(time("x"), time("x"), sql("x.clock"))
        return self.pick(
            sql("SELECT g, COUNT(*) AS n FROM (SELECT ", key, " AS g", self.rows(), ") GROUP BY g"),
            sql("SELECT x.k, COUNT(DISTINCT ", key, ") AS n, MAX(", key, ") AS o", self.rows(), " GROUP BY x.k"),
            sql("SELECT x.id", self.rows(), " WHERE ", self.compared(time("x"), "TIMESTAMP '2024-02-29 23:59:59'", "TIMESTAMP '1969-12-31 23:59:59.1'")),
            sql("SELECT x.id, y.id AS y_id", self.rows(), f" {self.pick(*JOINS)} measures AS y ON ", time("x"), " = ", time("y")),
            sql("SELECT x.id", self.rows(), " ORDER BY ", key, " DESC, x.id LIMIT 4"),
        )
