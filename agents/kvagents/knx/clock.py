"""Sends the time and the date to the bus: at the start, at each full hour, and when a device asks.

Every clock on the bus takes these telegrams over, and blinds and thermostats then act on them. So none is sent while
the host's own clock is in doubt.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import ExitStack
from datetime import datetime
from typing import Final
from zoneinfo import ZoneInfo

from xknx.dpt.dpt_10 import DPTTime, KNXDay, KNXTime
from xknx.dpt.dpt_11 import DPTDate, KNXDate
from xknx.dpt.dpt_19 import DPTDateTime, KNXDateTime, KNXDayOfWeek

from kvagents.framework import Failed, Link, Lost
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import BusClock
from kvagents.knx.datapoints import Payload
from kvagents.knx.heard import Heard
from kvnode.data.clock import AWAITS_SERVER, CLOCK, SYSTEM
from kvnode.data.errors import Severity
from kvnode.data.system.wakeup import Wakeup

RETRY_S: Final = 30.0
"""The pause after a failure, and between two looks at a clock that is in doubt."""
HOUR_S: Final = 3600


def payload_of(part: str, now: datetime) -> Payload:
    """Encode a local time as ``time`` (10.001), ``date`` (11.001) or ``datetime`` (19.001)."""
    if part == "date":
        return DPTDate.to_knx(KNXDate.from_date(now.date()))
    if part == "time":
        return DPTTime.to_knx(KNXTime(now.hour, now.minute, now.second, KNXDay(now.isoweekday())))
    both = KNXDateTime.from_datetime(now)
    both.day_of_week = KNXDayOfWeek(now.isoweekday())
    both.dst = _is_summer_time(now)
    both.external_sync = True
    both.source_reliable = True
    return DPTDateTime.to_knx(both)


def _is_summer_time(now: datetime) -> bool:
    """Compare with the winter's offset. In the zone data, Ireland has a negative saving in winter instead."""
    offsets = [now.replace(month=month, day=1).strftime("%z") for month in (1, 7)]
    return int(now.strftime("%z")) > min(map(int, offsets))


class TimeSender:
    """Runs the ``clock`` of one bus."""

    def __init__(self, spec: BusClock, link: Link, bus: KnxConnection) -> None:
        self._link: Final = link
        self._bus: Final = bus
        bus.roams = lambda: link.roams
        self._parts: Final = dict(spec.parts)
        self._zone: Final = ZoneInfo(spec.zone)
        self._asked: Final[set[int]] = set()
        self._wake: Final = Wakeup()
        self._believed_steps_s: float | None = None
        """The sum of the clock's steps when it got its source, or None while it has none."""

    async def run(self) -> None:
        """Run until cancelled."""
        with ExitStack() as stack:
            for address in self._parts:
                stack.callback(self._bus.on(address, self._hear))
            self._link.up()
            sent_for = None
            while True:
                self._wake.clear()
                now = self._now()
                hour = now.strftime("%F %H %z")
                asked = sorted(self._asked)
                self._asked.clear()
                unsent = () if hour == sent_for else self._parts
                if await self._send(unsent, asked):
                    sent_for = hour
                    pause_s = HOUR_S - 60 * now.minute - now.second - now.microsecond / 1e6
                    pause_s -= (SYSTEM.now() - now).total_seconds()
                else:
                    sent_for = None
                    pause_s = RETRY_S
                await SYSTEM.wait(self._wake, max(pause_s, 0), prompt=False)

    def _hear(self, heard: Heard) -> None:
        if heard.payload is None:
            self._asked.add(heard.address)
            self._wake.set()

    def _now(self) -> datetime:
        return SYSTEM.now().astimezone(self._zone)

    def _doubt(self) -> str | None:
        """Say why the time must not be sent. The step by which a time server sets the clock is not a reason."""
        if SYSTEM.is_set() and not SYSTEM.awaits_server() and not SYSTEM.lacks_source():
            if self._believed_steps_s is None:
                self._believed_steps_s = SYSTEM.stepped()
            return None if SYSTEM.stepped() == self._believed_steps_s else SYSTEM.doubt()
        self._believed_steps_s = None
        if not SYSTEM.is_set():
            return SYSTEM.doubt()
        return AWAITS_SERVER if SYSTEM.awaits_server() else "the host has neither a time server nor a battery clock"

    async def _send(self, unsent: Iterable[int], asked: Iterable[int]) -> bool:
        """Send the time and the answers. Return False, with an error, unless all have gone out."""
        link = self._link
        if (doubt := self._doubt()) is not None:
            link.failed(link.path, CLOCK, f"{doubt}, so the bus is not sent the time", Severity.WARNING)
            return False
        telegrams = [(self._bus.write, address) for address in unsent]
        telegrams += [(self._bus.answer, address) for address in asked]
        failure = None
        for send, address in telegrams:
            try:
                await send(address, payload_of(self._parts[address], self._now()))
            except Lost:
                raise
            except Failed as error:
                failure = error
        if failure is None:
            link.works(link.path)
        else:
            link.failed(link.path, failure.code, failure.message)
        return failure is None
