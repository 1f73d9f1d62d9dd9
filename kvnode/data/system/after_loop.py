"""Support for commands that run their own event loop."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple


class AfterLoop(NamedTuple):
    """Returned by a command that must run outside the command line's own event loop; gives the exit code."""

    run: Callable[[], int]
