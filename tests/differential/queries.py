"""Random queries whose final rows do not depend on scheduling.

Constructs with a known difference from Flink are not generated. docs/migrating.md lists them.
"""

from collections.abc import Callable

from draws import Draws
from expressions import BOOLEAN, COMPARISONS, DECIMAL, INT, STRING, Expressions
from tables import EVENT_COLUMNS, PLAIN_COLUMNS
from tree import Node, optional, sql

JOINS = ("JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN")
WINDOWS = (
    "TUMBLE(TABLE {}, DESCRIPTOR(ts), INTERVAL '10' SECOND)",
    "TUMBLE(TABLE {}, DESCRIPTOR(ts), INTERVAL '7' SECOND, INTERVAL '2' SECOND)",
    "HOP(TABLE {}, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '15' SECOND)",
    "CUMULATE(TABLE {}, DESCRIPTOR(ts), INTERVAL '5' SECOND, INTERVAL '20' SECOND)",
)
FRAMES = (
    "ROWS BETWEEN 2 PRECEDING AND CURRENT ROW",
    "ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW",
    "RANGE BETWEEN INTERVAL '10' SECOND PRECEDING AND CURRENT ROW",
    "RANGE BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW",
)


class Queries(Draws):
    expressions = Expressions

    def any(self, is_batch: bool = False) -> tuple[str, Node]:
        batch = {self.batch_window: 3, self.batch_pattern: 1, self.approximate_count: 0.5}
        streaming = {
            self.projection: 5,
            self.aggregation: 2,
            self.join: 4,
            self.subquery: 4,
            self.set_operation: 1,
            self.top_n: 2,
            self.window: 3,
            self.over: 2,
            self.time_join: 1,
            self.deduplication: 1,
            self.unnest: 2,
            self.temporal_join: 1,
            self.changelog_round_trip: 0.5,
        }
        weights = batch if is_batch else streaming
        (shape,) = self.random.choices(list(weights), list(weights.values()))
        return shape.__name__, shape()

    def scope(self, *aliases: str, columns: dict[str, str] = PLAIN_COLUMNS) -> Expressions:
        return self.expressions(self.random, [(f"{alias}.{name}", kind) for alias in aliases for name, kind in columns.items()])

    def where(self, scope: Expressions, share: float = 0.4) -> Node:
        return self.sometimes(share, " WHERE ", scope.condition(self.pick(1, 1, 2)))

    def outputs(self, make: Callable[[], str | Node], count: int) -> Node:
        return sql(*(optional(", ", make(), f" AS o{number}") for number in range(count)))

    def relation(self, alias: str) -> Node:
        """A table or derived table with the plain columns and a unique `id`."""
        table, scope = self.pick("a", "a", "b", "b", "c", "d"), self.scope("r")
        plain = sql(f"{table} AS {alias}")
        draw = self.random.random()
        if draw < 0.7:
            return plain
        if draw < 0.9:
            key, number = self.pick(sql("r.k"), sql("1"), scope.of(INT, 1)), self.pick(sql("r.n"), sql("0"), scope.of(INT, 1))
            query = sql("SELECT r.id, ", key, " AS k, ", number, f" AS n, r.f, r.m, r.s, r.p, r.t FROM {table} AS r", self.where(scope, 0.6))
        else:
            values = "SUM(n) AS n, MAX(f) AS f, MIN(m) AS m, MAX(s) AS s, COUNT(*) > 1 AS p, MIN(t) AS t"
            query = sql(f"SELECT MIN(id) AS id, k, {values} FROM {table} GROUP BY k")
        return sql("(", query, f") AS {alias}", simpler=[plain])

    def aggregate(self, scope: Expressions, filters: bool = True) -> Node:
        function, kind = self.pick(
            *(("COUNT(", INT), ("COUNT(DISTINCT ", STRING), ("SUM(", INT), ("SUM(DISTINCT ", INT), ("AVG(", INT), ("SUM(", DECIMAL)),
            *(("MIN(", INT), ("MAX(", INT), ("MIN(", STRING), ("MAX(", DECIMAL), ("AVG(", DECIMAL)),
        )
        call = sql(function, scope.of(kind, self.pick(0, 0, 1)), ")") if self.random.random() < 0.9 else sql("COUNT(*)")
        return sql(call, self.sometimes(0.2 if filters else 0, " FILTER (WHERE ", scope.of(BOOLEAN, 1), ")"))

    def projection(self) -> Node:
        scope = self.scope("x")
        return sql("SELECT x.id", self.outputs(lambda: scope.any(3), 3), " FROM ", self.relation("x"), self.where(scope))

    def aggregation(self) -> Node:
        scope = self.scope("x")
        # Flink ignores ORDER BY in ARRAY_AGG, so the result must not depend on the order.
        values = sql(self.outputs(lambda: self.aggregate(scope), 3), self.sometimes(0.15, ", ARRAY_SORT(ARRAY_AGG(x.n ORDER BY x.s DESC, x.id)) AS sorted_"))
        source = sql(values, " FROM ", self.relation("x"), self.where(scope))
        having = self.sometimes(0.25, " HAVING ", self.pick("COUNT(*) > 1", "SUM(x.n) > 0", "MAX(x.s) IS NULL", "1 = 0"))
        draw = self.random.random()
        if draw < 0.2:
            # Whether Flink emits a row for no input depends on the contradictions that its optimizer can prove.
            where = self.sometimes(0.6, " WHERE ", self.pick("x.n > 0", "x.id > 100", "x.p", "1 = 0", "x.p AND CAST(NULL AS BOOLEAN)"))
            return sql("SELECT COUNT(*) AS total", values, f" FROM {self.pick(*'abcd')} AS x", where, having)
        if draw < 0.4:
            groups = self.pick("ROLLUP (x.k, x.p)", "CUBE (x.k, x.p)", "GROUPING SETS ((x.k), (x.p))")
            # Flink has no grand total for no rows.
            has_rows = sql(" HAVING COUNT(*) > 0", self.sometimes(0.25, " AND ", self.pick("COUNT(*) > 1", "SUM(x.n) > 0", "MAX(x.s) IS NULL")))
            return sql("SELECT x.k, x.p, GROUPING(x.k) AS g", source, f" GROUP BY {groups}", has_rows)
        key = self.pick("x.k", "x.s", "x.p", "MOD(x.n, 2)")
        grouped = sql(f"SELECT {key} AS g, COUNT(*) AS total", source, f" GROUP BY {key}", having)
        if draw < 0.8:
            return grouped
        return sql("SELECT total, COUNT(*) AS groups_, MAX(g) AS g FROM (", grouped, ") GROUP BY total", simpler=[grouped])

    def on(self, left: str, right: str) -> Node:
        key = self.pick(*["{}.k = {}.k"] * 4, "{}.id = {}.id", "{}.k = {}.id", "{}.s = {}.s", "{}.k IS NOT DISTINCT FROM {}.k", "{}.n < {}.k")
        scope = self.pick(self.scope(left), self.scope(right), self.scope(left, right))
        return sql(" ON ", key.format(left, right), self.sometimes(0.5, self.pick(" AND ", " AND ", " AND ", " OR "), scope.condition(1)))

    def join(self) -> Node:
        joined = sql(self.relation("x"), f" {self.pick(*JOINS)} ", self.relation("y"), self.on("x", "y"))
        third = self.sometimes(0.25, f" {self.pick(*JOINS)} ", self.relation("z"), self.on(self.pick("x", "y"), "z"))
        scope = self.scope("x", "y")
        source = sql(" FROM ", joined, third, self.where(self.pick(scope, self.scope("x"), self.scope("y"))))
        if self.random.random() < 0.2:
            return sql("SELECT x.k", self.outputs(lambda: self.aggregate(scope), 2), source, " GROUP BY x.k")
        return sql("SELECT x.id AS x_id, y.id AS y_id", self.outputs(lambda: scope.any(self.pick(0, 1)), 2), source)

    def subquery(self) -> Node:
        outer, inner = self.scope("x"), self.scope("y")
        correlation = self.pick("y.k = x.k", "y.k = x.k", "y.s = x.s", "y.n < x.n", "y.k = x.k AND y.id <> x.id", "y.id >= 0", "y.id >= 0")
        source = sql(" FROM ", self.relation("y"), f" WHERE {correlation}", self.sometimes(0.4, " AND ", inner.condition(1)), ")")
        value = self.pick("COUNT(*)", "COUNT(y.n) + 1", "SUM(y.n)", "MAX(y.n)", "COALESCE(SUM(y.n), 0)", "CASE WHEN MIN(y.n) IS NULL THEN 7 END")
        operand, comparison, scalar = outer.of(INT, self.pick(0, 0, 1)), self.pick(*COMPARISONS), sql(f"(SELECT {value}", source)
        position = self.pick("SELECT", " AND ", " AND ", " OR ")
        if position != " AND ":  # Flink bug: outside a conjunction, NULL NOT IN an empty subquery is not TRUE.
            operand = sql("COALESCE(", operand, ", 0)")
        test = self.pick(
            sql(self.pick("", "NOT "), "EXISTS (SELECT ", self.pick("1", "1", value), source),
            sql(operand, self.pick(" IN ", " NOT IN "), "(SELECT ", self.pick("y.n", "y.k", "y.id"), source),
            sql(operand, f" {comparison} {self.pick('ANY', 'ALL')} (SELECT y.n", source),
            sql(operand, f" {comparison} ", scalar),
        )
        if position == "SELECT":
            return sql("SELECT x.id, ", self.pick(scalar, scalar, test), " AS o FROM ", self.relation("x"), self.where(outer))
        more = self.sometimes(0.4, position, outer.condition(1))
        return sql("SELECT x.id, x.n FROM ", self.relation("x"), " WHERE ", test, more)

    def set_operation(self) -> Node:
        operator = self.pick("UNION", "UNION ALL", "INTERSECT", "INTERSECT ALL", "EXCEPT", "EXCEPT ALL")
        counts_rows = operator in ("INTERSECT ALL", "EXCEPT ALL")

        def side() -> Node:
            scope = self.scope("x")
            if counts_rows:  # Flink bug: the result is wrong if a column is constant.
                return sql(f"SELECT {self.pick('x.k', 'x.n')} AS v, x.p FROM {self.pick(*'abcd')} AS x", self.sometimes(0.4, " WHERE x.id > 3"))
            columns = sql(scope.of(INT, self.pick(0, 1)), f" AS v, {self.pick('x.p', 'x.p', 'TRUE')} AS p")
            return sql("SELECT ", columns, " FROM ", self.relation("x"), self.where(scope))

        scope = self.expressions(self.random, [("v", INT), ("p", BOOLEAN)])
        return sql("SELECT * FROM (", side(), f" {operator} ", side(), ")", self.where(scope, 0 if counts_rows else 0.4))

    def top_n(self) -> Node:
        scope = self.scope("x")
        order = self.pick("x.n", "x.s", "x.m", "x.t") + self.pick("", " DESC", " NULLS LAST", " DESC NULLS FIRST") + ", x.id"
        bound = self.pick("rn <= 2", "rn = 1", "rn < 4", "rn = 2", "rn BETWEEN 2 AND 3")
        source = sql(" FROM ", self.relation("x"), self.where(scope))
        if self.random.random() < 0.2:
            return sql("SELECT x.id, x.n", source, f" ORDER BY {order} LIMIT 3", self.sometimes(0.4, " OFFSET 2"))
        ranked = sql("SELECT x.id, x.k, x.n, ROW_NUMBER() OVER (", self.sometimes(0.8, "PARTITION BY x.k "), f"ORDER BY {order}) AS rn", source)
        return sql("SELECT id, k, n", self.sometimes(0.6, ", rn"), " FROM (", ranked, f") WHERE {bound}", self.sometimes(0.25, " AND n > 0"))

    def window(self) -> Node:
        table, scope = self.pick("e", "late", "late"), self.scope("x", columns=EVENT_COLUMNS)
        values, keys = self.outputs(lambda: self.aggregate(scope), 2), self.sometimes(0.6, ", x.k")
        function = self.pick(*WINDOWS).format(table)
        draw = self.random.random()
        if draw < 0.15:
            function, keys = f"SESSION(TABLE {table} PARTITION BY k, DESCRIPTOR(ts), INTERVAL '6' SECOND)", sql(", x.k")
        elif draw < 0.3:
            name, size = self.pick(("TUMBLE", "INTERVAL '10' SECOND"), ("HOP", "INTERVAL '5' SECOND, INTERVAL '10' SECOND"), ("SESSION", "INTERVAL '6' SECOND"))
            source = sql(f" FROM {table} AS x", self.where(scope, 0.25))
            return sql(f"SELECT {name}_END(ts, {size}) AS window_end", keys, values, source, f" GROUP BY {name}(ts, {size})", keys)
        elif draw < 0.45:
            rank = "ROW_NUMBER() OVER (PARTITION BY window_start, window_end ORDER BY n DESC, id) AS rn"
            return sql(f"SELECT window_end, id, rn FROM (SELECT *, {rank} FROM TABLE({function})) WHERE rn <= {self.pick(1, 2)}")
        source = sql(f" FROM TABLE({function}) AS x", self.where(scope, 0 if draw < 0.15 else 0.25))
        return sql("SELECT window_start, window_end", keys, values, source, " GROUP BY window_start, window_end", keys)

    def over(self) -> Node:
        scope = self.scope("x", columns=EVENT_COLUMNS)
        if self.random.random() < 0.2:
            # Flink ignores IGNORE NULLS, so only a column without NULLs has it.
            # Flink bug: with a default that is NOT NULL, LAG returns -1 for a NULL value.
            call = self.pick("LAG(x.n)", "LAG(x.s, 2)", "LAG(x.n, 1, x.k)", "LAG(x.id, 2) IGNORE NULLS", "FIRST_VALUE(x.n)", "LAST_VALUE(x.s)")
            frame, values = "", sql(", ", call, " OVER w AS o")
        else:
            frame, values = self.pick(*FRAMES), self.outputs(lambda: sql(self.aggregate(scope, filters=False), " OVER w"), 2)
        source = sql(f" FROM {self.pick('e', 'late')} AS x", self.where(scope, 0.25))
        return sql("SELECT x.id", values, source, " WINDOW w AS (", self.sometimes(0.7, "PARTITION BY x.k "), f"ORDER BY x.ts {frame})")

    def time_join(self) -> Node:
        """Late rows are left out: with two inputs, the watermark that a row meets depends on scheduling."""
        more = self.sometimes(0.4, " AND ", self.scope("x", "y", columns=EVENT_COLUMNS).of(INT, 1), " > 0")
        select, join = "SELECT x.id AS x_id, y.id AS y_id FROM ", self.pick(*JOINS)
        if self.random.random() < 0.5:
            bounds = f"y.ts BETWEEN x.ts - INTERVAL '{self.pick(0, 2, 10)}' SECOND AND x.ts + INTERVAL '{self.pick(0, 3, 8)}' SECOND"
            return sql(select, f"e AS x {join} g AS y ON x.k = y.k AND {bounds}", more)
        window = self.pick(*WINDOWS)
        left, right = (f"(SELECT * FROM TABLE({window.format(table)}))" for table in "eg")
        return sql(select, f"{left} AS x {join} {right} AS y ON x.k = y.k AND x.window_start = y.window_start AND x.window_end = y.window_end", more)

    def deduplication(self) -> Node:
        rank = f"ROW_NUMBER() OVER (PARTITION BY {self.pick('k', 's', 'k, s')} ORDER BY ts {self.pick('ASC', 'DESC')}) AS rn"
        scope = self.scope("x", columns=EVENT_COLUMNS)
        rows = sql(f"SELECT id, k, n FROM (SELECT *, {rank} FROM {self.pick('e', 'late')} AS x", self.where(scope), ") WHERE rn = 1")
        # Flink has no total for no rows.
        return rows if self.random.random() < 0.6 else sql("SELECT COUNT(*) AS total, SUM(n) AS n FROM (", rows, ") HAVING COUNT(*) > 0", simpler=[rows])

    def unnest(self) -> Node:
        """Conditions read only the element, because Flink cannot plan others."""
        element = Expressions(self.random, [("u.v", INT), ("u.w", STRING)])
        row = "ROW<v INT, w STRING>"
        function = f"UNNEST(ARRAY[CAST(ROW(x.n, x.s) AS {row}), CAST(ROW(x.k, 'a') AS {row})]) AS u (v, w)"
        source = sql(" FROM ", f"{self.pick(*'abcd')} AS x")
        if self.random.random() < 0.5:
            joined = sql(f" {self.pick('JOIN', 'LEFT JOIN', 'LEFT JOIN')} {function} ON ", self.pick(sql("TRUE"), element.condition(1), element.condition(1)))
            return sql("SELECT x.id, u.v, u.w", source, joined, self.where(self.scope("x")))
        # Flink bug: the SELECT list of the subquery is ignored.
        lateral = sql(f"LATERAL (SELECT u.v, u.w FROM {function}", self.where(element, 0.8), ") AS l")
        return sql("SELECT x.id, l.*", source, self.pick(sql(", ", lateral), sql(" LEFT JOIN ", lateral, " ON TRUE")))

    def temporal_join(self) -> Node:
        window = f"TABLE({self.pick(*WINDOWS).format('e')})"
        left, time = self.pick(("e", "ts"), (window, "ts"), (window, "ts"), (window, "window_time"))
        more = self.sometimes(0.3, " AND ", self.scope("x", "y", columns=EVENT_COLUMNS).of(INT, 1), " > 0")
        join = f"{self.pick('JOIN', 'LEFT JOIN')} versioned FOR SYSTEM_TIME AS OF x.{time} AS y ON x.id = y.id"
        return sql(f"SELECT x.id, y.n FROM {left} AS x {join}", more)

    def changelog_round_trip(self) -> Node:
        """All codes are valid, because Flink 2.3 ignores error_handling."""
        changes = f"(SELECT * FROM TO_CHANGELOG(input => TABLE {self.pick(*'abc')}))"
        function = f"FROM_CHANGELOG(input => {changes}, error_handling => '{self.pick('SKIP', 'FAIL')}')"
        return sql(f"SELECT x.id, x.n FROM {function} AS x", self.where(self.scope("x")))

    def batch_window(self) -> Node:
        table, scope = self.pick("a", "b"), self.scope("x")
        values, keys = self.outputs(lambda: self.aggregate(scope), 2), self.sometimes(0.6, ", x.k")
        function = self.pick(*WINDOWS).format(table).replace("(ts)", "(t)")
        draw = self.random.random()
        if draw < 0.2:
            window = "(t, INTERVAL '1' DAY)"
            return sql(f"SELECT TUMBLE_END{window} AS window_end", keys, values, f" FROM {table} AS x GROUP BY TUMBLE{window}", keys)
        source = sql(f" FROM TABLE({function}) AS x", self.where(scope, 0.25))
        if draw < 0.4:
            return sql("SELECT x.id, window_start, window_time", source)
        return sql("SELECT window_start, window_end", keys, values, source, " GROUP BY window_start, window_end", keys)

    def approximate_count(self) -> Node:
        """Flink's estimate is exact for so few values."""
        count = f"APPROX_COUNT_DISTINCT({self.pick('x.id', 'x.n', 'x.s')}) AS o"
        return sql(f"SELECT x.k, {count} FROM {self.pick('a', 'b')} AS x", self.where(self.scope("x")), " GROUP BY x.k")

    def batch_pattern(self) -> Node:
        measures = "A.id AS first_id, LAST(B.id) AS last_id, C.id AS next_id"
        spread = self.sometimes(0.5, f", {self.pick('VAR_POP', 'VAR_SAMP', 'STDDEV_POP', 'STDDEV_SAMP')}(B.id) AS spread")
        clauses = sql(self.sometimes(0.5, "PARTITION BY k "), f"ORDER BY t, id MEASURES {measures}", spread)
        pattern = f"AFTER MATCH SKIP {self.pick('PAST LAST ROW', 'TO NEXT ROW')} PATTERN (A B{self.pick('', '+?', '{2}')} C)"
        return sql(f"SELECT * FROM {self.pick('a', 'b')} MATCH_RECOGNIZE (", clauses, f" {pattern} DEFINE B AS B.n {self.pick(*COMPARISONS)} A.n)")
