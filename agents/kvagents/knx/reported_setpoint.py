"""Runs a setpoint that is written at one address and reported at another.

The temperature is sent as it is, and the outcome is what the thermostat then shows. Nothing is corrected: night mode
may lower the reported setpoint, and a correction for that would still be there in the morning. For the same
reason, ``restore`` sends what ``written_setpoints`` has noted, and not what the thermostat has shown.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final, cast

import anyio

from kvagents.framework import Failed, Link
from kvagents.framework.driving.driver_interface import DriverInterface, Loss, PartState
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import KnxPoint
from kvagents.knx.datapoints import address_text
from kvagents.knx.heard import Heard
from kvagents.knx.operating_mode import room_of
from kvagents.knx.point import ServedPoint
from kvagents.knx.running_points import points_on
from kvagents.knx.setpoint_search import ROUNDING_K, is_same
from kvagents.knx.written_setpoints import WrittenSetpoints
from kvnode.data.errors import Severity
from kvnode.model.holds import RESTORES
from kvnode.model.outcomes import Outcome

READ_S: Final = 0.5
"""The wait for the answer to a read request, and for a report before one is requested."""
QUIET_S: Final = 0.15
"""An answer can take several telegrams, and is complete this long after the first."""
USUAL_S: Final = 2.0
"""The wait for a changed setpoint after a write that may well change nothing."""
SLOWEST_S: Final = 10.0
"""The same after any other write, until the thermostat has shown how quick it is."""
CYCLE_S: Final = 35.0
"""The same for a temperature that is sent as it is. Some devices report only every half minute."""
LOWEST_CELSIUS: Final = 7.0
"""Thermostats show no lower setpoint, whatever their mode."""
RESTORE: Final = "restore"
"""The last element of the path of the error about a doubtful ``restore``."""


class ReportedSetpoint(ServedPoint):
    """Sends a thermostat its temperature, after any change of its mode, and waits for its report."""

    def __init__(self, point: KnxPoint, link: Link, bus: KnxConnection) -> None:
        super().__init__(point, link, bus)
        self._heard_at: Final[dict[int, float]] = {}
        self._changed_at = -math.inf
        self._restored: float | None = None
        """The temperature that ``restore`` has sent, while the thermostat has yet to show it."""
        self.delay_s = 0.0
        """The longest time that an answer has taken, up to `SLOWEST_S`."""

    def _hear(self, heard: Heard) -> None:
        before = self.reported_value
        super()._hear(heard)
        if heard.payload is None:
            return
        self._note_heard(self.point.state_address)
        if before is not None and not is_same(self.reported_value, before):
            self._note_change(before)
        if self._restored is not None and self.reported_value == self._restored:
            self._end_doubt()

    def _hear_command(self, heard: Heard) -> None:
        is_driven = self.point.path in self._link.outputs.drivers
        is_absolute = is_driven and self.point.shift is None
        if is_absolute and heard.payload is not None and not heard.is_answer:
            with suppress(ValueError):
                self._written = self._written._replace(last=self.point.datapoint.decode(heard.payload))
                self._end_doubt()
        super()._hear_command(heard)

    def _end_doubt(self) -> None:
        self._restored = None
        self._link.works(self.point.path / RESTORE)

    @property
    def _written(self) -> WrittenSetpoints:
        return WrittenSetpoints.from_origins(self.part.origins)

    @_written.setter
    def _written(self, written: WrittenSetpoints) -> None:
        self.part.origins = None if self.part.watchdog.is_leased else written.origins()

    def _note_change(self, before: float) -> None:
        """Note that the thermostat has left the setpoint `before`."""
        self._changed_at = anyio.current_time()

    def _note_heard(self, address: int) -> None:
        self._heard_at[address] = anyio.current_time()
        if self._heard is not None:
            self._heard.set()

    async def _set(self, value: Any) -> Any:
        """Send a temperature, and return the setpoint that the thermostat then shows."""
        self._end_doubt()
        goal = self.point.datapoint.decode(self._encode(value))
        if self.is_restoring():
            return await self._restore(value, goal)
        self.part.note_last_value()
        replaced = self.part.slots.last_value.value
        before = self.reported_value
        is_first_attempt = goal != self._written.last
        self._written = self._written.replacing(replaced, goal)
        shown = await self._send_and_await(value)
        if shown == value and is_first_attempt and goal > LOWEST_CELSIUS:
            self._written = self._written.unmoved(replaced, before)
        return shown

    def is_restoring(self) -> bool:
        """Return True for a rule's ``restore``, and for the return from a safety hold."""
        delivery = self.part.writing
        if delivery is None:
            return False
        command = delivery.command or delivery.target.command
        return delivery.loss is Loss.SAFETY_HOLD or (command is not None and RESTORES in command.mark.after)

    async def _restore(self, value: Any, goal: float) -> Any:
        """Send the temperature behind an earlier setpoint. Open an error unless the thermostat shows one of the two."""
        assert self.part.writing is not None
        written = self._written.behind.get(self.part.writing.value, goal)
        sent = goal if written is None else written
        borrowed = self._written.last
        self._written = self._written._replace(last=written)
        shown = await self._send_and_await(sent)
        if shown is None or self.is_overruled():
            return shown
        if is_same(shown, goal):
            return value
        if abs(shown - sent) > ROUNDING_K:
            is_set_back = written is None and shown > LOWEST_CELSIUS and shown != borrowed
            self._restored = None if is_set_back else sent  # in the morning, it would show the wrong comfort setpoint
            message = f"restore has sent {sent:g} °C, but the thermostat shows {shown:g} °C: check its comfort setpoint"
            severity = Severity.ERROR if is_set_back else Severity.WARNING
            self._link.failed(self.point.path / RESTORE, "read_back", message, severity)
        return None

    async def _send_and_await(self, value: Any) -> Any:
        payload = self._encode(value)
        goal = self.point.datapoint.decode(payload)
        await self._await_mode()
        if self.is_overruled():
            return self.reported_value
        before = self.reported_value
        sent_at = anyio.current_time()

        def has_answered() -> bool:
            return self.reported_value != before or self.is_overruled()

        await self._send(payload)
        expects_change = before is None or abs(goal - before) > ROUNDING_K
        is_shown = before is not None and is_same(goal, before)
        await self.await_report(has_answered, max(USUAL_S, self.answer_s) if is_shown else SLOWEST_S)
        self.note_delay(self._changed_at - sent_at)
        if expects_change and not has_answered() and not self.has_value_to_deliver():
            await self._await_cycle(has_answered, sent_at + CYCLE_S)
            if not has_answered() and not self.has_value_to_deliver():
                await self._send(payload)  # the telegram may have been lost
                await self.await_report(has_answered, USUAL_S)
        if self.reported_value is not None and is_same(goal, self.reported_value):
            return value
        if self.has_heard(self.point.state_address, since=sent_at):
            return self.reported_value
        if expects_change and not self.has_value_to_deliver():
            raise silent(self.point.state_address)
        return None

    @property
    def answer_s(self) -> float:
        """The time that an answer may take, judging by the earlier ones."""
        return min(2 * self.delay_s + READ_S, SLOWEST_S)

    def note_delay(self, delay_s: float) -> None:
        """Note how long an answer has taken."""
        self.delay_s = min(max(self.delay_s, delay_s), SLOWEST_S)

    async def _await_mode(self) -> None:
        """Wait until the setpoint has followed a mode that has just been sent."""
        writes = points_on(self._bus, self.point.bus).mode_writes
        if not writes:
            return
        await anyio.sleep(QUIET_S)  # a rule may name the mode after the setpoint
        sent_at = max(write.time for write in writes.values())  # any mode may be a central one
        until = sent_at + USUAL_S
        own = writes.get(room_of(self.point))
        if own is not None and anyio.current_time() < own.time + SLOWEST_S:
            sent_at = own.time
            until = sent_at + (SLOWEST_S if own.is_change else USUAL_S)
        await anyio.sleep_until(sent_at + self.delay_s + QUIET_S)
        if anyio.current_time() < until:
            await self.await_report(lambda: self._changed_at >= sent_at, until - anyio.current_time())
            await anyio.sleep(READ_S)
        if anyio.current_time() < sent_at + 2 * SLOWEST_S:
            self._heard_at.clear()  # so that setpoint and shift are read anew

    @property
    def part(self) -> PartState:
        """The state of its output."""
        return cast("DriverInterface", self._link.outputs.drivers[self.point.path]).part

    def has_value_to_deliver(self) -> bool:
        """Return True if a value waits, other than the one that is being written."""
        is_driven = self.point.path in self._link.outputs.drivers
        return is_driven and self.part.delivery not in (None, self.part.writing)

    def is_overruled(self) -> bool:
        """Return True if a wall switch has ended the command, be it at another part of the thermostat."""
        part = self.part
        if part.writing is None or part.delivery is not None:
            return False
        result = part.result(part.writing.command)
        return result is not None and result.outcome is Outcome.OVERRULED

    async def _await_cycle(self, has_come: Callable[[], bool], deadline: float) -> None:
        """Wait for a periodic report, unless there is a newer value to send."""
        with anyio.CancelScope(deadline=deadline):
            while not has_come() and not self.has_value_to_deliver():
                await self.wait(has_come, READ_S)

    async def await_report(self, has_come: Callable[[], bool], patience_s: float) -> None:
        """Wait for a report, and request it at growing intervals."""
        deadline = anyio.current_time() + patience_s
        pause_s = READ_S
        while not await self.wait(has_come, min(pause_s, deadline - anyio.current_time())):
            await self._ask()
            if anyio.current_time() >= deadline:
                await self.wait(has_come, READ_S)
                return
            pause_s *= 2

    def has_heard(self, address: int, *, since: float) -> bool:
        """Return True if an address has had a value since that time."""
        return self._heard_at.get(address, -math.inf) >= since

    async def wait(self, is_done: Callable[[], bool], limit_s: float) -> bool:
        """Wait for the telegram that fulfils a condition. Returns False if none has come in time."""
        with anyio.move_on_after(limit_s):
            while not is_done():
                self._heard = anyio.Event()
                await self._heard.wait()
        return is_done()


def silent(address: int) -> Failed:
    """Return the error for an address that has not answered a command."""
    return Failed("no_answer", f"{address_text(address)} does not report a new state")
