"""Outputs. Their timers run in the controller, so they keep time without the agent or the network."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

import anyio

from kvagents.framework import IDENTITY, Failed, Feed, Link, shown
from kvagents.framework.driving.drive import LAST_ACT_S, drive
from kvagents.framework.toolbox.start_level import start_level
from kvagents.wago.bus import ControllerLink, Monitor
from kvagents.wago.config import Switching, WagoPoint
from kvagents.wago.protocol import MAX_TIME_S
from kvnode.client import KvError, NotFound


def timing(job: Switching, command: Any) -> tuple[float, ...]:
    """The times of the timer that a command starts; empty for plain on or off. Raises :class:`Failed`."""
    if job.mode == "oneshot":
        if not isinstance(command, (int, float)) or not 0 <= command <= MAX_TIME_S:
            raise Failed("value", f"a oneshot takes true, false or up to {MAX_TIME_S} seconds, not {shown(command)}")
        return (job.on_s if command is True else command,) if command else ()
    if command not in (True, False):
        raise Failed("value", f"an output takes true or false, not {shown(command)}")
    return (job.on_s, job.off_s) if command and job.mode == "pulse" else ()


class Switch:
    """Drives one output and reports its state. A pulsing output counts as on."""

    def __init__(self, controller: ControllerLink, point: WagoPoint, job: Switching, link: Link) -> None:
        self._controller: Final = controller
        self._point: Final = point
        self._job: Final = job
        self._link: Final = link
        # A scale converts a oneshot's duration; it does not apply to on and off.
        is_scaled = job.mode == "oneshot" and job.output.converter.is_linear
        self._converter: Final = IDENTITY if is_scaled else job.output.converter
        self._feed: Final = None if job.input is None else Feed(link, replace(job.input, converter=self._converter))
        self._lock: Final = anyio.Lock()
        self._timer: Monitor | None = None
        self._is_on: bool | None = None
        self._pause = anyio.CancelScope()

    async def run(self) -> None:
        """Obey commands until cancelled."""
        job, point = self._job, self._point
        resume = job.mode == "pulse" or (job.mode == "write" and job.output.rules.restore)
        if point.host.may_write:
            await self._define_level()
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._watch)
                forgets = job.mode == "write"
                await drive(
                    self._link,
                    job.output,
                    self._apply,
                    read=self._read,
                    resume=resume,
                    forgets=forgets,
                    read_back=self._read_back,
                )
        finally:
            if (
                job.mode == "pulse" and point.host.may_write and not self._link.is_configured
            ):  # or it would pulse forever
                with anyio.move_on_after(LAST_ACT_S, shield=True), suppress(Failed):
                    await self._controller.write(point.channel, point.active_low)

    async def _define_level(self) -> None:
        """Correct a level that nobody has asked for. A controller starts with all outputs low, also active-low ones."""
        point = self._point
        if self._job.mode != "write":
            if not await self._has_timer() and await self._is_active():  # nothing would ever switch it off
                await self._controller.write(point.channel, point.active_low)
            return
        starts_high = start_level(self._job.output) != point.active_low
        if starts_high and (self._controller.is_as_at_power_on(point.channel) or await self._is_new_point()):
            await self._controller.write(point.channel, True)

    async def _is_new_point(self) -> bool:
        """Return True if the house has never shown this output's state, not even in a trial."""
        job = self._job
        path = job.output.state if job.input is None else job.input.dest
        if path is None or not self._link.outputs.is_new(job.output):
            return False
        try:
            await self._link.kv.get(path)
        except KvError as error:
            return isinstance(error, NotFound)
        return False

    async def _apply(self, command: Any) -> Any:
        times, channel = timing(self._job, command), self._point.channel
        async with self._lock:
            keeps_pulsing = len(times) == 2 and any(timer.repeats for timer in await self._controller.timers(channel))
            if not keeps_pulsing:
                self._timer = await self._controller.write(channel, bool(command) != self._point.active_low, *times)
            self._report(bool(times) or await self._is_active())
            self._pause.cancel()
            return command if self._is_on == bool(command) else self._is_on

    async def _read_back(self, command: Any) -> Any:
        is_on = await self._read()
        self._report(is_on)
        return command if is_on == bool(command) else is_on

    async def _read(self) -> bool:
        async with self._lock:
            return await self._has_timer() or await self._is_active()

    async def _watch(self) -> None:
        """Read the state when a timer ends, and at every ping: the daemon does not announce other clients' writes."""
        output = self._job.output
        while True:
            async with self._lock:
                is_on = await self._has_timer() or await self._is_active()
                if is_on != self._is_on:
                    self._report(is_on)
                    if output.state is not None:
                        self._link.tell(output.state, self._converter.to_tree(is_on), config=output.path)
            with anyio.move_on_after(self._point.host.ping_s) as self._pause:
                await (anyio.sleep_forever() if self._timer is None else self._timer.receive())

    async def _has_timer(self) -> bool:
        """True if a timer is running. One left by an earlier connection is attached as soon as the daemon allows."""
        if self._timer is not None and not self._timer.has_ended:
            return True
        self._timer = None
        if self._job.mode == "write" or self._is_on is False:
            return False
        timers = await self._controller.timers(self._point.channel)
        if timers:
            self._timer = await self._controller.attach(timers[0])
        return bool(timers)

    async def _is_active(self) -> bool:
        return await self._controller.read(self._point.channel) != self._point.active_low

    def _report(self, is_on: bool) -> None:
        if self._feed is not None and is_on != self._is_on:
            self._feed.tell(is_on)
        self._is_on = is_on
