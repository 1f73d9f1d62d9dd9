"""The tree as a broker's upstream: stores published messages and delivers changes to subscribers."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, Final, Protocol

from kvagents.mqtt.codec import Reason
from kvagents.mqtt.session import Answer, Broker, Connection, Message
from kvnode.client import Change, Del, EventItem, Put, Uptodate
from kvnode.client.metering import METERED_REPORT_S
from kvnode.core.path import Path

from .authors import SETTLED, deletion_marks, event_marks, stands_until
from .conflicts import Conflicts
from .demand import EVERYTHING, Demand
from .held import HeldMessages, IncomingMessage
from .lanes import Lanes, Sent
from .large import LARGEST_VALUE, PARTS
from .node import LazyWrites, Node, Post, WriteResult
from .paths import EXACT, STATUSES, TYPED, TopicError, path_of, topic_of
from .presence import BEAT_S, BROKERS, GRACE_S, WILLS, Presence, Present
from .records import event_message, event_value
from .view import RETAINED, TreeView
from .wills import Problem, Wills

HOLD_S: Final = 3.0
"""With a grace for wills, one is delivered after this delay, if it is still the visible value."""
PAUSE_S: Final = 5.0
"""A longer gap in activity means that the process was suspended."""
LATE_S: Final = 2.5
"""After a longer gap, client input waits for :data:`READING_S` while the tree is read."""
READING_S: Final = 0.2
JUDGE_S: Final = 1.0
"""The time allowed after reconnecting for the node to report where clients have moved."""
MAX_REFUSED: Final = 10_000
MAX_IN_FLIGHT: Final = 20_000
"""Maximum number of messages in flight to the node. Beyond it, publishers wait."""
MAX_IN_FLIGHT_BYTES: Final = 4 << 20


class Roles(Protocol):
    """The part of a user's rights that depends on what a write does."""

    def refusal(self, user: str, write: Put | Del) -> str | None:
        """Say why a user may not make a write. The text completes "may not"."""

    def is_restricted(self, user: str) -> bool:
        """Return True for a child or a guest, whose commands are meant to be refused at times."""

    def marked(self, user: str, author: str) -> str:
        """Add the marks that a node gives to this user's own writes."""


class _Denied(Exception):
    """The sender of a message may not make one of its writes."""


class TreeUpstream:
    """The upstream backed by the tree. See the package docstring for the rules.

    The driver sets `broker`. It calls :meth:`node_connected` and :meth:`node_lost` as the connection changes,
    :meth:`apply` with the node's updates, and :meth:`tick` every second.
    """

    broker: Broker

    def __init__(
        self, view: TreeView, run: str, now: float, problem: Problem, *, host: str = "", grace_s: float = 0.0
    ) -> None:
        self.host = host
        """This broker's name in the tree. Defaults to the name of the first node."""
        self.presence: Final = Presence(lambda: self.host, run, grace_s)
        self._lanes: Final = Lanes()
        self._wills: Final = Wills(self.presence, view, self._lanes, publish=self._publish_will, problem=problem)
        self.demand: Final = Demand()
        self.post: Post | None = None
        """A cheaper way to send an event that no client waits for."""
        self.mended: Callable[[str], None] = lambda client: None
        """Called when a client may publish to the topic that it was last refused."""
        self.roles: Roles | None = None
        self._refused: Final[dict[str, str]] = {}
        self._view: Final = view
        self._run: Final = run
        self._problem: Final = problem
        self._node: Node | None = None
        self._is_caught_up = False
        self._is_judged = False
        """True once all client entries have been checked since the node connected."""
        self._is_store_whole = False
        """True if the node has what an earlier run of this broker wrote."""
        self._conflicts: Final = Conflicts(self.presence)
        self._undoing: Final[set[str]] = set()
        """The topics whose visible will was kept from subscribers."""
        self._delayed_wills: Final[dict[str, tuple[float, Message]]] = {}
        self._waiting: Final = HeldMessages()
        self._goodbyes: dict[str, Present] = {}
        """Clients that disconnected cleanly while the node was unreachable."""
        self._in_flight = self._in_flight_bytes = self._written_count = 0
        self._since = self._last_active = now
        self._reading_until = now
        self._last_heartbeat = -METERED_REPORT_S
        self._points_judged_at = -BEAT_S
        self.is_metered: Callable[[Path], bool] = lambda path: False
        """Returns True if writes to a path cross a metered link."""

    # -- clients -----------------------------------------------------------------------------------------------

    @property
    def is_full(self) -> bool:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        is_reading = self.broker.now < self._reading_until or bool(self.demand.waiting)
        is_heavy = self._in_flight_bytes + self._lanes.waiting_bytes > MAX_IN_FLIGHT_BYTES
        return is_reading or is_heavy or self._in_flight + self._lanes.waiting > MAX_IN_FLIGHT

    @property
    def is_loading(self) -> bool:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        return not self._is_caught_up or self.demand.is_awaited

    def uses(self, first_level: str) -> None:
        """Note the first level of a topic or filter that is in use."""
        self.demand.use(first_level, can_wait=self._node is not None)

    def connected(self, connection: Connection) -> None:
        """Announce a connected client to all hosts (R6)."""
        assert connection.session is not None
        will = connection.connect.will if connection.connect is not None else None
        client = connection.session.client_id
        if connection.connect is not None and connection.connect.clean_start:
            self.presence.session_replaced(client, self.broker.now)
            self._publish_wills()
        word = None if will is None else self._view.word(will.topic)
        self.presence.connected(connection, word, may_leave_will=self.broker.may_leave_will(connection))
        self._goodbyes.pop(client, None)
        self._register(client)

    def review_wills(self, is_allowed: Callable[[Connection], bool]) -> None:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        for client in self.presence.review_wills(is_allowed):
            self._register(client)

    def _register(self, client: str) -> None:
        writes = self.presence.entry_write(client)
        if writes and self._node is not None:
            self._node.write(writes, EXACT, _ignore)

    def ended(self, connection: Connection, will: bool) -> None:
        """Handle a disconnect. `will` is True if it was not clean."""
        assert connection.session is not None
        present = self.presence.ended(connection, self.broker.now, lost=will)
        if will:
            self._publish_wills()
        if present is None or will or not present.has_entry:
            return
        client = connection.session.client_id
        if self._node is None:
            self._goodbyes[client] = present
        else:
            self._node.write([Del(WILLS / client)], EXACT, _ignore)

    def _publish_will(self, will: Message) -> None:
        self._publish(IncomingMessage(will, "", None, None))

    def _publish_wills(self) -> None:
        self._wills.of_lost_clients(self._node if self._is_caught_up else None, self.broker.now)

    def retained(self, levels: tuple[str, ...]) -> Iterator[Message | None]:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        if levels[0] == STATUSES:
            return self._view.typed.statuses.matching(levels)
        return (None if self._is_withheld(message) else message for message in self._view.index.matching(levels))

    def _is_withheld(self, message: Message | None) -> bool:
        if message is None or not message.topic.startswith(TYPED):
            return False
        return self._view.typed.is_withheld(path_of(message.topic))

    def publish(self, message: Message, connection: Connection, answer: Answer | None) -> None:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        if message.topic in self.presence.orphans or message.topic in self._waiting.items:
            self._publish_older(message, connection.user)
        self._publish(IncomingMessage(message, connection.user, self.presence.clients.get(message.source), answer))

    def _publish_older(self, message: Message, user: str) -> None:
        """Publish the old wills (R7) and the sender's own held message (R5), which a message must not overtake."""
        topic = message.topic
        if self._node is None or not self._is_caught_up or not self.broker.may(user, message.source, topic, write=True):
            return
        self._wills.ahead_of_message(self._node, topic)
        held = self._waiting.items.get(topic)
        if held is not None and not message.retain and held.present is self.presence.clients.get(message.source):
            self._publish(self._waiting.remove(topic))

    def _publish(self, item: IncomingMessage) -> None:
        message = item.message
        topic = message.topic
        stored = message.retain or topic.startswith(TYPED)
        if not self.demand.has_values and topic.startswith(TYPED):
            self.uses(topic.partition("/")[0])
            if self.demand.is_awaited:
                self.demand.waiting.append(partial(self._publish, item))
                return
        if self._lanes.is_blocked(topic, partial(self._publish, item), live=not stored, size=item.size):
            return
        was_refused = self._refused.get(message.source) == topic and self._refused.pop(message.source)
        try:
            path = path_of(topic)
            if item.present is not None and not self.broker.may(item.user, message.source, topic, write=True):
                self._refuse(item, Reason.NOT_AUTHORIZED, f"{item.user or 'this client'} may not write there")
            elif not message.payload and message.retain and self._view.typed.is_foreign(path):
                self._problem(message.source, "not_cleared", f"{path} was kept, because it is not an MQTT message")
                if item.answer is not None:
                    item.answer(0)
            elif stored and topic.startswith(TYPED) and self._view.typed.is_event(path):
                value = self._view.typed.value(path, message.payload)
                self._check_rights(item, [Put(path, value)])
                self._live(item, path, value)
            elif stored:
                self._retain(item, path)
            else:
                self._live(item, path, event_value(message))
        except _Denied as error:
            self._refuse(item, Reason.NOT_AUTHORIZED, str(error))
        except TopicError as error:
            self._refuse(item, Reason.TOPIC_NAME_INVALID, str(error))
        except ValueError as error:
            self._refuse(item, Reason.PAYLOAD_FORMAT_INVALID, str(error))
        if was_refused and message.source not in self._refused:
            self.mended(message.source)

    def _check_rights(self, item: IncomingMessage, writes: Sequence[Put | Del]) -> None:
        """Raise _Denied unless the sender of a typed message could make each of its writes directly."""
        if item.present is None:  # a will was checked when its client connected
            self._view.typed.check_will(path_of(item.message.topic))
            return
        sender = item.user or "this client"
        for write in writes:
            topic = topic_of(Path(write.path))
            if topic is None or not self.broker.may(item.user, item.message.source, topic, write=True):
                raise _Denied(f"{sender} may not write {write.path}")
            if self.roles is not None and (reason := self.roles.refusal(item.user, write)):
                raise _Denied(f"{sender} may not {reason}")

    def _author(self, user: str) -> str:
        author = author_of(user)
        return author if self.roles is None else self.roles.marked(user, author)

    def _refuse(self, item: IncomingMessage, reason: Reason, why: str) -> None:
        """Refuse a message. MQTT 3.1.1 cannot signal this, so it is acknowledged and only reported."""
        is_intended = reason == Reason.NOT_AUTHORIZED and self.roles is not None and self.roles.is_restricted(item.user)
        if not is_intended:
            self._report_refusal(item.message.source, item.message.topic, reason, why)
        if len(self._refused) >= MAX_REFUSED:
            self._refused.clear()
        if reason in (Reason.NOT_AUTHORIZED, Reason.PAYLOAD_FORMAT_INVALID):  # the node's refusals come too late
            self._refused[item.message.source] = item.message.topic
        if item.answer is not None:
            item.answer(reason)

    def _report_refusal(self, client: str, topic: str, reason: Reason, why: object) -> None:
        self._problem(client, reason.name.lower(), f"refused: a message to {topic[:200]}: {why}")

    def _live(self, item: IncomingMessage, path: Path, value: Any) -> None:
        """Deliver a live message locally, then send it as an event (R1)."""
        topic = item.message.topic
        if topic in self._waiting.items:
            self._deliver_held(topic)
        if not self._is_caught_up:
            self._view.downtime.overtake(topic)
        self.broker.deliver(item.message)
        is_large = item.size > LARGEST_VALUE
        if is_large:
            why = (
                f"a message to {item.message.topic[:200]} reached only this host: it exceeds 1 MiB, and is not retained"
            )
            self._problem(item.message.source, "too_large", why)
        if self._node is not None and not is_large:
            self._send(self._node, item, path, value)
        elif item.answer is not None:
            item.answer(0)

    def _send(self, node: Node, item: IncomingMessage, path: Path, value: Any) -> None:
        author = self._author(item.user) + event_marks(item.message)
        if item.answer is None and self.post is not None:
            refused = partial(
                self._report_refusal, item.message.source, item.message.topic, Reason.IMPLEMENTATION_ERROR
            )
            if self.post(path, value, author, refused):
                return
        self._count(item, 1)
        node.send(path, value, author, partial(self._sent, item))

    def _count(self, item: IncomingMessage, change: int) -> None:
        self._in_flight += change
        self._in_flight_bytes += change * item.size

    def _sent(self, item: IncomingMessage, outcome: WriteResult, why: str) -> None:
        self._count(item, -1)
        if outcome is WriteResult.REFUSED:
            self._refuse(item, Reason.IMPLEMENTATION_ERROR, why)
        elif item.answer is not None:
            item.answer(0)

    def _retain(self, item: IncomingMessage, path: Path) -> None:
        """Write a retained message (R2), or hold it while the node is unreachable (R5)."""
        message = item.message
        if self._node is None:
            if message.topic.startswith(TYPED):
                self._check_rights(item, self._view.writes(message, path))
            self._wait(item)
            return
        if message.payload or not self._view.clears_nothing(message, self._lanes.last_sent(message.topic)):
            self._write(item, path, [])
        elif not self._lanes.is_blocked(message.topic, partial(self._publish, item), live=True):
            if message.topic.startswith(TYPED):
                self._check_rights(item, [Del(path)])
            self._waiting.supersede(message.topic)
            self._live(item, path, event_value(message))

    def _write(self, item: IncomingMessage, path: Path, guard: list[Put | Del]) -> None:
        """Write a message to the tree. Raises ValueError or _Denied."""
        assert self._node is not None
        self._written_count += 1
        name = f"{self._run}-{self._written_count}"
        writes = self._view.writes(item.message, path, name, after=self._lanes.last_sent(item.message.topic))
        if item.message.topic.startswith(TYPED):
            self._check_rights(item, writes)
        self._waiting.supersede(item.message.topic)
        while len(writes) > 1 and writes[0].path[:3] == PARTS:  # together they may exceed the size of a request
            self._node.write([writes.pop(0)], EXACT, _ignore)
        last = writes[-1]
        source = item.message.source if last.path == path else ""  # the answer to a command is not the sender's own
        sent = self._lanes.sent(item.message, last, source)
        sent.served = item.served
        author = self._author(item.user)
        if not item.message.payload:
            author += deletion_marks(item.message)
        self._count(item, 1)
        if not guard and len(writes) == 1 and self._view.is_reading(item.message):
            self._node.write(LazyWrites(writes), author, partial(self._written, item, sent))
        else:
            self._node.write(guard + writes, author, partial(self._written, item, sent))

    def _written(self, item: IncomingMessage, sent: Sent, outcome: WriteResult, why: str) -> None:
        self._count(item, -1)
        if outcome is WriteResult.LOST:
            self._wait(item)
        elif outcome is WriteResult.REFUSED:
            self._refuse(item, Reason.IMPLEMENTATION_ERROR, why)
        elif outcome is WriteResult.DONE and item.answer is not None:
            item.answer(0)
        self._lanes.answered(sent, outcome)

    # -- while the node is unreachable (R5) --------------------------------------------------------------------

    def _wait(self, item: IncomingMessage) -> None:
        if not self._waiting.add(item):
            self._refuse(item, Reason.QUOTA_EXCEEDED, "too many messages are waiting for the node")

    def _deliver_held(self, topic: str) -> None:
        """Give a held message to the local subscribers now, because a live one follows it."""
        held = self._waiting.items[topic]
        reached = self.broker.deliver_to(held.message, lambda session: session not in held.served)
        self._waiting.items[topic] = held._replace(served=held.served | reached)

    def _write_waiting(self) -> None:
        """Write held messages, unless their client has since been elsewhere and may have sent newer ones."""
        assert self._node is not None
        for item, is_overtaken in self._waiting.release():
            guard = self._guard(item.message.source, item.present, is_overtaken)
            if guard is None:
                continue
            try:
                self._write(item, path_of(item.message.topic), guard)
            except _Denied as error:
                self._refuse(item, Reason.NOT_AUTHORIZED, str(error))
            except ValueError as error:
                self._refuse(item, Reason.PAYLOAD_FORMAT_INVALID, str(error))
        goodbyes, self._goodbyes = self._goodbyes, {}
        for client, present in goodbyes.items():
            entry = self.presence.entries.get(client)
            if entry is not None and entry.connection == present.number:
                self._node.write([Del(WILLS / client, entry.change.dots)], EXACT, _ignore)

    def _guard(self, client: str, present: Present | None, is_overtaken: bool) -> list[Put | Del] | None:
        """Return a guard that fails a write if the client connects elsewhere, or None if it already has."""
        if present is None or not present.has_entry:
            return []
        entry = self.presence.entries.get(client)
        if entry is None or entry.connection != present.number:
            return None if is_overtaken or self.presence.is_elsewhere(client) else []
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
        self.demand.release()

    def _caught_up(self, patterns: Sequence[str]) -> None:
        """Handle the end of the node's backlog."""
        if EVERYTHING in patterns and not self.demand.has_values:
            self.demand.has_values = True
            if self.demand.is_awaited:
                list(self._view.news())  # the replay delivers these
            self.demand.release()
        if not self._is_caught_up:
            self._is_caught_up = True
            self._update_stored_sessions()

    def _update_stored_sessions(self) -> None:
        """Apply what has happened while this broker was down (R6, R10)."""
        for client in self.broker.sessions.keys() - self.presence.clients.keys():
            self._judged(client, self.presence.judge(client))
        missed = self._view.downtime.end(self._view.dots, is_store_whole=self._is_store_whole)
        if not self.broker.sessions:
            return
        for topic in missed:
            message = self._view.index.get(topic) or Message(topic, b"", qos=1, retain=True)
            if not self._is_withheld(message):
                self.broker.deliver_to(message, lambda session: session.is_restored)

    def _register_again(self) -> None:
        """Write the local clients' entries to a node that may lack them. A will needs its entry there (R7)."""
        self.presence.forget_local_entries()
        for client in list(self.presence.clients):
            self._judged(client, self.presence.judge(client))

    def apply(self, items: Sequence[Any]) -> None:
        """Process updates from :meth:`kvnode.client.Client.follow`."""
        for item in items:
            if isinstance(item, Change):
                if item.conflict or self._conflicts.open:
                    self._conflicts.note(item, self.broker.now)
                if item.path[0] == "@":
                    self._system_changed(item)
                else:
                    self._changed(item)
            elif isinstance(item, EventItem):
                self._heard(item)
            elif isinstance(item, Uptodate):
                self._caught_up(item.patterns)
                if not item.is_current:
                    self._register_again()
        if self._is_caught_up:
            self._report_points()

    def _heard(self, event: EventItem) -> None:
        topic = topic_of(event.path) if event.path else None
        if topic is None or (event.path[0] != EXACT and self._view.typed.repeats_a_write(event.path, event.author)):
            return
        if topic in self._waiting.items:
            self._deliver_held(topic)
        self.broker.deliver(event_message(topic, event.value, event.author))

    def _report_points(self) -> None:
        """Publish changes of quality and outcome. Subscribers that came while a value was withheld get it now."""
        if not self.demand.has_values:
            return
        for message in self._view.news():
            self.broker.deliver(message)

    def _changed(self, change: Change) -> None:
        topic = topic_of(change.path) or ""
        is_news = self._view.dots.get(topic) != change.dot
        # An entry also changes when it gains or loses a concurrent version. A command would then act twice.
        rivals_a_will = change.conflict and topic in self._view.by_will
        may_repeat = not is_news or rivals_a_will or SETTLED in change.author
        delivered = self._view.index.get(topic) if may_repeat and topic not in self._undoing else None
        message = self._view.take(change)
        if message is None:
            return
        is_will = topic in self._view.by_will
        if is_news and not is_will:
            self._waiting.changed_elsewhere(topic)
        if self._undoing:
            self._undoing.discard(topic)
        sent = self._lanes.echoed(topic, change.value)
        if sent is not None:
            message.source = sent.source
        is_repeat = delivered is not None and delivered.payload == message.payload
        awaits_replay = not self._is_caught_up or (self.demand.is_awaited and change.path[0] != EXACT)
        if is_will and not awaits_replay:
            self._show_will(message, change, sent, is_repeat=is_repeat)
        elif not awaits_replay and not is_repeat:
            self._show(message, sent)
        self._lanes.release(topic)

    def _show(self, message: Message, sent: Sent | None) -> None:
        self.presence.spoken(message)
        if sent is not None and sent.served:
            self.broker.deliver_to(message, lambda session: session not in sent.served)
        else:
            self.broker.deliver(message)

    def _show_will(self, will: Message, change: Change, sent: Sent | None, *, is_repeat: bool) -> None:
        """Deliver a will, unless its client is connected here (R8)."""
        stands = sent is not None and sent.stands
        word = self.presence.word_against(will, math.inf if stands else stands_until(change.author))
        if word is not None and self._node is not None:
            *before, last = self._view.writes(word, change.path)
            if isinstance(last, Put):
                last = Put(last.path, last.value, change.dots)
            self._undoing.add(will.topic)
            self._node.write([*before, last], EXACT, _ignore)
        elif is_repeat:
            return
        elif self.presence.grace_s:
            self._delayed_wills[will.topic] = self.broker.now + HOLD_S, will
        else:
            self.broker.deliver(will)

    def _system_changed(self, change: Change) -> None:
        path = change.path
        place = path[:3]
        if place == WILLS:
            self._judged(str(path[-1]), self.presence.entry_changed(change, self.broker.now))
            if (entry := self.presence.entries.get(str(path[-1]))) is not None and entry.will is not None:
                self.uses(entry.will.topic.partition("/")[0])
                if self._node is not None and self._is_caught_up and self.presence.has_twins(entry.will):
                    self._wills.drop_replaced(self._node, entry.will.topic)
            self._publish_wills()  # a client may have been lost before its entry came back
        elif place == PARTS:
            if (head := self._view.large.take_part(change, self.broker.now)) is not None:
                self._changed(head)
        elif place == BROKERS:
            self.presence.host_seen(str(path[-1]), self.broker.now)
            self._is_store_whole |= path[-1] == self.host and not change.stale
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
        self._deliver_delayed_wills(now)
        if self._node is None or not self._is_caught_up:
            self._publish_wills()
            return
        if not self._is_judged and now - self._since > JUDGE_S:
            self._is_judged = True
            for client in {*self.presence.clients, *self.broker.sessions}:
                self._judged(client, self.presence.judge(client))
        if now - self._points_judged_at >= BEAT_S:
            self._points_judged_at = now
            self._view.typed.judge_all()
            self._report_points()
        if now - self._last_heartbeat >= self._heartbeat_interval_s():
            self._last_heartbeat = now
            beat = Put(BROKERS / self.host, {"run": self._run, "beat": int(now)})
            self._node.write(LazyWrites([beat]), EXACT, _ignore)
        if (self._waiting or self._goodbyes) and now - self._since > GRACE_S:
            self._write_waiting()
        self._publish_wills()
        self._wills.of_dead_brokers(self._node, now)
        for write, author in self._conflicts.due(now):
            self._node.write([write], author, _ignore)
        if unused := self._view.large.unused(now):
            self._node.write(unused, EXACT, _ignore)

    def _deliver_delayed_wills(self, now: float) -> None:
        for topic, (due, will) in list(self._delayed_wills.items()):
            if due <= now:
                del self._delayed_wills[topic]
                if topic in self._view.by_will:
                    self.broker.deliver(will)

    def _heartbeat_interval_s(self) -> float:
        """Other brokers need heartbeats only to decide on the wills of this one's clients."""
        is_needed = self.presence.has_clients() or self._last_heartbeat < self._since
        return BEAT_S if is_needed or not self.is_metered(BROKERS / self.host) else METERED_REPORT_S

    def was_stopped(self, now: float) -> bool:
        """Return True if the process was paused so long that client input is too old (R9). Call before reading it."""
        gap, self._last_active = now - self._last_active, now
        if gap > LATE_S:
            self._reading_until = now + READING_S
        if gap > PAUSE_S:
            self._since = now
            self.presence.paused(now)
        return gap > PAUSE_S


def _ignore(outcome: WriteResult, why: str) -> None:
    """Ignore the outcome: a failure shows up in the tree's updates and is retried."""


def author_of(user: str) -> str:
    """Return the author recorded for a user's messages."""
    return f"{EXACT}/{user}" if user else EXACT
