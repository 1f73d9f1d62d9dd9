"""Finds the groups and members that a write concerns, and sends around held members. See ``group_events``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Generic, NamedTuple, TypeVar

from kvagents.framework.driving import attribution, groups
from kvagents.framework.driving.driver_interface import DriverInterface
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.parts import SharedWrite
from kvagents.framework.errors import Failed
from kvnode.core.path import Path
from kvnode.model.outcomes import Outcome, Result

Driver = TypeVar("Driver", bound=DriverInterface)


class Split(NamedTuple, Generic[Driver]):
    """A write to a group, as single `messages` to the members that are not `held`."""

    held: list[Driver]
    messages: list[tuple[Driver, Any]]
    result: Result


def announce(driver: Driver) -> list[tuple[Driver, SharedWrite]]:
    """Announce a write to the output's groups. Returns its members, each with the write."""
    relatives = driver.link.outputs.devices.relatives(driver.output.path)
    delivery = driver.part.writing
    if relatives is None or delivery is None:
        return []
    cause = attribution.of_write(driver.part, delivery, driver.link.wall())
    write = SharedWrite(driver.part.traits, delivery, cause)
    for group in _one_for_each_device(driver, relatives.groups):
        group.dispatch(DeviceMachine.member_writes, write)
    return [(member, write) for member in _one_for_each_device(driver, relatives.members)]


def split(driver: Driver, shared: list[tuple[Driver, SharedWrite]]) -> Split[Driver] | None:
    """Return the messages that spare a group's held members. With None, the write goes to the group itself."""
    held = list(dict.fromkeys(member for member, write in shared if member.machine.resists(write)))
    singles = driver.link.outputs.devices.single_members(driver.output.path) if held else None
    if singles is None or not singles <= driver.drivers.keys():
        return None
    spared = {member.output.path for member in held}
    for member in held:
        spared |= driver.link.outputs.devices.single_members(member.output.path) or set()
    messages = []
    for member in _one_for_each_device(driver, singles):
        if member.output.path in spared:
            continue
        parts = [part for part in member.machine.parts.values() if part.key in driver.drivers]
        values = groups.for_member([write for other, write in shared if other is member], parts)
        if values is None:
            return None
        messages += [(driver.drivers[part.key], value) for part, value in values.items()]
    names = ", ".join(str(driver.link.outputs.place(member.output)[0]) for member in held)
    result = Result(Outcome.ADJUSTED, f"held members were left out: {names}")
    return Split([driver.drivers[entry] for entry in spared], messages, result)


async def send_to_members(messages: Iterable[tuple[Driver, Any]]) -> None:
    """Send all messages, and then raise the first failure. As on the bus, a member that is away misses out."""
    failures = []
    for member, value in messages:
        try:
            if member.part.presence.away is None:
                await member.send({member: value})
        except Failed as error:
            failures.append(Failed(error.code, error.message))  # a lost connection may be another binding's
    if failures:
        raise failures[0]


def _one_for_each_device(driver: Driver, entries: Iterable[Path]) -> list[Driver]:
    """Return a running driver for each device among the entries, except the device of `driver`."""
    by_machine = {}
    for entry in sorted(driver.drivers.keys() & entries, key=lambda entry: entry.key):
        other = driver.drivers[entry]
        if other.machine is not driver.machine:
            by_machine[other.machine] = other
    return list(by_machine.values())
