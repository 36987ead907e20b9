"""Reads the case files that tests/sql/README.md describes."""

import os
import re
from collections.abc import Iterable


def sections(text: str) -> list[tuple[str, str]]:
    """(title, body) of each section; the first one has no title."""
    pieces = re.split(r"^== (.*)$", text, flags=re.M)
    return [("", pieces[0])] + [(pieces[i].strip(), pieces[i + 1].lstrip("\n")) for i in range(1, len(pieces), 2)]


def statements(text: str) -> list[str]:
    """The statements of a text, split at semicolons that are not inside of quotes or comments."""
    pattern = r"'(?:[^']|'')*'|`(?:[^`]|``)*`|--[^\n]*|/\*.*?\*/|;|[^'`;/-]+|."
    found, current = [], ""
    for token in re.findall(pattern, text, flags=re.S):
        if token == ";":
            found.append(current)
            current = ""
        else:
            current += token
    return [s.strip() for s in found + [current] if s.strip()]


def lines(body: str) -> list[str]:
    return [line.strip() for line in body.splitlines() if line.strip()]


def without_blanks(row: str) -> str:
    return re.sub(r'("(?:[^"\\]|\\.)*")|\s+', lambda m: m.group(1) or "", row)


def with_blanks(row: str) -> str:
    """Formats a row as case files do, with a space after each comma and colon."""
    return re.sub(r'("(?:[^"\\]|\\.)*")|([,:])', lambda m: m.group(1) or m.group(2) + " ", row)


class Case:
    def __init__(self, text: str) -> None:
        self.text = text
        self.settings: dict[str, str] = {}
        self.tables: list[tuple[str, str]] = []
        # The files of each table, in which each line has a kind and a row.
        self.rows: dict[str, list[list[list[str]]]] = {}
        self.statements = ""
        self.sql = ""
        self.expected: list[str] | None = None
        self.error: list[str] | None = None
        has_side = False
        for title, body in sections(self.text):
            words = title.split()
            if words[:1] == ["table"]:
                self.tables.append((words[1], body.rstrip()))
            elif words[:2] == ["side", "table"]:
                self.tables.append((words[2], body.rstrip()))
                has_side = True
            elif words[:1] == ["rows"]:
                files = self.rows.setdefault(words[1], [[]])
                for line in lines(body):
                    if line == "-- file":
                        files.append([])
                    elif not line.startswith("-- "):
                        files[-1].append(line.split(" ", 1))
            elif title == "set":
                self.settings.update((k.strip(), v.strip()) for k, v in (line.split("=", 1) for line in lines(body)))
            elif title == "statements":
                self.statements += body
            elif title == "sql":
                self.sql = body.strip().rstrip(";")
            elif title == "expect":
                self.expected = lines(body)
            elif title == "error":
                self.error = lines(body)
        if has_side and self.error is None:
            self.statements, self.sql = (re.sub(r" FOR SYSTEM_TIME AS OF [\w.]+", "", text) for text in (self.statements, self.sql))

    def lay_out(self, folder: str, changelog_options: str = "") -> list[str]:
        """Writes the table files and returns the statements that precede the query."""
        made = [f"SET '{key}' = '{value}'" for key, value in self.settings.items()]
        for name, columns in self.tables:
            files = self.rows.get(name, [[]])
            changelog = any(kind != "+I" for rows in files for kind, _ in rows)
            path = os.path.join(folder, name.strip("`"))
            os.makedirs(path)
            for number, rows in enumerate(files):
                with open(f"{path}/{number:03}.json", "w") as file:
                    file.writelines(line + "\n" for line in (debezium(rows) if changelog else [row for _, row in rows]))
            kind = f"'debezium-json'{changelog_options}" if changelog else "'json'"
            made.append("CREATE TABLE %s (%s) WITH ('connector' = 'filesystem', 'path' = '%s', 'format' = %s)" % (name, columns, path, kind))
        return made + statements(self.statements)

    def with_rows(self, rows: Iterable[str]) -> str:
        """The text of the case with other expected rows."""
        body = "".join(with_blanks(row) + "\n" for row in sorted(rows))
        # Not a pattern of re.sub: rows may hold backslashes.
        head, rest = re.split(r"^== expect\n", self.text, maxsplit=1, flags=re.M)
        tail = re.search(r"^== ", rest, flags=re.M)
        return head + "== expect\n" + body + (rest[tail.start() :] if tail else "")


def debezium(rows: list[list[str]]) -> list[str]:
    records, before = [], None
    for kind, row in rows:
        if kind == "-U":
            before = row
        elif kind == "+U" and before:
            records.append('{"before":%s,"after":%s,"op":"u"}' % (before, row))
            before = None
        elif kind in ("+I", "+U"):
            records.append('{"before":null,"after":%s,"op":"c"}' % row)
        else:
            records.append('{"before":%s,"after":null,"op":"d"}' % row)
    return records
