"""Counts function calls, for :mod:`bench.guard` and :mod:`bench.reaction`."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any, Final


class Calls:
    """Counts function calls of this thread, those for which `is_wanted` returns True."""

    def __init__(self, is_wanted: Callable[[], bool] = lambda: True) -> None:
        self._is_wanted: Final = is_wanted
        self.count = 0

    @contextmanager
    def counted(self) -> Iterator[None]:
        """Count the calls in this block, then restore the hook for coverage tools and debuggers."""
        before = sys.getprofile()
        sys.setprofile(self._called)
        try:
            yield
        finally:
            sys.setprofile(before)

    def _called(self, frame: FrameType, event: str, arg: Any) -> None:
        if event in ("call", "c_call") and self._is_wanted():
            self.count += 1


class OwnCalls(Calls):
    """Counts only the calls of functions in :mod:`kvnode`, which no upgrade of a library changes."""

    def _called(self, frame: FrameType, event: str, arg: Any) -> None:
        if event == "call" and frame.f_globals.get("__name__", "").startswith("kvnode."):
            self.count += 1
