"""Tracks which host each client is connected to, and the wills of disconnected clients (R6 to R9)."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from kvagents.mqtt.codec import Property, Will
from kvagents.mqtt.session import Connection, Message
from kvnode.client import Change, Del, Put
from kvnode.core.path import Path

from .records import Entry, entry_of, will_message, will_value
from .twins import TwinIndex, WillKey, key_of

WILLS: Final = Path(("@", "mqtt", "wills"))
BROKERS: Final = Path(("@", "mqtt", "brokers"))
LEASE_S: Final = 30.0
"""A broker that is silent for this long is considered dead."""
BEAT_S: Final = 10.0
"""Interval between a broker's heartbeats."""
GRACE_S: Final = 10.0
"""After a pause or the node's return, the time allowed for other hosts to report where clients have moved."""
TURN_S: Final = 3.0
"""Brokers take turns, in the order of their names, to publish the wills of a dead one. So each will comes once."""
MAX_TURNS: Final = 3


class Present:
    """A client connected to this host. `number` identifies its connection across the cluster."""

    __slots__ = ("connection", "has_entry", "has_moved", "may_leave_will", "number", "since", "will", "word")

    def __init__(self, connection: Connection, number: str, will: Will | None, word: Message | None) -> None:
        self.connection = connection
        self.number = number
        self.since: int | None = None
        """The stamp of its first entry."""
        self.will = will
        self.may_leave_will = False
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
    alive_at: float
    """The latest time at which the client was certainly on this connection."""


class Departure(NamedTuple):
    """A client that is gone: the entry to delete, and the will to publish."""

    client: str
    entry: Entry | None
    will: Message | None
    is_witnessed: bool = False
    """True if this broker has seen the connection end."""
    stands_until: int = 0
    """The twins that registered up to this stamp are other clients."""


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
        self.orphans: Final[dict[str, dict[str, None]]] = {}
        """The clients that an earlier run of this broker has left, by the topic of their will."""
        self._by_will: Final[dict[WillKey, dict[str, Present]]] = {}
        """The local clients with each will, in the order in which they connected."""
        self._twins: Final = TwinIndex()
        self._lost: dict[str, _Loss] = {}
        self._paused_until = -math.inf
        self._stall = (-math.inf, -math.inf)
        """The start of the last stall, and the time until which the input from within it was read."""
        self._alive: dict[str, float] = {}
        """The time at which each host was last seen, on this broker's monotonic clock."""
        self._firing: set[str] = set()
        self._since = 0.0
        """The time since which the tree has been followed without interruption."""

    # -- local clients -----------------------------------------------------------------------------------------

    def connected(self, connection: Connection, word: Message | None, *, may_leave_will: bool) -> Present:
        """Register a local client. `word` is the message on its will's topic, unless a will wrote that."""
        assert connection.session is not None
        assert connection.connect is not None
        client, will = connection.session.client_id, connection.connect.will
        self._count += 1
        present = self.clients[client] = Present(connection, f"{self._run}.{self._count}", will, word)
        self._lost.pop(client, None)
        self._allow_will(client, present, may_leave_will)
        return present

    def _allow_will(self, client: str, present: Present, is_allowed: bool) -> None:
        present.may_leave_will = is_allowed
        if present.will is None:
            return
        key = key_of(present.will)
        if is_allowed:
            self._by_will.setdefault(key, {})[client] = present
        elif key in self._by_will:
            self._by_will[key].pop(client, None)
            if not self._by_will[key]:
                del self._by_will[key]

    def ended(self, connection: Connection, now: float, *, lost: bool) -> Present | None:
        """End a client's connection and return its record, unless a newer connection exists."""
        assert connection.session is not None
        client = connection.session.client_id
        present = self.clients.get(client)
        if present is None or present.connection is not connection:
            return None
        del self.clients[client]
        will = present.will if present.may_leave_will else None
        self._allow_will(client, present, False)
        if lost and present.has_entry and not present.has_moved:
            delay_s = 0.0
            if will is not None and connection.connect is not None:
                delay_s = min(will.properties.get(Property.WILL_DELAY, 0), connection.session.expiry_s)
            message = None if will is None else will_message(will_value(will), client)
            due = now + max(delay_s, self.grace_s)
            is_doubtful = now <= self._paused_until
            self._lost[client] = _Loss(present, now, due, message, is_doubtful, alive_at=self._alive_at(connection))
        return present

    def _alive_at(self, connection: Connection) -> float:
        """Input that has waited through a stall may be as old as its start. The client may have moved since."""
        began_at, read_until = self._stall
        return began_at if began_at <= connection.heard <= read_until else connection.heard

    def review_wills(self, is_allowed: Callable[[Connection], bool]) -> list[str]:
        """Apply changed rights to the wills. Return the clients whose entries must be written again."""
        for loss in self._lost.values():
            if loss.will is not None and not is_allowed(loss.present.connection):
                loss.will = None
        changed = []
        for client, present in self.clients.items():
            if present.will is not None and present.may_leave_will != is_allowed(present.connection):
                present.word = None
                self._allow_will(client, present, not present.may_leave_will)
                changed.append(client)
        return changed

    def is_registered(self, client: str) -> bool:
        """Return True if a client is connected here, and its entry says so."""
        present = self.clients.get(client)
        entry = self.entries.get(client)
        return present is not None and entry is not None and entry.connection == present.number

    def has_twins(self, will: Message) -> bool:
        """Return True if several connections have left this will."""
        twins = self._twins.of(will)
        return twins is not None and len(twins.current) > 1

    def has_will_at(self, topic: str) -> bool:
        """Return True if a client that is connected here has a retained will at this topic."""
        return (topic, None) in self._by_will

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
        if present.will is not None and present.may_leave_will:
            value["will"] = will_value(present.will)
            if present.since is not None:
                value["since"] = present.since
        return [Put(WILLS / client, value)]

    # -- updates from the tree ---------------------------------------------------------------------------------

    def entry_changed(self, change: Change, now: float) -> str:
        """Process an entry below ``@.mqtt.wills``.

        Returns the action for the client's local connection: "close" it, "write" the entry again, or nothing.
        """
        client = str(change.path[-1])
        entry, before = entry_of(change), self.entries.get(client)
        self._twins.replace(before, entry, now)
        if entry is None:
            self.entries.pop(client, None)
        else:
            self.entries[client] = entry
            self._alive[entry.host] = now
            if self.is_registered(client) and self.clients[client].since is None:
                self.clients[client].since = entry.since
            if entry.will is not None and self._is_orphan(entry):
                self.orphans.setdefault(entry.will.topic, {})[client] = None
            if entry.host != self._host() and (before is None or before.connection != entry.connection):
                self._lost.pop(client, None)
        return self.judge(client)

    def _is_orphan(self, entry: Entry) -> bool:
        return entry.host == self._host() and entry.connection.rpartition(".")[0] != self._run

    def judge(self, client: str) -> str:
        """See :meth:`entry_changed`."""
        present, entry = self.clients.get(client), self.entries.get(client)
        if entry is not None and entry.host != self._host():
            if present is not None:
                present.has_moved = True
            return "close"
        if present is None or not present.has_entry or self.is_registered(client):
            return ""
        return "write"

    def forget_local_entries(self) -> None:
        """Forget the entries of the clients that this broker has, or has just lost."""
        for client in (*self.clients, *self._lost):
            if not self.is_elsewhere(client):
                self._twins.replace(self.entries.pop(client, None), None, self._since)

    def host_seen(self, host: str, now: float) -> None:
        """Record a sign of life from a host's broker."""
        self._alive[host] = now

    def spoken(self, message: Message) -> None:
        """Remember a retained message that is not a will as the last word at its topic."""
        key = (message.topic, None)
        if key in self._by_will:
            for present in self._by_will[key].values():
                present.word = message

    def word_against(self, will: Message, stands_until: float) -> Message | None:
        """Return the message to restore, if a visible will may be meant for a client that is connected here (R8)."""
        for present in self._by_will.get(key_of(will), {}).values():
            stamp = math.inf if present.since is None else present.since
            if stamp <= stands_until:
                present.word = None
            elif present.word is not None and present.word.payload != will.payload:
                return present.word
        return None

    # -- wills -------------------------------------------------------------------------------------------------

    def restarted(self, now: float) -> None:
        """Restart failure detection after the tree is followed afresh or this broker was paused."""
        self._since = now
        self._alive.clear()

    def stalled(self, began_at: float, read_until: float) -> None:
        """Note that this broker has read no input for a while, and reads what has waited until `read_until`."""
        self._stall = (began_at, read_until)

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
                if not self._has_returned(loss, loss.will):
                    found.append(loss.will)
                loss.will = None
        return found

    def _has_returned(self, loss: _Loss, will: Message) -> bool:
        """Return True if a twin is connected that came after a lost client was last heard."""
        lost = loss.present
        local = self._by_will.get(key_of(will))
        if local and next(reversed(local.values())).connection.since > loss.alive_at:
            return True
        twins = self._twins.of(will)
        if twins is None or lost.since is None:
            return False
        twin = twins.last_seen(but=lost.number)
        if twin is None or twin.connection.rpartition(".")[0] == self._run:
            return False
        return twin.seen_at > loss.alive_at and twin.stamp > lost.since

    def lost_due(self, now: float) -> Iterator[Departure]:
        """Yield the lost clients whose will is due."""
        for client, loss in list(self._lost.items()):
            if loss.due > now or client in self._firing:
                continue
            entry = self.entries.get(client)
            is_current = entry is not None and entry.connection == loss.present.number and loss.at > self._since
            if is_current or now - max(loss.at, self._since) > GRACE_S:
                yield self._of_lost_client(client, loss, is_witnessed=is_current)

    def _of_lost_client(self, client: str, loss: _Loss, *, is_witnessed: bool) -> Departure:
        entry = self.entries.get(client)
        if loss.will is None or self._has_returned(loss, loss.will):
            return Departure(client, entry, None)
        stands_until = 0
        twins = self._twins.of(loss.will)
        if is_witnessed and twins is not None:
            twin = twins.last_seen(but=loss.present.number)
            if twin is not None and twin.seen_at <= loss.alive_at:
                stands_until = twins.newest.stamp
        return Departure(client, entry, loss.will, is_witnessed=is_witnessed, stands_until=stands_until)

    def due(self, now: float) -> Iterator[Departure]:
        """Yield the clients of brokers that have died."""
        if now - self._since <= LEASE_S:
            return
        own = self._host()
        ahead = [host for host, seen_at in self._alive.items() if host < own and now - seen_at <= LEASE_S]
        patience_s = LEASE_S + TURN_S * min(len(ahead), MAX_TURNS)
        for client, entry in list(self.entries.items()):
            # An entry of this host is from a previous run of this broker.
            alive_at = -math.inf if entry.host == own else self._alive.get(entry.host, self._since)
            if client not in self.clients and now - alive_at > patience_s and not self._is_leaving(client):
                yield self._of_dead_broker(client, entry, alive_at)

    def orphans_at(self, topic: str, *, only_replaced: bool = False) -> Iterator[Departure]:
        """Yield, once, the clients of an earlier run with a will at this topic, unless they are back under that id."""
        for client in self.orphans.pop(topic, ()):
            entry = self.entries.get(client)
            if entry is None or not self._is_orphan(entry):
                continue
            if client in self.clients or self._is_leaving(client):
                continue
            departure = self._of_dead_broker(client, entry, -math.inf)
            if only_replaced and departure.will is not None:
                self.orphans.setdefault(topic, {})[client] = None
            else:
                yield departure

    def _is_leaving(self, client: str) -> bool:
        return client in self._lost or client in self._firing

    def _of_dead_broker(self, client: str, entry: Entry, alive_at: float) -> Departure:
        """Leave out the will if a twin is connected here, or has the last word because it is newer."""
        if entry.will is None or key_of(entry.will) in self._by_will:
            return Departure(client, entry, None)
        twins = self._twins.of(entry.will)
        if twins is None or twins.newest.connection == entry.connection:
            return Departure(client, entry, entry.will)
        has_returned = twins.newest.connection in twins.current or twins.newest.seen_at > alive_at
        return Departure(client, entry, None if has_returned else entry.will)

    def firing(self, client: str) -> object:
        """Record that a client's will is being written. The result identifies the loss, for :meth:`fired`."""
        self._firing.add(client)
        return self._lost.get(client)

    def fired(self, client: str, settled: object = None) -> None:
        """Record that writing a will has finished. `settled` is the loss that needs no further attempt, if any."""
        self._firing.discard(client)
        if settled is not None and self._lost.get(client) is settled:
            del self._lost[client]
