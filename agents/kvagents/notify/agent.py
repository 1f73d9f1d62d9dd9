"""The notify agent."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Mapping
from contextlib import ExitStack
from functools import partial
from typing import Any, ClassVar, Final

import anyio

from kvagents.framework.errors import Failed
from kvagents.framework.link import Link
from kvagents.framework.planning.attributes import plan_bindings
from kvagents.framework.planning.config import Config, Plan
from kvagents.framework.planning.schema_check import checker_for
from kvagents.framework.running.agent import AgentKind, Option
from kvagents.framework.running.binding_state import BindingState, binding_state
from kvagents.framework.toolbox.http_client import ALLOW, HttpClient
from kvagents.framework.tree.kv import WatchItem
from kvagents.notify.config import Channel, read_channel
from kvagents.notify.delivery import check_allowed, deliver
from kvagents.notify.message import STATES, Message, Rejected
from kvagents.notify.outbox import Outbox, Parcel
from kvagents.notify.troubles import WATCHED, Troubles
from kvnode.client import ABSENT, Change, EventItem, Uptodate
from kvnode.core.path import Path, Pattern

SCHEMA: Final = "agent-notify"
CHECK_S: Final = 10.0
"""How often the clock is checked for errors that have lasted, and for the end of quiet hours."""
SETTLE_S: Final = 0.2
"""The pause between two idle rounds, so that a flood of events causes few writes."""


class Notify(AgentKind[Channel]):
    """Agent kind ``notify``. A binding is a channel."""

    kind: ClassVar[str] = "notify"
    summary: ClassVar[str] = "Notifications by ntfy, mail or webhook"
    options: ClassVar[tuple[Option, ...]] = (ALLOW, Option("zone", "ZONE", "the time zone, such as Europe/Berlin"))
    schema: ClassVar[str | None] = SCHEMA

    def plan(self, config: Config) -> Plan[Channel]:
        """One channel for each entry that names a target."""
        return plan_bindings(config, checker_for(SCHEMA), read_channel, '{"ntfy": "https://ntfy.sh/{secret:topic}"}')

    async def run(self, path: Path, spec: Channel, link: Link) -> None:
        """Serve one channel."""
        async with binding_state(link, STATES / path[2:]) as state, HttpClient(link.machine) as http:
            await _Sender(spec, link, state, http).run()


class _Sender:
    def __init__(self, channel: Channel, link: Link, state: BindingState, http: HttpClient) -> None:
        self._channel: Final = channel
        self._link: Final = link
        self._state: Final = state
        self._deliver: Final = partial(deliver, channel.target, machine=link.machine, http=http)
        self._outbox: Final = Outbox(channel, state.value)
        self._troubles: Final = Troubles(link.path, link.wall())
        self._patterns: Final = [Pattern(text) for text in channel.events]
        self._watched: Final = () if channel.severity is None else WATCHED
        self._loading: Final[set[Path]] = set()
        self._wake = anyio.Event()
        self._failures = 0
        self._retry_at = -math.inf

    async def run(self) -> None:
        link = self._link
        try:
            check_allowed(self._channel.target, link.machine)
            link.works(link.path)
        except Failed as error:  # say so now, not when the first message is due
            link.failed(link.path, error.code, error.message)
        with ExitStack() as stack:
            stack.callback(self._save)
            stack.enter_context(link.answering(f"test {Path(link.path[2:])}", self._test))
            stack.callback(link.on_connection(lambda is_up: self._troubles.connected(is_up, link.wall())))
            tops = {*self._watched, *(pattern.prefix for pattern in self._patterns)}
            self._loading.update(top for top in tops if not any(top.is_below(other) for other in tops - {top}))
            for top in list(self._loading):
                stack.callback(link.subscribe(top, partial(self._hear, top), below=True))
            while True:
                await self._round()

    def _hear(self, top: Path, item: WatchItem) -> None:
        if isinstance(item, Uptodate):
            self._loading.discard(top)
        elif isinstance(item, EventItem) and any(pattern.matches(item.path) for pattern in self._patterns):
            self._outbox.add(Message.of(item.value, self._link.wall()))
        elif isinstance(item, Change) and any(map(item.path.is_below, self._watched)):
            self._troubles.take(item.path, ABSENT if item.deleted else item.value)
        else:
            return
        self._wake.set()

    def _save(self) -> None:
        self._state.save(self._outbox.value())

    async def _round(self) -> None:
        self._wake = anyio.Event()
        now, wait_s = self._link.wall(), self._retry_at - anyio.current_time()
        if not self._loading:
            parcel = self._outbox.next(self._troubles.current(now), now)
            self._save()
            if parcel is not None and wait_s <= 0:
                await self._send(parcel)
                return
        await anyio.sleep(SETTLE_S)
        with anyio.move_on_after(wait_s if 0 < wait_s < CHECK_S else CHECK_S):
            await self._wake.wait()

    async def _send(self, parcel: Parcel) -> None:
        link = self._link
        try:
            await self._deliver(parcel.message)
        except Rejected as error:
            self._outbox.done(parcel, link.wall(), delivered=False)
            link.failed(link.path, error.code, f"a message was dropped: {error.message}")
        except Failed as error:
            self._failures += 1
            self._retry_at = anyio.current_time() + link.policy.delay_s(self._failures, link.random)
            link.failed(link.path, error.code, error.message)
        else:
            self._outbox.done(parcel, link.wall())
            self._works()

    def _works(self) -> None:
        self._failures, self._retry_at = 0, -math.inf
        self._link.works(self._link.path)

    async def _test(self, arguments: Mapping[str, Any]) -> AsyncIterator[bool]:
        await self._deliver(Message(self._link.wall(), f"The channel {Path(self._link.path[2:])} works.", "Test"))
        self._works()
        yield True
