"""Reads, writes and renews a claim, and reports who holds it. The decisions are made in ``claim``.

The keeper repeats one step: read the entry, let the :class:`Claimant` decide, and write by compare-and-set. Then it
sleeps until the next deadline, or until the entry or the election changes. For example, a standby's keeper sleeps while
the holder renews. The holder stops and releases the claim, the watch wakes the keeper, and its next step takes the
claim. :meth:`Keeper.until` then returns, and the agent starts its bindings.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack, suppress
from datetime import datetime
from typing import Final

import anyio

from kvagents.framework.claims.claim import CONTENDED_S, WRITE_TIMEOUT_S, Claim, Claimant, Terms
from kvagents.framework.claims.membership import Membership
from kvagents.framework.claims.process import Process
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import ABSENT, AckTimeout, CasFailed, Change, Client, Expect, KvError, NotFound, Reading, Written
from kvnode.client.metering import Metering
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.system.wakeup import Wakeup

log = logging.getLogger(__name__)

RETRY_S: Final = 1.0
"""The retry interval while the node is unreachable."""
NEIGHBOUR_S: Final = 0.2
"""The polling interval for a holder whose end this process can see. Neither the tree nor a lock announces that."""


class Keeper:
    """Acquires and renews the claim at `path` for `holder`, while :meth:`run` is running.

    All claims of a process use the same `session`. `is_dead` identifies dead sessions that `process` cannot detect.
    With a `membership`, it competes only while this host is elected. If `metering` covers the path, the claim is
    renewed on request. Such a request is an event at that path.
    """

    def __init__(
        self,
        kv: Client,
        path: Path,
        holder: str,
        terms: Terms,
        *,
        wall: Callable[[], datetime],
        process: Process | None = None,
        session: str | None = None,
        is_dead: Callable[[str], bool] = lambda session: False,
        membership: Membership | None = None,
        metering: Metering | None = None,
    ) -> None:
        self._metering: Final = metering or Metering()
        self._membership: Final = membership
        self._is_for_a_bus: Final = session is not None
        self._is_session_dead: Final = is_dead
        self._kv = kv
        self._path = path
        self._wall = wall
        self._terms = terms
        self._process = process or Process.own()
        self.session: Final = session or self._process.new_session()
        mine = self._process.signed(Claim(holder, self.session, 0, wall(), terms.lease_s))
        self._before_boot: list[Claim] | None = None
        """The claims that this host left before it booted, as found by the first read."""
        self._claimant = Claimant(mine, terms, self._is_dead)
        self._expect: Expect = ABSENT
        self._changed: Final = Wakeup()
        self._drives_changed = anyio.Event()
        self._drives = False
        self._revision = 0
        """Counts the changes of the claim, except this session's renewals."""
        self._renewed_at_revision: int | None = None
        """The revision at the last step, if that was a renewal. While it is unchanged, the next needs no read."""
        self._work_scopes: Final[dict[anyio.CancelScope, None]] = {}

    @property
    def drives(self) -> bool:
        """True if this session may drive now."""
        return self._drives and self._may_drive()

    def _may_drive(self) -> bool:
        return self._is_elected() and self._claimant.may_drive(SYSTEM.steady())

    def _is_elected(self) -> bool:
        return self._membership is None or self._membership.is_here

    def _is_dead(self, claim: Claim) -> bool:
        """Return True if a claim may be taken before its lease has run out."""
        if self._membership is not None and self._membership.is_abandoned(claim):
            return True
        if self._is_for_a_bus and self._membership is not None and self._membership.is_own(claim):
            return True  # this session has the agent's claim, so the one that had the bus is over
        is_from_before_boot = claim in (self._before_boot or ())
        return self._process.knows_dead(claim) or self._is_session_dead(claim.session) or is_from_before_boot

    @property
    def token(self) -> int:
        """The fencing token."""
        return self._claimant.token

    @property
    def holder(self) -> Claim | None:
        """The last known winning claim."""
        return self._claimant.holder

    def outlived(self, session: str) -> bool:
        """Return True if this session took the claim over from `session`, which must therefore have ended."""
        return self._drives and session == self._claimant.predecessor

    async def until(self, drives: bool) -> None:
        """Wait until this session drives, or no longer does."""
        while self._drives != drives:
            await self._drives_changed.wait()

    async def while_it_drives(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run the work until it finishes or this session stops driving."""
        with anyio.CancelScope() as scope:
            self._work_scopes[scope] = None
            try:
                if not self._drives:
                    scope.cancel()
                await work()
            finally:
                del self._work_scopes[scope]

    async def run(self) -> None:
        """Acquire and renew the claim, or stand by, until cancelled."""
        async with AsyncExitStack() as stack:
            if self._membership is not None:
                stack.callback(self._membership.on_change(self._on_membership_change))
            tasks = await stack.enter_async_context(anyio.create_task_group())
            tasks.start_soon(self._watch)
            takes_requests = False
            while True:
                self._changed.clear()
                self._claimant.is_metered = self._metering.covers(self._path)
                if self._claimant.is_metered and not takes_requests:
                    takes_requests = True
                    tasks.start_soon(self._take_requests)
                await self._wait(await self._bounded_step())

    async def _wait(self, wait_s: float) -> None:
        """Wait for a change, for the end of a holder on this machine, or for `wait_s`."""
        holder = self._claimant.holder
        if holder is None or not self._is_neighbour(holder):
            await self._changed.wait(wait_s)
            return
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._wake_at_end_of, holder)
            await self._changed.wait(wait_s)
            tasks.cancel_scope.cancel()

    def _is_neighbour(self, holder: Claim) -> bool:
        """Return True for another session whose end this one would see, and would then replace."""
        return holder.session != self.session and self._is_elected() and self._process.is_alive(holder) is not None

    async def _wake_at_end_of(self, holder: Claim) -> None:
        while True:
            await anyio.sleep(NEIGHBOUR_S)
            if self._process.knows_dead(holder):
                self._changed.set()
                return

    def _on_membership_change(self) -> None:
        if not self._is_elected():
            self._update_drives()
        elif not self._drives:
            self._changed.set()

    async def release(self, kv: Client) -> None:
        """Give the claim up, after :meth:`run`. Raises KvError."""
        claim = self._claimant.released(self._wall())
        if claim is not None:
            with suppress(CasFailed):  # another session has already taken it
                await kv.set(self._path, claim.value(), timeout=WRITE_TIMEOUT_S, expect=self._expect)

    async def _watch(self) -> None:
        """Wake up whenever the claim changes."""
        while True:
            with suppress(KvError):
                async with self._kv.watch(self._path) as items:
                    async for item in items:
                        if not self._is_own_renewal(item):
                            self._revision += 1
                            self._changed.set()
            await anyio.sleep(RETRY_S)

    async def _take_requests(self) -> None:
        while True:
            with suppress(KvError):
                async with self._kv.events(self._path, depth=0) as requests:
                    async for _ in requests:
                        if self._drives:
                            self._claimant.contested(SYSTEM.steady())
                            self._changed.set()
            await anyio.sleep(RETRY_S)

    def _is_own_renewal(self, item: WatchItem) -> bool:
        if not self._drives or not isinstance(item, Change) or item.conflict:
            return False
        claim = Claim.from_value(item.value)
        return claim is not None and claim.session == self.session and not claim.released

    async def _bounded_step(self) -> float:
        """Take a step and return the time to wait. An unresponsive node cannot delay it past the end of driving."""
        now = SYSTEM.steady()
        drives_until = self._claimant.drives_until() if self._drives else math.inf
        wait_s = RETRY_S
        timeout_s = min(drives_until - now, WRITE_TIMEOUT_S)
        with anyio.move_on_after(max(timeout_s, 0.0)):
            wait_s = await self._step()
        self._update_drives()
        if self._drives:
            wait_s = min(wait_s, drives_until - SYSTEM.steady())
        return max(wait_s, 0.0)

    async def _step(self) -> float:
        """Read the claim, write it if necessary, and return the time to wait."""
        revision = self._revision
        needs_read = revision != self._renewed_at_revision or self._claimant.is_metered
        self._renewed_at_revision = None
        if not self._is_elected():
            return math.inf
        try:
            if needs_read:
                await self._read()
            if await self._write():
                self._renewed_at_revision = revision
            if self._claimant.has_to_request:
                await self._kv.send(self._path, "renew")
                self._claimant.requested(SYSTEM.steady())
        except CasFailed:
            return CONTENDED_S  # lost a race; read again
        except KvError as error:
            log.debug("cannot keep the claim: %s", error)
            return RETRY_S
        return max(self._claimant.next_look(SYSTEM.steady()) - SYSTEM.steady(), CONTENDED_S)

    async def _read(self) -> None:
        try:
            reading = await self._kv.get(self._path)
        except NotFound:
            self._expect = ABSENT
            self._before_boot = []
            self._claimant.read((), SYSTEM.steady())
            return
        self._expect = reading.dots
        if self._before_boot is None:
            self._before_boot = self._left_before_boot(reading)
        claims = [Claim.from_value(sibling.value, sibling.node) for sibling in reading.siblings]
        overrules = self._membership.is_foreign if self._membership is not None and self._drives else None
        self._claimant.read([claim for claim in claims if claim is not None], SYSTEM.steady(), overrules)

    def _left_before_boot(self, reading: Reading) -> list[Claim]:
        """Return the claims that this machine made before it booted.

        Two machines can have one host name, so such a claim must also have been made at this agent's node. If even
        that misleads, the claim changes hands once, because only the first read counts.
        """
        claims = (Claim.from_value(sibling.value) for sibling in reading.siblings if sibling.node == self._kv.node)
        return [claim for claim in claims if claim is not None and self._process.ran_before_boot(claim)]

    async def _write(self) -> bool:
        """Write the claim if that is due. Return True after a renewal, which leaves nothing else in the entry."""
        began = SYSTEM.steady()
        claim = self._claimant.to_write(began, self._wall())
        if claim is None:
            return False
        is_lazy = self._drives and self._terms.ack == "disk"  # a crash that loses a renewal leaves the claim
        ack = "lazy" if is_lazy else self._terms.ack
        written = None
        try:
            written = await self._kv.set(
                self._path, claim.value(), timeout=WRITE_TIMEOUT_S, expect=self._expect, ack=ack
            )
        except AckTimeout:  # the claim stands, which is enough unless peers have to confirm it
            if self._terms.ack != "disk":
                raise
        self._claimant.wrote(claim, began)
        if is_lazy and isinstance(written, Written):
            self._expect = frozenset([written.dot])
            return True
        await self._read()
        return False

    def _update_drives(self) -> None:
        drives = self._may_drive()
        if drives == self._drives:
            return
        self._drives = drives
        holder = self._claimant.holder
        if drives:
            log.info("driving", extra={"claim": str(self._path), "fencing": self.token})
        else:
            who = f"{holder.holder} {holder.session}" if holder else ""
            log.warning("no longer driving", extra={"claim": str(self._path), "holder": who})
            for scope in self._work_scopes:
                scope.cancel()
        self._drives_changed.set()
        self._drives_changed = anyio.Event()
