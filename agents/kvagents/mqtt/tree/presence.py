"""Tracks which host each client is connected to, and the wills of disconnected clients (R6 to R9)."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

from kvagents.mqtt.codec import Property, Will
from kvagents.mqtt.session import Connection, Message
from kvnode.client import Change, Del, Put
from kvnode.core.path import Path

from .records import Entry, entry_of, will_message, will_value

WILLS: Final = Path(("@", "mqtt", "wills"))
BROKERS: Final = Path(("@", "mqtt", "brokers"))
LEASE_S: Final = 30.0
"""A broker that is silent for this long is considered dead."""
BEAT_S: Final = 10.0
"""Interval between a broker's heartbeats."""
GRACE_S: Final = 10.0
"""After a pause or the node's return, the time allowed for other hosts to report where clients have moved."""


class Present:
    """A client connected to this host. `number` identifies its connection across the cluster."""

    __slots__ = ("connection", "has_entry", "has_moved", "number", "will", "word")

    def __init__(self, connection: Connection, number: str, will: Will | None, word: Message | None) -> None:
        self.connection = connection
        self.number = number
        self.will = will
        self.has_entry = will is not None or bool(connection.connect and connection.connect.client_id)
        """True if other hosts must know of the client. One with an assigned id cannot connect elsewhere."""
        self.has_moved = False
        """True if the client has connected to another host since."""
        self.word = word
        """The last message on the will's topic that was not itself a will."""


@dataclass(slots=True)
class _Loss:
    """A local client that disconnected uncleanly."""

    present: Present
    at: float
    due: float
    will: Message | None
    """None once it is published."""
    is_doubtful: bool
    """True if this broker was paused, so that the client may have been elsewhere for a while."""


class Presence:
    """The local clients, and the entries for the clients of all hosts."""

    def __init__(self, host: Callable[[], str], run: str, grace_s: float = 0.0) -> None:
        self.grace_s: Final = grace_s
        """The time that a lost client has to reconnect, to any host, before its will is published."""
        self._host: Final = host
        self._run: Final = run
        self._count = 0
        self.clients: dict[str, Present] = {}
        self.entries: dict[str, Entry] = {}
        self._by_topic: dict[str, dict[str, Present]] = {}
        """Local clients by the topic of their will."""
        self._lost: dict[str, _Loss] = {}
        self._paused_until = -math.inf
        self._alive: dict[str, float] = {}
        """The time at which each host was last seen, on this broker's monotonic clock."""
        self._firing: set[str] = set()
        self._since = 0.0
        """The time since which the tree has been followed without interruption."""

    # -- local clients -----------------------------------------------------------------------------------------

    def connected(self, connection: Connection, word: Message | None) -> Present:
        """Register a local client. `word` is the message on its will's topic, unless a will wrote that."""
        assert connection.session is not None
        assert connection.connect is not None
        client, will = connection.session.client_id, connection.connect.will
        self._count += 1
        present = self.clients[client] = Present(connection, f"{self._run}.{self._count}", will, word)
        self._lost.pop(client, None)
        if will is not None:
            self._by_topic.setdefault(will.topic, {})[client] = present
        return present

    def ended(self, connection: Connection, now: float, *, lost: bool) -> Present | None:
        """End a client's connection and return its record, unless a newer connection exists."""
        assert connection.session is not None
        client = connection.session.client_id
        present = self.clients.get(client)
        if present is None or present.connection is not connection:
            return None
        del self.clients[client]
        if present.will is not None:
            others = self._by_topic[present.will.topic]
            others.pop(client, None)
            if not others:
                del self._by_topic[present.will.topic]
        if lost and present.has_entry and not present.has_moved:
            will, delay_s = present.will, 0.0
            if will is not None and connection.connect is not None:
                delay_s = min(will.properties.get(Property.WILL_DELAY, 0), connection.session.expiry_s)
            message = None if will is None else will_message(will_value(will))
            due = now + max(delay_s, self.grace_s)
            self._lost[client] = _Loss(present, now, due, message, now <= self._paused_until)
        return present

    def has_clients(self) -> bool:
        """Return True if a client is connected here, or the tree still says so."""
        return bool(self.clients) or any(entry.host == self._host() for entry in self.entries.values())

    def is_elsewhere(self, client: str) -> bool:
        """Return True if the tree names another host for a client."""
        entry = self.entries.get(client)
        return entry is not None and entry.host != self._host()

    def session_replaced(self, client: str, now: float) -> None:
        """End the delay of a lost client's will, because its session has ended."""
        if (loss := self._lost.get(client)) is not None:
            loss.due = min(loss.due, max(now, loss.at + self.grace_s))

    def entry_write(self, client: str) -> list[Put | Del]:
        """Return the write that registers a client at this host, if one is needed."""
        present = self.clients[client]
        if not present.has_entry:
            return []
        value: dict[str, Any] = {"host": self._host(), "connection": present.number}
        if present.will is not None:
            value["will"] = will_value(present.will)
        return [Put(WILLS / client, value)]

    # -- updates from the tree ---------------------------------------------------------------------------------

    def entry_changed(self, change: Change, now: float) -> str:
        """Process an entry below ``@.mqtt.wills``.

        Returns the action for the client's local connection: "close" it, "write" the entry again, or nothing.
        """
        client = str(change.path[-1])
        entry, before = entry_of(change), self.entries.get(client)
        if entry is None:
            self.entries.pop(client, None)
        else:
            self.entries[client] = entry
            self._alive[entry.host] = now
            if entry.host != self._host() and (before is None or before.connection != entry.connection):
                self._lost.pop(client, None)
        return self.judge(client)

    def judge(self, client: str) -> str:
        """See :meth:`entry_changed`."""
        present, entry = self.clients.get(client), self.entries.get(client)
        if entry is not None and entry.host != self._host():
            if present is not None:
                present.has_moved = True
            return "close"
        if present is None or not present.has_entry or (entry is not None and entry.connection == present.number):
            return ""
        return "write"

    def forget_local_entries(self) -> None:
        """Forget the entries of the clients that this broker has, or has just lost."""
        for client in (*self.clients, *self._lost):
            if not self.is_elsewhere(client):
                self.entries.pop(client, None)

    def host_seen(self, host: str, now: float) -> None:
        """Record a sign of life from a host's broker."""
        self._alive[host] = now

    def spoken(self, topic: str, message: Message, *, by_will: bool) -> Message | None:
        """Process the value now visible at a topic.

        If it is the will of a client connected here, return the value to restore. Other values are remembered as
        the last word.
        """
        presents = self._by_topic.get(topic)
        if not presents:
            return None
        if not by_will:
            for present in presents.values():
                present.word = message
            return None
        for present in presents.values():
            if present.word is not None and present.word.payload != message.payload:
                return present.word
        return None

    # -- wills -------------------------------------------------------------------------------------------------

    def restarted(self, now: float) -> None:
        """Restart failure detection after the tree is followed afresh or this broker was paused."""
        self._since = now
        self._alive.clear()

    def paused(self, now: float) -> None:
        """Note that this broker has just resumed after a long pause."""
        self.restarted(now)
        self._paused_until = now

    def next_due(self, now: float) -> float:
        """Return the next time at which the delay of a will ends."""
        return min((loss.due for loss in self._lost.values() if loss.due > now), default=math.inf)

    def live_wills(self, now: float) -> list[Message]:
        """Return the due wills of lost clients that are not retained, and so need no node. Each is returned once."""
        found = []
        for loss in self._lost.values():
            if loss.will is not None and not loss.will.retain and loss.due <= now and not loss.is_doubtful:
                found.append(loss.will)
                loss.will = None
        return found

    def lost_due(self, now: float) -> Iterator[tuple[str, Entry | None, Message | None]]:
        """Return the lost clients whose will is due, each with its entry if it has one, and its unpublished will."""
        for client, loss in list(self._lost.items()):
            if loss.due > now or client in self._firing:
                continue
            entry = self.entries.get(client)
            is_current = entry is not None and entry.connection == loss.present.number and loss.at > self._since
            if is_current or now - max(loss.at, self._since) > GRACE_S:
                yield client, entry, loss.will

    def due(self, now: float) -> Iterator[tuple[str, Entry]]:
        """Return the clients of brokers that have died."""
        if now - self._since <= LEASE_S:
            return
        for client, entry in list(self.entries.items()):
            if client in self.clients or client in self._lost or client in self._firing:
                continue
            # An entry of this host is from a previous run of this broker.
            if entry.host == self._host() or now - self._alive.get(entry.host, self._since) > LEASE_S:
                yield client, entry

    def firing(self, client: str) -> object:
        """Record that a client's will is being written. The result identifies the loss, for :meth:`fired`."""
        self._firing.add(client)
        return self._lost.get(client)

    def fired(self, client: str, settled: object = None) -> None:
        """Record that writing a will has finished. `settled` is the loss that needs no further attempt, if any."""
        self._firing.discard(client)
        if settled is not None and self._lost.get(client) is settled:
            del self._lost[client]
