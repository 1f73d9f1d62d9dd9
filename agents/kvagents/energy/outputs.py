"""Controller outputs, written only when they change or are due for renewal."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final

import anyio

from kvagents.framework import Failed, Link, Turn
from kvnode.client import ABSENT
from kvnode.core.path import Path


class Leases:
    """The setpoints of one device, written together as leases and renewed after a third of their time."""

    def __init__(self, link: Link, lease_s: float = 30.0) -> None:
        self._link: Final = link
        self._lease_s: Final = lease_s
        self._written: tuple[Mapping[Path, Any], Turn | None] | None = None
        self._held: dict[Path, Path] = {}
        """The command path of each setpoint that may have been written."""
        self._renew_at = 0.0
        self._errors: Path | None = None

    async def set(self, values: Mapping[Path, Any], turn: Turn | None = None) -> None:
        """Command these values, in answer to the device's `turn`, and release all others."""
        now = anyio.current_time()
        if not (values or self._held) or ((values, turn) == self._written and now < self._renew_at):
            return
        targets = await self._targets(values)
        if targets is None:
            return
        self._held |= targets  # a write that seems to fail may still arrive
        self._written = None
        writes = {self._held[path]: values.get(path, ABSENT) for path in sorted(self._held)}
        if await self._link.write(writes, ttl=self._lease_s, answers=turn) is not None:
            self._written = values, turn
            self._held = targets
            self._renew_at = now + self._lease_s / 3

    async def _targets(self, values: Mapping[Path, Any]) -> dict[Path, Path] | None:
        """The command paths. A setpoint that takes no commands is an error of this device, and stops no other."""
        try:
            targets = await self._link.command_paths(values, volatile=True)
        except Failed as error:
            if self._errors is None:
                self._errors = self._link.path / (str(min(values)), error.code)
                self._link.failed(self._errors, error.code, error.message)
            return None
        if self._errors is not None:
            self._link.works(self._errors)
            self._errors = None
        return targets

    @property
    def held(self) -> frozenset[Path]:
        """The command paths that may have a lease."""
        return frozenset(self._held.values())


class DeviceLeases:
    """The leases of all devices of a binding. It has `inherited` those that it held before an edit."""

    def __init__(self, link: Link, names: Iterable[str], inherited: frozenset[Path]) -> None:
        self._link: Final = link
        self._inherited = inherited
        self.devices: Final = {name: Leases(link) for name in names}
        self.reports: Final = Leases(link)

    @property
    def held(self) -> frozenset[Path]:
        """The command paths that may have a lease."""
        return self._inherited.union(self.reports.held, *(leases.held for leases in self.devices.values()))

    def end_cycle(self) -> None:
        """Release the inherited leases that the cycle has not renewed."""
        if inherited := self._inherited:
            self._inherited = frozenset()
            self._delete(inherited - self.held)

    def release(self) -> None:
        """Queue the deletion of all setpoints. If the agent is stopping, it is sent during shutdown."""
        self._delete(self.held)

    def _delete(self, targets: Iterable[Path]) -> None:
        for target in sorted(targets, key=str):
            self._link.tell(target, ABSENT)


class Conditions:
    """Error records for lasting conditions, written when they change rather than in every cycle.

    They are filed below the binding's entry, because an error at the entry itself would mark all its values as lost.
    """

    def __init__(self, link: Link) -> None:
        self._link: Final = link
        self._reported: Final[dict[tuple[str, ...], str]] = {}

    def keep_only(self, codes: Iterable[str], parts: Iterable[str]) -> None:
        """Drop all other records of the binding, such as those of a part that an edit has removed."""
        places = [self._link.path, *(self._link.path / (part,) for part in parts)]
        self._link.begin(place / (code,) for code in codes for place in places)

    def report(self, code: str, message: str, *part: str) -> None:
        """Open the record for this code and part, or resolve it if `message` is empty."""
        place = (*part, code)
        if self._reported.get(place) != message:
            self._reported[place] = message
            if message:
                self._link.lacks(self._link.path / place, code, message)
            else:
                self._link.works(self._link.path / place)
