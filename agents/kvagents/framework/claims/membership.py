"""Reports to an instance whether its host is the one to run the agent.

The instance announces itself to its node, and follows that node's entry below ``@.hosts``. If other hosts have
instances too, the agent *roams*, and the nodes elect its host (``kvnode.building.election``). Otherwise, and on a node
that holds no elections, the claim alone decides.

The entry can be out of date, so an elected instance also stands by if it has lost its node, or has just hung. For
example, attic freezes for 10 s and cellar takes over. When attic wakes up, its entry still says that it is elected. But
its instance notices the gap, and pauses for :data:`HANDOVER_S`. By then its node has corrected the entry.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from enum import Enum, auto
from typing import Final

import anyio

from kvagents.framework.claims.claim import Claim
from kvagents.framework.claims.stalls import TICK_S, StallDetector
from kvnode.client import Change, Client, KvError, Refused, Unavailable, Uptodate
from kvnode.data.clock import SYSTEM, until_next
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.hosts import ANNOUNCE_EVERY_S, CLAIMS, HOSTS, INSTANCE, SILENCE_S, Standing

log = logging.getLogger(__name__)

RETRY_S: Final = 1.0
SETTLING_TICK_S: Final = 0.5
"""The interval of ticks just after a takeover or a stall."""
HANDOVER_S: Final = 2.0
"""The time that the instance on another host gets to release the claim."""


class _State(Enum):
    JOINING = auto()
    """The node has not answered yet."""
    STANDBY = auto()
    ACTIVE = auto()


class Membership:
    """The place of one instance of the agent `kind`/`name` in the election."""

    def __init__(self, kv: Client, kind: str, name: str, role: str = "") -> None:
        self._kv: Final = kv
        self._agent: Final = f"{kind}/{name}"
        self._announce_at: Final = CLAIMS / (kind, name, INSTANCE)
        self._role: Final = role
        self.node = ""
        self.standing = Standing()
        self._state = _State.JOINING
        self._active_since = math.inf
        self._disconnected_at = math.inf
        self._last_input_at = -math.inf
        self._stalls: Final = StallDetector()
        self._paused_at: datetime | None = None
        """When this instance stopped working, unless another one has been active since."""
        self._callbacks: Final[dict[Callable[[], None], None]] = {}
        self._wake: Final = Wakeup()

    @property
    def roams(self) -> bool:
        """True if other hosts have instances of the agent."""
        return self._agent in self.standing.active

    @property
    def is_here(self) -> bool:
        """True if this instance may hold the claim."""
        return self._state is _State.ACTIVE and not self._stalls.has_stalled(SYSTEM.steady())

    @property
    def taken_over(self) -> datetime | None:
        """Since when no instance has worked: this one has paused, or the former host was last heard."""
        return self._paused_at or self.standing.taken_over.get(self._agent)

    def on_change(self, callback: Callable[[], None]) -> Callable[[], None]:
        """Call `callback` when any of this changes. Return a function to unsubscribe."""
        self._callbacks[callback] = None
        return lambda: self._callbacks.pop(callback, None)

    def is_own(self, claim: Claim) -> bool:
        """Return True if the agent roams, and any of its instances has made the claim."""
        return self.roams and claim.holder == self._agent

    def is_foreign(self, claim: Claim) -> bool:
        """Return True for a claim that this agent has made on another host."""
        return self.is_own(claim) and claim.node != self.node

    def is_abandoned(self, claim: Claim) -> bool:
        """Return True if waiting for another host to release its claim is pointless."""
        has_waited = SYSTEM.steady() >= self._active_since + HANDOVER_S
        return self.is_foreign(claim) and (has_waited or claim.node in self.standing.unheard)

    def listens(self) -> bool:
        """Return False if this instance has stalled. Its next turn begins with the events since the stall."""
        now = SYSTEM.steady()
        is_paused = self._paused_at is not None and self._state is not _State.ACTIVE
        if is_paused or self._stalls.has_stalled(now):
            return False
        self._last_input_at = now
        return True

    async def run(self) -> None:
        """Take part until cancelled."""
        self._state = _State.JOINING
        self._stalls.disarm()
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._tick)
            scope = anyio.CancelScope()
            async for node in self._kv.link_changes():
                scope.cancel()
                self._disconnected_at = math.inf if node else min(self._disconnected_at, SYSTEM.steady())
                self._wake.set()
                self.node = self.node or node
                if node and node == self.node:
                    scope = anyio.CancelScope()
                    tasks.start_soon(self._take_part, scope)
                elif node:  # a fallback, which is not its host
                    self._run_without_election()

    async def leave(self, kv: Client) -> None:
        """Let another host take over at once."""
        if self._state is not _State.JOINING and kv.node == self.node:
            with suppress(KvError):
                await kv.send(self._announce_at, {"ready": False, "role": self._role})

    async def _take_part(self, scope: anyio.CancelScope) -> None:
        with scope:
            while True:
                try:
                    await self._announce()
                    async with anyio.create_task_group() as tasks:
                        tasks.start_soon(self._announce_often)
                        await self._follow()
                except* Refused:
                    self._run_without_election()  # such as by a partial replica
                    await anyio.sleep(ANNOUNCE_EVERY_S)
                except* KvError as errors:
                    log.debug("cannot follow the election: %s", errors.exceptions[0])
                await anyio.sleep(RETRY_S)

    async def _announce(self) -> None:
        await self._kv.send(self._announce_at, {"ready": True, "role": self._role})

    async def _announce_often(self) -> None:
        while True:
            await anyio.sleep(until_next(ANNOUNCE_EVERY_S))
            if self.roams:
                with suppress(Unavailable):  # this times out after a hang, just as the node has news
                    await self._announce()

    async def _follow(self) -> None:
        has_entry = False
        async with self._kv.watch(HOSTS / (self.node,)) as items:
            async for item in items:
                if isinstance(item, Change) and (standing := Standing.from_value(item.value)) is not None:
                    has_entry = True
                    if self._agent in standing.agents:
                        self._on_standing(standing)
                elif isinstance(item, Uptodate) and not has_entry:
                    self._run_without_election()

    def _run_without_election(self) -> None:
        """Act as the only instance, so that the claim alone decides."""
        self._on_standing(Standing(agents=(self._agent,)))

    def _on_standing(self, standing: Standing) -> None:
        self.standing = standing
        if self._state is _State.JOINING:
            self._state = _State.STANDBY
        self._update_state()
        self._notify()
        self._wake.set()

    async def _tick(self) -> None:
        """Notice the passing of time, but only while another host could take over."""
        while True:
            self._wake.clear()
            now = SYSTEM.steady()
            # Keepers must look again until the former host's claims count as abandoned.
            is_handover_over = now >= self._active_since + HANDOVER_S + 2 * SETTLING_TICK_S
            has_changed = self._update_state()
            if has_changed or not is_handover_over:
                self._notify()

            can_be_replaced = self._state is _State.ACTIVE and self._agent in self.standing.covered
            if can_be_replaced:
                self._stalls.tick(now)
            else:
                self._stalls.disarm()

            if self._is_settling(now):
                await self._wake.wait(SETTLING_TICK_S)
            elif can_be_replaced:
                await self._wake.wait(until_next(TICK_S))
            else:
                await self._wake.wait()

    def _is_settling(self, now: float) -> bool:
        """Return True just after a takeover or a stall."""
        active_since = self._active_since if self._state is _State.ACTIVE else 0
        return self.roams and now < max(active_since, self._stalls.stalled_at) + SILENCE_S

    def _update_state(self) -> bool:
        """Become active or stand by. Return True if the state has changed."""
        now = SYSTEM.steady()
        idle_s = 0.0
        if self._stalls.has_stalled(now):
            idle_s = self._stalls.record_stall(now, self._last_input_at)
        if not self._is_elected():
            self._stalls.forget_stall()
        state = self._next_state(now)

        is_vacant_or_ours = self.standing.active.get(self._agent) in ("", self.node)
        if not is_vacant_or_ours:
            self._paused_at = None
        elif self._state is _State.ACTIVE and state is _State.STANDBY:
            self._paused_at = SYSTEM.now() - timedelta(seconds=idle_s)

        if state is self._state:
            return False
        self._state = state
        self._active_since = now if state is _State.ACTIVE else math.inf
        return True

    def _next_state(self, now: float) -> _State:
        if self._state is _State.JOINING:
            return _State.JOINING
        if not self._is_elected():
            return _State.STANDBY
        has_lost_its_node = now >= self._disconnected_at + SILENCE_S
        if has_lost_its_node and self._agent in self.standing.covered:
            return _State.STANDBY  # another host is taking over
        if now < self._stalls.stalled_at + HANDOVER_S:
            return _State.STANDBY  # the whole host may have hung, and the node needs a moment to find that out
        return _State.ACTIVE

    def _is_elected(self) -> bool:
        return not self.roams or self.standing.active[self._agent] == self.node

    def _notify(self) -> None:
        for callback in list(self._callbacks):
            callback()
