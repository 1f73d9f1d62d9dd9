"""Shows the progress of long operations as a transient line on standard error.

Nothing is shown in a pipe or log, on a dumb terminal (TERM=dumb), or while the operation may still finish quickly. Rich
draws the line, without colours if NO_COLOR is set, and in ASCII if the locale requires it.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from types import TracebackType
from typing import TYPE_CHECKING, Final, Self, TextIO

from kvnode.cli.output.render import is_terminal

if TYPE_CHECKING:
    from rich.progress import Progress as RichProgress
    from rich.progress import TaskID

SHOWN_AFTER_S: Final = 0.5
EVERY_S: Final = 0.1
"""The minimum interval between redraws. Drawing costs more than most steps of the work."""


class Progress:
    """A context manager that displays progress, as a bar if there is a `total`. Call :meth:`show` at any rate."""

    def __init__(
        self, total: int | None = None, *, stream: TextIO | None = None, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._stream: Final = sys.stderr if stream is None else stream
        self._is_wanted: Final = self._stream is not None and is_terminal(self._stream)
        self._total: Final = total
        self._clock: Final = clock
        self._next = clock() + SHOWN_AFTER_S
        self._drawn: tuple[RichProgress, TaskID] | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._drawn is not None:
            self._drawn[0].stop()

    def show(self, text: str, done: int = 0) -> None:
        """Report that `done` of the total is complete, described by `text`."""
        if not self._is_wanted or self._clock() < self._next:
            return
        self._next = self._clock() + EVERY_S
        if self._drawn is None:
            self._drawn = self._draw(text)
        drawn, task = self._drawn
        drawn.update(task, description=text, completed=done, refresh=True)

    def _draw(self, text: str) -> tuple[RichProgress, TaskID]:
        # It takes a tenth of a second to import.
        from rich.console import Console
        from rich.progress import BarColumn, TaskProgressColumn, TextColumn, TimeElapsedColumn
        from rich.progress import Progress as RichProgress

        bar = () if self._total is None else (BarColumn(), TaskProgressColumn())
        drawn = RichProgress(
            TextColumn("{task.description}", markup=False),
            *bar,
            TimeElapsedColumn(),
            console=Console(file=self._stream, highlight=False),
            transient=True,
            auto_refresh=False,
            redirect_stdout=False,
            redirect_stderr=False,
        )
        drawn.start()
        return drawn, drawn.add_task(text, total=self._total)
