"""Takes the messages that clients publish: live ones go to the outbox (R1), and retained ones to the tree (R2, R5)."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import chain
from typing import Any, Final

from kvagents.framework.toolbox.topics import EXACT, TYPED
from kvagents.framework.tree.brief_states import MOST_FLIPS
from kvagents.mqtt.codec import Reason
from kvagents.mqtt.session import Answer, Connection, Message
from kvnode.client import Del, Put
from kvnode.core.path import Path
from kvnode.data.lateness import TOO_LATE_S, delayed, repeated

from .admission import Admission, Denied
from .authors import deletion_marks
from .copies import Copies
from .held import IncomingMessage
from .lanes import Sent
from .large import LARGEST_VALUE, PARTS
from .node import LazyWrites, WriteResult, ignore_result
from .outbox import LiveOutbox
from .paths import path_of
from .presence import Present
from .records import event_value
from .restored import StoredMessage, Unsent
from .state import BrokerState
from .wills import Wills

MOST_COPIES: Final = 2 * MOST_FLIPS
"""With more of a topic's messages in flight, none is copied. Copies keep writes from sharing a batch, so a bouncing
contact would hold up all others. An agent that reads this many at once reports that it has lost changes."""
DROPPED: Final = Reason.UNSPECIFIED_ERROR
"""The answer to a held message that is not written, because its client may have sent a newer one elsewhere (R5)."""


class Publisher:
    """The way from a client's message to the node."""

    def __init__(self, state: BrokerState, admission: Admission, outbox: LiveOutbox) -> None:
        self._state: Final = state
        self._view: Final = state.view
        self._lanes: Final = state.lanes
        self._held: Final = state.held
        self._admission: Final = admission
        self._outbox: Final = outbox
        self.wills: Final = Wills(state, publish=self._publish_will, problem=admission.problem)
        self._copies: Final = Copies()
        self._received_count = 0
        self._write_count = 0
        self.in_flight = 0
        """The number of retained messages that the node has yet to answer."""
        self.in_flight_bytes = 0

    def publish(self, message: Message, connection: Connection, answer: Answer | None) -> None:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        presence = self._state.presence
        if message.topic in presence.orphans or message.topic in self._held.items:
            self._publish_older(message, connection.user)
        present = presence.clients.get(message.source)
        now = self._state.broker.now
        self._received_count += 1
        self._route(IncomingMessage(message, connection.user, present, answer, now, self._received_count))

    def _publish_will(self, will: Message) -> None:
        now = self._state.broker.now
        self._received_count += 1
        self._route(IncomingMessage(will.published(now), "", None, None, now, self._received_count))

    def _publish_older(self, message: Message, user: str) -> None:
        """Publish the old wills (R7) and the sender's own held message (R5), which a message must not overtake."""
        state = self._state
        topic = message.topic
        if state.node is None or not state.is_caught_up:
            return
        if not state.broker.may(user, message.source, topic, write=True):
            return
        self.wills.ahead_of_message(state.node, topic)
        held = self._held.items.get(topic)
        if held is not None and not message.retain and held.present is state.presence.clients.get(message.source):
            self._route(self._held.remove(topic))

    def _route(self, item: IncomingMessage) -> None:
        """Handle a message, or queue it until its turn."""
        message = item.message
        topic = message.topic
        is_typed = topic.startswith(TYPED)
        demand = self._state.demand
        if is_typed and not demand.has_values:
            demand.use(topic.partition("/")[0], can_wait=self._state.node is not None)
            if demand.is_awaited:
                demand.waiting.append(partial(self._route, item))
                return
        is_live = not (message.retain or is_typed)
        if self._lanes.is_blocked(topic, partial(self._route, item), live=is_live, size=item.size):
            return
        refused_topics = self._admission.refused_topics
        was_refused = refused_topics.get(message.source) == topic
        if was_refused:
            del refused_topics[message.source]
        try:
            self._accept(item, path_of(topic), is_typed=is_typed)
        except (Denied, ValueError) as error:
            self._admission.refuse_for(item, error)
        if was_refused and message.source not in refused_topics:
            self._admission.mended(message.source)

    def _accept(self, item: IncomingMessage, path: Path, *, is_typed: bool) -> None:
        """Send or write a message. Raises Denied or ValueError."""
        message = item.message
        typed = self._view.typed
        is_will = item.present is None
        if not is_will and not self._state.broker.may(item.user, message.source, message.topic, write=True):
            broker = self._state.broker
            lacks_grant = broker.access is not None and not broker.access.may(item.user, message.topic, write=True)
            has_remedy = lacks_grant or broker.withholds(item.user, message.topic)
            remedy = broker.remedy(item.user, "write", message.topic) if has_remedy else ""
            raise Denied(f"{item.user or 'this client'} may not write there{remedy}")
        if not message.payload and message.retain and typed.is_foreign(path):
            why = f"{path} was kept, because it is not an MQTT message"
            self._admission.problem(message.source, "not_cleared", why)
            if item.answer is not None:
                item.answer(0)
        elif is_typed and typed.is_ignored(path, message.payload):
            if item.answer is not None:
                item.answer(0)
        elif is_typed and typed.is_event(path):
            value = typed.value(path, message.payload)
            self._admission.check_rights(item, [Put(path, value)])
            self._send_live(item, path, value)
        elif is_typed:
            self._keep_held_change(message, path)
            self._retain(item, path)
        elif message.retain:
            copied = self._copies.before_retained(item)
            if copied is not None and self._lanes.in_flight(message.topic) < MOST_COPIES:
                self._send_copy(copied, path)
            self._retain(item, path)
        else:
            if message.topic in self._copies.last and (copied := self._copies.before_live(message.topic)):
                self._send_copy(copied, path)
            self._send_live(item, path, event_value(message))

    def _send_copy(self, item: IncomingMessage, path: Path) -> None:
        """Send a retained message as an event that is only good as a reading (R14)."""
        self._outbox.send(item._replace(answer=None), path, event_value(item.message), item.size, may_have_arrived=True)

    def _keep_held_change(self, newer: Message, path: Path) -> None:
        """Keep a held on/off value below ``kv/`` from being replaced. Of commands, only the newest counts."""
        held = self._held.items.get(newer.topic)
        if held is None or held.message.payload == newer.payload:
            return
        writes = self._view.writes(held.message, path)
        is_on_off = any(isinstance(write, Put) and isinstance(write.value, bool) for write in writes)
        if is_on_off and not self._view.typed.is_command(path, writes):
            self._set_aside(newer.topic)

    def _set_aside(self, topic: str) -> None:
        if (dropped := self._held.set_aside(topic)) is not None:
            self._outbox.losses.note(dropped.message.topic, dropped.received_at)

    def _send_live(self, item: IncomingMessage, path: Path, value: Any) -> None:
        """Deliver a live message locally, then send it as an event (R1)."""
        state = self._state
        topic = item.message.topic
        if topic in self._held.items:
            state.deliver_held(topic)
        if not state.is_caught_up:
            self._view.downtime.overtake(topic)
        if item.message.expires is None or not item.message.is_overdue(state.broker.now):
            state.broker.deliver(item.message)
        size = item.size
        if size <= LARGEST_VALUE:
            self._outbox.send(item, path, value, size)
            return
        why = f"a message to {topic[:200]} reached only this host: it exceeds 1 MiB, and is not retained"
        self._admission.problem(item.message.source, "too_large", why)
        if item.answer is not None:
            item.answer(0)

    # -- retained messages (R2) --------------------------------------------------------------------------------

    def _retain(self, item: IncomingMessage, path: Path) -> None:
        """Write a retained message, or hold it while the node is unreachable."""
        message = item.message
        if self._state.node is None:
            if message.topic.startswith(TYPED):
                self._admission.check_rights(item, self._view.writes(message, path))
            self._hold(item)
        elif message.payload or not self._view.clears_nothing(message, self._lanes.last_sent(message.topic)):
            self._write(item, path, [])
        elif not self._lanes.is_blocked(message.topic, partial(self._route, item), live=True):
            if message.topic.startswith(TYPED):
                self._admission.check_rights(item, [Del(path)])
            self._held.supersede(message.topic)
            self._send_live(item, path, event_value(message))

    def _write(self, item: IncomingMessage, path: Path, guard: list[Put | Del]) -> None:
        """Write a message to the tree, after the on/off values that it has replaced. Raises Denied or ValueError."""
        if self._held.changes:
            for older in self._held.take_changes(item.message.topic):
                self._write_one(older, path, guard)
        self._write_one(item, path, guard)

    def _write_one(self, item: IncomingMessage, path: Path, guard: list[Put | Del]) -> None:
        node = self._state.node
        assert node is not None
        message = item.message
        delay_s = self._state.broker.now - item.received_at
        is_overdue = message.expires is not None and message.is_overdue(self._state.broker.now)
        self._write_count += 1
        name = f"{self._state.run}-{self._write_count}"
        writes = self._view.writes(message, path, name, after=self._lanes.last_sent(message.topic))
        if message.topic.startswith(TYPED):
            if item.replaces is None:  # or an earlier run has checked them
                self._admission.check_rights(item, writes)
            if (is_overdue or delay_s >= TOO_LATE_S) and self._view.typed.is_command(path, writes):
                why = f"it is a command, and has waited {delay_s:.0f} s for the node"
                self._admission.refuse(item, Reason.IMPLEMENTATION_ERROR, why)
                return
        self._held.supersede(message.topic)
        if message.topic in self._outbox.backlog.topics:
            self._outbox.hand_on(message.topic)
        while len(writes) > 1 and writes[0].path[:3] == PARTS:  # together they may exceed the size of a request
            node.write([writes.pop(0)], EXACT, ignore_result)
        last = writes[-1]
        source = message.source if last.path == path else ""  # the answer to a command is not the sender's own
        sent = self._lanes.sent(message, last, source)
        sent.served = item.served
        mark = repeated if is_overdue else delayed
        author = mark(item.author or self._admission.author(item.user), delay_s)
        if not message.payload:
            author += deletion_marks(message)
        self.in_flight += 1
        self.in_flight_bytes += item.size
        is_lazy = not guard and len(writes) == 1 and self._view.is_reading(message)
        node.write(LazyWrites(writes) if is_lazy else guard + writes, author, partial(self._on_written, item, sent))

    def _on_written(self, item: IncomingMessage, sent: Sent, outcome: WriteResult, why: str) -> None:
        self.in_flight -= 1
        self.in_flight_bytes -= item.size
        if outcome is WriteResult.LOST:
            self._hold(item)
        elif outcome is WriteResult.REFUSED:
            self._admission.refuse(item, Reason.IMPLEMENTATION_ERROR, why)
        elif item.answer is not None:
            item.answer(0 if outcome is WriteResult.DONE else DROPPED)
        self._lanes.answered(sent, outcome)

    # -- while the node is unreachable (R5) --------------------------------------------------------------------

    def _hold(self, item: IncomingMessage) -> None:
        if not self._held.add(item):
            self._outbox.losses.note(item.message.topic, item.received_at)
            self._admission.refuse(item, Reason.QUOTA_EXCEEDED, "too many messages are waiting for the node")
        self._outbox.on_kept()

    def unsent(self) -> Iterator[Unsent]:
        """Yield the held messages. A will is left out, since its entry in the tree stands for it."""
        for item in chain(*self._held.changes.values(), self._held.items.values()):
            if item.replaces is not None:
                yield Unsent(item, item.author, is_write=True, replaces=item.replaces)
            elif item.present is not None:
                replaces = str(self._view.dots.get(item.message.topic, ""))
                yield Unsent(item, self._admission.author(item.user), is_write=True, replaces=replaces)

    def restore(self, stored: StoredMessage, received_at: float) -> None:
        """Take the next message that an earlier run has left. Raises ValueError."""
        self._received_count += 1
        item = stored.item(received_at, self._received_count)
        path = path_of(stored.topic)
        if not stored.is_write:
            if not stored.retain:
                self._copies.before_live(stored.topic)  # its copy was restored before it
            self._outbox.send(item, path, stored.value, item.size, may_have_arrived=stored.may_have_arrived)
            return
        if stored.topic in self._held.items:
            self._set_aside(stored.topic)
        elif not stored.topic.startswith(TYPED):
            self._copies.before_retained(item)
        self._hold(item)

    def forget_old(self, now: float) -> None:
        """Forget the retained messages that need no copy any longer."""
        if not self._outbox.is_stalled and not self.in_flight:
            self._copies.forget_old(now)

    def _is_outdated(self, restored: IncomingMessage) -> bool:
        """Return True if an earlier run's message finds another entry than it did. It is lost then, unless equal."""
        topic = restored.message.topic
        present = self._view.index.get(topic)
        if present is None or str(self._view.dots.get(topic, "")) == restored.replaces:
            return False
        if present.payload != restored.message.payload:
            self._outbox.losses.note(topic, restored.received_at)
        return True

    def write_held(self) -> None:
        """Write held messages, unless their client has since been elsewhere and may have sent newer ones."""
        demand = self._state.demand
        if not demand.has_values and any(topic.startswith(TYPED) for topic in self._held.items):
            demand.use(TYPED.rstrip("/"), can_wait=True)
            return
        for item, is_overtaken in self._held.release():
            guard = self._guard(item.message.source, item.present, is_overtaken)
            if guard is None or (item.replaces is not None and self._is_outdated(item)):
                self._held.take_changes(item.message.topic)
                if item.answer is not None:
                    item.answer(DROPPED)
                continue
            try:
                self._write(item, path_of(item.message.topic), guard)
            except (Denied, ValueError) as error:
                self._admission.refuse_for(item, error)

    def _guard(self, client: str, present: Present | None, is_overtaken: bool) -> list[Put | Del] | None:
        """Return a guard that fails a write if the client connects elsewhere, or None if it already has."""
        if present is None or not present.has_entry:
            return []
        presence = self._state.presence
        entry = presence.entries.get(client)
        if entry is None or entry.connection != present.number:
            return None if is_overtaken or presence.is_elsewhere(client) else []
        return [Put(entry.change.path, entry.change.value, entry.change.dots, if_changed=True)]
