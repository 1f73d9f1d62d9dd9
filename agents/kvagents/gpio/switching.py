"""Runs outputs, either switched directly or following a timed pattern."""

from __future__ import annotations

import math
from typing import Any, Final

import anyio

from kvagents.framework import NOTHING, Failed, Link, shown
from kvagents.framework.driving.drive import drive
from kvagents.framework.toolbox.read_backs import follow_read_back
from kvagents.framework.toolbox.start_level import start_level
from kvagents.gpio.chip import Chip, GpioLine, LineInfo, translating_errors
from kvagents.gpio.config import Pin
from kvagents.gpio.pattern import OFF, Pattern, share
from kvnode.data.clock import SYSTEM

LAST_ACT_S: Final = 1.0
"""The time limit for switching off on exit."""


async def define_level(chip: Chip, before: LineInfo, line: GpioLine, pin: Pin) -> None:
    """Drive a line that is still an input, as after a boot. One that is an output already keeps its level.

    `before` is from before the request. The kernel reads a line's direction from the hardware only when it is
    requested, but it then takes a released open-drain or open-source output for an input.
    """
    assert pin.output is not None
    lines = await chip.lines()
    is_driven = lines[before.number].is_output
    is_released = before.is_output and pin.settings.drive != "push-pull"
    if not is_driven and not is_released:
        with translating_errors(f"line {pin.line} of {pin.chip}"):
            await line.set(start_level(pin.output))


async def write(line: GpioLine, pin: Pin, link: Link, look_s: float) -> None:
    """Make the line follow the value in the tree, and read it back every `look_s`."""
    assert pin.output is not None

    async def read() -> bool:
        with translating_errors(f"line {pin.line} of {pin.chip}"):
            return await line.get()

    async def apply(value: Any) -> Any:
        with translating_errors(f"line {pin.line} of {pin.chip}"):
            await line.set(as_level(value))
            return await line.get()

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(follow_read_back, link, pin.output, read, look_s)
        await drive(
            link,
            pin.output,
            apply,
            read=line.get,
            resume=pin.output.rules.restore,
            forgets=True,
            read_back=lambda _: read(),
        )


def as_level(value: Any) -> bool:
    """Convert a value to on or off, also accepting 1 and 0. Raises :class:`Failed`."""
    if isinstance(value, (bool, int, float)) and value in (0, 1):
        return bool(value)
    raise Failed("value", f"a line takes true or false, not {shown(value)}")


class Timed:
    """An output driven by a pulse, a blink pattern or a duty cycle.

    It starts off, and is switched off on exit because nothing would end the pattern. Only a fail-safe value that
    means permanently on is kept.
    """

    def __init__(self, line: GpioLine, pin: Pin, link: Link) -> None:
        assert pin.output is not None
        self._line: Final = line
        self._pin: Final = pin
        self._link: Final = link
        self._output: Final = pin.output
        self._pattern = OFF
        self._set_at = 0.0
        """The time for which the level was last computed. The next change counts from it, so none is skipped."""
        self._news = anyio.Event()

    async def run(self, look_s: float) -> None:
        """Apply commands until cancelled. The line is read back every `look_s`."""
        try:
            await self._line.set(False)
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._keep)
                tasks.start_soon(self._read_back, look_s)
                await drive(self._link, self._output, self._apply, read=self._off, resume=self._output.rules.restore)
        finally:
            if self._output.rules.fail_safe is NOTHING or not self._pattern.stays_on(SYSTEM.steady()):
                with anyio.move_on_after(LAST_ACT_S, shield=True):
                    await self._line.set(False)

    async def _off(self) -> Any:
        """The state at the start."""
        return 0 if self._pin.mode == "pwm" else False

    async def _apply(self, value: Any) -> Any:
        """Apply a command, replacing the previous one."""
        now = SYSTEM.steady()
        self._pattern = self._wanted(value, now)
        with translating_errors(f"line {self._pin.line} of {self._pin.chip}"):
            await self._set_level(now)
        self._news.set()
        return value

    async def _set_level(self, now: float) -> None:
        self._set_at = now
        await self._line.set(self._pattern.level(now))

    def _wanted(self, value: Any, now: float) -> Pattern:
        times = self._pin.times
        if self._pin.mode == "pwm":
            if isinstance(value, (bool, int, float)) and 0 <= value <= 1:
                return share(self._pattern, float(value), times.period, now)
            raise Failed(
                "value", f"pwm takes a fraction from 0 to 1, not {shown(value)}; for percent, set scale to 100"
            )
        if self._pin.mode == "pulse":
            return Pattern(now, times.t_on, times.t_on + times.t_off) if as_level(value) else OFF
        if isinstance(value, bool):
            return Pattern(now, times.t_on, end=now + times.t_on) if value else OFF
        if isinstance(value, (int, float)) and 0 <= value < math.inf:
            return Pattern(now, value, end=now + value)
        raise Failed("value", f"a oneshot takes true, false or a number of seconds, not {shown(value)}")

    async def _read_back(self, every_s: float) -> None:
        """Put back a level that another program has changed, since no timer would end it. Raises OSError."""
        while True:
            await anyio.sleep(every_s)
            if await self._line.get() != self._pattern.level(self._set_at):
                await self._line.set(self._pattern.level(self._set_at))

    async def _keep(self) -> None:
        """Change the level when it is time."""
        while True:
            self._news = anyio.Event()
            due = self._pattern.next_change(self._set_at)
            await (self._news.wait() if due == math.inf else SYSTEM.wait(self._news, due - SYSTEM.steady()))
            now = SYSTEM.steady()
            if now >= due and not self._news.is_set():
                await self._set_level(now)
                if now >= self._pattern.end:
                    self._pattern = OFF
                    if self._output.state is not None:
                        self._link.tell(self._output.state, self._output.converter.to_tree(False))
