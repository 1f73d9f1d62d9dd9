"""The tree as a broker's upstream: stores published messages and delivers changes to subscribers."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from kvagents.mqtt.codec import Reason
from kvagents.mqtt.session import Answer, Broker, Connection, Message
from kvagents.mqtt.tree.paths import STATUSES
from kvnode.client import ABSENT, Change, Del, EventItem, Put, Uptodate
from kvnode.core.path import Path

from .lanes import Lanes, Sent
from .node import Node, Outcome
from .paths import EXACT, TYPED, TopicError, path_of, topic_of
from .presence import BEAT_S, BROKERS, GRACE_S, WILLS, Presence, Present
from .records import Entry, event_message, event_value
from .view import RETAINED, WILL, TreeView

HOLD_S: Final = 3.0
"""A will is delivered after this delay, if it is still the visible value."""
PAUSE_S: Final = 5.0
"""A longer gap in activity means that the process was suspended."""
LATE_S: Final = 2.5
"""After a longer gap, client input waits for :data:`READING_S` while the tree is read."""
READING_S: Final = 0.2
JUDGE_S: Final = 1.0
"""The time allowed after reconnecting for the node to report where clients have moved."""
MOST_WAITING: Final = 10_000
"""Maximum number of topics whose retained message is held for an unreachable node."""
MAX_IN_FLIGHT: Final = 20_000
"""Maximum number of messages in flight to the node. Beyond it, publishers wait."""

Problem = Callable[[str, str, str], None]
"""Called with the client id, an error code and a message when a client causes an error."""


class _Item(NamedTuple):
    """A published message that is being processed."""

    message: Message
    user: str
    present: Present | None
    answer: Answer | None
    is_command: bool = False
    """True if it was published to a point, and now goes to that point's command path."""


class TreeUpstream:
    """The upstream backed by the tree. See the package docstring for the rules.

    The driver sets `broker`. It calls :meth:`node_connected` and :meth:`node_lost` as the connection changes,
    :meth:`apply` with the node's updates, and :meth:`tick` every second.
    """

    broker: Broker

    def __init__(self, view: TreeView, run: str, now: float, problem: Problem, *, host: str = "") -> None:
        self.host = host
        """This broker's name in the tree. Defaults to the name of the first node."""
        self.presence: Final = Presence(lambda: self.host, run)
        self._view: Final = view
        self._run: Final = run
        self._problem: Final = problem
        self._node: Node | None = None
        self._is_caught_up = False
        self._is_judged = False
        """True once all client entries have been checked since the node connected."""
        self._lanes: Final = Lanes()
        self._held: list[tuple[float, Message]] = []
        self._waiting: dict[str, _Item] = {}
        self._goodbyes: dict[str, Present] = {}
        """Clients that disconnected cleanly while the node was unreachable."""
        self._in_flight = 0
        self._since = self._last_active = now
        self._reading_until = now
        self._last_heartbeat = -BEAT_S

    # -- clients -----------------------------------------------------------------------------------------------

    @property
    def is_full(self) -> bool:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        is_reading = self.broker.now < self._reading_until
        return is_reading or self._in_flight + self._lanes.waiting > MAX_IN_FLIGHT

    def connected(self, connection: Connection) -> None:
        """Announce a connected client to all hosts (R6)."""
        assert connection.session is not None
        will = connection.connect.will if connection.connect is not None else None
        client = connection.session.client_id
        self.presence.connected(connection, None if will is None else self._view.word(will.topic))
        self._goodbyes.pop(client, None)
        self._register(client)

    def _register(self, client: str) -> None:
        writes = self.presence.entry_write(client)
        if writes and self._node is not None:
            self._node.write(writes, EXACT, _ignore)

    def ended(self, connection: Connection, will: bool) -> None:
        """Handle a disconnect. `will` is True if it was not clean."""
        assert connection.session is not None
        present = self.presence.ended(connection, self.broker.now, lost=will)
        if present is None or will or not present.has_entry:
            return
        client = connection.session.client_id
        if self._node is None:
            self._goodbyes[client] = present
        else:
            self._node.write([Del(WILLS / client)], EXACT, _ignore)

    def retained(self, levels: tuple[str, ...]) -> Iterator[Message | None]:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        if not self._is_caught_up:
            return iter(())
        if levels[0] == STATUSES:
            return self._view.typed.statuses.matching(levels)
        return (None if self._is_withheld(message) else message for message in self._view.index.matching(levels))

    def _is_withheld(self, message: Message | None) -> bool:
        is_typed = message is not None and message.topic.startswith(TYPED)
        return message is not None and is_typed and self._view.typed.is_withheld(path_of(message.topic))

    def publish(self, message: Message, connection: Connection, answer: Answer | None) -> None:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        self._publish(_Item(message, connection.user, self.presence.clients.get(message.source), answer))

    def _publish(self, item: _Item) -> None:
        message = item.message
        topic = message.topic
        stored = message.retain or topic.startswith(TYPED)
        if self._lanes.is_blocked(topic, partial(self._publish, item), live=not stored):
            return
        try:
            path = path_of(topic)
            access = self.broker.access
            if access is not None and item.present is not None and not access.may(item.user, topic, write=True):
                self._refuse(item, Reason.NOT_AUTHORIZED, f"{item.user} may not write there")
            elif message.payload and not item.is_command and (target := self._view.typed.command_topic(path)):
                self._view.typed.value(path, message.payload)  # refuses a payload of the wrong type
                command = Message(target, message.payload, message.qos, retain=True, source=message.source)
                self._publish(item._replace(message=command, is_command=True))
            elif stored and topic.startswith(TYPED) and self._view.typed.is_event(path):
                self._live(item, path, self._view.typed.value(path, message.payload))
            elif stored:
                self._retain(item, path)
            else:
                self._live(item, path, event_value(message))
        except TopicError as error:
            self._refuse(item, Reason.TOPIC_NAME_INVALID, str(error))
        except ValueError as error:
            self._refuse(item, Reason.PAYLOAD_FORMAT_INVALID, str(error))

    def _refuse(self, item: _Item, reason: Reason, why: str) -> None:
        """Refuse a message. MQTT 3.1.1 cannot signal this, so it is acknowledged and only reported."""
        self._problem(
            item.message.source, reason.name.lower(), f"refused: a message to {item.message.topic[:200]}: {why}"
        )
        if item.answer is not None:
            item.answer(reason)

    def _live(self, item: _Item, path: Path, value: Any) -> None:
        """Deliver a live message locally, then send it as an event (R1)."""
        self.broker.deliver(item.message)
        if self._node is not None:
            self._in_flight += 1
            self._node.send(path, value, author_of(item.user), partial(self._sent, item))
        elif item.answer is not None:
            item.answer(0)

    def _sent(self, item: _Item, outcome: Outcome, why: str) -> None:
        self._in_flight -= 1
        if outcome is Outcome.REFUSED:
            self._refuse(item, Reason.IMPLEMENTATION_ERROR, why)
        elif item.answer is not None:
            item.answer(0)

    def _retain(self, item: _Item, path: Path) -> None:
        """Write a retained message (R2), or hold it while the node is unreachable (R5)."""
        message = item.message
        if self._node is None:
            self._wait(item)
            return
        if message.payload or self._lanes.is_busy(message.topic) or self._view.index.get(message.topic) is not None:
            writes = self._view.writes(message, path)
            self._supersede(message.topic)
            self._write(item, writes)
        else:  # nothing to delete, but subscribers still receive the message
            self._supersede(message.topic)
            self._live(item, path, event_value(message))

    def _write(self, item: _Item, writes: list[Put | Del]) -> None:
        assert self._node is not None
        last = writes[-1]
        value = last.value if isinstance(last, Put) else ABSENT
        sent = self._lanes.sent(item.message.topic, value, item.message.source)
        self._in_flight += 1
        self._node.write(writes, author_of(item.user), partial(self._written, item, sent))

    def _written(self, item: _Item, sent: Sent, outcome: Outcome, why: str) -> None:
        self._in_flight -= 1
        if outcome is Outcome.DONE:
            sent.written = self.broker.now
            if item.answer is not None:
                item.answer(0)
            return
        self._view.not_written(item.message.topic)
        self._lanes.drop(item.message.topic, sent)
        if outcome is Outcome.LOST:
            self._wait(item)
        elif outcome is Outcome.REFUSED:
            self._refuse(item, Reason.IMPLEMENTATION_ERROR, why)

    # -- while the node is unreachable (R5) --------------------------------------------------------------------

    def _wait(self, item: _Item) -> None:
        topic = item.message.topic
        self._supersede(topic)
        if len(self._waiting) >= MOST_WAITING:
            self._refuse(item, Reason.QUOTA_EXCEEDED, "too many messages are waiting for the node")
        else:
            self._waiting[topic] = item

    def _supersede(self, topic: str) -> None:
        """Drop and acknowledge a topic's held message, because a newer one replaces it."""
        held = self._waiting.pop(topic, None)
        if held is not None and held.answer is not None:
            held.answer(0)

    def _write_waiting(self) -> None:
        """Write held messages, unless their client has since been elsewhere and may have sent newer ones."""
        assert self._node is not None
        waiting, self._waiting = self._waiting, {}
        for topic, item in waiting.items():
            guard = self._guard(item.message.source, item.present)
            if guard is None:
                continue
            try:
                self._write(item, guard + self._view.writes(item.message, path_of(topic)))
            except ValueError as error:
                self._refuse(item, Reason.PAYLOAD_FORMAT_INVALID, str(error))
        goodbyes, self._goodbyes = self._goodbyes, {}
        for client, present in goodbyes.items():
            entry = self.presence.entries.get(client)
            if entry is not None and entry.connection == present.number:
                self._node.write([Del(WILLS / client, entry.change.dots)], EXACT, _ignore)

    def _guard(self, client: str, present: Present | None) -> list[Put | Del] | None:
        """Return a guard that fails a write if the client connects elsewhere, or None if it already has."""
        if present is None or not present.has_entry:
            return []
        entry = self.presence.entries.get(client)
        if entry is None or entry.connection != present.number:
            return None
        return [Put(entry.change.path, entry.change.value, entry.change.dots, if_changed=True)]

    # -- the node ----------------------------------------------------------------------------------------------

    def node_connected(self, node: Node, name: str, now: float) -> None:
        """Handle a new connection to the node. Its updates follow."""
        self.host = self.host or name
        self._node, self._since = node, now
        self._is_judged = False
        self.presence.restarted(now)

    def node_lost(self) -> None:
        """Handle the loss of the node."""
        self._node = None

    def _caught_up(self) -> None:
        """Handle the end of the node's backlog."""
        if not self._is_caught_up:  # just started: the first clients have received no retained messages yet
            self._is_caught_up = True
            for connection in self.broker.connections:
                self.broker.replay_all(connection)

    def apply(self, items: Sequence[Any]) -> None:
        """Process updates from :meth:`kvnode.client.Client.follow`."""
        for item in items:
            if isinstance(item, Change):
                if item.path[0] == "@":
                    self._system_changed(item)
                else:
                    self._changed(item)
            elif isinstance(item, EventItem):
                topic = topic_of(item.path) if item.path else None
                if topic is not None and not self._view.typed.repeats_a_write(item.path, item.author):
                    self.broker.deliver(event_message(topic, item.value))
            elif isinstance(item, Uptodate):
                self._caught_up()
        if self._is_caught_up:
            self._report_points()

    def _report_points(self) -> None:
        """Publish changes of quality and outcome. Subscribers that came while a value was withheld get it now."""
        for status, is_back in self._view.typed.news():
            self.broker.deliver(status)
            if is_back and (message := self._view.index.get(status.topic.removeprefix("$"))) is not None:
                self.broker.deliver(message)

    def _changed(self, change: Change) -> None:
        message = self._view.take(change)
        if message is None:
            return
        message.source = self._lanes.echoed(message.topic, change.value)
        if self._is_caught_up:
            self._show(message, change)
        self._lanes.release(message.topic)

    def _show(self, message: Message, change: Change) -> None:
        """Deliver to all subscribers, unless it is the will of a client that is still connected (R8)."""
        by_will = change.author == WILL
        word = self.presence.spoken(message.topic, message, by_will=by_will)
        if word is not None and self._node is not None:
            *before, last = self._view.writes(word, change.path)
            if isinstance(last, Put):
                last = Put(last.path, last.value, change.dots)
            self._node.write([*before, last], EXACT, _ignore)
        elif by_will:
            self._held.append((self.broker.now + HOLD_S, message))
        else:
            self.broker.deliver(message)

    def _system_changed(self, change: Change) -> None:
        path = change.path
        place = path[:3]
        if place == WILLS:
            self._judged(str(path[-1]), self.presence.entry_changed(change, self.broker.now))
        elif place == BROKERS:
            self.presence.host_seen(str(path[-1]), self.broker.now)
        elif place == RETAINED:
            self._view.take_meta(change)
        else:
            self._view.typed.note(change)

    def _judged(self, client: str, what: str) -> None:
        """Carry out the action that :meth:`Presence.judge` returned (R6)."""
        if not self._is_caught_up:
            return
        if what == "write":
            self._register(client)
        elif what == "close":
            self.broker.end_session(client, Reason.SESSION_TAKEN_OVER, "the client is connected to another host")

    # -- time --------------------------------------------------------------------------------------------------

    def tick(self, now: float) -> None:
        """Run timers: delayed wills, heartbeats, held messages and the wills of lost clients."""
        self._last_active = now
        self._lanes.tick(now)
        due = [message for when, message in self._held if when <= now]
        self._held = [item for item in self._held if item[0] > now]
        for message in due:
            if self._view.index.get(message.topic) is message:
                self.broker.deliver(message)
        if self._node is None or not self._is_caught_up:
            return
        if not self._is_judged and now - self._since > JUDGE_S:
            self._is_judged = True
            for client in {*self.presence.clients, *self.broker.sessions}:
                self._judged(client, self.presence.judge(client))
        if now - self._last_heartbeat >= BEAT_S:
            self._last_heartbeat = now
            self._view.typed.judge_all()
            self._report_points()
            self._node.write([Put(BROKERS / self.host, {"run": self._run, "beat": int(now)})], EXACT, _ignore)
        if (self._waiting or self._goodbyes) and now - self._since > GRACE_S:
            self._write_waiting()
        for client, entry in self.presence.due(now):
            self._fire(client, entry)

    def was_stopped(self, now: float) -> bool:
        """Return True if the process was paused so long that client input is too old (R9). Call before reading it."""
        gap, self._last_active = now - self._last_active, now
        if gap > LATE_S:
            self._reading_until = now + READING_S
        if gap > PAUSE_S:
            self._since = now
            self.presence.restarted(now)
        return gap > PAUSE_S

    def _fire(self, client: str, entry: Entry) -> None:
        """Delete a lost client's entry and publish its will (R7)."""
        assert self._node is not None
        will = entry.will
        writes: list[Put | Del] = [Del(entry.change.path, entry.change.dots)]
        try:
            path = None if will is None else path_of(will.topic)
            if will is not None and path is not None and will.retain:
                writes = [*self._view.writes(will, path), *writes]
        except ValueError as error:
            self._problem(client, "bad_will", f"a will cannot be published: {error}")
            will = None
        self.presence.firing(client)
        self._node.write(writes, WILL, partial(self._fired, client, will))

    def _fired(self, client: str, will: Message | None, outcome: Outcome, why: str) -> None:
        self.presence.fired(client)
        if outcome is Outcome.DONE and will is not None and not will.retain:
            self._publish(_Item(will, "", None, None))


def _ignore(outcome: Outcome, why: str) -> None:
    """Ignore the outcome: a failure shows up in the tree's updates and is retried."""


def author_of(user: str) -> str:
    """Return the author recorded for a user's messages."""
    return f"{EXACT}/{user}" if user else EXACT
