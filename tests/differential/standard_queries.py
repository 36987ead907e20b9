"""Random queries in standard SQL, whose operators read the results of other stateful operators."""

from expressions import BOOLEAN, DECIMAL, DOUBLE, INT, STRING, TEMPLATES, TIMESTAMP, Expressions
from queries import JOINS, Queries
from tree import Node, dialects, sql


class StandardExpressions(Expressions):
    """Only what means the same in Flink SQL and DuckDB."""

    templates = {
        INT: ["($i + $i)", "($i - $i)", "(- $i)", "ABS($i)", "($i / NULLIF($i, 0))", "MOD($i, 3)", "CAST(CHAR_LENGTH($s) AS INT)", "CAST($b AS INT)"],
        DOUBLE: ["($f + $f)", "($f - $i)", "ABS($f)", "FLOOR($f)", "CAST($i AS DOUBLE)"],
        DECIMAL: ["($d + $d)", "($d - $i)", "ABS($d)", "ROUND($d, 1)"],
        STRING: ["($s || $s)", "UPPER($s)", "TRIM($s)", "CAST($i AS STRING)"],
        BOOLEAN: [template for template in TEMPLATES[BOOLEAN] if not any(word in template for word in ("JSON", "REGEXP", "IS_DIGIT", "$i1"))],
        TIMESTAMP: ["($t + INTERVAL '1' DAY)", "($t - INTERVAL '1' MONTH)"],
    }


class StandardQueries(Queries):
    expressions = StandardExpressions

    def any(self, is_batch: bool = False) -> tuple[str, Node]:
        shapes = [self.aggregation, self.join, self.subquery, self.set_operation, self.top_n, self.count_in_subquery, self.ranks]
        # In streaming mode, these can fail on a row that is replaced later.
        final_rows_only = [self.ratio, self.ratio, self.padded_divisor]
        shape = self.random.choice(shapes + final_rows_only if is_batch else shapes)
        return shape.__name__, shape()

    def aggregate(self, scope: Expressions, filters: bool = True) -> Node:
        if self.random.random() < 0.15:
            return dialects("AVG({0})", "SUM({0}) / NULLIF(COUNT({0}), 0)", scope.of(INT, self.pick(0, 1)))
        # The scale of a decimal average differs.
        return next(call for call in iter(lambda: Queries.aggregate(self, scope, filters), None) if not str(call).startswith("AVG"))

    def count_in_subquery(self) -> Node:
        """An aggregate without GROUP BY has one row, also for no input."""
        condition = self.pick("y.k = x.k", "y.id = x.n", "y.n > 100", "y.id > 100", "y.k = x.k AND y.p")
        value = self.pick("COUNT(*)", "COUNT(y.n)", "COALESCE(MAX(y.n), -1)", "SUM(y.n)")
        counts = sql(f"(SELECT {value} AS total FROM ", self.relation("y"), f" WHERE {condition}", self.sometimes(0.2, " HAVING COUNT(*) < 2"), ")")
        rows = sql(" FROM ", self.relation("x"))
        return self.pick(
            sql("SELECT x.id, ", counts, " AS total", rows),
            sql("SELECT x.id", rows, " WHERE ", counts, " = 0"),
            sql("SELECT x.id", rows, f" WHERE {self.pick('0', 'x.k')} {self.pick('IN', 'NOT IN', '= ALL', '>= ANY')} ", counts),
            sql("SELECT x.id, l.total", rows, ", LATERAL ", counts, " AS l"),
            sql("SELECT x.id, l.total", rows, " LEFT JOIN LATERAL ", counts, " AS l ON TRUE"),
        )

    def ranks(self) -> Node:
        calls = self.outputs(lambda: self.pick("RANK()", "DENSE_RANK()", "COUNT(x.n)", "SUM(x.n)") + " OVER w", 2)
        window = sql(self.sometimes(0.6, "PARTITION BY x.k "), "ORDER BY ", self.pick("x.n", "x.s", "x.m"))
        return sql("SELECT x.id", calls, " FROM ", self.relation("x"), " WINDOW w AS (", window, ")")

    def ratio(self) -> Node:
        """Each divisor is 0 after one row of its group, unless it ends there."""
        divisor = "CASE WHEN COUNT(*) = MAX(s.total) THEN COUNT(*) ELSE 0 END"
        sizes = "(SELECT k, COUNT(*) AS total FROM a GROUP BY k) AS s"
        ratios = sql(f"SELECT x.k, SUM(x.n) / {divisor} AS r, CAST(SUM(x.n) AS DOUBLE) / {divisor} AS q FROM a AS x JOIN {sizes} ON x.k = s.k GROUP BY x.k")
        return self.pick(ratios, sql(f"SELECT {self.pick('SUM', 'AVG', 'MAX', 'VAR_POP')}(q) AS o, MIN(r) AS r FROM (", ratios, ")", simpler=[ratios]))

    def padded_divisor(self) -> Node:
        """Every row has a partner in the end, but not when it arrives first."""
        table = self.pick(*"abcd")
        joined = f"{table} AS x {self.pick(*JOINS)} (SELECT id, COUNT(*) AS n FROM {table} GROUP BY id) AS y ON x.id = y.id"
        return sql(f"SELECT x.id, x.n / COALESCE(y.n, 0) AS o FROM {joined}", self.where(self.scope("x")))
