"""Brings a recorder the events that were sent on a host without a cable.

Nodes do not repeat events after a cut, because a late press must not act. But a message for the phone is better late
than lost. So each instance keeps the events of its own host while no instance can deliver them, and then passes them to
the active one, which knows repeats by their numbers.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import anyio
import msgspec

from kvagents.framework.claims.membership import RETRY_S, Membership
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import Client, EventItem, KvError
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.system.bounded_queue import BoundedQueue, value_bytes
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.hosts import CLAIMS, SILENCE_S

log = logging.getLogger(__name__)

MOST_KEPT: Final = 1000
NOTICED_S: Final = 2 * SILENCE_S
"""The time within which a host notices a cut."""


class _LateEvent(msgspec.Struct, frozen=True):
    """An event on its way to the active instance."""

    path: str
    value: Any
    author: str
    seq: int
    session: int
    age: float


class Courier:
    """Serves an instance of the agent `kind`/`name`. Late events travel as events at `place`."""

    def __init__(self, kv: Client, kind: str, name: str, membership: Membership) -> None:
        self._kv: Final = kv
        self._agent: Final = f"{kind}/{name}"
        self._membership: Final = membership
        self.place: Final = CLAIMS / (kind, name, "late")
        self._changed: Final = Wakeup()
        self._kept: Final = BoundedQueue[tuple[float, EventItem]](MOST_KEPT, lambda kept: value_bytes(kept[1].value))
        """Each event with the steady time at which it was sent."""

    async def run(self) -> None:
        """Keep events and pass them on until cancelled."""
        unsubscribe = self._membership.on_change(self._changed.set)
        try:
            while True:
                await self._until(self._is_cut_off)
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(self._keep)
                    await self._until(lambda: not self._is_cut_off() and self._can_forward())
                    tasks.cancel_scope.cancel()
                if self._kept and self._active_host() != self._membership.node:
                    await self._forward()
                else:
                    self._kept.clear()  # an active instance has its own node's events
        finally:
            unsubscribe()

    @staticmethod
    def receive(deliver: Callable[[EventItem], None], item: WatchItem) -> None:
        """Unwrap a late event for the active instance."""
        if isinstance(item, EventItem):
            with suppress(ValueError, msgspec.ValidationError):
                late = msgspec.convert(item.value, _LateEvent)
                path = Path.parse(late.path)
                deliver(EventItem(path, late.value, late.author, item.node, late.seq, late.session, age=late.age))

    def _active_host(self) -> str:
        return self._membership.standing.active.get(self._agent, self._membership.node)

    def _is_cut_off(self) -> bool:
        standing = self._membership.standing
        return standing.offline or (bool(standing.unheard) and not self._active_host())

    def _can_forward(self) -> bool:
        active = self._active_host()
        return active == self._membership.node or active in self._membership.standing.current

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            self._changed.clear()
            await self._changed.wait()

    async def _keep(self) -> None:
        while True:
            with suppress(KvError):
                async with self._kv.events(back=NOTICED_S) as items:
                    async for item in items:
                        if item.node == self._membership.node and item.path[0] != "@":
                            self._kept.append((SYSTEM.steady() - item.age, item))
            await anyio.sleep(RETRY_S)

    async def _forward(self) -> None:
        """Send the events to the active instance. Those that are left wait for the next return."""
        try:
            while self._kept and not self._is_cut_off():
                sent_at, event = self._kept[0]
                age = SYSTEM.steady() - sent_at
                late = _LateEvent(str(event.path), event.value, event.author, event.seq, event.session, age)
                await self._kv.send(self.place, msgspec.structs.asdict(late))
                self._kept.popleft()
        except KvError as error:
            log.warning("cannot pass on the events of the time without a cable: %s", error)
