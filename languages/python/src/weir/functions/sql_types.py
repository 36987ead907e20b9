"""Flink SQL types, and their conversion from text and from Arrow types."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace
from typing import Any

from .errors import FunctionError

YEAR_MONTH = "INTERVAL YEAR TO MONTH"
DAY_TIME = "INTERVAL DAY TO SECOND"

_PLAIN = {"BOOLEAN", "TINYINT", "SMALLINT", "INT", "BIGINT", "FLOAT", "DOUBLE", "STRING", "BYTES", "DATE", "VARIANT", "NULL"}
_ALIASES = {"INTEGER": "INT", "DEC": "DECIMAL", "NUMERIC": "DECIMAL", "REAL": "FLOAT"}
_UNSIZED = {"VARCHAR": "STRING", "VARBINARY": "BYTES"}
_MAX_LENGTH = 2**31 - 1
# The default, lowest and highest length or precision.
_SIZES = {
    **dict.fromkeys(["CHAR", "VARCHAR", "BINARY", "VARBINARY"], (1, 0, _MAX_LENGTH)),
    "DECIMAL": (10, 1, 38),
    "TIME": (0, 0, 9),
    "TIMESTAMP": (6, 0, 9),
    "TIMESTAMP_LTZ": (6, 0, 9),
}
_TOKEN = re.compile(r"`(?:[^`]|``)*`|'(?:[^']|'')*'|[\w$]+|\S")
_MAX_DEPTH = 64


@dataclass(frozen=True)
class SqlType:
    """`str()` gives the SQL text."""

    name: str
    size: int | None = None
    """The length or precision."""
    scale: int = 0
    children: tuple[SqlType, ...] = ()
    names: tuple[str, ...] = ()
    """The field names of a ROW."""
    nullable: bool = True

    def __str__(self) -> str:
        text = self.name
        if self.name == "ROW":
            quoted = [name.replace("`", "``") for name in self.names]
            text += "<" + ", ".join(f"`{name}` {child}" for name, child in zip(quoted, self.children, strict=True)) + ">"
        elif self.children:
            text += f"<{', '.join(map(str, self.children))}>"
        elif self.size is not None:
            text += f"({self.size}, {self.scale})" if self.name == "DECIMAL" else f"({self.size})"
        return text if self.nullable else f"{text} NOT NULL"

    def not_null(self) -> SqlType:
        return replace(self, nullable=False)


def sized(name: str, size: int | None, scale: int = 0) -> SqlType:
    """A type with a length or precision. `None` selects its default."""
    if name in _UNSIZED and size in (None, _MAX_LENGTH):
        return SqlType(_UNSIZED[name])
    default, lowest, highest = _SIZES[name]
    size = default if size is None else size
    if not lowest <= size <= highest:
        raise FunctionError(f"the length or precision of {name} must be between {lowest} and {highest}, not {size}")
    if not 0 <= scale <= size:
        raise FunctionError(f"the scale of {name}({size}, {scale}) must be between 0 and its precision")
    return SqlType(name, size, scale)


def row(children: list[SqlType], names: list[str] | None = None) -> SqlType:
    """Without `names`, the fields are f0, f1 and so on."""
    names = [f"f{index}" for index in range(len(children))] if names is None else names
    if not children or len(set(names)) < len(names):
        raise FunctionError(f"a ROW needs at least one field, and distinct field names; it has {names}")
    return SqlType("ROW", children=tuple(children), names=tuple(names))


def parse(text: str) -> SqlType:
    """Parses a type in Flink's syntax."""
    parser = _Parser(text)
    result = parser.read_type(0)
    parser.expect("")
    return result


class _Parser:
    def __init__(self, text: str) -> None:
        self.text = text
        self.tokens: list[str] = _TOKEN.findall(text)[::-1]

    def peek(self) -> str:
        return self.tokens[-1].upper() if self.tokens else ""

    def take(self) -> str:
        return self.tokens.pop() if self.tokens else ""

    def accept(self, token: str) -> bool:
        found = self.peek() == token
        if found:
            self.take()
        return found

    def expect(self, *tokens: str) -> None:
        for token in tokens:
            if not self.accept(token):
                raise self.unexpected(repr(token) if token else "the end")

    def unexpected(self, expected: str) -> FunctionError:
        found = repr(self.tokens[-1]) if self.tokens else "the end"
        return FunctionError(f"invalid SQL type {self.text!r}: expected {expected}, found {found}")

    def read_type(self, depth: int) -> SqlType:
        if depth > _MAX_DEPTH:
            raise FunctionError(f"a SQL type can be nested at most {_MAX_DEPTH} levels deep")
        result = self.read_nullability(self.read_base(depth))
        while self.peek() in ("ARRAY", "MULTISET"):
            result = self.read_nullability(SqlType(self.take().upper(), children=(result,)))
        return result

    def read_nullability(self, base: SqlType) -> SqlType:
        if self.accept("NOT"):
            self.expect("NULL")
            return base.not_null()
        self.accept("NULL")
        return base

    def read_base(self, depth: int) -> SqlType:
        name = _ALIASES.get(self.peek(), self.peek())
        if name not in {*_PLAIN, *_SIZES, "INTERVAL", "ROW", "ARRAY", "MULTISET", "MAP"}:
            raise self.unexpected("a type such as STRING, BIGINT or DOUBLE")
        self.take()
        if name in _PLAIN:
            if name == "DOUBLE":
                self.accept("PRECISION")
            return SqlType(name)
        if name in _SIZES:
            return self.read_sized(name)
        if name == "INTERVAL":
            return self.read_interval()
        if name == "ROW":
            return self.read_row(depth)
        self.expect("<")
        children = [self.read_type(depth + 1)]
        if name == "MAP":
            self.expect(",")
            children.append(self.read_type(depth + 1))
        self.expect(">")
        return SqlType(name, children=tuple(children))

    def read_number(self) -> int:
        if not self.peek().isdecimal():
            raise self.unexpected("a number")
        return int(self.take())

    def read_sized(self, name: str) -> SqlType:
        size, scale = None, 0
        if self.accept("("):
            size = self.read_number()
            if name == "DECIMAL" and self.accept(","):
                scale = self.read_number()
            self.expect(")")
        if name in ("TIME", "TIMESTAMP") and self.accept("WITHOUT"):
            self.expect("TIME", "ZONE")
        elif name == "TIMESTAMP" and self.accept("WITH"):
            self.expect("LOCAL", "TIME", "ZONE")
            name = "TIMESTAMP_LTZ"
        return sized(name, size, scale)

    def read_interval(self) -> SqlType:
        first = self.read_unit()
        if self.accept("TO") and self.read_unit() != first:
            raise FunctionError(f"invalid SQL type {self.text!r}: an interval has either years and months, or days and shorter units")
        return SqlType(first)

    def read_unit(self) -> str:
        if self.peek() not in ("YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND"):
            raise self.unexpected("a time unit")
        unit = self.take().upper()
        if self.accept("("):
            self.read_number()
            self.expect(")")
        return YEAR_MONTH if unit in ("YEAR", "MONTH") else DAY_TIME

    def read_row(self, depth: int) -> SqlType:
        closing = ")" if self.peek() == "(" else ">"
        self.expect("(" if closing == ")" else "<")
        names: list[str] = []
        children: list[SqlType] = []
        while not names or self.accept(","):
            if not re.match(r"`.|\w", self.peek(), re.DOTALL):
                raise self.unexpected("a field name")
            name = self.take()
            names.append(name[1:-1].replace("``", "`") if name.startswith("`") else name)
            children.append(self.read_type(depth + 1))
            if self.peek().startswith("'"):
                self.take()
        self.expect(closing)
        return row(children, names)


_ARROW_NAMES = {
    "bool": "BOOLEAN",
    "int8": "TINYINT",
    "int16": "SMALLINT",
    "int32": "INT",
    "int64": "BIGINT",
    "float": "FLOAT",
    "double": "DOUBLE",
    **dict.fromkeys(["string", "large_string", "string_view"], "STRING"),
    **dict.fromkeys(["binary", "large_binary", "binary_view"], "BYTES"),
    **dict.fromkeys(["date32[day]", "date64[ms]"], "DATE"),
    "extension<arrow.json>": "VARIANT",
}
_ARROW_PRECISIONS = {"s": 0, "ms": 3, "us": 6, "ns": 9}


def from_arrow(source: Any) -> SqlType:
    """Converts a pyarrow type, field or schema."""
    import pyarrow as pa

    kinds = pa.types
    if isinstance(source, pa.Field):
        return replace(from_arrow(source.type), nullable=source.nullable)
    if isinstance(source, pa.Schema) or kinds.is_struct(source):
        return row([from_arrow(field) for field in source], [field.name for field in source])
    if kinds.is_map(source):
        return SqlType("MAP", children=(from_arrow(source.key_type), from_arrow(source.item_field)))
    if kinds.is_list(source) or kinds.is_large_list(source) or kinds.is_fixed_size_list(source):
        return SqlType("ARRAY", children=(from_arrow(source.value_field),))
    if kinds.is_decimal(source):
        return sized("DECIMAL", source.precision, source.scale)
    if kinds.is_timestamp(source):
        return sized("TIMESTAMP_LTZ" if source.tz else "TIMESTAMP", _ARROW_PRECISIONS[source.unit])
    if kinds.is_time(source):
        return sized("TIME", min(_ARROW_PRECISIONS[source.unit], 3))
    if kinds.is_duration(source):
        return SqlType(DAY_TIME)
    if kinds.is_fixed_size_binary(source):
        return sized("BINARY", source.byte_width)
    if str(source) not in _ARROW_NAMES:
        raise FunctionError(f"the Arrow type {source} has no SQL type; use a signed integer, float, decimal, string, binary, temporal or nested type")
    return SqlType(_ARROW_NAMES[str(source)])
