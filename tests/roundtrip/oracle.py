"""Decides whether a stored value is the one that Weir has. It knows nothing of any connector."""

import base64
import decimal
import json
import math
import re
from decimal import Decimal
from fractions import Fraction
from uuid import UUID

from values import DAY, Bits, Date, Duration, Float32, Instant, Local, Opaque, Padded, Printed, Time, Views, Year, ZonedTime, days_of, moment, utc_offset

NUMBER = re.compile(r"\s*[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d{1,3})?\s*|[+-]?(nan|inf|infinity)", re.IGNORECASE)
TRUTHS = {**dict.fromkeys(["true", "t", "yes", "y"], 1), **dict.fromkeys(["false", "f", "no", "n"], 0)}
NUMBERS = (bool, int, Decimal, float, Float32)
MOMENTS = (Date, Time, Local, Instant)


def is_same(value, stored, zone):
    """Whether `stored` denotes Weir's `value`. The zone is the session's."""
    return agrees(value, stored, lambda scalar, other: is_same_scalar(scalar, other, zone))


def is_read_right(value, stored, weir_type, zone):
    """Like `is_same`, but `stored` may be rounded to the scale or precision that the type declares."""
    return agrees(value, stored, lambda scalar, other: is_same_scalar(scalar, other, zone) or is_rounded(scalar, other, weir_type, zone))


def is_read_back(written, read, stored, zone):
    """Whether Weir has read what it has written, as far as the column's type can tell."""
    if agrees(written, read, lambda left, right: left == right or repr(left) == repr(right)):
        return True
    is_printed = isinstance(stored, Printed) and read == stored.text
    if isinstance(stored, Printed):
        stored = stored.value
    if all(isinstance(value, list) and len(value) == len(written) for value in (written, read, stored)):
        return all(is_read_back(*elements, zone) for elements in zip(written, read, stored, strict=True))
    # A column that is not text has its own spelling of a string, such as a UUID in lower case.
    is_respelled = isinstance(written, str) and not isinstance(stored, str)
    # A clock time that the zone skips has the instant of a later one, and one that it repeats stands for two instants.
    is_ambiguous = isinstance(written, Local | Instant) and isinstance(stored, Local | Instant) and type(written) is not type(stored)
    return (is_respelled or is_ambiguous) and (is_printed or is_same(read, stored, zone))


def agrees(value, stored, scalars_agree):
    if isinstance(stored, Views):
        return all(agrees(value, form, scalars_agree) for form in stored.forms)
    if isinstance(stored, Printed):
        return (isinstance(value, str) and value in {stored.text, *stored.spellings}) or agrees(value, stored.value, scalars_agree)
    if value is None or stored is None:
        return value is None and stored is None
    if isinstance(value, list | dict) and isinstance(stored, str | Opaque):
        stored = json_or_none(text_of(stored))
    if isinstance(value, str) and isinstance(stored, list | dict):
        value = json_or_none(value)
    if isinstance(value, list):
        if not isinstance(stored, list) or len(value) != len(stored):
            return False
        return all(agrees(element, other, scalars_agree) for element, other in zip(value, stored, strict=True))
    if isinstance(value, dict):
        # A missing field is NULL.
        return isinstance(stored, dict) and all(agrees(value.get(key), stored.get(key), scalars_agree) for key in value.keys() | stored.keys())
    return scalars_agree(value, stored)


def is_same_scalar(value, stored, zone):
    if isinstance(value, str):
        return is_same_text(value, stored, zone)
    if isinstance(value, bytes):
        return is_same_bytes(value, stored)
    if isinstance(value, UUID):
        return stored in (value, value.bytes) or text_of(stored) == str(value)
    if isinstance(value, NUMBERS):
        return not numbers_of(value).isdisjoint(numbers_of(stored))
    if isinstance(value, Duration):
        # A plain number counts milliseconds, as in Flink.
        return value == stored or Fraction(value.nanos, 10**6) in numbers_of(stored)
    # A clock time that the zone skips has an instant, as in a cast, although that instant shows another time.
    is_cast = isinstance(value, Local) and not set(moments_of(value, Instant, zone)).isdisjoint(moments_of(stored, Instant, zone))
    return value in moments_of(stored, type(value), zone) or (is_cast and is_instant(stored))


def is_instant(stored):
    return isinstance(moment(text_of(stored)) if text_of(stored) else stored, Instant)


def is_same_text(text, stored, zone):
    match stored:
        case str():
            return text == stored
        case Padded():
            return text.rstrip(" ") == stored.text.rstrip(" ")
        case Opaque():
            return text == stored.text or text in stored.spellings
        case Bits():
            return text == stored.digits
        case bytes():
            return is_same_bytes(stored, text)
    parsed = moment(text)
    if parsed is not None:
        return parsed == stored or is_same_scalar(parsed, stored, zone)
    return not numbers_of(text).isdisjoint(numbers_of(stored))


def is_same_bytes(data, stored):
    if isinstance(stored, Bits):
        return len(data) == math.ceil(len(stored.digits) / 8) and int.from_bytes(data) == int(stored.digits or "0", 2)
    text = text_of(stored)
    if text is not None:
        return text.encode() == data or text in (base64.b64encode(data).decode(), "\\x" + data.hex())
    return data == (stored.bytes if isinstance(stored, UUID) else stored)


def is_rounded(value, stored, weir_type, zone):
    if isinstance(value, MOMENTS) and not isinstance(value, Date):
        return any(0 <= exact.nanos - value.nanos < weir_type.unit for exact in moments_of(stored, type(value), zone))
    exact = [number for number in numbers_of(stored) if isinstance(number, Fraction)]
    if isinstance(value, Decimal):
        return any(abs(number - Fraction(value)) <= Fraction(1, 2 * 10**weir_type.scale) for number in exact)
    try:
        if isinstance(value, Float32):
            return any(Float32.nearest(number) == value for number in exact)
        return isinstance(value, float) and any(float(number) == value for number in exact)
    except OverflowError:
        return False


def text_of(stored):
    match stored:
        case str():
            return stored
        case Padded():
            return stored.text.rstrip(" ")
        case Opaque():
            return stored.text
    return None


def json_or_none(text):
    try:
        return json.loads(text, parse_float=Decimal)
    except ValueError:
        return None


def numbers_of(value):
    """Returns the numbers that a value can stand for: a float is both its exact value and the shortest decimal that identifies it."""
    match value:
        case Float32() if math.isfinite(value.value):
            return {Fraction(value.value), shortest_decimal(value)}
        case Float32():
            return numbers_of(value.value)
        case float() if math.isfinite(value):
            return {Fraction(value), Fraction(repr(value))}
        case float():
            return {repr(value)}
        case Decimal() if not value.is_finite():
            return numbers_of(float(value))
        case int() | Decimal():
            return {Fraction(value)}
        case Year():
            return {Fraction(value.number)}
        case Bits():
            return {Fraction(int(value.digits or "0", 2))}
    text = text_of(value) or ""
    if text.lower() in TRUTHS:
        return {Fraction(TRUTHS[text.lower()])}
    return numbers_of(Decimal(text.strip())) if NUMBER.fullmatch(text) else set()


def shortest_decimal(number):
    for digits in range(1, 10):
        candidate = decimal.Context(prec=digits).create_decimal_from_float(number.value)
        try:
            if Float32.nearest(candidate) == number:
                return Fraction(candidate)
        except OverflowError:
            continue
    raise AssertionError(f"nine digits do not identify {number}")


def moments_of(stored, kind, zone):
    """Returns the values of one kind of time that a stored value can stand for."""
    if text_of(stored) is not None:
        stored = moment(text_of(stored))
    if isinstance(stored, Year):
        stored = Date(days_of(stored.number, 1, 1))
    if isinstance(stored, kind):
        return [stored]
    if isinstance(stored, ZonedTime) and kind is Time:
        # Without a date, the zone may have either of its offsets.
        offsets = {utc_offset(Instant(days_of(2026, month, 1) * DAY), zone) for month in (1, 7)}
        return [Time((stored.nanos - stored.offset + offset) % DAY) for offset in offsets]
    match stored:
        case Date():
            local = Local(stored.days * DAY)
        case Instant():
            local = Local(stored.nanos + utc_offset(stored, zone))
        case Local():
            local = stored
        case _:
            return []
    if kind is Instant:
        # A clock time in the hour that repeats is two instants.
        offsets = {utc_offset(Local(local.nanos + days * DAY), zone) for days in (-1, 0, 1)}
        return [Instant(local.nanos - offset) for offset in offsets if offset in (utc_offset(local, zone), utc_offset(Instant(local.nanos - offset), zone))]
    if kind is Date:
        return [Date(local.nanos // DAY)] if local.nanos % DAY == 0 else []
    return [local] if kind is Local else []
