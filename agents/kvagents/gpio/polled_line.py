"""Finds the edges of an input by reading it, for chips without an interrupt, such as a PCF8574 with INT unconnected."""

from __future__ import annotations

import errno
from collections.abc import AsyncGenerator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from typing import Final

import anyio

from kvagents.gpio.chip import POLLED, Chip, Edge, GpioLine, Settings

LEVEL_POLL_S: Final = 0.05
"""The interval for a line whose level matters. Each reading occupies an I²C bus for a fraction of a millisecond."""
PULSE_POLL_S: Final = 0.015
"""The interval for a button or a meter. An S0 pulse lasts 30 ms or more."""


@asynccontextmanager
async def request_line(
    chip: Chip, number: int, settings: Settings, user: str, poll_s: float = LEVEL_POLL_S
) -> AsyncGenerator[GpioLine]:
    """Hold a line for the duration of the block. An input without an interrupt is read every `poll_s`."""
    async with AsyncExitStack() as stack:
        try:
            line = await stack.enter_async_context(chip.request(number, settings, user))
        except OSError as error:
            lacks_interrupt = error.errno == errno.ENXIO and not settings.is_output and settings.edges != "none"
            if not lacks_interrupt:
                raise
            plain_input = replace(settings, edges=POLLED, debounce_s=0.0)  # the kernel debounces by interrupt too
            raw = await stack.enter_async_context(chip.request(number, plain_input, user))
            line = PolledLine(raw, settings, poll_s, await raw.get())
        yield line


class PolledLine:
    """An input with the edges and the debouncing that `settings` ask for. Waiting for edges can be cancelled safely."""

    def __init__(self, raw: GpioLine, settings: Settings, poll_s: float, level: bool) -> None:
        self._raw: Final = raw
        self._settings: Final = settings
        self._poll_s: Final = poll_s
        self._level = level
        """The debounced level. Only :meth:`edges` changes it, so that no edge is lost."""
        self._differs_since: float | None = None
        self._edge_count = 0

    async def get(self) -> bool:
        """Return the debounced level. Raises OSError if the chip does not answer."""
        await self._raw.get()
        return self._level

    async def set(self, active: bool) -> None:
        """Make it an output with this level."""
        await self._raw.set(active)

    async def edges(self) -> Sequence[Edge]:
        """Read the line until it has one of the wanted edges."""
        while True:
            await anyio.sleep(self._poll_s)
            level = await self._raw.get()
            now = anyio.current_time()
            if self._has_settled_at(level, now) and self._settings.edges in ("both", "rising" if level else "falling"):
                self._edge_count += 1
                return [Edge(level, now, self._edge_count)]

    def _has_settled_at(self, level: bool, now: float) -> bool:
        """Take a reading, and return True if the debounced level changes to it."""
        if level == self._level:
            self._differs_since = None
            return False
        if self._differs_since is None:
            self._differs_since = now
        if now - self._differs_since < self._settings.debounce_s:
            return False
        self._level = level
        self._differs_since = None
        return True
