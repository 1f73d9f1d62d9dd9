"""Plots as SVG or PNG: the mean as a line, with a band from low to high."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from html import escape
from typing import Final

from kvagents.framework.past.points import Points
from kvagents.series import scales
from kvagents.series.plot import Curve, newest, panels
from kvnode.data.text.printable import printable

WIDTH: Final = 1000
_LEFT, _RIGHT, _PANEL, _BAR, _ROW = 76, WIDTH - 28, 190, 16, 22
_CHARACTER: Final = 7.6
"""The assumed width of a character in the legend."""
_COLOURS: Final = ("#0072b2", "#d55e00", "#009e73", "#aa4499", "#b8860b", "#3d9bd1", "#882255", "#555555")
_FONTS: Final = "Helvetica, Arial, 'Liberation Sans', 'DejaVu Sans', 'Noto Sans', sans-serif"

Run = list[tuple[float, float, float, float]]
"""Time, low, mean and high, without a gap."""


def picture(lines: Sequence[Curve], start: float, end: float) -> str:
    """Render the lines as an SVG document. Times are in seconds since 1970 UTC."""
    drawing = _Drawing(lines, start, end)
    for panel in panels(lines):
        drawing.legend(panel)
        if panel[0].points.record == "state":
            drawing.bar(panel[0])
        else:
            drawing.panel(panel)
    for time, label in drawing.ticks:
        drawing.text(drawing.x(time), drawing.top + 10, label, "middle")
    drawing.text(_RIGHT, drawing.top + 32, scales.period(start, end), "end", "#777")
    height = drawing.top + 44
    size = f'width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="{_FONTS}" font-size="13">'
    return "\n".join([head, '<rect width="100%" height="100%" fill="#fff"/>', *drawing.parts, "</svg>\n"])


def png(document: str) -> bytes:
    """Render an SVG document as PNG at twice its size. Raises ImportError without resvg-py."""
    import resvg_py

    return bytes(resvg_py.svg_to_bytes(svg_string=document, zoom=2))


def runs(points: Points, end: float) -> Iterator[Run]:
    """Split the points at gaps. The last value of each run holds until the gap."""
    gaps = [*(gap[0] for gap in points.gaps), end]
    run: Run = []
    for at, point in enumerate(zip(points.times, points.low, points.mean, points.high, strict=True)):
        run.append(point)
        until = gaps[min(bisect_right(gaps, point[0]), len(gaps) - 1)]
        if at + 1 == len(points.times) or until <= points.times[at + 1]:
            yield [*run, (until, *point[1:])]
            run = []


class _Drawing:
    def __init__(self, lines: Sequence[Curve], start: float, end: float) -> None:
        self._start, self._end = start, end
        self._colours = {line.name: _COLOURS[at % len(_COLOURS)] for at, line in enumerate(lines)}
        self.ticks = scales.times(start, end, 12)
        self.parts: list[str] = []
        self.top = 8

    def x(self, time: float) -> float:
        return _LEFT + (time - self._start) / (self._end - self._start) * (_RIGHT - _LEFT)

    def text(self, x: float, y: float, text: str, anchor: str = "start", colour: str = "#333") -> None:
        place = f'x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}"'
        self.parts.append(f'<text {place} fill="{colour}">{escape(printable(text, replacement="?"))}</text>')

    def box(self, x: float, y: float, width: float, height: float, colour: str) -> None:
        self.parts.append(f'<rect x="{x:.1f}" y="{y:.1f}" width="{width:.1f}" height="{height}" fill="{colour}"/>')

    def legend(self, lines: Sequence[Curve]) -> None:
        x: float = _RIGHT
        for line in lines:
            label = f"{line.name}: {newest(line.points) or 'no data'}"
            width = 36 + len(label) * _CHARACTER
            if x + width > _RIGHT:
                x, self.top = _LEFT, self.top + _ROW
            self.box(x, self.top - 10, 14, 4, self._colours[line.name])
            self.text(x + 20, self.top - 4, label)
            x += width
        self.top += 6

    def panel(self, lines: Sequence[Curve]) -> None:
        values = [value for line in lines for value in (*line.points.low, *line.points.high)]
        if not values:
            return
        low, high = scales.room(min(values), max(values))

        def y(value: float) -> float:
            return self.top + (high - value) / (high - low) * _PANEL

        def trace(run: Run, column: int) -> str:
            return " ".join(f"{self.x(point[0]):.1f},{y(point[column]):.1f}" for point in run)

        for time, _ in self.ticks:
            self.box(self.x(time), self.top, 1, _PANEL, "#eee")
        ticks = scales.numbers(low, high, 7)
        for tick, label in zip(ticks, scales.labels(ticks), strict=True):
            self.box(_LEFT, y(tick), _RIGHT - _LEFT, 1, "#e4e4e4")
            self.text(_LEFT - 8, y(tick) + 4, label, "end")
        for line in lines:
            colour = self._colours[line.name]
            stroke = f'stroke="{colour}" stroke-linejoin="round" stroke-linecap="round"'
            for run in runs(line.points, self._end):
                if any(point[1] != point[3] for point in run):
                    band = f"{trace(run, 3)} {trace(run[::-1], 1)}"
                    self.parts.append(f'<polygon points="{band}" fill="{colour}" {stroke} opacity=".3"/>')
                self.parts.append(f'<polyline points="{trace(run, 2)}" fill="none" {stroke} stroke-width="1.5"/>')
        self.top += _PANEL + 10

    def bar(self, line: Curve) -> None:
        for run in runs(line.points, self._end):
            self.box(self.x(run[0][0]), self.top, self.x(run[-1][0]) - self.x(run[0][0]), _BAR, "#eee")
            for point, following in zip(run, run[1:], strict=False):
                if point[3] > 0:
                    x = self.x(point[0])
                    self.box(x, self.top, self.x(following[0]) - x + 0.8, _BAR, self._colours[line.name])
        self.top += _BAR + 10
