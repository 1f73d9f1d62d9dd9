"""Stores a copy of each message for a phone that is sent through this node.

Nodes do not repeat events, because a late press must not act. A message is better late than lost, so its copy is an
entry: it outlasts a power cut, and replicates when the line is back. Only notify agents read the copies.

For example, a cabin's rule sends "It is freezing" while the line is down. The event reaches nobody. An hour later, the
agent at home gets the copy, finds that it has not had this event, and delivers it with its time.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Any, Final

import anyio

from kvnode.codec.values import ValueCodecError, pack
from kvnode.core.change import Change
from kvnode.core.effects import Notify, Now
from kvnode.core.messages import Event
from kvnode.core.path import Path, PathError
from kvnode.core.policy import NEWEST, read
from kvnode.core.ticks import name_of
from kvnode.data.clock import Clock
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.channels import CHANNELS, ConfiguredChannel, channels_in
from kvnode.model.messages import KEPT_FOR, MAX_KEPT, MESSAGES, KeptMessage
from kvnode.node.driver import Driver

from .election.entries import value_of

MAX_BYTES: Final = 16_384
"""A larger event gets no copy. A phone shows about a tenth of this."""
PAUSE_S: Final = 1.0
"""The pause after a write, so that a flood of events causes few of them."""
AUTHOR: Final = "node"
_TTL_MS: Final = KEPT_FOR // timedelta(milliseconds=1)
_CHANNELS: Final = CHANNELS.key

_log: Final = logging.getLogger(__name__)


class MessageKeeper:
    """Keeps the messages of the node of `driver`."""

    def __init__(self, driver: Driver, clock: Clock) -> None:
        self._driver: Final = driver
        self._clock: Final = clock
        self._channels: list[ConfiguredChannel] | None = None
        """None if they have to be read again."""
        self._unwritten: dict[Path, KeptMessage] = {}
        self._wake: Final = Wakeup()
        driver.on_deliver(self._on_event)
        driver.on_notify(self._on_changes)

    async def run(self) -> None:
        """Write copies until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            self.flush()
            await anyio.sleep(PAUSE_S)

    def flush(self) -> None:
        """Write the copies that wait, in the driver's next turn."""
        if self._unwritten:
            self._driver.post(self._write)

    def _on_changes(self, changes: Sequence[Notify]) -> None:
        if self._channels is None:
            return
        for change in changes:
            if change.key.startswith(_CHANNELS):
                self._channels = None

    def _on_event(self, event: Event) -> None:
        if event.name != self._driver.replica.name or event.path[0] == "@":
            return
        if self._channels is None:
            self._channels = channels_in({path: value for path, _, value in self._entries(CHANNELS)})
        takers = [
            channel for channel in self._channels if any(pattern.matches(event.path) for pattern in channel.events)
        ]
        if takers:
            self._keep(event, takers)

    def _keep(self, event: Event, channels: list[ConfiguredChannel]) -> None:
        path = Path(event.path)
        if len(event.value) > MAX_BYTES:
            _log.warning("a message is too large to be kept for an outage", extra={"path": str(path)})
            return
        message = KeptMessage(
            event=value_of(event.value),
            author=event.author,
            session=str(event.session),
            seq=event.seq,
            time=self._clock.now(),
            is_time_sure=self._clock.doubt() is None and not self._clock.lacks_source(),
            channels=tuple(str(channel.path) for channel in channels),
        )
        try:
            self._unwritten[message.entry(path)] = message
        except PathError:
            _log.warning("the path of a message is too long for a copy", extra={"path": str(path)})
            return
        for entry in _surplus(self._unwritten):
            del self._unwritten[entry]
        self._wake.set()

    def _write(self, now: Now) -> None:
        replica = self._driver.replica
        new = self._unwritten
        self._unwritten = {}
        stored = {}
        for entry, node, value in self._entries(MESSAGES):
            if node == replica.name and (message := KeptMessage.from_value(value)) is not None:
                stored[entry] = message
        oldest_first = dict(sorted(stored.items(), key=lambda item: (item[1].time, item[1].seq)))
        for entry in _surplus(oldest_first | new):
            if new.pop(entry, None) is None:
                replica.propose([Change(entry, None, AUTHOR)], now)
        for entry, message in new.items():
            try:
                replica.propose([Change(entry, pack(message.value()), AUTHOR, ttl_ms=_TTL_MS)], now)
            except ValueCodecError as error:
                _log.warning("a message cannot be kept for an outage", extra={"why": str(error)})

    def _entries(self, top: Path) -> Iterator[tuple[Path, str, Any]]:
        """Yield each path below `top`, with the node that has written it and its value."""
        for key, siblings in self._driver.replica.tree.scan(top):
            if (reading := read(siblings, NEWEST, 0, value_of)) is not None:
                yield Path.from_key(key), name_of(reading.winner.inc), reading.value


def _surplus(messages: dict[Path, KeptMessage]) -> list[Path]:
    """Return those of the `messages`, oldest first, for which there is no room.

    The newer half always stays, or old alarms that were delivered long ago could keep out all other messages.
    Of the older ones, those of the lowest priority go first.
    """
    if len(messages) <= MAX_KEPT:
        return []
    older = list(messages)[: -MAX_KEPT // 2]
    older.sort(key=lambda entry: messages[entry].rank)
    return older[: len(messages) - MAX_KEPT]
