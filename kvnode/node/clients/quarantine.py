"""Client requests to list, restore and discard quarantined values (R5)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kvnode.codec import admin_messages as ip
from kvnode.core.change import Change
from kvnode.core.effects import Now
from kvnode.core.entry import Version, encode_record
from kvnode.core.path import Path
from kvnode.core.policy import live
from kvnode.core.quarantine import Quarantined
from kvnode.core.replica import Replica
from kvnode.core.ticks import Dot
from kvnode.node.driver import Driver

from .streams import FRAME_BYTES
from .validation import RequestError, checked_level

MOST_TIMEOUT_MS: Final = 3_600_000


class SetAside:
    """Handlers for requests about the quarantine of `driver`'s node."""

    def __init__(self, driver: Driver) -> None:
        self._driver: Final = driver

    async def list(self, request: ip.Aside, author: str) -> list[ip.AsideRow]:
        """See :class:`~kvnode.codec.admin_messages.Aside`."""
        if request.only is not None:
            return [_row(self._find(request.only))]
        rows: list[ip.AsideRow] = []
        size = 0
        for held in self._driver.replica.state.quarantine:
            if held.number <= request.after:
                continue
            rows.append(_row(held))
            size += len(rows[-1].record) + len(held.why)
            if size >= FRAME_BYTES:
                break
        return rows

    async def restore(self, request: ip.Restore, author: str) -> tuple[Dot, ...]:
        """See :class:`~kvnode.codec.admin_messages.Restore`.

        The write is conditional on the current versions, so it never overwrites an intervening change.
        """
        ack = checked_level(request.ack)
        held = self._find(request.number)
        wall = self._driver.now().wall
        present = live(self._driver.replica.tree.get(held.key), wall)
        _check(held.version, present, wall, force=request.force)
        if not request.force and present:  # the path already has this value
            await self._remove([held])
            return ()
        change = _change(held.version, frozenset(v.dot for v in present), author, wall)
        timeout_s = min(max(request.timeout_ms, 0), MOST_TIMEOUT_MS) / 1000
        (wrote,) = await self._driver.propose([change], ack, timeout_s)
        await self._remove([held])
        return (wrote.dot,)

    async def discard(self, request: ip.Discard, author: str) -> int:
        """See :class:`~kvnode.codec.admin_messages.Discard`."""
        quarantine = self._driver.replica.state.quarantine
        wanted = None if request.numbers is None else set(request.numbers)
        held = [q for q in quarantine if wanted is None or q.number in wanted]
        await self._remove(held)
        return len(held)

    def _find(self, number: int) -> Quarantined:
        held = self._driver.replica.state.quarantine.get(number)
        if held is None:
            raise RequestError("not_found", f"the quarantine has no version with the number {number}")
        return held

    async def _remove(self, rows: Sequence[Quarantined]) -> None:
        """Remove versions from the quarantine, and resolve their reports."""

        def remove(replica: Replica, now: Now) -> None:
            for row in rows:
                replica.state.quarantine.remove(row.number)

        await self._driver.call(remove)
        for row in rows:
            self._driver.report("quarantine", str(row.version.dot), "dealt with", resolved=True)


def _row(held: Quarantined) -> ip.AsideRow:
    return ip.AsideRow(held.number, encode_record((held.version,)), held.why, held.wall)


def _check(version: Version, present: tuple[Version, ...], wall: int, *, force: bool) -> None:
    """Raise RequestError if an unforced restore would be harmful or have no effect."""
    if force:
        return
    path = Path.from_key(version.key)
    if version.is_gone(wall):
        raise RequestError("expired", f"the value at {path} has expired; --force restores it without an expiry time")
    value = bytes(version.details.value)
    others = [v for v in present if bytes(v.details.value) != value]
    if others:
        dots = ", ".join(str(v.dot) for v in others)
        raise RequestError("occupied", f"{path} has another value now ({dots}); --force overwrites it")


def _change(version: Version, expect: frozenset[Dot], author: str, wall: int) -> Change:
    body = version.details
    expiry = body.expiry if body.expiry is not None and body.expiry > wall else None
    return Change(Path(body.path), bytes(body.value), author, expect, expiry)
