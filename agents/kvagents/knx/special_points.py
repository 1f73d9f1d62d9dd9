"""Points that need more than one address or a timer: sensors that only send "on", and timed blinds."""

from __future__ import annotations

import math
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

import anyio
from xknx.dpt.payload import DPTBinary

from kvagents.framework import Failed, Feed, Link, is_number
from kvagents.framework.driving.drive import drive
from kvagents.framework.toolbox.checks import within
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import Datapoint
from kvagents.knx.heard import Heard
from kvagents.knx.listening import Effect
from kvagents.knx.operating_mode import ServedMode
from kvagents.knx.point import ANSWER_S, ServedPoint
from kvagents.knx.reported_setpoint import ReportedSetpoint
from kvagents.knx.running_points import points_on
from kvagents.knx.setpoint import ServedSetpoint
from kvnode.client import KvError
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.sources import Quality

_ON_TIME_S: Final = 0.5
"""A blind whose stop has gone out within this time is where it was sent."""
_UNKNOWN: Final = "its position is unknown until it has opened or closed fully"


class _Alarm:
    """A time that can be moved while a task waits for it."""

    def __init__(self) -> None:
        self._due = math.inf
        self._moved = anyio.Event()

    def set(self, in_s: float = math.inf) -> None:
        self._due = anyio.current_time() + in_s
        self._moved.set()

    async def wait(self) -> None:
        """Return when the time has come."""
        while anyio.current_time() < self._due:
            self._moved = anyio.Event()
            with anyio.CancelScope(deadline=self._due):
                await self._moved.wait()
        self._due = math.inf


class ResettingPoint(ServedPoint):
    """A sensor that only sends "on". Its value returns to false after `reset_after_s`."""

    def __init__(self, point: KnxPoint, link: Link, bus: KnxConnection) -> None:
        super().__init__(point, link, bus)
        self._alarm: Final = _Alarm()

    async def run(self) -> None:
        """Serve the address until cancelled."""
        assert self._feed is not None
        if self._point.input is not None and not self._point.input.is_event:
            self._alarm.set(self._point.reset_after_s)  # an earlier run may have left it on
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(super().run)
            while True:
                await self._alarm.wait()
                self._feed.tell(False)

    def _hear(self, heard: Heard) -> None:
        if heard.payload is not None and not heard.is_answer:  # an answer would repeat the last "on"
            super()._hear(heard)
            with suppress(ValueError):
                self._alarm.set(self._point.reset_after_s if self._point.datapoint.decode(heard.payload) else math.inf)


@dataclass(frozen=True, slots=True)
class _Move:
    """A blind's way from `start`, which may be unknown, to `goal`."""

    start: float | None
    goal: float
    began: float
    percent_per_s: float

    def position(self, now: float) -> float | None:
        way = (now - self.began) * self.percent_per_s
        if self.start is None:
            return self.goal if way >= 100 else None
        if 0 <= way - abs(self.goal - self.start) <= _ON_TIME_S * self.percent_per_s:
            return self.goal
        is_down = self.goal == 0 or self.goal < self.start
        return max(self.start - way, 0) if is_down else min(self.start + way, 100)


class TimedBlind:
    """A blind that takes only up, down and stop. Its position follows from the time for which it has moved.

    While it moves, the position in the tree is a lease. A run that finds one knows that a move was interrupted.
    """

    def __init__(self, point: KnxPoint, link: Link, bus: KnxConnection) -> None:
        assert point.travel is not None
        assert point.input is not None
        self._point: Final = point
        self._travel: Final = point.travel
        self._dest: Final = point.input.dest
        self._link: Final = link
        self._bus: Final = bus
        bus.roams = lambda: link.roams
        self._feed: Final = Feed(link, point.input)
        self._direction: Final = Datapoint("1.008", inverted=point.datapoint.inverted)
        self._position: float | None = None
        self._move: _Move | None = None
        self._arrival: Final = _Alarm()
        self._has_started: Final = Wakeup()

    @property
    def point(self) -> KnxPoint:
        """Its configuration."""
        return self._point

    async def run(self) -> None:
        """Serve the blind until cancelled."""
        with suppress(KvError):
            stored = await self._link.kv.get(self._dest)
            if stored.lease is not None:
                self._rest_at(None)
            elif is_number(stored.value):
                self._position = stored.value
        end = self._bus.on(None, self._hear)  # also what the blind's other parts send
        leave = points_on(self._bus, self._point.bus).add(self, self._link, self._bus)
        if any(not heard.is_answer for heard in self._bus.take_backlog(self._link.path)):
            self._rest_at(None)  # it has moved, and nothing has timed that
            self._link.outputs.operated(self._point.path)
        try:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._arrive)
                tasks.start_soon(self._note_moves)
                self._link.up()
                if self._point.output is not None:
                    patience_s = max(self._travel.down_s, self._travel.up_s) + ANSWER_S
                    await drive(self._link, self._point.output, self._set, patience_s=patience_s)
        finally:
            end()
            leave()
            if self._move is not None and self._link.is_needed:
                self._feed.withdraw()
            self._link.reporter.trust(self._point.path)

    def _hear(self, heard: Heard) -> None:
        if heard.payload is None or heard.is_answer:
            return
        if heard.address == self._point.address:
            self.overhear(heard, Effect.COMMAND, is_manual=not heard.is_own)
        elif heard.address in (self._travel.stop, self._travel.step):
            self.overhear(heard, Effect.STOP, is_manual=not heard.is_own)

    def overhear(self, heard: Heard, effect: Effect, *, is_manual: bool) -> None:
        """Handle a write to an address that the blind obeys. If it `is_manual`, it counts as a wall switch."""
        if effect is Effect.UNKNOWN:
            self._rest_at(None)
        elif not isinstance(heard.payload, DPTBinary):
            return
        elif effect is Effect.COMMAND:
            self._head_for(0 if self._direction.decode(heard.payload) else 100)
        elif self._move is not None:
            self._rest_at(self._present())
        else:
            return
        if is_manual:
            self._link.outputs.operated(self._point.path)

    def _present(self) -> float | None:
        """Return the position. A group that rests is where its members are, which may have moved on their own."""
        if self._move is not None:
            return self._move.position(anyio.current_time())
        position: float | None = self._link.outputs.derived.get(self._point.path, self._position)
        return position

    def _head_for(self, goal: float) -> None:
        start = self._present()
        is_down = goal == 0 or (start is not None and goal < start)
        speed = 100 / (self._travel.down_s if is_down else self._travel.up_s)
        self._move = _Move(start, goal, anyio.current_time(), speed)
        self._arrival.set((100 if start is None else abs(goal - start)) / speed)
        self._has_started.set()

    async def _note_moves(self) -> None:
        while True:
            await self._has_started.wait()
            self._has_started.clear()
            if self._position is not None:
                await self._feed.expire(round(self._position), max(self._travel.down_s, self._travel.up_s) + ANSWER_S)
                if self._move is None:  # it has stopped meanwhile
                    self._rest_at(self._position)

    def _rest_at(self, position: float | None) -> None:
        self._position, self._move = position, None
        self._arrival.set()
        if position is None:
            self._feed.withdraw()
            self._link.reporter.doubt(self._point.path, Quality.MISSING, _UNKNOWN)
        else:
            self._feed.tell(round(position))
            self._link.reporter.trust(self._point.path)

    async def _arrive(self) -> None:
        while True:
            await self._arrival.wait()
            if (move := self._move) is None:
                continue
            if 0 < move.goal < 100 and self._travel.stop is not None:
                await self._bus.write(self._travel.stop, DPTBinary(1))  # it rests once this is heard
            else:
                self._rest_at(move.goal)

    async def _set(self, value: Any) -> Any:
        goal, start = round(within(value, 0, 100)), self._present()
        if goal in (0, 100):
            await self._start(is_down=goal == 0)
            return None
        if self._travel.stop is None:
            raise Failed("value", "without a stop address, this blind only opens and closes: set it to 100 or 0")
        if start is None:
            raise Failed("value", "the position is not known yet: open or close the blind once")
        if self._move is None and round(start) == goal:
            return value
        await self._start(is_down=goal < start)
        self._head_for(goal)
        return None

    async def _start(self, *, is_down: bool) -> None:
        await self._bus.write(self._point.address, self._direction.encode(is_down), is_secured=self._point.is_secured)


def _is_reported_setpoint(point: KnxPoint) -> bool:
    if point.input is None or point.output is None or point.output.rules.is_action:
        return False
    is_confirmed = point.confirm and point.state_address != point.address
    return is_confirmed and point.input.kind == "setpoint" and point.datapoint.number == "9.001"


def served(point: KnxPoint, link: Link, bus: KnxConnection) -> ServedPoint | TimedBlind:
    """Return the runner for a point."""
    if point.travel is not None:
        return TimedBlind(point, link, bus)
    if point.shift is not None:
        return ServedSetpoint(point, link, bus)
    if _is_reported_setpoint(point):
        return ReportedSetpoint(point, link, bus)
    if point.datapoint.number == "20.102" and point.output is not None:
        return ServedMode(point, link, bus)
    return ResettingPoint(point, link, bus) if point.reset_after_s else ServedPoint(point, link, bus)
