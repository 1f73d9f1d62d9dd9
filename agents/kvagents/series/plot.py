"""Terminal plots drawn with Braille characters, each two dots wide and four high. Pure.

Each column spans the lowest to the highest value in its interval, so spikes stay visible at any scale. Gaps are left
blank. Values with the same unit share a panel, and booleans are drawn as bars.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from datetime import tzinfo
from math import ceil
from typing import Final

from kvagents.framework.past.points import Points
from kvagents.series import scales
from kvnode.data.text.printable import printable

_DOTS: Final = ((0x01, 0x08), (0x02, 0x10), (0x04, 0x20), (0x40, 0x80))
_BLANK: Final = 0x2800
COLOURS: Final = (36, 33, 35, 32, 34, 31, 96, 93)
"""ANSI colours for lines, legible on both dark and light backgrounds."""
_DIM: Final = 90
_SHARES: Final = " ░▒▓█"


@dataclass(frozen=True, slots=True)
class Curve:
    """A named series of points to draw."""

    name: str
    points: Points


@dataclass(frozen=True, slots=True)
class Look:
    """The size and style of a plot. `zone` is the time zone of the axis, or None for local time."""

    width: int = 80
    height: int = 12
    colour: bool = True
    ascii: bool = False
    zone: tzinfo | None = None
    margin: int = 9
    """The width of the labels on the left. :func:`plot` computes it."""

    @property
    def inner_width(self) -> int:
        """The width of the plotting area, in characters."""
        return max(self.width - self.margin - 1, 10)


Cell = tuple[str, int]
"""A character and its colour."""


def plot(lines: Sequence[Curve], start: float, end: float, look: Look) -> str:
    """Render the lines between two times, given in seconds since 1970 UTC."""
    colours = {line.name: COLOURS[at % len(COLOURS)] for at, line in enumerate(lines)}
    labels = [label for panel in panels(lines) for label in _scale(panel, look)[2].values()]
    look = replace(look, margin=max([4, *map(len, labels)]) + 1)
    rows: list[list[Cell]] = []
    for panel in panels(lines):
        rows += _legend(panel, colours, look)
        if panel[0].points.record == "state":
            bar = _bar(panel[0].points, start, end, colours[panel[0].name], look)
            rows.append([*_cells(" " * look.margin + " ", 0), *bar])
        else:
            rows += _panel(panel, start, end, colours, look)
    rows += _axis(start, end, look)
    text = "\n".join(_shown(row[: look.width], look) for row in rows)
    return text.replace("°", "").encode("ascii", "replace").decode() if look.ascii else text


def panels(lines: Sequence[Curve]) -> list[list[Curve]]:
    """Group lines by unit. Each state gets its own panel at the end."""
    units: dict[str | None, list[Curve]] = {}
    for line in lines:
        if line.points.record != "state":
            units.setdefault(line.points.unit, []).append(line)
    return [*units.values(), *([line] for line in lines if line.points.record == "state")]


def columns(points: Points, start: float, end: float, count: int) -> list[tuple[float, float] | None]:
    """Return the lowest and highest value in each of `count` columns, or None for a gap."""
    found: list[tuple[float, float] | None] = [None] * count
    width = (end - start) / count
    gaps = [gap[0] for gap in points.gaps]

    def add(column: int, low: float, high: float) -> None:
        if 0 <= column < count:
            old = found[column]
            found[column] = (low, high) if old is None else (min(old[0], low), max(old[1], high))

    last = len(points.times) - 1
    for at, time in enumerate(points.times):
        column = min(int((time - start) / width), count - 1)
        add(column, points.low[at], points.high[at])
        gap = bisect_right(gaps, time)
        until = min(points.times[at + 1] if at < last else end, gaps[gap] if gap < len(gaps) else end)
        goes_on = at < last and until == points.times[at + 1]
        value = following = points.mean[at]
        if goes_on and points.record != "state":
            following = points.mean[at + 1]
        for between in range(column + 1, min((int if goes_on else ceil)((until - start) / width), count)):
            share = ((between + 0.5) * width + start - time) / (until - time)
            middle = value + (following - value) * min(share, 1.0)
            add(between, middle, middle)
    return found


# -- parts of the picture --------------------------------------------------------------------------------------


def _scale(lines: Sequence[Curve], look: Look) -> tuple[float, float, dict[float, str]]:
    """Return the range of a panel, and its ticks with their labels."""
    values = [value for line in lines for value in (*line.points.low, *line.points.high)] or [0.0]
    low, high = scales.room(min(values), max(values))
    ticks = scales.numbers(low, high, max(look.height * 2 // 3, 3))
    return low, high, dict(zip(ticks, scales.labels(ticks), strict=True))


def _panel(lines: Sequence[Curve], start: float, end: float, colours: dict[str, int], look: Look) -> list[list[Cell]]:
    width = look.inner_width
    drawn = [(colours[line.name], columns(line.points, start, end, width * 2)) for line in lines]
    if not any(line.points.times for line in lines):
        return [[*_cells(" " * look.margin + " ", 0), *_cells("no data in this period", _DIM)]]
    low, high, ticks = _scale(lines, look)
    height = look.height * 4

    def row_of(value: float) -> int:
        return round((high - value) / (high - low) * (height - 1))

    masks = [[0] * width for _ in range(look.height)]
    owners = [[0] * width for _ in range(look.height)]
    for colour, found in drawn:
        before: tuple[int, int] | None = None
        for column, pair in enumerate(found):
            if pair is None:
                before = None
                continue
            top, bottom = row_of(pair[1]), row_of(pair[0])
            if before is not None:  # join it with the column before
                top, bottom = min(top, before[1] + 1), max(bottom, before[0] - 1)
            before = row_of(pair[1]), row_of(pair[0])
            for row in range(max(top, 0), min(bottom, height - 1) + 1):
                masks[row // 4][column // 2] |= _DOTS[row % 4][column % 2]
                owners[row // 4][column // 2] = colour
    marks = {row_of(tick) // 4: text for tick, text in ticks.items()}
    rows = []
    for at, (mask, owner) in enumerate(zip(masks, owners, strict=True)):
        label = marks.get(at, "")
        tick, axis = ("+", "|") if look.ascii else ("┤", "│")
        edge = tick if label else axis
        empty = "┈" if label and not look.ascii else " "
        cells = [
            (_sign(bits, look), colour) if bits else (empty, _DIM) for bits, colour in zip(mask, owner, strict=True)
        ]
        rows.append([*_cells(f"{label:>{look.margin - 1}} ", 0), (edge, _DIM), *cells])
    return rows


def _sign(bits: int, look: Look) -> str:
    if not look.ascii:
        return chr(_BLANK + bits)
    upper, lower = bits & 0x1B, bits & 0xE4
    return "|" if upper and lower else "'" if upper else "."


def _bar(points: Points, start: float, end: float, colour: int, look: Look) -> list[Cell]:
    """Draw a boolean as a bar, shaded by how much of each column it was true."""
    width = look.inner_width
    cells = []
    for pair in columns(points, start, end, width):
        share = None if pair is None else (pair[0] + pair[1]) / 2
        signs = " .-=#" if look.ascii else _SHARES
        if share is None:
            cells.append((" ", 0))
        elif share <= 0:
            cells.append(("_" if look.ascii else "▁", _DIM))
        else:
            cells.append((signs[min(int(share * 4 + 0.999), 4)], colour))
    return cells


def _legend(lines: Sequence[Curve], colours: dict[str, int], look: Look) -> Iterable[list[Cell]]:
    """Yield rows of names with their newest values, wrapped to the plot's width."""
    row: list[Cell] = []
    for line in lines:
        item = [
            *_cells("-- " if look.ascii else "━━ ", colours[line.name]),
            *_cells(f"{line.name}  ", 0),
            *_cells(newest(line.points), colours[line.name]),
        ]
        if row and len(row) + len(item) + 3 > look.width:
            yield row
            row = []
        row += [*_cells("   " if row else " " * (look.margin + 1), 0), *item]
    yield row


def newest(points: Points) -> str:
    """Format the newest value for display."""
    from kvnode.model.kinds import kinds

    if not points.times:
        return ""
    value = points.mean[-1]
    known = kinds().get(points.kind) if points.kind else None
    if points.record == "state":
        return known.shown(bool(value)) if known else str(bool(value)).lower()
    if known is not None:
        return known.shown(value)
    if points.low[-1] != points.high[-1]:  # a mean, so more digits would be noise
        value = round(value) if abs(value) >= 100 else float(f"{value:.3g}")
    return f"{value:.10g} {points.unit or ''}".rstrip()


def _axis(start: float, end: float, look: Look) -> list[list[Cell]]:
    width = look.inner_width
    corner, line, tick = "+-+" if look.ascii else "└─┬"
    marks, names = [line] * width, [" "] * (look.width + 1)
    free = 0
    for time, text in scales.times(start, end, width // 12, look.zone):
        column = min(int((time - start) / (end - start) * width), width - 1)
        marks[column] = tick
        first = look.margin + 1 + column - len(text) // 2
        if free <= first <= look.width - len(text):
            names[first : first + len(text)] = text
            free = first + len(text) + 1
    return [
        [*_cells(" " * look.margin, 0), (corner, _DIM), *((mark, _DIM) for mark in marks)],
        _cells("".join(names), 0),
    ]


def _cells(text: str, colour: int) -> list[Cell]:
    return [(sign, colour) for sign in printable(text, replacement="?")]


def _shown(row: Sequence[Cell], look: Look) -> str:
    """Render a row with minimal colour changes and no trailing spaces."""
    while row and row[-1][0] == " ":
        row = row[:-1]
    if not look.colour:
        return "".join(sign for sign, _ in row)
    text, now = [], 0
    for sign, colour in row:
        if colour != now and sign != " ":
            text.append(f"\x1b[{colour}m")
            now = colour
        text.append(sign)
    return "".join([*text, "\x1b[0m" if now else ""])
