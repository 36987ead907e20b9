"""Random queries with expressions that fail on some rows, and with guards that exclude those rows. Some guards leak."""

import random

import exact
from draws import Draws, append_only, changelog
from queries import JOINS
from tables import Row, Table
from tree import Node, dialects, sql

DEFINITION = "id INT, k INT, kind STRING, big BIGINT, num INT, den INT, txt STRING"
COLUMNS = "x.id, x.k, x.kind, x.big, x.num, x.den, x.txt"
KEY_DEFINITION = "id INT, k INT, n INT"
GOOD_KEYS = (0, 1, 2)
BAD_KEYS = (3, 4)
LEAKING_SHARE = 0.12


def generate(generator: random.Random) -> tuple[Table, ...]:
    """In `facts` and `revised`, exactly the rows with a bad key fail. The other tables list keys. Changelogs break these rules for a while."""

    def fact(number: int, key: int, fails: bool) -> Row:
        if fails:
            values: Row = {"big": generator.choice([9 * 10**9, -(2**62)]), "num": 2**31 - 1, "den": 0, "txt": generator.choice(["n/a", ""])}
        else:
            values = {name: generator.choice([-3, 1, 1, 2, 5, 40, None]) for name in ("big", "num", "den")} | {"txt": generator.choice(["1", "2", "-7", None])}
        return {"id": number, "k": key, "kind": "ok" if key in GOOD_KEYS else generator.choice(["raw", "raw", None]), **values}

    def facts() -> list[Row]:
        keys = generator.choices(GOOD_KEYS + BAD_KEYS, k=generator.randint(6, 12))
        return [fact(number, key, key in BAD_KEYS) for number, key in enumerate(keys)]

    def listed(keys: list[int]) -> list[Row]:
        return [{"id": number, "k": key, "n": generator.choice([1, 2, 5, None])} for number, key in enumerate(keys)]

    passing = [fact(number, generator.choice(GOOD_KEYS), fails=True) for number in generator.sample(range(14), 3)]
    return (
        append_only("facts", DEFINITION, facts()),
        changelog(generator, "revised", DEFINITION, facts(), passing),
        append_only("allowed", KEY_DEFINITION, listed(generator.choices(GOOD_KEYS, k=4))),
        changelog(
            generator, "members", KEY_DEFINITION, listed(generator.choices(GOOD_KEYS, k=3)), listed(generator.choices(BAD_KEYS, k=generator.randrange(5)))
        ),
        append_only("banned", KEY_DEFINITION, listed(generator.sample(BAD_KEYS, 2))),
    )


class GuardQueries(Draws):
    def __init__(self, generator: random.Random) -> None:
        super().__init__(generator)
        self.leaks = generator.random() < LEAKING_SHARE

    def any(self, is_batch: bool) -> tuple[str, Node]:
        shapes = [self.guard_in_view, self.guard_in_expression, self.guard_in_aggregate, self.guard_in_join, self.guard_by_correlation, self.guard_after_value]
        return self.one_of([self.guard_below] * 3 + shapes)

    def table(self) -> str:
        return self.pick("facts", "facts", "revised")

    def keys(self) -> str:
        return "banned" if self.leaks else self.pick("allowed", "allowed", "members")

    def value(self) -> Node:
        """A number that fails for the bad rows of `x`."""
        big, num, den = sql("x.big"), sql("x.num"), sql("x.den")
        value = self.pick(
            exact.cast(big, self.pick("INT", "SMALLINT", "TINYINT")),
            exact.cast(num, self.pick("SMALLINT", "TINYINT")),
            exact.cast_to_decimal(big, 3),
            exact.parse(sql("x.txt")),
            exact.divide(self.pick(sql("10"), num), den),
            exact.modulo(self.pick(sql("7"), big), den),
            exact.narrowed(exact.wide("({0} * {1})", num, self.pick(num, sql("2"))), "INT"),
            exact.narrowed(exact.wide("({0} * {0})", big), "BIGINT"),
        )
        template = self.pick("{0}", "{0}", "{0}", "({0} + x.k)", "COALESCE({0}, 0)")
        return value if template == "{0}" else sql(dialects(template, template, value), simpler=[value])

    def condition(self) -> Node:
        return self.compared(self.value(), 1, 2, "x.k")

    def row_guard(self) -> Node:
        if self.leaks:
            return sql(self.pick("x.k < 4", "x.k <> 4", "x.kind IS NOT NULL"))
        return sql(self.pick("x.kind = 'ok'", "x.kind LIKE 'o%'", "UPPER(x.kind) = 'OK'", "x.k < 3", "x.k IN (0, 1, 2)", "(x.k = 1 OR x.k = 2)"))

    def guard(self) -> Node:
        if self.random.random() < 0.4:
            return self.row_guard()
        keys = self.keys()
        excluded = "allowed" if self.leaks else "banned"
        return sql(
            self.pick(
                f"x.k IN (SELECT k FROM {keys})",
                f"EXISTS (SELECT 1 FROM {keys} AS s WHERE s.k = x.k)",
                f"EXISTS (SELECT 1 FROM {keys} AS s WHERE s.k >= x.k)",
                f"x.k <= (SELECT MAX(k) FROM {keys})",
                f"(SELECT COUNT(*) FROM {keys} AS s WHERE s.k = x.k) > 0",
                f"x.k NOT IN (SELECT k FROM {excluded})",
                f"NOT EXISTS (SELECT 1 FROM {excluded} AS s WHERE s.k = x.k)",
            )
        )

    def joined(self, rows: Node) -> Node:
        keys = f"{self.keys()} AS y"
        return self.pick(
            sql(rows, f" {self.pick('JOIN', 'JOIN', 'RIGHT JOIN')} {keys} ON x.k = y.k"),
            sql(f"{keys} {self.pick('JOIN', 'LEFT JOIN')} ", rows, " ON y.k = x.k"),
            sql(rows, f" JOIN {keys} ON x.k <= y.k"),
        )

    def good_rows(self) -> Node:
        """A query that returns only good rows."""
        rows = f"{self.table()} AS x"
        filtered = sql(f"SELECT {COLUMNS} FROM {rows} WHERE ", self.guard())
        values = "MIN(x.kind) AS kind, MAX(x.big) AS big, MAX(x.num) AS num, MIN(x.den) AS den, MAX(x.txt) AS txt"
        first = f"SELECT *, ROW_NUMBER() OVER (ORDER BY k {'DESC' if self.leaks else 'ASC'}, id) AS rn FROM {self.table()}"
        other = self.pick(
            sql(f"SELECT {self.pick('', 'DISTINCT ')}{COLUMNS} FROM ", self.joined(sql(rows))),
            sql(f"SELECT {COLUMNS} FROM {rows} LEFT JOIN {self.keys()} AS y ON x.k = y.k WHERE y.id IS NOT NULL"),
            sql(f"SELECT MIN(x.id) AS id, x.k, {values} FROM {rows} GROUP BY x.k HAVING MAX(x.k) < {4 if self.leaks else 3}"),
            sql(f"SELECT {COLUMNS} FROM {rows} GROUP BY {COLUMNS} HAVING MIN(x.kind) {'IS NOT NULL' if self.leaks else '= ' + repr('ok')}"),
            sql(f"SELECT {COLUMNS} FROM ({first}) AS x WHERE rn <= 3"),
            sql(f"SELECT {COLUMNS} FROM {rows} ORDER BY x.k, x.id LIMIT 3"),
            sql(f"SELECT {COLUMNS} FROM {rows} EXCEPT SELECT {COLUMNS} FROM {rows} WHERE x.k >= {4 if self.leaks else 3}"),
            sql(f"SELECT {COLUMNS} FROM {rows} INTERSECT ", filtered),
            sql(filtered, f" {self.pick('UNION', 'UNION ALL')} SELECT {COLUMNS} FROM {self.table()} AS x WHERE ", self.guard()),
        )
        return self.pick(filtered, sql(other, simpler=[filtered]), sql(other, simpler=[filtered]))

    def consumer(self, rows: Node) -> Node:
        """Evaluates a failing expression in some clause, for the rows of `x`."""
        value = self.value()
        other = f"{self.pick('allowed', 'members')} AS z"
        function = self.pick("SUM", "MAX", "MIN")
        return self.pick(
            sql("SELECT x.id, ", value, " AS o FROM ", rows),
            *[sql("SELECT x.id FROM ", rows, " WHERE ", self.condition(), self.sometimes(0.3, " AND x.id > 1"))] * 3,
            sql("SELECT x.id FROM ", rows, " WHERE ", value, f" {self.pick('IN', 'NOT IN')} (SELECT z.k FROM {other})"),
            sql("SELECT x.id FROM ", rows, f" WHERE {self.pick('', 'NOT ')}EXISTS (SELECT 1 FROM {other} WHERE z.n = ", value, ")"),
            sql("SELECT x.k, ", exact.shown(sql(f"{function}(", value, ")")), " AS o FROM ", rows, " GROUP BY x.k"),
            sql("SELECT o, COUNT(*) AS n FROM (SELECT ", value, " AS o FROM ", rows, ") GROUP BY o", self.sometimes(0.5, " HAVING o > 1")),
            sql("SELECT x.id, z.id AS z_id FROM ", rows, f" {self.pick(*JOINS)} {other} ON ", value, f" {self.pick('=', '=', '<')} z.n"),
            sql("SELECT x.id FROM ", rows, " ORDER BY ", value, ", x.id LIMIT 3"),
        )

    def guard_below(self) -> Node:
        table = sql(f"{self.table()} AS x")
        derived = sql("(", self.good_rows(), ") AS x")
        widened = sql(derived, f" {self.pick('JOIN', 'LEFT JOIN')} allowed AS w ON w.id = x.k", simpler=[derived])
        return self.consumer(self.pick(self.joined(table), self.joined(table), derived, derived, derived, widened))

    def guard_in_view(self) -> Node:
        query = self.consumer(sql("good AS x"))
        return self.pick(sql("CREATE TEMPORARY VIEW good AS ", self.good_rows(), ";\n", query), sql("WITH good AS (", self.good_rows(), ") ", query))

    def guard_in_expression(self) -> Node:
        guard = self.guard()
        value = self.value()
        rows = f" FROM {self.table()} AS x"
        chosen = self.pick(
            sql("CASE WHEN ", guard, " THEN ", value, " END"),
            sql("CASE WHEN (", guard, ") IS NOT TRUE THEN 0 ELSE ", value, " END"),
            sql("CASE WHEN ", guard, " THEN ", value, " WHEN x.k = 0 THEN ", value, " ELSE 1 END"),
            sql("IF(", guard, ", ", value, ", 0)"),
            sql("COALESCE(CASE WHEN (", guard, ") IS NOT TRUE THEN 0 END, ", value, ")"),
        )
        return self.pick(
            sql("SELECT x.id, ", chosen, " AS o", rows),
            sql("SELECT x.id", rows, " WHERE ", self.compared(chosen, 1, 2)),
            sql("SELECT x.id, ", value, " AS o", rows, " WHERE ", exact.both(guard, self.compared(value, 1, 2))),
            sql("SELECT x.id", rows, " WHERE ", exact.both(guard, self.condition())),
            sql("SELECT x.id", rows, " WHERE ", exact.either(sql("(", guard, ") IS NOT TRUE"), self.condition())),
        )

    def guard_in_aggregate(self) -> Node:
        def call() -> Node:
            function = self.pick("SUM", "MIN", "MAX")
            by_filter = exact.filtered(function, self.value(), self.row_guard())
            return exact.shown(self.pick(by_filter, by_filter, sql(f"{function}(CASE WHEN ", self.row_guard(), " THEN ", self.value(), " END)")))

        key = self.pick("x.k", "x.kind", "MOD(x.id, 2)")
        values = sql("COUNT(*) AS n, ", call(), " AS o", self.sometimes(0.5, ", ", call(), " AS q"), f" FROM {self.table()} AS x")
        having = exact.both(sql(f"x.k < {4 if self.leaks else 3}"), self.compared(exact.cast(sql("MAX(x.big)"), "INT"), 1, 2))
        return self.pick(
            sql("SELECT ", values),
            sql(f"SELECT {key} AS g, ", values, f" GROUP BY {key}"),
            sql("SELECT x.k, ", values, " GROUP BY ROLLUP (x.k)"),
            sql(f"SELECT x.k FROM {self.table()} AS x GROUP BY x.k HAVING ", having),
        )

    def guard_in_join(self) -> Node:
        rows = f"{self.table()} AS x"
        keys = f"{self.keys()} AS y"
        condition = self.pick(
            exact.both(self.row_guard(), sql(self.value(), f" {self.pick('=', '=', '<')} y.n")),
            exact.both(sql("x.k = y.k"), self.pick(self.condition(), sql(self.value(), " < y.n"), sql(exact.compared_exactly(self.value()), " = y.n"))),
        )
        first, second = self.random.sample([rows, keys], 2)
        select = "SELECT x.id, y.id AS y_id FROM "
        return self.pick(
            *[sql(select, f"{first} {self.pick(*JOINS)} {second} ON ", condition)] * 3,
            sql(select, f"{first}, {second} WHERE ", condition),
            sql(f"SELECT {first[-1]}.id FROM {first} WHERE {self.pick('', 'NOT ')}EXISTS (SELECT 1 FROM {second} WHERE ", condition, ")"),
        )

    def guard_by_correlation(self) -> Node:
        """A subquery reads only the rows that belong to an outer row. DuckDB would evaluate its expressions for all."""
        rows = f" FROM {self.table()} AS x WHERE "
        keys = f" FROM {self.keys()} AS y"
        correlation = sql(self.pick("x.k = y.k", "x.k = y.k", "x.k <= y.k"))
        value = dialects("{0}", "CASE WHEN {1} THEN {0} END", self.value(), correlation)
        aggregated = sql(f"(SELECT {self.pick('SUM', 'MAX')}(", value, ")", rows, correlation, ")")
        counted = sql("(SELECT COUNT(*)", rows, exact.both(correlation, self.condition()), ")")
        scalar = self.pick(aggregated, counted)
        return self.pick(
            sql("SELECT y.id, ", exact.shown(scalar), " AS o", keys),
            sql("SELECT y.id", keys, " WHERE ", self.compared(scalar, 1, 2)),
            sql("SELECT y.id", keys, f" WHERE y.n {self.pick('IN', 'NOT IN')} (SELECT x.den", rows, exact.both(correlation, self.condition()), ")"),
        )

    def guard_after_value(self) -> Node:
        """The query computes a value before it excludes the row, which Weir may do in either order."""
        rows = sql("(SELECT x.id, x.k, x.kind, ", self.value(), f" AS o FROM {self.table()} AS x) AS x")
        source = self.pick(sql(rows, " WHERE ", self.guard()), self.joined(rows))
        return self.pick(sql("SELECT x.id, x.o FROM ", source), sql("SELECT x.k, MAX(x.o) AS o FROM ", source, " GROUP BY x.k"))
