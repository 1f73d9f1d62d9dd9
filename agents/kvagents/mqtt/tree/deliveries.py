"""Gives the tree's changes and events to the local subscribers (R2, R8, R10)."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final

from kvagents.framework.toolbox.topics import EXACT, TYPED
from kvagents.mqtt.session import Message
from kvnode.client import Change, EventItem, Put
from kvnode.data.lateness import AGAIN, EXPIRES, expiry_of, may_act

from .authors import LEASE_END, SETTLED, stands_until
from .lanes import Sent
from .node import ignore_result
from .paths import STATUSES, path_of, topic_of
from .records import event_message
from .state import BrokerState

HOLD_S: Final = 3.0
"""With a grace for wills, one is delivered after this delay, if it is still the visible value."""


class Deliveries:
    """The way from the node to the subscribers."""

    def __init__(self, state: BrokerState) -> None:
        self._state: Final = state
        self._view: Final = state.view
        self._undoing: Final[set[str]] = set()
        """The topics whose visible will was kept from subscribers."""
        self._delayed_wills: Final[dict[str, tuple[float, Message]]] = {}

    def retained(self, levels: tuple[str, ...]) -> Iterator[Message | None]:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        if levels[0] == STATUSES:
            return self._view.typed.statuses.matching(levels)
        return (None if self._is_withheld(message) else message for message in self._view.index.matching(levels))

    def _is_withheld(self, message: Message | None) -> bool:
        if message is None or not message.topic.startswith(TYPED):
            return False
        return self._view.typed.is_withheld(path_of(message.topic))

    def on_event(self, event: EventItem) -> None:
        """Deliver a live message from elsewhere. MQTT cannot say that one is late, and it may be a command (R12)."""
        topic = topic_of(event.path) if event.path else None
        if topic is None or (event.age and not may_act(event.author)):
            return
        if event.path[0] != EXACT and self._view.typed.repeats_a_write(event.path, event.author):
            return
        if topic in self._state.held.items:
            self._state.deliver_held(topic)
        broker = self._state.broker
        message = event_message(topic, event.value, event.author)
        if EXPIRES in event.author and (expiry_s := expiry_of(event.author)) is not None:
            message.expires = broker.now + expiry_s - event.age
            if message.is_overdue(broker.now):
                return
        broker.deliver(message)

    def on_change(self, change: Change) -> None:
        """Take a change outside ``@``, and deliver it unless the subscribers have it or get it in a replay."""
        state = self._state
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
            state.held.changed_elsewhere(topic)
        if self._undoing:
            self._undoing.discard(topic)
        sent = state.lanes.echoed(topic, change.value)
        if sent is not None:
            message.source = sent.source
        is_repeat = delivered is not None and delivered.payload == message.payload
        awaits_replay = not state.is_caught_up or (state.demand.is_awaited and change.path[0] != EXACT)
        may_have_expired = change.lease is not None or change.author == LEASE_END
        is_due = not awaits_replay and not (may_have_expired and self._has_expired(message, change))
        if is_will and is_due:
            self._show_will(message, change, sent, is_repeat=is_repeat)
        elif is_due and not is_repeat:
            self._show(message, sent)
        state.lanes.release(topic)

    def _has_expired(self, message: Message, change: Change) -> bool:
        """Return True for a retained message that has expired on its way, and for the deletion of one (R13)."""
        if change.path[0] != EXACT:
            return False
        return change.deleted or AGAIN in change.author or message.is_overdue(self._state.broker.now)

    def _show(self, message: Message, sent: Sent | None) -> None:
        self._state.presence.spoken(message)
        if sent is not None and sent.served:
            self._state.broker.deliver_to(message, lambda session: session not in sent.served)
        else:
            self._state.broker.deliver(message)

    def _show_will(self, will: Message, change: Change, sent: Sent | None, *, is_repeat: bool) -> None:
        """Deliver a will, unless its client is connected here (R8)."""
        state = self._state
        stands = sent is not None and sent.stands
        word = state.presence.word_against(will, math.inf if stands else stands_until(change.author))
        if word is not None and state.node is not None:
            *before, last = self._view.writes(word, change.path)
            if isinstance(last, Put):
                last = Put(last.path, last.value, change.dots)
            self._undoing.add(will.topic)
            state.node.write([*before, last], EXACT, ignore_result)
        elif is_repeat:
            return
        elif state.presence.grace_s:
            self._delayed_wills[will.topic] = state.broker.now + HOLD_S, will
        else:
            state.broker.deliver(will)

    def deliver_delayed_wills(self, now: float) -> None:
        """Deliver the wills whose grace has ended, if they are still visible."""
        for topic, (due, will) in list(self._delayed_wills.items()):
            if due <= now:
                del self._delayed_wills[topic]
                if topic in self._view.by_will and not will.is_overdue(now):
                    self._state.broker.deliver(will)

    def deliver_point_news(self) -> None:
        """Publish changes of quality and outcome. Subscribers that came while a value was withheld get it now."""
        if not self._state.demand.has_values:
            return
        for message in self._view.news():
            self._state.broker.deliver(message)

    def deliver_missed(self, *, is_store_whole: bool) -> None:
        """Give the stored sessions the retained messages that have changed while this broker was down (R10)."""
        broker = self._state.broker
        missed = self._view.downtime.end(self._view.dots, is_store_whole=is_store_whole)
        if not broker.sessions:
            return
        for topic in missed:
            message = self._view.index.get(topic) or Message(topic, b"", qos=1, retain=True)
            if not self._is_withheld(message) and not message.is_overdue(broker.now):
                broker.deliver_to(message, lambda session: session.is_restored)
