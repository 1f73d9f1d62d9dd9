"""The faults that lie on the way from a cause to one device. Pure.

A fault never explains a new value. It only gives a cause more time, and only if it has hit a host, a program or a
device that the cause has to pass.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Self

from .journal import Fault, Journal
from .laws import REACTION_S

DEATHS: Final = ("killed", "stopped", "off", "asleep")
_OF_OUTPUTS: Final = ("refuses", "radio")


class Route:
    """A set of `faults`, in the order of their beginning."""

    def __init__(self, faults: Iterable[Fault], *, compares_clocks: bool = False) -> None:
        self.compares_clocks: Final = compares_clocks
        """True if one host judges another's readings, which look lost while a clock is wrong."""
        self.faults: Final = sorted(faults, key=lambda fault: fault.begin)

    @classmethod
    def to_device(cls, journal: Journal, device: str, *, desk: str = "") -> Self:
        """Return the way from a device's agent to the device, or from a person at the host `desk`."""
        return cls(
            fault for fault in journal.faults if fault.kind != "garbles" and _hits(journal, fault, [device], [desk])
        )

    @classmethod
    def through_rules(cls, journal: Journal, sensor: str, device: str) -> Self:
        """Return the way from the device of a sensor, through the rules, to another device."""
        faults = []
        for fault in journal.faults:
            if fault.kind in _OF_OUTPUTS:
                is_hit = device in fault.places
            else:
                is_hit = fault.program.startswith("rules/") or _hits(
                    journal, fault, [sensor, device], journal.rule_hosts
                )
            if is_hit:
                faults.append(fault)
        return cls(faults, compares_clocks=set(journal.rule_hosts) != set(journal.hosts_of.get(sensor, ())))

    def without_retries(self) -> Self:
        """Return the way of something that is sent only once. A device that does not take it gives it no more time."""
        return type(self)(
            [fault for fault in self.faults if fault.kind not in _OF_OUTPUTS], compares_clocks=self.compares_clocks
        )

    def between(self, begin: float, end: float) -> list[Fault]:
        """Return the faults that can have had an effect between two times."""
        return [fault for fault in self.faults if fault.begin <= end and begin <= fault.recovered]

    def is_clear(self, time: float) -> bool:
        """Return True if no fault can hinder something that happens at this time."""
        return not self.between(time, time + REACTION_S)

    def deadline(self, time: float) -> float:
        """Return the time by which something must have got through."""
        deadline = time + REACTION_S
        for fault in self.faults:
            delays = fault.kind != "clock" or self.compares_clocks
            if delays and fault.begin <= deadline and time <= fault.recovered:
                deadline = max(deadline, fault.recovered, fault.end + 2 * REACTION_S)
        return deadline

    def has_wrong_clock(self, time: float) -> bool:
        """Return True if a clock on the way is wrong at this time."""
        return any(fault.kind == "clock" for fault in self.between(time, self.deadline(time)))


def _hits(journal: Journal, fault: Fault, devices: list[str], hosts: Iterable[str]) -> bool:
    """Return True for a fault of these devices, of their agents and brokers, or of a host that is involved."""
    program = fault.program.partition("@")[0]
    if "/" in program:
        return program.partition("/")[2] in devices
    agent_hosts = [host for device in devices for host in journal.hosts_of.get(device, ())]
    return fault.places <= {*devices, *agent_hosts, *hosts}
