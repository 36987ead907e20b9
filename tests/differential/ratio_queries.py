"""Random ratios and differences of aggregates. Most exist in the end, but not while one operand is ahead of the other."""

import random

import exact
from draws import Draws, append_only, changelog
from queries import JOINS
from tables import Row, Table
from tree import Node, sql

DEFINITION = "id INT, k INT, g INT, amount BIGINT, delta INT"


def generate(generator: random.Random) -> tuple[Table, ...]:
    """Amounts differ by orders of magnitude. The deltas of a key cancel each other in the end."""

    def rows(count: int) -> list[Row]:
        made: list[Row] = []
        for _ in range(count):
            key = generator.randrange(4)
            delta = generator.choice([1, 300, 70000])
            made += [{"k": key, "g": key // 2, "amount": generator.choice([1, 2, 7]) * 30 ** generator.randrange(4), "delta": sign * delta} for sign in (1, -1)]
        generator.shuffle(made)
        if generator.random() < 0.6:
            made.sort(key=lambda row: row["amount"])
        return [{"id": number, **row} for number, row in enumerate(made)]

    return (
        append_only("sales", DEFINITION, rows(generator.randint(4, 8))),
        changelog(generator, "ledger", DEFINITION, rows(4), generator.sample(rows(6), 5)),
        append_only("shops", "id INT, region INT", [{"id": key, "region": key // 2} for key in generator.sample(range(4), generator.choice([3, 4, 4]))]),
    )


class RatioQueries(Draws):
    def any(self, is_batch: bool) -> tuple[str, Node]:
        return self.one_of([self.part_of_total] * 3 + [self.ratio_in_condition, self.equal_totals, self.ratio_in_group, self.padded_divisor])

    def rows(self) -> Node:
        table = self.pick("sales", "sales", "ledger")
        plain = sql(f"{table} AS r")
        other = self.pick(
            f"SELECT s.id, s.k, h.region AS g, s.amount, s.delta FROM {table} AS s JOIN shops AS h ON s.k = h.id",
            f"SELECT * FROM {table} WHERE k IN (SELECT id FROM shops)",
            "SELECT * FROM sales UNION ALL SELECT id + 100, k, g, amount, delta FROM ledger",
            f"SELECT MIN(id) AS id, k, g, SUM(amount) AS amount, SUM(delta) AS delta FROM {table} GROUP BY k, g, MOD(id, 2)",
        )
        return self.pick(plain, sql(f"({other}) AS r", simpler=[plain]))

    def consumer(self, value: Node, source: Node, key: str = "p.k") -> Node:
        """Reads the failing value in some kind of operator."""
        values = sql(f"SELECT {key} AS k, ", value, " AS o", source)
        other = self.pick(
            sql("SELECT k FROM (", values, ") WHERE ", self.compared(sql("o"), 0, 1, 20)),
            sql("SELECT ", exact.shown(sql(self.pick("SUM(o)", "MAX(o)", "MIN(o)"))), " AS o, COUNT(*) AS n FROM (", values, ")"),
            sql("SELECT o, COUNT(*) AS n FROM (", values, ") GROUP BY o"),
            sql("SELECT k, o FROM (", values, ") ORDER BY o DESC, k LIMIT 2"),
            sql("SELECT v.k, h.id FROM (", values, f") AS v {self.pick(*JOINS)} shops AS h ON v.o {self.pick('=', '>')} h.id"),
            sql("SELECT v.k, v.o, h.region FROM (", values, ") AS v LEFT JOIN shops AS h ON v.k = h.id"),
            sql("SELECT id FROM shops WHERE id NOT IN (SELECT o FROM (", values, "))"),
        )
        return self.pick(values, sql(other, simpler=[values]))

    def share(self, part: Node, total: Node) -> Node:
        return self.pick(
            exact.percentage(part, total),
            exact.cast(exact.divide(sql("100 * ", part), total), "TINYINT"),
            exact.cast_to_decimal(exact.divide(part, total), 1),
            exact.divide(part, sql("SIGN(SIGN(", total, " - ", part, ") + 1)")),
            exact.divide(part, sql("CASE WHEN ", total, " >= ", part, " THEN 2 ELSE 0 END")),
        )

    def part_of_total(self) -> Node:
        rows = self.rows()
        measure = self.pick("SUM(r.amount)", "SUM(r.amount)", "MAX(r.amount)", "COUNT(*)")
        parts = self.pick(*[sql(f"(SELECT r.k, r.g, {measure} AS part FROM ", rows, " GROUP BY r.k, r.g) AS p")] * 3, self.single_parts(rows, measure))
        # The total of other rows can be too small in the end too.
        total = sql(f"{measure} AS total FROM ", rows, self.sometimes(0.1, " WHERE r.amount < 100"))
        overall = sql("(SELECT ", total, ")")
        by_group = sql("(SELECT r.g, ", total, " GROUP BY r.g) AS t")
        correlated = sql(f"(SELECT {measure} FROM ", rows, " WHERE r.g = p.g)")
        divisor, source = self.pick(
            (sql("t.total"), sql(parts, self.pick(", ", " CROSS JOIN "), overall, " AS t")),
            (sql("t.total"), sql(overall, " AS t, ", parts)),
            (sql("t.total"), sql(parts, f" {self.pick(*JOINS)} ", by_group, " ON p.g = t.g")),
            (sql("t.total"), sql(by_group, f" {self.pick(*JOINS)} ", parts, " ON p.g = t.g")),
            (self.pick(overall, correlated), parts),
        )
        return self.consumer(self.share(sql("p.part"), divisor), sql(" FROM ", source))

    def ratio_in_condition(self) -> Node:
        """A join evaluates the ratio for each pair."""
        rows = self.rows()
        parts = sql("(SELECT r.k, r.g, SUM(r.amount) AS part FROM ", rows, " GROUP BY r.k, r.g) AS p")
        totals = sql("(SELECT r.g, SUM(r.amount) AS total FROM ", rows, self.sometimes(0.15, " WHERE r.amount < 100"), " GROUP BY r.g) AS t")
        condition = exact.both(sql("p.g = t.g"), self.compared(self.share(sql("p.part"), sql("t.total")), 1, 20))
        first, second = self.random.sample([parts, totals], 2)
        return self.pick(
            sql("SELECT p.k, t.total FROM ", first, f" {self.pick(*JOINS)} ", second, " ON ", condition),
            sql("SELECT * FROM ", first, f" WHERE {self.pick('', 'NOT ')}EXISTS (SELECT 1 FROM ", second, " WHERE ", condition, ")"),
        )

    def single_parts(self, rows: Node, measure: str) -> Node:
        return sql(f"(SELECT r.id AS k, r.g, {'r.amount' if 'amount' in measure else 'CAST(1 AS BIGINT)'} AS part FROM ", rows, ") AS p")

    def equal_totals(self) -> Node:
        """One total is computed in two ways."""
        rows = self.rows()
        direct = sql("(SELECT r.k, SUM(r.amount) AS total FROM ", rows, " GROUP BY r.k) AS p")
        staged = sql("(SELECT k, SUM(part) AS total FROM (SELECT r.k, SUM(r.amount) AS part FROM ", rows, " GROUP BY r.k, r.delta) GROUP BY k) AS t")
        difference = sql("(COALESCE(p.total, 0) - COALESCE(t.total, 0))")
        value = self.pick(
            exact.cast(difference, self.pick("TINYINT", "SMALLINT")),
            exact.divide(sql("p.total"), sql("(1 - ABS(SIGN(", difference, ")))")),
            self.share(*self.random.sample([sql("p.total"), sql("t.total")], 2)),
        )
        first, second = self.random.sample([direct, staged], 2)
        return self.consumer(value, sql(" FROM ", first, f" {self.pick(*JOINS)} ", second, " ON p.k = t.k"))

    def ratio_in_group(self) -> Node:
        total = sql(self.pick("SUM(r.amount)", "MAX(r.amount)"))
        value = self.pick(
            exact.divide(total, sql(self.pick("COUNT(*) FILTER (WHERE r.delta < 0)", "(COUNT(*) - 1)", "(1 - MOD(COUNT(*), 2))", "SUM(r.delta)"))),
            exact.cast(sql("SUM(r.delta)"), self.pick("TINYINT", "SMALLINT")),
            exact.cast(sql("(MAX(r.delta) + MIN(r.delta))"), "TINYINT"),
            exact.percentage(sql("SUM(r.delta)"), sql("COUNT(*)")),
        )
        key = self.pick("r.k", "r.g")
        return self.consumer(value, sql(" FROM ", self.rows(), f" GROUP BY {key}"), key)

    def padded_divisor(self) -> Node:
        """Every row has a partner in the end, but not when it arrives first."""
        rows = self.rows()
        counts = sql("(SELECT r.k, COUNT(*) AS n FROM ", rows, " GROUP BY r.k) AS t")
        divisor, source = self.pick(
            (sql("COALESCE(t.n, 0)"), sql(f" {self.pick('LEFT', 'FULL')} JOIN ", counts, " ON p.k = t.k")),
            (sql("(SELECT COUNT(*) FROM ", rows, " WHERE r.k = p.k)"), sql()),
            (sql("CASE WHEN p.k IN (SELECT id FROM shops) THEN 1 ELSE 0 END"), sql()),
        )
        return self.consumer(exact.divide(sql("p.amount"), divisor), sql(" FROM (SELECT r.k, r.amount FROM ", rows, ") AS p", source))
