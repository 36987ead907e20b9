"""Random queries in standard SQL, whose operators read the results of other stateful operators."""

from expressions import BOOLEAN, DECIMAL, DOUBLE, INT, STRING, TEMPLATES, TIMESTAMP, Expressions
from queries import Queries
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
        return self.one_of([self.aggregation, self.join, self.subquery, self.set_operation, self.top_n, self.count_in_subquery, self.ranks])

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
