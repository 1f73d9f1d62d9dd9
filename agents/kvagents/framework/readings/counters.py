"""Passes a counter's readings through :mod:`.drops` on their way to the tree, so that all readers see the same."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Self
from weakref import WeakKeyDictionary

import anyio

from kvagents.framework.planning.attributes import Input
from kvagents.framework.planning.convert import IDENTITY, Converter
from kvagents.framework.planning.deadband import is_number
from kvagents.framework.planning.output_rules import NOTHING
from kvagents.framework.readings.drops import USUAL_S, Drops
from kvagents.framework.tree.writer import AWAY
from kvnode.client import KvError
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM

if TYPE_CHECKING:
    from kvagents.framework.link import Link

RETRY_S: Final = 1.0


@dataclass(slots=True)
class _Counter:
    converter: Converter
    drops: Drops
    bindings: int = 0
    """The number of bindings that have read it. Only the last one writes."""


_known: Final = WeakKeyDictionary[object, dict[Path, _Counter]]()
"""The counters of each active agent. They outlast their bindings, which restart with every new connection."""


class CounterReadings:
    """The readings of the counter at `dest`. `write` gets one that passes only after it was held back."""

    def __init__(
        self, link: Link, dest: Path, kind: str, write: Callable[[Any], None], converter: Converter = IDENTITY
    ) -> None:
        self._link: Final = link
        self._dest: Final = dest
        self._write: Final = write
        known = _known.setdefault(link.outputs, {})
        if dest not in known or known[dest].converter != converter:
            known[dest] = _Counter(converter, Drops(kind))
        self._counter: Final = known[dest]
        self._counter.bindings += 1
        self._number: Final = self._counter.bindings
        self._drops: Final = self._counter.drops
        self._is_waiting = False

    @classmethod
    def of(cls, link: Link, input: Input, write: Callable[[Any], None]) -> Self:
        """Return those of an input that ``is_counter``."""
        return cls(link, input.dest, input.kind or "", write, input.converter)

    @property
    def _is_needed(self) -> bool:
        return self._link.is_needed and self._number == self._counter.bindings

    def judge(self, value: Any, raw: Any = None) -> Any:
        """Return the value to write for a reading, or NOTHING if it has to be compared with the tree first.

        That is for a zero at the start, as after a restart at night. Any other first reading passes, since it may
        follow from a corrected ``scale``.
        """
        if not is_number(value) or not math.isfinite(value):
            return value
        drops = self._drops
        is_zero = 0 in (value, raw)
        if drops.level is None and is_zero:
            self._start(value)
            return NOTHING
        judged = drops.take(value, SYSTEM.steady(), is_zero=is_zero)
        if drops.due < math.inf:
            self._start(value)
        return judged

    def _start(self, value: float) -> None:
        if not self._is_waiting:
            self._is_waiting = True
            self._link.life.start_soon(partial(self._wait, value))

    async def _wait(self, value: float) -> None:
        """Write a reading when it passes. A device that reports only changes will not repeat it."""
        drops = self._drops
        while drops.level is None and self._is_needed:
            await self._compare_with_tree(value)
        while drops.due < math.inf and self._is_needed:
            if (released := drops.release(SYSTEM.steady())) is not None:
                self._write(released)
            else:
                await anyio.sleep(min(drops.due - SYSTEM.steady(), USUAL_S))  # a new reading may move the time
        self._is_waiting = False

    async def _compare_with_tree(self, zero: float) -> None:
        drops = self._drops
        try:
            stored = (await self._link.kv.get(self._dest)).value
        except AWAY:
            await anyio.sleep(RETRY_S)
            return
        except KvError:
            stored = None
        if drops.level is not None or not self._is_needed:
            return
        if is_number(stored) and math.isfinite(stored):
            drops.take(stored, SYSTEM.steady(), is_zero=False)
        if drops.take(zero, SYSTEM.steady(), is_zero=True) == zero:
            self._write(zero)
