"""Renders rows as a table. Every name and value is escaped."""

from __future__ import annotations

import datetime as dt
import decimal
from collections.abc import Sequence
from html import escape
from typing import Any

from .rows import Row

_VALUE_LENGTH = 500

# MathJax would otherwise typeset values that contain dollar signs.
_CLASSES = "weir tex2jax_ignore mathjax_ignore"
_STYLE = """<style>
.weir table { border-collapse: collapse; margin: 0; table-layout: auto; line-height: 1.4; font-size: var(--jp-ui-font-size1, 13px) }
.weir table th, .weir table td { padding: 3px 12px; text-align: left !important; white-space: pre-wrap; max-width: 60em }
.weir table th { position: sticky; top: 0; background: var(--jp-layout-color2, #eee) }
.weir table td { border-bottom: 1px solid var(--jp-border-color3, #eee) }
.weir table td.number { text-align: right !important; font-variant-numeric: tabular-nums }
.weir table td.null { font-style: italic; opacity: 0.6 }
</style>"""


def text_of(value: Any) -> str:
    if value is None:
        return "NULL"
    if isinstance(value, bool):
        return str(value).upper()
    if isinstance(value, bytes):
        return f"x'{value.hex()}'"
    if isinstance(value, decimal.Decimal):
        return format(value, "f")
    if isinstance(value, dt.datetime) and value.microsecond and value.microsecond % 1000 == 0 and not getattr(value, "nanosecond", 0):
        return value.isoformat(" ", "milliseconds")
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(text_of, value))}]"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{text_of(key)}={text_of(item)}" for key, item in value.items()) + "}"
    return str(value)


def shortened(value: Any, length: int = _VALUE_LENGTH) -> str:
    text = text_of(value)
    return text if len(text) <= length else text[:length] + "…"


def count(rows: int) -> str:
    return "1 row" if rows == 1 else f"{rows:,} rows"


def message_html(text: str, *, is_error: bool = False) -> str:
    style = "color: var(--jp-error-color1, #c00); font-family: monospace" if is_error else "opacity: 0.75"
    return f'<div class="{_CLASSES}" style="white-space: pre-wrap; line-height: 1.4; padding: 5px 0; {style}">{escape(text)}</div>'


def table_html(names: Sequence[str], rows: Sequence[Row]) -> str:
    head = "".join(f"<th>{escape(name)}</th>" for name in names)
    body = "".join(f"<tr>{''.join(map(_cell, row))}</tr>" for row in rows)
    return f'{_STYLE}<div class="{_CLASSES}"><table><thead><tr>{head}</tr></thead><tbody>{body}</tbody></table></div>'


def _cell(value: Any) -> str:
    is_number = isinstance(value, int | float | decimal.Decimal) and not isinstance(value, bool)
    attribute = ' class="null"' if value is None else ' class="number"' if is_number else ""
    return f"<td{attribute}>{escape(shortened(value))}</td>"


def output(names: Sequence[str], rows: Sequence[Row], caption: str) -> dict[str, str]:
    """A finished table as a notebook output, which needs no widget and is saved with the notebook."""
    lines = [" | ".join(map(shortened, row)) for row in (names, *rows)]
    return {
        "text/plain": "\n".join([*lines, caption]),
        "text/html": f'<div style="max-height: 360px; overflow: auto">{table_html(names, rows)}</div>{message_html(caption)}',
    }
