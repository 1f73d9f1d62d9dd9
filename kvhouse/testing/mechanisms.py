"""The outputs of an MQTT device that do more than take a value: motors, pulse relays and groups."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import anyio

from .devices import SimulatedDevice
from .wiring import Cause, Channel, Role

ROLES: Final[tuple[Role, ...]] = ("blind", "tilt", "door", "pulse", "group")
KINDS: Final = {"blind": "cover", "tilt": "percent", "door": "cover", "pulse": "switch", "group": "light"}
STEP: Final = 10
STEP_S: Final = 2.0
"""A motor reports its position each time that it has moved this many percent, which takes this long."""
OBSTACLE: Final = 50
"""The position at which a door that jams turns back."""
PULSE_S: Final = 0.5


class Mechanisms:
    """Moves such outputs of a `device`. `report` publishes a value for a channel.

    As behind Zigbee2MQTT, a blind's target is reported at once, and then its way there. A door reports only its way. A
    pulse relay reports nothing while the radio is bad. A group switches the relays that have the same parent path, and
    is on if any of them is.
    """

    def __init__(self, device: SimulatedDevice, report: Callable[[Channel, Any], None]) -> None:
        self._device: Final = device
        self._report: Final = report
        self._runs: Final[dict[Channel, object]] = {}
        """Identifies the present run of each motor."""

    async def obey(self, channel: Channel, value: Any, cause: Cause) -> None:
        """Carry out a command of the agent, or of a wall switch."""
        position = channel.value
        self._device.record(channel, value, cause)
        if channel.role in ("blind", "door"):
            self._device.record(channel, position, "motor")
            if channel.role == "blind" and cause == "agent":
                self._report(channel, value)
            await self._run_motor(channel, value)
        elif channel.role == "pulse":
            await self._pulse(channel, value)
        else:
            self._report(channel, value)
            for member in self._members(channel):
                self._device.record(member, value, "group")
                self._report(member, value)

    def after_pulse(self, door: Channel) -> Any:
        """Return where a pulse of its relay sends a door. One that moves is stopped."""
        if door in self._runs:
            return door.value
        return 0 if door.value else 100

    def update_groups(self, member: Channel) -> None:
        """Report the groups whose state a member has changed."""
        for group in self._device.channels:
            members = self._members(group)
            if member in members and group.value != any(channel.value for channel in members):
                self._device.record(group, not group.value, "group")
                self._report(group, group.value)

    def _members(self, group: Channel) -> list[Channel]:
        if group.role != "group":
            return []
        parent = group.path.rpartition(".")[0]
        relays = (channel for channel in self._device.channels if channel.role == "relay")
        return [relay for relay in relays if relay.path.rpartition(".")[0] == parent]

    async def _run_motor(self, channel: Channel, target: int) -> None:
        run = self._runs[channel] = object()
        try:
            await self._travel(channel, target, run)
        finally:
            if self._runs.get(channel) is run:
                self._runs.pop(channel)

    async def _travel(self, channel: Channel, target: int, run: object) -> None:
        while channel.value != target:
            await anyio.sleep(STEP_S)
            if self._runs.get(channel) is not run:
                return
            is_closing_door = channel.role == "door" and target < channel.value <= OBSTACLE
            if is_closing_door and self._device.habit == "jams":
                self._device.record(channel, channel.value, "obstacle")
                target = 100
            self._device.record(channel, channel.value + max(-STEP, min(STEP, target - channel.value)), "motor")
            self._report(channel, channel.value)

    async def _pulse(self, channel: Channel, is_on: bool) -> None:
        self._device.record(channel, False, "motor")
        if self._device.habit:
            return
        self._report(channel, is_on)
        if is_on:
            await anyio.sleep(PULSE_S)
            self._report(channel, False)
