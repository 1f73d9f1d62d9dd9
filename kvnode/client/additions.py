"""Combines the additions that one client makes to a counter at the same time.

They would otherwise compete for one share, and all but one would have to try again. So the callers take turns, and each
writes the amounts of all that are waiting along with its own.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

import anyio

from .errors import NOT_DONE, UNKNOWN, KvError, Refused, Unavailable, unavailable
from .items import Written
from .time_limits import time_left

AddAll = Callable[[list[float]], Awaitable[tuple[list[float], Written]]]
"""Adds amounts in one write, and returns the total after each."""


class _Progress(Enum):
    WAITING = auto()
    WRITING = auto()


@dataclass(eq=False, slots=True)
class _Addition:
    """It goes from WAITING to WRITING, and then to its result or error. If nothing was written, it waits again."""

    amount: float
    state: _Progress | tuple[float, Written] | KvError = _Progress.WAITING


class AdditionQueue:
    """The additions to one counter at one ack level."""

    def __init__(self) -> None:
        self._turn: Final = anyio.Lock()
        self._waiting: Final[dict[str | None, dict[_Addition, None]]] = {}
        """The additions that may share a write, by author."""

    async def add(self, amount: float, author: str | None, add_all: AddAll, grace_s: float) -> tuple[float, Written]:
        """Add within the current time limit, and return the total after this addition. Raises KvError."""
        addition = _Addition(amount)
        group = self._waiting.setdefault(author, {})
        group[addition] = None
        try:
            with anyio.move_on_after(time_left() + grace_s) as patience:
                await self._turn.acquire()
            if not patience.cancelled_caught:
                try:
                    await self._take_turn(addition, group, add_all)
                finally:
                    self._turn.release()
        finally:
            group.pop(addition, None)
        if isinstance(addition.state, tuple):
            return addition.state
        if isinstance(addition.state, KvError):
            raise addition.state.with_traceback(None)
        outcome = UNKNOWN if addition.state is _Progress.WRITING else NOT_DONE
        raise unavailable("the node did not answer in time", outcome, "timeout")

    async def _take_turn(self, own: _Addition, group: dict[_Addition, None], add_all: AddAll) -> None:
        if own in group and len(group) > 1 and time_left():
            additions = list(group)
            group.clear()
            with anyio.CancelScope(shield=True):  # the others need the outcome; the time limit still holds
                await _write(additions, add_all)
        if own.state is _Progress.WAITING and time_left():
            await _write([own], add_all)


async def _write(additions: list[_Addition], add_all: AddAll) -> None:
    """Write these additions, and record the outcome of each. If several are refused, each is left to try alone."""
    for addition in additions:
        addition.state = _Progress.WRITING
    try:
        totals, written = await add_all([addition.amount for addition in additions])
    except KvError as error:
        may_repeat = len(additions) > 1 and _had_no_effect(error)
        for addition in additions:
            addition.state = _Progress.WAITING if may_repeat else error
    else:
        for addition, total in zip(additions, totals, strict=True):
            addition.state = (total, written)


def _had_no_effect(error: KvError) -> bool:
    if isinstance(error, Unavailable):
        return error.outcome == NOT_DONE
    return isinstance(error, Refused)
