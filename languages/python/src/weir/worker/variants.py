"""Converts between Python values and the JSON text in which a VARIANT travels."""

import json
import math
from collections.abc import Mapping
from decimal import Decimal
from numbers import Integral, Real
from typing import Any, NoReturn

from .columns import InvalidResult


def _number(text: str) -> float | Decimal:
    """A float, unless that would lose digits."""
    value, exact = float(text), Decimal(text)
    return value if Decimal(repr(value)) == exact else exact


def _reject(constant: str) -> NoReturn:
    raise ValueError(f"{constant} is not a JSON number")


from_json = json.JSONDecoder(parse_float=_number, parse_constant=_reject).decode


def to_json(value: Any) -> str:
    """Unlike `json.dumps`, it writes a Decimal exactly, and neither converts keys nor writes NaN."""
    try:
        return _write(value)
    except RecursionError:
        raise InvalidResult("a value that is circular or nested too deeply for the type VARIANT") from None


def _write(value: Any) -> str:
    if value is None or isinstance(value, (bool, str)):
        return json.dumps(value)
    if isinstance(value, Integral):
        return str(int(value))
    if isinstance(value, Decimal) and value.is_finite() and math.isfinite(value):
        return format(value, "f")
    if isinstance(value, Real) and math.isfinite(value):
        return repr(float(value))
    if isinstance(value, (list, tuple)):
        return "[" + ",".join(map(_write, value)) + "]"
    if isinstance(value, Mapping) and all(isinstance(key, str) for key in value):
        return "{" + ",".join(f"{json.dumps(key)}:{_write(item)}" for key, item in value.items()) + "}"
    advice = "use dicts with string keys, lists, strings, finite numbers, booleans and None"
    raise InvalidResult(f"the {type(value).__name__} {value!r:.80} for the type VARIANT; {advice}")


def check_json(text: str) -> None:
    try:
        from_json(text)
    except (ValueError, RecursionError) as error:
        raise InvalidResult(f"{text!r:.80} for the type VARIANT, which is not valid JSON: {error}") from None
