"""Values as they are meant, whatever system holds them.

NULL, Booleans, numbers, strings, bytes, UUIDs and arrays are Python's own types, a ROW or MAP is a dict, and a DOUBLE is a float.
Times are counts, because Python's types hold neither nanoseconds nor all years.
"""

import datetime
import re
import struct
from dataclasses import dataclass, field

SECOND = 10**9
DAY = 86_400 * SECOND
DAYS_IN_400_YEARS = 146_097
EPOCH = datetime.date(1970, 1, 1)


@dataclass(frozen=True)
class Float32:
    value: float

    @staticmethod
    def nearest(number):
        return Float32(struct.unpack("f", struct.pack("f", float(number)))[0])


@dataclass(frozen=True)
class Date:
    days: int


@dataclass(frozen=True)
class Time:
    nanos: int


@dataclass(frozen=True)
class ZonedTime:
    nanos: int
    offset: int


@dataclass(frozen=True)
class Local:
    """A date and time without a zone."""

    nanos: int


@dataclass(frozen=True)
class Instant:
    nanos: int


@dataclass(frozen=True)
class Duration:
    nanos: int


@dataclass(frozen=True)
class Year:
    number: int


@dataclass(frozen=True)
class Bits:
    digits: str


@dataclass(frozen=True)
class Padded:
    """The value of a CHAR column, in which trailing spaces do not count."""

    text: str


@dataclass(frozen=True)
class Opaque:
    """A value of a type that Weir lacks, with the other texts that the server reads as this value."""

    text: str
    spellings: frozenset = field(default=frozenset(), repr=False)


@dataclass(frozen=True)
class Printed:
    """A value, the text that the server prints for it, and for an array the other texts that it reads as this value."""

    value: object
    text: str
    spellings: frozenset = field(default=frozenset(), repr=False)


@dataclass(frozen=True)
class Views:
    """A value that the server keeps in several forms, such as a document and its index."""

    forms: tuple


MOMENT = re.compile(
    r"(?:(?P<year>[+-]?\d{4,})-(?P<month>\d\d)-(?P<day>\d\d))?"
    r"(?:[ T]?(?P<minus>-)?(?P<hour>\d{1,3}):(?P<minute>\d\d)(?::(?P<second>\d\d)(?:\.(?P<fraction>\d{1,9}))?)?)?"
    r"(?P<offset>Z|[+-]\d\d(?::\d\d){0,2})?(?P<era> BC)?"
)


def days_of(year, month, day):
    cycles, year_of_cycle = divmod(year, 400)
    return (datetime.date(2000 + year_of_cycle, month, day) - EPOCH).days + (cycles - 5) * DAYS_IN_400_YEARS


def nanos_of(hours, minutes="0", seconds="0", fraction=""):
    return (int(hours) * 3600 + int(minutes) * 60 + int(seconds)) * SECOND + int(fraction.ljust(9, "0"))


def moment(text):
    """Returns the date, time or timestamp that a text denotes, or None."""
    parts = MOMENT.fullmatch(text)
    if not parts or not (parts["year"] or parts["hour"]):
        return None
    time = nanos_of(parts["hour"] or "0", parts["minute"] or "0", parts["second"] or "0", parts["fraction"] or "")
    offset = None
    if parts["offset"] == "Z":
        offset = 0
    elif parts["offset"]:
        offset = nanos_of(*parts["offset"][1:].split(":")) * (-1 if parts["offset"][0] == "-" else 1)
    if not parts["year"]:
        return Time(-time if parts["minus"] else time) if offset is None else ZonedTime(time, offset)
    year = 1 - int(parts["year"]) if parts["era"] else int(parts["year"])
    try:
        days = days_of(year, int(parts["month"]), int(parts["day"]))
    except ValueError:
        return None
    if not parts["hour"]:
        return Date(days)
    return Local(days * DAY + time) if offset is None else Instant(days * DAY + time - offset)


def utc_offset(value, zone):
    """Returns the zone's offset at an Instant or a Local, in nanoseconds."""
    # Beyond the years that Python knows, a zone has the rules of the nearest year.
    nanos = min(max(value.nanos, days_of(1, 1, 3) * DAY), days_of(9999, 12, 29) * DAY)
    clock = datetime.datetime(1970, 1, 1) + datetime.timedelta(seconds=nanos // SECOND)
    zoned = clock.replace(tzinfo=datetime.UTC).astimezone(zone) if isinstance(value, Instant) else clock.replace(tzinfo=zone)
    return int(zoned.utcoffset().total_seconds()) * SECOND
