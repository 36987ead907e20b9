"""Weir's types, each with values at its edges, and their form in Arrow."""

import json
import math
import sys
from dataclasses import dataclass
from decimal import Decimal
from uuid import UUID

import pyarrow as pa

from values import Date, Duration, Float32, Instant, Local, Time, moment

NANOS = {"s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
TEXTS = [
    *["text", "", " ", "a", "a ", " a", "A", "ä", "日本", "😀", "a\x00b", "a\nb", "a\r\nb", "a\tb", 'a"b', "a'b", "a\\b", "a,b", "a;b", "a/b", "a_b", "a%2Fb"],
    *["#a", "\ufeffa", ".", "null", "NULL", "\\N", "x" * 300, "7", "007", "+7", "7.0", "19.99", "1e3", "true", "Y", "y", "2026-03-01", "2026-03-01 12:00:00"],
    *["12:00:00", '{"a": 1}', '{"a":1}', "{}", "10.0.0.1", "10.0.0.1/32", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"],
]
DAYS = ["2026-03-01", "2026-01-01", "1970-01-01", "1969-12-31", "2024-02-29", "1582-10-10", "0001-01-01", "0000-01-01", "9999-12-31", "10000-01-01"]
# The zones of the test skip 02:30 on March 8, and repeat 01:30 on November 1.
CLOCKS = [
    *["2026-03-01 12:00:00", "2026-03-01 00:00:00", "2026-03-01 20:00:00", "2026-03-01 12:00:00.123456789", "2026-03-01 12:00:00.999999999"],
    *["2026-03-08 02:30:00", "2026-03-08 03:30:00", "2026-11-01 01:30:00", "2026-11-01 05:30:00", "2026-11-01 06:30:00", "1970-01-01 00:00:00"],
    *["1969-12-31 23:59:59.999999999", "2038-01-19 03:14:08", "1700-01-01 00:00:00", "2261-12-31 00:00:00"],
]
DISTANT_CLOCKS = ["1582-10-10 12:00:00", "0001-01-01 00:00:00", "9999-12-31 23:59:59.999999", "10000-01-01 00:00:00"]


@dataclass(frozen=True)
class WeirType:
    sql: str
    arrow: pa.DataType
    # The first value is an ordinary one.
    edges: list

    def survives_cast(self, value):
        """A source can deliver any length for CHAR(n) and BINARY(n), and a fraction for a precision of 0, but the test's input is cast to the type."""
        if self.sql.startswith(("CHAR", "BINARY")):
            return len(value) == len(self.edges[0])
        if self.sql.startswith("TIME") and self.sql.endswith("(0)"):
            return value.nanos % NANOS["s"] == 0
        return True

    @property
    def element(self):
        return self.arrow.value_type if pa.types.is_list(self.arrow) else self.arrow

    @property
    def scale(self):
        return getattr(self.element, "scale", 0)

    @property
    def unit(self):
        return NANOS[getattr(self.element, "unit", "ns")]

    @property
    def is_temporal(self):
        return pa.types.is_temporal(self.element)

    @property
    def is_nested(self):
        return pa.types.is_nested(self.arrow) or self.sql == "VARIANT"


def integer(sql, bits):
    limit = 2 ** (bits - 1)
    numbers = [5, 0, 1, -1, 49, 127, 255, 1200, 2026, 70_000, 16_777_217, 123_456_789, 2**32, 2**53 + 1, limit - 1, -limit]
    return WeirType(sql, pa.type_for_alias(f"int{bits}"), list(dict.fromkeys(number for number in numbers if -limit <= number < limit)))


def decimal(precision, scale):
    whole = precision - scale
    largest = "9" * whole + "." + "9" * scale
    texts = ["5", "0", "1", "0.5", "5.75", "19.99", "-0.01", "1200", "1518478400438665210", "12345678901234567.89", f"1e-{scale}", largest, "-" + largest]
    numbers = [number for number in map(Decimal, texts) if -number.as_tuple().exponent <= scale and number.adjusted() < whole]
    return WeirType(f"DECIMAL({precision}, {scale})", pa.decimal128(precision, scale), list(dict.fromkeys(numbers)))


def timestamp(precision, kind):
    unit = "ms" if precision <= 3 else "us" if precision <= 6 else "ns"
    step = 10 ** (9 - precision)
    texts = CLOCKS if unit == "ns" else CLOCKS + DISTANT_CLOCKS
    edges = list(dict.fromkeys(kind(moment(text).nanos // step * step) for text in texts))
    if kind is Instant:
        return WeirType(f"TIMESTAMP_LTZ({precision})", pa.timestamp(unit, "UTC"), edges)
    return WeirType(f"TIMESTAMP({precision})", pa.timestamp(unit), edges)


def array(element):
    singles = [[value] for value in element.edges]
    return WeirType(f"ARRAY<{element.sql}>", pa.list_(element.arrow), [element.edges[:1] * 2, [], [None], [element.edges[0], None], *singles])


FLOATS = [1.5, 0.0, -0.0, 1.0, 5.0, 1.1, 19.99, 116.39745, 1234567.0, 1e-7, 1e20, math.nan, math.inf, -math.inf]
STRING = WeirType("STRING", pa.string(), TEXTS)
CHAR = WeirType("CHAR(4)", pa.string(), ["text", "a   ", " a  ", "    ", "0007", "7   ", "日本  "])
SCALARS = [
    WeirType("BOOLEAN", pa.bool_(), [True, False]),
    integer("TINYINT", 8),
    integer("SMALLINT", 16),
    integer("INT", 32),
    integer("BIGINT", 64),
    WeirType("FLOAT", pa.float32(), [Float32.nearest(number) for number in [*FLOATS, 3.4028234e38, 1e-45]]),
    WeirType("DOUBLE", pa.float64(), [*FLOATS, 0.1 + 0.2, 2.0**53 + 2, sys.float_info.max, 5e-324]),
    decimal(10, 2),
    decimal(20, 0),
    decimal(38, 18),
    STRING,
    CHAR,
    WeirType("BYTES", pa.binary(), [b"data", b"", b"\x00", b"\x05", b"a", b"a\x00", b"a ", b"a\nb", b"\xff\xfe", bytes(range(16)), bytes(range(256))]),
    WeirType("BINARY(16)", pa.binary(), [bytes(range(16)), bytes(16), b"\xff" * 16]),
    WeirType("UUID", pa.uuid(), [UUID("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"), UUID(int=0), UUID(int=2**128 - 1), UUID(bytes=bytes(range(16)))]),
    WeirType("DATE", pa.date32(), [moment(text) for text in DAYS]),
    WeirType("TIME(0)", pa.time32("ms"), [moment(text) for text in ["18:40:01", "00:00:00", "23:59:59"]]),
    WeirType("TIME(3)", pa.time32("ms"), [moment(text) for text in ["18:40:01", "00:00:00", "18:40:01.001", "18:40:01.5", "23:59:59.999"]]),
    *[timestamp(precision, kind) for kind in (Local, Instant) for precision in (0, 3, 6, 9)],
    WeirType("INTERVAL DAY TO SECOND(3)", pa.duration("ms"), [Duration(millis * NANOS["ms"]) for millis in [90_000, 0, 1, -1500, 99 * 86_400_000]]),
]
ELEMENTS = ["BOOLEAN", "INT", "BIGINT", "DOUBLE", "DECIMAL(10, 2)", "STRING", "BYTES", "UUID", "DATE", "TIMESTAMP(6)", "TIMESTAMP_LTZ(6)"]
TYPES = [
    *SCALARS,
    *[array(scalar) for scalar in SCALARS if scalar.sql in ELEMENTS],
    WeirType("MAP<STRING, INT>", pa.map_(pa.string(), pa.int32()), [{"a": 1}, {}, {"a": None}, {"": 1}, {"a.b": 1}, {"a": 1, "A": 2}]),
    WeirType(
        "ROW<n INT, s STRING>",
        pa.struct([("n", pa.int32()), ("s", pa.string())]),
        [{"n": 1, "s": "a"}, {"n": None, "s": None}, {"n": 1, "s": ""}, {"n": 1, "s": None}, {"n": 0, "s": "a;b"}],
    ),
    WeirType("VARIANT", pa.json_(), [{"a": 1}, {"b": [Decimal("1.5"), None]}, {"c": {"d": "text"}}, {}]),
]


def to_arrow(values, arrow_type):
    return pa.array([storage(value, arrow_type) for value in values], storage_type(arrow_type)).cast(arrow_type)


def from_arrow(column):
    return [meaning(value, column.type) for value in column.cast(storage_type(column.type)).to_pylist()]


def storage_type(arrow_type):
    if isinstance(arrow_type, pa.BaseExtensionType):
        return arrow_type.storage_type
    if pa.types.is_list(arrow_type) or pa.types.is_large_list(arrow_type):
        return pa.list_(storage_type(arrow_type.value_type))
    if pa.types.is_temporal(arrow_type):
        return pa.int32() if arrow_type.bit_width == 32 else pa.int64()
    return arrow_type


def storage(value, arrow_type):
    match value:
        case dict() if arrow_type == pa.json_():
            return json.dumps(value, default=float)
        case list():
            return [storage(element, arrow_type.value_type) for element in value]
        case Float32():
            return value.value
        case UUID():
            return value.bytes
        case Date():
            return value.days
        case Time() | Local() | Instant() | Duration():
            return value.nanos // NANOS[arrow_type.unit]
    return value


def meaning(stored, arrow_type):
    if stored is None:
        return None
    if arrow_type == pa.json_():
        return json.loads(stored, parse_float=Decimal)
    if arrow_type == pa.uuid():
        return UUID(bytes=stored)
    if pa.types.is_map(arrow_type):
        return dict(stored)
    if pa.types.is_list(arrow_type) or pa.types.is_large_list(arrow_type):
        return [meaning(element, arrow_type.value_type) for element in stored]
    if pa.types.is_float32(arrow_type):
        return Float32(stored)
    if pa.types.is_date32(arrow_type):
        return Date(stored)
    if not pa.types.is_temporal(arrow_type):
        return stored
    nanos = stored * NANOS[arrow_type.unit]
    if pa.types.is_timestamp(arrow_type):
        return Instant(nanos) if arrow_type.tz else Local(nanos)
    return Time(nanos) if pa.types.is_time(arrow_type) else Duration(nanos)
