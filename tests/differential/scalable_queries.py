"""Tables of any size, and random queries over them that need no more than linear time apart from their result."""

import datetime
import random

from draws import Draws, append_only, changelog
from queries import JOINS
from tables import Row, Table
from tree import Node, sql

DEFINITION = "id INT, hot INT, pair INT, u BIGINT, v INT, gaps BIGINT, far INT, ts TIMESTAMP(3)"
WATERMARK = ", WATERMARK FOR ts AS ts - INTERVAL '1' SECOND"
START = datetime.datetime(2024, 3, 1)


def generate(generator: random.Random, size: int = 12) -> tuple[Table, ...]:
    """`hot` has two values, and `pair` two rows for each value. `u` is unique, `gaps` has NULLs, and `far` exceeds all other numbers."""

    def rows() -> list[Row]:
        unique = generator.sample(range(2 * size), size)
        return [
            {
                "id": number,
                "hot": generator.randrange(2),
                "pair": number // 2,
                "u": unique[number],
                "v": generator.randrange(size),
                "gaps": None if generator.random() < 0.15 else generator.randrange(size),
                "far": 3 * size - number,
                "ts": str(START + datetime.timedelta(seconds=number)),
            }
            for number in range(size)
        ]

    return (
        append_only("clicks", DEFINITION + WATERMARK, rows()),
        append_only("orders", DEFINITION + WATERMARK, rows()),
        changelog(generator, "stock", DEFINITION, rows()[: size * 3 // 4], generator.sample(rows(), size // 3)),
    )


class ScalableQueries(Draws):
    def any(self, is_batch: bool) -> tuple[str, Node]:
        return self.one_of([self.not_in, self.exists, self.time_bounded] * 2 + [self.quantified, self.keyed_join, self.keyed_state])

    def table(self) -> str:
        return self.pick("clicks", "orders", "stock")

    def number(self, alias: str) -> str:
        return f"{alias}.{self.pick('id', 'u', 'u', 'v', 'gaps', 'far')}"

    def key(self) -> str:
        return self.pick("y.hot = x.hot", "y.hot = x.hot", "y.pair = x.pair", "y.u = x.id", "y.gaps = x.gaps", "y.hot = 1", "y.id >= 0")

    def inequality(self) -> str:
        return f"{self.number('y')} {self.pick('<', '<=', '>', '>=')} {self.number('x')}{self.pick('', '', ' + 2')}"

    def residual(self) -> Node:
        """A further condition on the rows of a subquery."""
        return self.sometimes(0.25, " AND ", self.pick("y.v > 3", "y.gaps IS NOT NULL", "MOD(y.id, 3) = 0"))

    def tested(self, test: Node, table: str) -> Node:
        rows = f" FROM {table} AS x"
        return self.pick(
            *[sql("SELECT x.id", rows, " WHERE ", test)] * 2,
            *[sql("SELECT COUNT(*) AS n, SUM(x.v) AS o", rows, " WHERE ", test)] * 2,
            sql("SELECT x.id", rows, " WHERE x.v = 1 OR ", test),
            sql("SELECT x.id, ", test, " AS o", rows),
        )

    def not_in(self) -> Node:
        source = sql(f" FROM {self.table()} AS y WHERE {self.pick('y.id >= 0', self.key())}", self.residual())
        operand = self.number("x") + self.pick("", "", " + 1")
        return self.tested(sql(f"({operand} {self.pick('NOT IN', 'NOT IN', 'IN')} (SELECT {self.number('y')}", source, "))"), self.table())

    def exists(self) -> Node:
        condition = self.sometimes(0.8, " AND ", self.pick(*[self.inequality()] * 4, "y.id <> x.id"))
        return self.tested(
            sql(f"{self.pick('', 'NOT ')}EXISTS (SELECT 1 FROM {self.table()} AS y WHERE {self.key()}", condition, self.residual(), ")"), self.table()
        )

    def quantified(self) -> Node:
        source = sql(f" FROM {self.table()} AS y WHERE {self.key()}", self.residual(), "))")
        comparison = f"({self.number('x')} {self.pick('<', '<=', '>', '>=')}"
        test = self.pick(
            sql(f"{comparison} {self.pick('ANY', 'ALL')} (SELECT {self.number('y')}", source),
            sql(f"{comparison} (SELECT MAX({self.number('y')})", sql(f" FROM {self.table()} AS y WHERE y.pair = x.pair))")),
        )
        return self.tested(test, self.table())

    def time_bounded(self) -> Node:
        span = self.pick("INTERVAL '3' SECOND", "INTERVAL '5' HOUR", "INTERVAL '5' HOUR")
        bounds = self.pick(f"y.ts > x.ts AND y.ts <= x.ts + {span}", f"y.ts BETWEEN x.ts - {span} AND x.ts + {span}", f"y.ts >= x.ts - {span} AND y.ts < x.ts")
        source = sql(f" FROM {self.pick('clicks', 'orders')} AS y WHERE {self.key()} AND {bounds}", self.residual(), ")")
        negation = self.pick("", "NOT ")
        test = self.pick(*[sql(f"{negation}EXISTS (SELECT 1", source)] * 2, sql(f"{self.number('x')} {negation}IN (SELECT {self.number('y')}", source))
        return sql(f"SELECT {self.pick('x.id', 'COUNT(*) AS n')} FROM {self.pick('clicks', 'orders')} AS x WHERE ", test)

    def keyed_join(self) -> Node:
        key = self.pick(
            "x.u = y.id", "x.pair = y.pair", "x.gaps = y.v", "x.id = y.id + 1", "x.hot = y.hot", "x.u = y.u AND y.hot = 1", "(x.id, x.hot) = (y.v, y.hot)"
        )
        more = self.sometimes(0.3, " AND ", self.inequality())
        return sql(f"SELECT x.id, y.id AS y_id FROM {self.table()} AS x {self.pick(*JOINS)} {self.table()} AS y ON {key}", more)

    def keyed_state(self) -> Node:
        rows = f" FROM {self.table()} AS x"
        key = self.pick("x.hot", "x.pair")
        call = self.pick("MAX({})", "MIN({})", "COUNT(DISTINCT {})", "SUM({})").format(self.number("x"))
        rank = f"ROW_NUMBER() OVER (PARTITION BY {key} ORDER BY {self.number('x')} {self.pick('ASC', 'DESC')}, x.id)"
        frame = self.pick("ROWS BETWEEN UNBOUNDED PRECEDING", "ROWS BETWEEN 3 PRECEDING", "RANGE BETWEEN INTERVAL '5' HOUR PRECEDING")
        operator = self.pick("UNION", "INTERSECT", "EXCEPT", "INTERSECT ALL", "EXCEPT ALL")
        return sql(
            self.pick(
                f"SELECT {key}, {call} AS o{rows} GROUP BY {key}",
                f"SELECT id, rn FROM (SELECT x.id, {rank} AS rn{rows}) WHERE rn <= {self.pick(1, 3)}",
                f"SELECT x.id, {call} OVER (PARTITION BY {key} ORDER BY x.ts {frame} AND CURRENT ROW) AS o FROM clicks AS x",
                f"SELECT {self.pick(key, 'x.gaps')} AS o{rows} {operator} SELECT {self.pick('x.hot', 'x.gaps')} FROM {self.table()} AS x",
            )
        )


class PartnerQueries(ScalableQueries):
    """For small tables only: no order or key finds the partners for these conditions."""

    def residual(self) -> Node:
        return self.pick(super().residual(), self.sometimes(0.8, " AND ", self.pick(self.inequality(), "y.v + x.v > 9", "y.gaps <> x.gaps")))
