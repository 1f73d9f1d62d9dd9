"""Sends live messages to the node as events, and keeps each until the node has confirmed it (R12).

=============  ================================================  =========================================
the node       a new message                                     the backlog
=============  ================================================  =========================================
answers        is sent, and acknowledged with the node's answer  is empty
is stalled     is acknowledged, and joins the backlog            is sent once the node has answered
is away        the same                                          gets the unconfirmed messages
has returned   is sent, behind the backlog                       is sent at once
=============  ================================================  =========================================

The node takes events in order, so an answer confirms all earlier ones too. Messages with QoS 0 are *posted*: they get
no answer of their own, and are confirmed together after :data:`CONFIRM_S`. The node keeps what it gets late for the
clients and peers that have yet to reconnect.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any, Final

from kvagents.mqtt.codec import Reason
from kvagents.mqtt.session import Message
from kvnode.client import KvError, Unavailable
from kvnode.core.path import Path
from kvnode.data.lateness import PROMPT_S, delayed, expiring, repeated

from .admission import Admission
from .authors import event_marks
from .backlog import Backlog, LiveMessage
from .copies import may_differ_in_state
from .held import IncomingMessage
from .losses import Losses
from .node import Node, Posting, WriteResult
from .restored import Unsent
from .state import BrokerState
from .unread import Unread

STALL_S: Final = 2.0
"""A node that owes an answer for this long is stalled."""
CONFIRM_S: Final = 3.0
"""Asking for a confirmation costs about as much as a message. Unconfirmed ones are repeated if the node stops."""
MAX_POSTED: Final = 1_000
"""With this many unconfirmed messages, the next one asks for an answer."""
MAX_POSTED_BYTES: Final = 1 << 20


class LiveOutbox:
    """The live messages that the node has not confirmed. Each is either on its way, or in the backlog."""

    def __init__(self, state: BrokerState, admission: Admission) -> None:
        self._state: Final = state
        self._admission: Final = admission
        self.posting: Posting | None = None
        """A cheaper way to send an event that no client waits for."""
        self.backlog: Final = Backlog()
        self.unread: Final = Unread()
        self.losses: Final = Losses(state, admission.problem)
        self._on_the_way: deque[LiveMessage] = deque()
        """In the order of sending. Each connection has its own queue, by which late answers are recognised."""
        self.in_flight = 0
        """The number of messages on their way. It is 0 while the node is stalled, so that no publisher waits."""
        self.in_flight_bytes = 0
        self._sent_count = 0
        self._is_stalled = False
        self._silent_since = math.inf
        """The first tick at which the node has owed an answer, and since which it has given none."""
        self.on_kept: Callable[[], None] = lambda: None
        """Called when a message has begun to wait for the node."""

    def send(self, item: IncomingMessage, path: Path, value: Any, size: int, *, may_have_arrived: bool = False) -> None:
        """Send a message, or keep it until the node is back."""
        author = item.author or self._admission.author(item.user)
        message = LiveMessage(item, path, value, size, author, may_have_arrived=may_have_arrived)
        node = self._state.node
        if node is None or self._is_stalled:
            self._keep([message])
            return
        if item.message.topic in self.backlog.topics:
            self.hand_on(item.message.topic)
        self._transmit(node, message)

    def hand_on(self, topic: str) -> None:
        """Send the backlog of a topic now, so that a newer message does not overtake it."""
        assert self._state.node is not None
        for message in self.backlog.pop_topic(topic):
            self._transmit(self._state.node, message)

    def _transmit(self, node: Node, message: LiveMessage) -> None:
        item = message.item
        author = message.author + event_marks(item.message)
        delay_s = self._state.broker.now - item.received_at
        is_overdue = False
        if (expires := item.message.expires) is not None:
            author = expiring(author, expires - item.received_at)
            is_overdue = item.message.is_overdue(self._state.broker.now)  # up to 1.0, hosts know only `repeated`
        if message.may_have_arrived or is_overdue:
            author = repeated(author, delay_s)
        elif delay_s >= PROMPT_S:
            author = delayed(author, delay_s)
        self._sent_count += 1
        message.sent_as = self._sent_count
        self._on_the_way.append(message)
        if not self._is_stalled:
            self.in_flight += 1
            self.in_flight_bytes += message.size
        has_room = self.in_flight < MAX_POSTED and self.in_flight_bytes < MAX_POSTED_BYTES
        has_waited = message.is_acknowledged or message.may_have_arrived
        may_post = item.answer is None and not has_waited and has_room
        if may_post and self.posting is not None:
            message.is_posted = self.posting.post(message.path, message.value, author, partial(self._on_refusal, item))
        if not message.is_posted:
            node.send(message.path, message.value, author, partial(self._on_answer, self._on_the_way, message))

    # -- answers -----------------------------------------------------------------------------------------------

    def _on_answer(self, queue: deque[LiveMessage], message: LiveMessage, outcome: WriteResult, why: str) -> None:
        if queue is not self._on_the_way:
            return
        if outcome is WriteResult.LOST:
            self._take_back()
            return
        if outcome is WriteResult.REFUSED:
            item = message.item._replace(answer=None) if message.is_acknowledged else message.item
            message.is_acknowledged = True
            self._admission.refuse(item, Reason.IMPLEMENTATION_ERROR, why)
        self._note_sign_of_life()
        while queue and queue[0].sent_as <= message.sent_as:
            self._confirm_oldest()

    def _on_refusal(self, item: IncomingMessage, error: KvError) -> None:
        if isinstance(error, Unavailable):  # the node is stopping
            self._take_back()
        else:
            self._admission.refuse(item, Reason.IMPLEMENTATION_ERROR, str(error))

    def _on_posts_taken(self, queue: deque[LiveMessage], count: int) -> None:
        """Confirm the posted messages among the first `count` that were sent. The others get their own answers."""
        if queue is self._on_the_way:
            self._note_sign_of_life()
            while queue and queue[0].is_posted and queue[0].sent_as <= count:
                self._confirm_oldest()

    def _note_sign_of_life(self) -> None:
        self._silent_since = math.inf
        if self._is_stalled:
            self._is_stalled = False
            self.in_flight = len(self._on_the_way)
            self.in_flight_bytes = sum(message.size for message in self._on_the_way)

    def _confirm_oldest(self) -> None:
        message = self._on_the_way.popleft()
        self.in_flight -= 1
        self.in_flight_bytes -= message.size
        _acknowledge(message)
        if message.item.received_at >= self.unread.since:
            self.unread.add(message)

    # -- outages -----------------------------------------------------------------------------------------------

    def node_connected(self, node: Node) -> None:
        """Handle a new connection to the node."""
        self._is_stalled = False
        self._hand_on_all(node)

    def _hand_on_all(self, node: Node) -> None:
        for message in self.backlog.pop_all():
            self._transmit(node, message)

    def node_lost(self) -> None:
        """Handle the loss of the node."""
        self._on_the_way.extendleft(reversed(self.unread.pop_all()))
        self._take_back()

    def _take_back(self) -> None:
        """Put the messages that are on their way in front of the backlog, and keep new ones until the next tick."""
        unconfirmed = self._on_the_way
        self._on_the_way = deque()
        self._stall(())
        self._silent_since = math.inf
        for message in unconfirmed:
            message.may_have_arrived = True
            message.is_posted = False
        self._keep([*unconfirmed, *self.backlog.pop_all()])

    def _stall(self, unconfirmed: Iterable[LiveMessage]) -> None:
        self._is_stalled = True
        self.in_flight = 0
        self.in_flight_bytes = 0
        for message in unconfirmed:
            _acknowledge(message)
        self.on_kept()

    def _keep(self, messages: Iterable[LiveMessage]) -> None:
        for message in messages:
            _acknowledge(message)
            for dropped in self.backlog.add(message):
                if not self._is_merged(dropped.item.message):
                    self.losses.note(dropped.item.message.topic, dropped.item.received_at)
        self.on_kept()

    def _is_merged(self, dropped: Message) -> bool:
        """Return True for the copy of a retained reading. Only the newest of those is owed (R4)."""
        queue = self.backlog.topics.get(dropped.topic)
        if not dropped.retain or queue is None:
            return False
        return not may_differ_in_state(dropped.payload, queue[0].item.message.payload)

    @property
    def is_stalled(self) -> bool:
        """True while the node is away, or owes an answer for too long."""
        return self._is_stalled

    def unsent(self) -> Iterator[Unsent]:
        """Yield the messages that have had to wait, until the node has confirmed them, and the unread ones."""
        for message in self.unread:
            yield Unsent(message.item, message.author, value=message.value, may_have_arrived=True)
        for message in self._on_the_way:
            if message.is_acknowledged or message.item.received_at >= self.unread.since:
                yield Unsent(message.item, message.author, value=message.value, may_have_arrived=True)
        for message in self.backlog:
            yield Unsent(message.item, message.author, value=message.value, may_have_arrived=message.may_have_arrived)

    def tick(self, now: float) -> None:
        """Notice a stall, have posted messages confirmed, and hand on the backlog after a stall."""
        node = self._state.node
        if node is None:
            return
        self.unread.tick(now)
        if not self._on_the_way:
            self._is_stalled = False
        elif self._silent_since == math.inf:
            self._expect_answer(now)
        elif not self._is_stalled and now - self._silent_since >= STALL_S:
            self._stall(self._on_the_way)
        if self._is_stalled:
            return
        self.losses.write(node, now)
        self._hand_on_all(node)

    def _expect_answer(self, now: float) -> None:
        """Begin to wait for the node, if it owes an answer or the posted messages are due for one."""
        queue = self._on_the_way
        if not all(message.is_posted for message in queue):
            self._silent_since = now
        elif self.posting is not None and now - queue[0].item.received_at >= CONFIRM_S:
            self._silent_since = now
            self.posting.confirm(partial(self._on_posts_taken, queue, self._sent_count))


def _acknowledge(message: LiveMessage) -> None:
    if not message.is_acknowledged and message.item.answer is not None:
        message.item.answer(0)
    message.is_acknowledged = True
