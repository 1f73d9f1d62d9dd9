"""Human-readable tables and trees: drawn by rich on a terminal, and as aligned text elsewhere."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final

from kvnode.cli.output.render import Output
from kvnode.data.text.printable import printable

RICH_ROWS_MAX: Final = 500
"""Longer tables are streamed, so that a large tree is not held in memory."""

_COLUMN_MAX: Final = 60


class Table:
    """A table with headings. Up to :data:`RICH_ROWS_MAX` rows are buffered, then aligned and printed."""

    def __init__(self, out: Output, headings: Sequence[str]) -> None:
        self._out = out
        self._headings = tuple(headings)
        self._rows: list[tuple[str, ...]] = []
        self._widths = [len(h) for h in headings]
        self._started = False

    def add(self, *cells: str) -> None:
        """Add a row. Cells may hold any text."""
        self._rows.append(cells if "".join(cells).isprintable() else tuple(map(printable, cells)))
        if len(self._rows) > RICH_ROWS_MAX:
            self._print_plain()

    def end(self) -> None:
        """Print the remaining rows. An empty table prints nothing."""
        if self._out.terminal and not self._started and self._rows:
            self._print_rich()
        elif self._rows:
            self._print_plain()

    def _print_plain(self) -> None:
        longest = (min(max(map(len, column)), _COLUMN_MAX) for column in zip(*self._rows, strict=True))
        self._widths = list(map(max, self._widths, longest))
        aligned = "  ".join(f"%-{width}s" for width in self._widths)
        rows = self._rows if self._started else [self._headings, *self._rows]
        self._started = True
        self._out.line("\n".join([(aligned % row).rstrip() for row in rows]))
        self._rows.clear()

    def _print_rich(self) -> None:
        from rich.console import Console
        from rich.table import Table as RichTable
        from rich.text import Text

        table = RichTable(box=None, pad_edge=False, header_style="bold")
        for heading in self._headings:
            table.add_column(heading, overflow="fold")
        for row in self._rows:
            table.add_row(*(Text(cell) for cell in row))
        Console(file=self._out.stream, highlight=False).print(table)
        self._rows.clear()


def print_rows(
    out: Output, headings: Sequence[str], rows: Iterable[tuple[Sequence[str], Any]], *, empty: str = ""
) -> None:
    """Print rows as a table of their cells or a machine-readable list of their data.

    `empty` replaces an empty table.
    """
    if not out.human:
        out.many(data for _, data in rows)
        return
    table, count = Table(out, headings), 0
    for cells, _ in rows:
        table.add(*cells)
        count += 1
    table.end()
    if empty and not count:
        out.line(empty)


class Outline:
    """A tree of labels, built from paths that arrive in path order."""

    def __init__(self, out: Output) -> None:
        self._out = out
        self._last: tuple[str, ...] = ()
        self._rows: list[tuple[int, str]] = []
        self._rich = out.terminal

    def add(self, elements: Sequence[str], text: str) -> None:
        """Add a path, given as its formatted elements. `text` follows the last element."""
        path = tuple(elements)
        shared = _shared(self._last, path)
        for depth in range(shared, len(path)):
            label = path[depth] if depth < len(path) - 1 else f"{path[depth]}{text}"
            self._row(depth, printable(label))
        if not path:
            self._row(0, printable(text.strip()))
        self._last = path

    def _row(self, depth: int, label: str) -> None:
        self._rows.append((depth, label))
        if not self._rich or len(self._rows) > RICH_ROWS_MAX:
            self._rich = False
            self._print_plain()

    def _print_plain(self) -> None:
        for depth, label in self._rows:
            self._out.line(f"{'  ' * depth}{label}")
        self._rows.clear()

    def end(self, title: str) -> None:
        """Print the remaining rows. On a terminal, `title` labels the root."""
        if not self._rich:
            self._print_plain()
        elif self._rows:
            _print_rich_tree(self._out, title, self._rows)


def _shared(one: Sequence[str], other: Sequence[str]) -> int:
    count = 0
    for a, b in zip(one, other, strict=False):
        if a != b:
            break
        count += 1
    return min(count, max(len(other) - 1, 0))


def _print_rich_tree(out: Output, title: str, rows: Iterable[tuple[int, str]]) -> None:
    from rich.console import Console
    from rich.text import Text
    from rich.tree import Tree

    branches = [Tree(Text(title))]
    for depth, label in rows:
        del branches[depth + 1 :]
        branches.append(branches[depth].add(Text(label)))
    Console(file=out.stream, highlight=False).print(branches[0])
