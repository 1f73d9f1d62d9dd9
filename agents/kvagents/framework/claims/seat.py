"""Reports to an instance whether its host is the one to run the agent.

The instance announces itself to its node, and follows that node's entry below ``@.hosts``. If other hosts have
instances too, the agent *roams*, and the nodes elect its host (``kvnode.node.lead``). Otherwise, and on a node that
holds no elections, the claim alone decides.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Final

import anyio

from kvagents.framework.claims.claim import Claim
from kvnode.client import Change, Client, KvError, Refused, Unavailable, Uptodate
from kvnode.data.clock import SYSTEM, until_next
from kvnode.data.hosts import ANNOUNCE_EVERY_S, CLAIMS, HOSTS, INSTANCE, SILENCE_S, Standing
from kvnode.data.system.wakeup import Wakeup

log = logging.getLogger(__name__)

AGAIN_S: Final = 1.0
TICK_S: Final = 0.5
HANDOVER_S: Final = 2.0
"""The time that the instance on another host gets to release the claim."""
HANDED_S: Final = 0.1
"""The broker can hand an event to an agent this long before the node has it."""
STALL_EVERY_S: Final = 300.0
"""Stalls that follow one another more closely, and cost it no election, are put down to the agent's own work."""


class Seat:
    """The place of one instance of the agent `kind`/`name` in the election."""

    def __init__(self, kv: Client, kind: str, name: str, role: str = "") -> None:
        self._kv: Final = kv
        self._agent: Final = f"{kind}/{name}"
        self._place: Final = CLAIMS / (kind, name, INSTANCE)
        self._role: Final = role
        self.node = ""
        self.standing = Standing()
        self._is_known = False
        self._is_here = False
        self._here_since = self._cut_at = self._ticked_at = math.inf
        self._stalled_at = self._listened_at = -math.inf
        self._paused_at: datetime | None = None
        """When this instance stopped working, unless another one has been active since."""
        self._listeners: Final[dict[Callable[[], None], None]] = {}
        self._wake: Final = Wakeup()

    @property
    def roams(self) -> bool:
        """True if other hosts have instances of the agent."""
        return self._agent in self.standing.active

    @property
    def is_here(self) -> bool:
        """True if this instance may hold the claim."""
        return self._is_here and not self._has_stalled(SYSTEM.steady())

    @property
    def taken_over(self) -> datetime | None:
        """Since when no instance has worked: this one has paused, or the former host was last heard."""
        return self._paused_at or self.standing.taken_over.get(self._agent)

    def on_change(self, tell: Callable[[], None]) -> Callable[[], None]:
        """Call `tell` when any of this changes. Return a function to unsubscribe."""
        self._listeners[tell] = None
        return lambda: self._listeners.pop(tell, None)

    def is_own(self, claim: Claim) -> bool:
        """Return True if the agent roams, and any of its instances has made the claim."""
        return self.roams and claim.holder == self._agent

    def is_foreign(self, claim: Claim) -> bool:
        """Return True for a claim that this agent has made on another host."""
        return self.is_own(claim) and claim.node != self.node

    def outlasts(self, claim: Claim) -> bool:
        """Return True if waiting for another host to release its claim is pointless."""
        has_waited = SYSTEM.steady() >= self._here_since + HANDOVER_S
        return self.is_foreign(claim) and (has_waited or claim.node in self.standing.unheard)

    def listens(self) -> bool:
        """Return False if this instance has stalled. Its next turn begins with the events since the stall."""
        now = SYSTEM.steady()
        if self._has_stalled(now) or (self._paused_at is not None and not self._is_here):
            return False
        self._listened_at = now
        return True

    async def run(self) -> None:
        """Take part until cancelled."""
        self._is_known = self._is_here = False
        self._ticked_at = math.inf
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._tick)
            scope = anyio.CancelScope()
            async for node in self._kv.link_changes():
                scope.cancel()
                self._cut_at = math.inf if node else min(self._cut_at, SYSTEM.steady())
                self._wake.set()
                self.node = self.node or node
                if node and node == self.node:
                    scope = anyio.CancelScope()
                    tasks.start_soon(self._attend, scope)
                elif node:  # a fallback, which is not its host
                    self._take(Standing(agents=(self._agent,)))

    async def leave(self, kv: Client) -> None:
        """Let another host take over at once."""
        if self._is_known and kv.node == self.node:
            with suppress(KvError):
                await kv.send(self._place, {"ready": False, "role": self._role})

    async def _attend(self, scope: anyio.CancelScope) -> None:
        with scope:
            while True:
                try:
                    await self._announce()
                    async with anyio.create_task_group() as tasks:
                        tasks.start_soon(self._announce_often)
                        await self._follow()
                except* Refused:
                    self._take(Standing(agents=(self._agent,)))  # such as by a partial replica
                    await anyio.sleep(ANNOUNCE_EVERY_S)
                except* KvError as errors:
                    log.debug("cannot follow the election: %s", errors.exceptions[0])
                await anyio.sleep(AGAIN_S)

    async def _announce(self) -> None:
        await self._kv.send(self._place, {"ready": True, "role": self._role})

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
                        self._take(standing)
                elif isinstance(item, Uptodate) and not has_entry:
                    self._take(Standing(agents=(self._agent,)))

    def _take(self, standing: Standing) -> None:
        self.standing, self._is_known = standing, True
        self._decide(is_news=True)
        self._wake.set()

    async def _tick(self) -> None:
        """Notice the passing of time, but only while another host could take over."""
        while True:
            self._wake.clear()
            now = SYSTEM.steady()
            self._decide(is_news=now < self._here_since + HANDOVER_S + 2 * TICK_S)
            is_at_risk = self._is_here and self._agent in self.standing.covered
            self._ticked_at = now if is_at_risk else math.inf
            is_settling = (
                self.roams and now < max(self._here_since if self._is_here else 0, self._stalled_at) + SILENCE_S
            )
            await self._wake.wait(TICK_S if is_settling else until_next(AGAIN_S) if is_at_risk else math.inf)

    def _has_stalled(self, now: float) -> bool:
        return now >= self._ticked_at + SILENCE_S and now >= self._stalled_at + STALL_EVERY_S

    def _decide(self, *, is_news: bool) -> None:
        now = SYSTEM.steady()
        idle_s = 0.0
        if self._has_stalled(now):  # the whole host may have hung, and the node needs a moment to find that out
            self._stalled_at = now
            missed_tick_at = self._ticked_at + AGAIN_S
            idle_s = max(now - max(missed_tick_at, self._listened_at + HANDED_S), 0.0)
        is_replaced = self._agent in self.standing.covered and now >= self._cut_at + SILENCE_S
        is_elected = self.standing.active.get(self._agent, self.node) == self.node
        if not is_elected:
            self._stalled_at = -math.inf
        is_here = self._is_known and is_elected and not is_replaced and now >= self._stalled_at + HANDOVER_S
        if self.standing.active.get(self._agent) not in ("", self.node):
            self._paused_at = None
        elif self._is_here and not is_here:
            self._paused_at = SYSTEM.now() - timedelta(seconds=idle_s)
        if is_here != self._is_here:
            self._is_here, self._here_since, is_news = is_here, now if is_here else math.inf, True
        if is_news:
            for tell in list(self._listeners):
                tell()
