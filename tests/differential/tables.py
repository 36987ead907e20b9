"""Random input tables. Value ranges are small so that keys collide and NULLs are common."""

import dataclasses
import datetime
import json
from collections.abc import Collection, Iterator
from random import Random
from typing import Any

from expressions import BOOLEAN, DECIMAL, DOUBLE, INT, SQL_TYPES, STRING, TIMESTAMP

Row = dict[str, Any]
# The lines of an input record, each with its row kind: one line, or the two lines of an update.
Record = tuple[tuple[str, Row], ...]

PLAIN_COLUMNS = {"id": INT, "k": INT, "n": INT, "f": DOUBLE, "m": DECIMAL, "s": STRING, "p": BOOLEAN, "t": TIMESTAMP}
EVENT_COLUMNS = {"id": INT, "k": INT, "n": INT, "s": STRING}
WATERMARK_DELAY_S = 3

VALUES: dict[str, list[object]] = {
    "k": [0, 1, 2, 3],
    "n": [-7, -1, 0, 0, 1, 2, 3, 10, 250],
    # Sums of these values are exact, so the order of additions does not matter.
    "f": [-2.5, 0.0, 0.25, 1.0, 3.5, 1024.0],
    "m": [-2.25, 0, 0.05, 1.5, 99.99],
    "s": ["", "a", "b", "ab", "A b", " a ", "12", "-3", "1.5", "é"],
    "p": [True, False],
    "t": ["2023-12-31 23:59:59.999", "2024-01-31 00:00:00", "2024-02-29 12:30:00.5", "2024-03-01 10:00:00"],
}


@dataclasses.dataclass(frozen=True)
class Table:
    name: str
    definition: str
    records: tuple[Record, ...]
    records_per_file: int = 1000

    def text(self) -> str:
        texts = ["".join(f"{kind} {json.dumps(row, ensure_ascii=False)}\n" for kind, row in record) for record in self.records]
        lines = "-- file\n".join("".join(texts[start : start + self.records_per_file]) for start in range(0, len(texts), self.records_per_file))
        return f"== table {self.name}\n{self.definition}\n== rows {self.name}\n{lines}"

    def has_event_time(self) -> bool:
        return "WATERMARK" in self.definition

    def materialized(self) -> "Table":
        """The table with only the rows that remain after all changes."""
        last = {record[-1][1]["id"]: record[-1] for record in self.records}
        return dataclasses.replace(self, records=tuple((("+I", row),) for kind, row in last.values() if kind != "-D"))

    def ids(self) -> list[object]:
        return sorted({record[0][1]["id"] for record in self.records})

    def only(self, ids: Collection[object]) -> "Table":
        """All records of a row go together, which keeps a changelog valid."""
        return dataclasses.replace(self, records=tuple(record for record in self.records if record[0][1]["id"] in ids))

    def subsets(self) -> Iterator["Table"]:
        """Yields smaller tables."""
        ids = self.ids()
        size = len(ids) // 2
        while size > 0:
            for start in range(0, len(ids), size):
                yield self.only({*ids[:start], *ids[start + size :]})
            size //= 2


def generate(random: Random) -> tuple[Table, ...]:
    """`a` and `b` are append-only, `c` and `d` changelogs, `e` and `g` have event time, and `late` also has late rows.

    `versioned` has event time and a primary key.
    """
    return (
        plain(random, "a"),
        plain(random, "b"),
        changelog(random, "c", ""),
        changelog(random, "d", ", PRIMARY KEY (id) NOT ENFORCED"),
        events(random, "e", late_share=0),
        events(random, "g", late_share=0),
        events(random, "late", late_share=0.25),
        events(random, "versioned", late_share=0, key=", PRIMARY KEY (id) NOT ENFORCED"),
    )


def definition(columns: dict[str, str]) -> str:
    return ", ".join(f"{name} {SQL_TYPES[kind]}" for name, kind in columns.items())


def row(random: Random, number: int, columns: dict[str, str]) -> Row:
    return {"id": number} | {name: None if random.random() < 0.18 else random.choice(VALUES[name]) for name in columns if name != "id"}


def plain(random: Random, name: str) -> Table:
    count = random.choice([0, 1, 6, 8, 10, 12, 14, 16]) if name == "b" else random.randint(6, 16)
    return Table(name, definition(PLAIN_COLUMNS), tuple((("+I", row(random, number, PLAIN_COLUMNS)),) for number in range(count)))


def changelog(random: Random, name: str, key: str) -> Table:
    live: dict[int, Row] = {}
    records: list[Record] = []
    for _ in range(random.randint(8, 26)):
        number = random.randrange(10)
        new = row(random, number, PLAIN_COLUMNS)
        if number not in live:
            records.append((("+I", new),))
            live[number] = new
        elif random.random() < 0.6:
            records.append((("-U", live[number]), ("+U", new)))
            live[number] = new
        else:
            records.append((("-D", live.pop(number)),))
    return Table(name, definition(PLAIN_COLUMNS) + key, tuple(records))


def events(random: Random, name: str, late_share: float, key: str = "") -> Table:
    """Times are unique within a table, because the order of rows with equal times is not defined."""
    start, second, times = datetime.datetime(2024, 3, 1, 10), 0, []
    for _ in range(random.randint(8, 24)):
        second += random.choice([1, 1, 2, 3, 5, 12])
        behind = random.randint(WATERMARK_DELAY_S, 25) if random.random() < late_share else random.randrange(WATERMARK_DELAY_S)
        if second - behind not in times:
            times.append(second - behind)
    rows = (row(random, number, EVENT_COLUMNS) | {"ts": str(start + datetime.timedelta(seconds=time))} for number, time in enumerate(times))
    columns = f"{definition(EVENT_COLUMNS)}, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '{WATERMARK_DELAY_S}' SECOND{key}"
    return Table(name, columns, tuple((("+I", event),) for event in rows))
