"""Controller outputs, written only when they change or are due for renewal."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

import anyio

from kvagents.framework import WRITE_TIMEOUT_S, Failed, Link, Turn
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.model.holds import RELEASED, with_rests


class Rests(NamedTuple):
    """The values that setpoints take when their leases end, unless they have a ``fail_safe``.

    At a `guarded` setpoint, no hold, person or rule may replace the lease.
    """

    values: Mapping[Path, Any]
    guarded: Collection[Path] = ()


NO_RESTS: Final = Rests({})


def author_of(link: Link) -> str:
    """Return the author of a controller's writes, without marks."""
    return link.reporter.book.subsystem


async def release(link: Link, targets: Iterable[Path]) -> None:
    """Delete leases for good, even in a binding that has been cancelled. Without a node, they run out."""
    if deletions := dict.fromkeys(sorted(targets, key=str), ABSENT):
        with anyio.move_on_after(WRITE_TIMEOUT_S, shield=True), suppress(Failed):
            await link.write(deletions, author=author_of(link) + RELEASED)


class Leases:
    """The setpoints of one device, written together as leases and renewed after a third of their time."""

    def __init__(self, link: Link, lease_s: float = 30.0) -> None:
        self._link: Final = link
        self._lease_s: Final = lease_s
        self._written: tuple[Mapping[Path, Any], Turn | None, Rests] | None = None
        self._held: dict[Path, Path] = {}
        """The command path of each setpoint that may have been written."""
        self._renew_at = 0.0
        self._errors: Path | None = None

    async def set(self, values: Mapping[Path, Any], turn: Turn | None = None, rests: Rests = NO_RESTS) -> None:
        """Command these values, in answer to the device's `turn`, and release all others."""
        now = anyio.current_time()
        is_in_force = (values, turn, rests) == self._written and now < self._renew_at
        if is_in_force or not (values or self._held):
            return
        targets = await self._targets(values)
        if targets is None:
            return
        self._held |= targets  # a write that seems to fail may still arrive
        self._written = None
        writes = {self._held[path]: values.get(path, ABSENT) for path in sorted(self._held)}
        named = {target: rests.values[path] for path, target in targets.items() if path in rests.values}
        author = with_rests(author_of(self._link), named, [targets[path] for path in rests.guarded])
        if len(writes) > len(values):
            author += RELEASED
        if await self._link.write_commands(writes, author=author, ttl=self._lease_s, answers=turn) is not None:
            self._written = values, turn, rests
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

    async def end_cycle(self) -> None:
        """Release the inherited leases that the cycle has not renewed."""
        if inherited := self._inherited:
            self._inherited = frozenset()
            await release(self._link, inherited - self.held)

    async def end(self) -> None:
        """Delete all leases. After a mere stop, the rest values wait for as long as the leases would have lasted."""
        if not self._link.is_configured:
            await release(self._link, self.held)
            return
        for target in sorted(self.held, key=str):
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
