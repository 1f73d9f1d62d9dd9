"""Reads, writes and renews a claim, and reports who holds it. The decisions are made in ``claim``."""

from __future__ import annotations

import logging
import math
import os
import platform
import secrets
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path as FilePath
from typing import Final

import anyio

from kvagents.framework.claims.claim import CONTENDED_S, WRITE_TIMEOUT_S, Claim, Claimant, Terms
from kvagents.framework.claims.seat import Seat
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import ABSENT, AckTimeout, CasFailed, Change, Client, Expect, KvError, NotFound, Reading, Written
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.system.wakeup import Wakeup

log = logging.getLogger(__name__)

RETRY_S: Final = 1.0
"""The retry interval while the node is unreachable."""
NEIGHBOUR_S: Final = 0.2
"""The polling interval for a claim held by another session of this process."""
_BOOT_ID: Final = FilePath("/proc/sys/kernel/random/boot_id")


@dataclass(frozen=True, slots=True)
class Process:
    """The process of a session. Other sessions on the same machine use it to detect a dead holder."""

    host: str
    pid: int
    new_session: Callable[[], str] = field(default=lambda: secrets.token_hex(8), compare=False, repr=False)

    @classmethod
    def own(cls) -> Process:
        """Identify this process. The host name includes the boot, because process IDs restart with each one."""
        boot = _BOOT_ID.read_text().strip() if _BOOT_ID.exists() else ""
        return cls(f"{platform.node()}/{boot}", os.getpid())

    def runs_here(self, claim: Claim) -> bool:
        """Return True if the claim was made by this process."""
        return (claim.host, claim.pid) == (self.host, self.pid)

    def ran_before_boot(self, claim: Claim) -> bool:
        """Return whether a claim names this machine's host name, with another boot."""
        (name, _, boot), (its_name, _, its_boot) = self.host.partition("/"), claim.host.partition("/")
        return name == its_name and bool(boot and its_boot) and boot != its_boot

    def knows_dead(self, claim: Claim) -> bool:
        """Return whether a claim's process is certainly dead: a local one that has exited, or had our PID."""
        if claim.host != self.host or not claim.pid:
            return False
        return claim.session not in _RUNNING if claim.pid == self.pid else not _pid_exists(claim.pid)


_RUNNING: Final[set[str]] = set()
"""The live sessions of this process, which may run several agents."""


@contextmanager
def running(session: str) -> Iterator[None]:
    """Mark the session as alive within this process for the duration of the block."""
    _RUNNING.add(session)
    try:
        yield
    finally:
        _RUNNING.discard(session)


def _pid_exists(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True


class Keeper:
    """Acquires and renews the claim at `path` for `holder`, while :meth:`run` is running.

    All claims of a process use the same `session`. `is_dead` identifies dead sessions that `process` cannot detect.
    With a `seat`, it competes only while this host is elected.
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
        seat: Seat | None = None,
    ) -> None:
        self._seat: Final = seat
        self._is_for_a_bus: Final = session is not None
        self._is_session_dead: Final = is_dead
        self._kv = kv
        self._path = path
        self._wall = wall
        self._terms = terms
        self._process = where = process or Process.own()
        self.session: Final = session or where.new_session()
        mine = Claim(holder, self.session, 0, wall(), terms.lease_s, host=where.host, pid=where.pid)
        self._before_boot: list[Claim] | None = None
        """The claims that this host left before it booted, as found by the first read."""
        self._claimant = Claimant(mine, terms, self._is_dead)
        self._expect: Expect = ABSENT
        self._changed: Final = Wakeup()
        self._drives_changed = anyio.Event()
        self._drives = False
        self._news = 0
        """Counts the changes of the claim, except this session's renewals."""
        self._renewed_after: int | None = None
        """That count at the last step, if it renewed the claim. Without news, the next renewal need not read it."""
        self._working: Final[dict[anyio.CancelScope, None]] = {}

    @property
    def drives(self) -> bool:
        """True if this session may drive now."""
        return self._drives and self._may_drive()

    def _may_drive(self) -> bool:
        return self._is_seated() and self._claimant.may_drive(SYSTEM.steady())

    def _is_seated(self) -> bool:
        return self._seat is None or self._seat.is_here

    def _is_dead(self, claim: Claim) -> bool:
        if self._seat is not None and self._seat.outlasts(claim):
            return True
        if self._is_for_a_bus and self._seat is not None and self._seat.is_own(claim):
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
            self._working[scope] = None
            try:
                if not self._drives:
                    scope.cancel()
                await work()
            finally:
                del self._working[scope]

    async def run(self) -> None:
        """Acquire and renew the claim, or stand by, until cancelled."""
        async with AsyncExitStack() as stack:
            if self._seat is not None:
                stack.callback(self._seat.on_change(self._seat_changed))
            tasks = await stack.enter_async_context(anyio.create_task_group())
            tasks.start_soon(self._watch)
            while True:
                self._changed.clear()
                await self._changed.wait(await self._bounded_step())

    def _seat_changed(self) -> None:
        if not self._is_seated():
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
                            self._news += 1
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
        ends = self._claimant.drives_until() if self._drives else math.inf
        wait_s = RETRY_S
        with anyio.move_on_after(max(min(ends - now, WRITE_TIMEOUT_S), 0.0)):
            wait_s = await self._step()
        self._update_drives()
        return max(min(wait_s, (ends if self._drives else math.inf) - SYSTEM.steady()), 0.0)

    async def _step(self) -> float:
        """Read the claim, write it if necessary, and return the time to wait."""
        news, renewed_after, self._renewed_after = self._news, self._renewed_after, None
        if not self._is_seated():
            return math.inf
        try:
            if news != renewed_after:
                await self._read()
            if await self._write():
                self._renewed_after = news
        except CasFailed:
            return CONTENDED_S  # lost a race; read again
        except KvError as error:
            log.debug("cannot keep the claim: %s", error)
            return RETRY_S
        wait_s = max(self._claimant.next_look(SYSTEM.steady()) - SYSTEM.steady(), CONTENDED_S)
        return min(wait_s, NEIGHBOUR_S) if self._holder_is_in_process() else wait_s

    def _holder_is_in_process(self) -> bool:
        """Return whether the holder is another session of this process, whose end the tree does not show."""
        holder = self._claimant.holder
        return holder is not None and holder.session != self.session and self._process.runs_here(holder)

    async def _read(self) -> None:
        try:
            reading = await self._kv.get(self._path)
        except NotFound:
            self._expect, self._before_boot = ABSENT, []
            self._claimant.read((), SYSTEM.steady())
            return
        self._expect = reading.dots
        if self._before_boot is None:
            self._before_boot = self._left_before_boot(reading)
        claims = [Claim.from_value(sibling.value, sibling.node) for sibling in reading.siblings]
        overrules = self._seat.is_foreign if self._seat is not None and self._drives else None
        self._claimant.read([claim for claim in claims if claim is not None], SYSTEM.steady(), overrules)

    def _left_before_boot(self, reading: Reading) -> list[Claim]:
        """Two machines can have one host name, so such a claim must also have been made at this agent's node.

        If even that misleads, the claim changes hands once, because only the first read counts.
        """
        claims = (Claim.from_value(one.value) for one in reading.siblings if one.node == self._kv.node)
        return [claim for claim in claims if claim is not None and self._process.ran_before_boot(claim)]

    async def _write(self) -> bool:
        """Write the claim if that is due. Return True after a renewal, which leaves nothing else in the entry."""
        began = SYSTEM.steady()
        claim = self._claimant.to_write(began, self._wall())
        if claim is None:
            return False
        is_lazy = self._drives and self._terms.ack == "disk"  # a crash that loses a renewal leaves the claim
        ack, written = "lazy" if is_lazy else self._terms.ack, None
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
            for scope in self._working:
                scope.cancel()
        self._drives_changed.set()
        self._drives_changed = anyio.Event()
