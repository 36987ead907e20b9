"""Line and bar charts, drawn by bqplot. It renders labels as SVG text."""

from __future__ import annotations

import datetime as dt
import math
from collections.abc import Sequence
from typing import Any

import bqplot
import numpy as np
import pyarrow as pa

from .options import Options
from .rows import Row, SortKey, sort
from .series import choose_columns, group, is_numeric
from .table import shortened, text_of

_COLORS = bqplot.CATEGORY10
_MAX_BARS = 100

Series = dict[str, list[tuple[Any, float]]]


class Chart:
    """A figure that `draw` updates in place."""

    def __init__(self, schema: pa.Schema, options: Options, order: Sequence[SortKey]) -> None:
        self._names = schema.names
        self._columns = choose_columns(schema, options)
        self._is_bar = options.chart == "bar"
        by_x = [(self._columns.x, False, False)]
        self._order = order if self._is_bar and order else by_x
        x_type = schema.types[self._columns.x]
        self._is_time = not self._is_bar and (pa.types.is_timestamp(x_type) or pa.types.is_date(x_type))
        self._is_ordinal = self._is_bar or not (self._is_time or is_numeric(x_type))
        x_scale = bqplot.OrdinalScale() if self._is_ordinal else bqplot.DateScale() if self._is_time else bqplot.LinearScale()
        self._scales = {"x": x_scale, "y": bqplot.LinearScale()}
        self._has_legend = self._columns.series is not None or len(self._columns.y) > 1
        self._marks: list[Any] = []
        y_label = ", ".join(self._names[index] for index in self._columns.y)
        axes = [
            bqplot.Axis(scale=x_scale, label=self._names[self._columns.x], grid_lines="none", label_offset="36px"),
            bqplot.Axis(scale=self._scales["y"], label=y_label, side="left", label_offset="50px"),
        ]
        self.widget = bqplot.Figure(
            axes=axes,
            fig_margin={"top": 15, "bottom": 50, "left": 70, "right": 20},
            layout={"height": "300px", "width": "auto", "max_width": "900px"},
            legend_location="top-right",
            legend_style={"fill": "var(--jp-layout-color0, white)", "fill-opacity": 0.85, "stroke": "none"},
        )

    def draw(self, rows: Sequence[Row]) -> list[str]:
        """Takes the rows oldest first, and returns notes about what is left out."""
        series = group(sort(rows, self._order), self._names, self._columns)
        notes = [f"showing {len(_COLORS)} of {len(series):,} series"] if len(series) > len(_COLORS) else []
        series = dict(list(series.items())[: len(_COLORS)])
        if self._is_ordinal:
            categories = list(dict.fromkeys(text_of(row[self._columns.x]) for row in sort(rows, self._order)))
            if self._is_bar and len(categories) > _MAX_BARS:
                notes.append(f"showing {_MAX_BARS} of {len(categories):,} categories")
                del categories[_MAX_BARS:]
            self._scales["x"].domain = categories
        if self._is_bar:
            self._draw_bars(series, categories)
        else:
            self._draw_lines(series)
        return notes

    def close(self) -> None:
        for widget in (self.widget, self.widget.layout, *self.widget.axes, *self._marks, *self._scales.values()):
            widget.close()

    def _draw_bars(self, series: Series, categories: list[str]) -> None:
        if not self._marks:
            self._marks.append(bqplot.Bars(scales=self._scales, type="grouped", padding=0.2, display_legend=self._has_legend))
        # Of several rows with the same x, the last one counts.
        values = [{text_of(x): y for x, y in points} for points in series.values()]
        heights = [[by_x.get(category, math.nan) for category in categories] for by_x in values]
        # bqplot does not derive the range of grouped bars.
        extent = [0.0, *(height for row in heights for height in row if not math.isnan(height))]
        with self._scales["y"].hold_sync():
            self._scales["y"].min, self._scales["y"].max = min(extent), max(extent) if any(extent) else 1.0
        (bars,) = self._marks
        with bars.hold_sync():
            bars.x = np.array(categories, dtype=str)
            bars.y = np.array(heights, dtype=float)
            bars.labels = [shortened(label, 40) for label in series]
            bars.colors = _COLORS[: max(len(series), 1)]
        self.widget.marks = self._marks if series else []

    def _draw_lines(self, series: Series) -> None:
        for color in _COLORS[len(self._marks) : len(series)]:
            self._marks.append(bqplot.Lines(scales=self._scales, colors=[color], display_legend=self._has_legend))
        for line, (label, points) in zip(self._marks, series.items(), strict=False):
            points = [point for point in points if self._is_ordinal or point[0] is not None]
            with line.hold_sync():
                line.x = self._x_values([x for x, _ in points])
                line.y = np.array([y for _, y in points], dtype=float)
                line.labels = [shortened(label, 40)]
                # A single point makes no line.
                line.marker = "circle" if len(points) == 1 else None
        self.widget.marks = self._marks[: len(series)]

    def _x_values(self, values: list[Any]) -> Any:
        if self._is_ordinal:
            return np.array([text_of(value) for value in values], dtype=str)
        if self._is_time:
            return np.array([value.replace(tzinfo=None) if isinstance(value, dt.datetime) else value for value in values], dtype="datetime64[ms]")
        return np.array(values, dtype=float)
