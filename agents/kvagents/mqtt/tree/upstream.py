"""The tree as a broker's upstream. This module passes each input to the part whose job it is, and runs the timers.

=================  =====================================================================================
``publisher``      from a client's message to the node, checked by ``admission``
``outbox``         keeps live messages until the node has them
``deliveries``     from the tree's changes and events to the subscribers
``registrations``  the entries of clients, their wills, and the broker's heartbeat
``state``          what they share
=================  =====================================================================================
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

from kvagents.framework.toolbox.topics import EXACT
from kvagents.mqtt.session import Answer, Broker, Connection, Message
from kvnode.client import Change, EventItem, Uptodate
from kvnode.core.path import Path

from .admission import Admission
from .conflicts import Conflicts
from .deliveries import Deliveries
from .demand import EVERYTHING
from .large import PARTS
from .losses import is_record
from .node import Node, ignore_result
from .outbox import LiveOutbox
from .presence import BEAT_S, BROKERS, GRACE_S, WILLS
from .publisher import Publisher
from .registrations import Registrations
from .restored import StoredMessage, Unsent
from .state import BrokerState
from .view import RETAINED, TreeView
from .wills import Problem

PAUSE_S: Final = 5.0
"""A longer gap in activity means that the process was suspended."""
LATE_S: Final = 2.5
"""After a longer gap, client input waits for :data:`READING_S` while the tree is read."""
READING_S: Final = 0.2
BACKLOG_S: Final = 1.0
"""For this long after such a gap, a client's input may have been sent at any time within it."""
JUDGE_S: Final = 1.0
"""The time allowed after reconnecting for the node to report where clients have moved."""
MAX_IN_FLIGHT: Final = 20_000
"""Maximum number of messages in flight to the node. Beyond it, publishers wait."""
MAX_IN_FLIGHT_BYTES: Final = 4 << 20


class TreeUpstream:
    """The upstream backed by the tree. See the package docstring for the rules.

    The driver sets `broker`. It calls :meth:`node_connected` and :meth:`node_lost` as the connection changes,
    :meth:`apply` with the node's updates, and :meth:`tick` every second.
    """

    def __init__(
        self, view: TreeView, run: str, now: float, problem: Problem, *, host: str = "", grace_s: float = 0.0
    ) -> None:
        state = BrokerState(view, run, now, host=host, grace_s=grace_s)
        self._state: Final = state
        self._view: Final = view
        self.presence: Final = state.presence
        self.demand: Final = state.demand
        self.admission: Final = Admission(state, problem)
        self.outbox: Final = LiveOutbox(state, self.admission)
        self._publisher: Final = Publisher(state, self.admission, self.outbox)
        self._deliveries: Final = Deliveries(state)
        self._registrations: Final = Registrations(state, self._publisher.wills)
        self._conflicts: Final = Conflicts(state.presence)
        self.is_metered: Callable[[Path], bool] = lambda path: False
        """Returns True if writes to a path cross a metered link."""
        self._are_clients_reviewed = False
        """True once all client entries have been checked since the node connected."""
        self._is_store_whole = False
        """True if the node has what an earlier run of this broker wrote."""
        self._active_at = now
        self._reading_until = now
        self._points_judged_at = -BEAT_S

    @property
    def broker(self) -> Broker:
        """The broker whose upstream this is."""
        return self._state.broker

    @broker.setter
    def broker(self, broker: Broker) -> None:
        self._state.broker = broker

    # -- clients: see :class:`~kvagents.mqtt.session.Upstream` ---------------------------------------------------

    @property
    def is_full(self) -> bool:
        """True if publishers must wait."""
        state = self._state
        if state.broker.now < self._reading_until or state.demand.waiting:
            return True
        count = self._publisher.in_flight + self.outbox.in_flight + state.lanes.waiting
        size = self._publisher.in_flight_bytes + self.outbox.in_flight_bytes + state.lanes.waiting_bytes
        return count > MAX_IN_FLIGHT or size > MAX_IN_FLIGHT_BYTES

    @property
    def is_loading(self) -> bool:
        """True while the retained messages are incomplete."""
        return not self._state.is_caught_up or self.demand.is_awaited

    def uses(self, first_level: str) -> None:
        """Note the first level of a filter that is in use."""
        self.demand.use(first_level, can_wait=self._state.node is not None)

    def connected(self, connection: Connection) -> None:
        """Handle a newly accepted client."""
        self._registrations.connected(connection)

    def ended(self, connection: Connection, will: bool) -> None:
        """Handle the end of a connection."""
        self._registrations.ended(connection, will)

    def review_wills(self, is_allowed: Callable[[Connection], bool]) -> None:
        """Apply a change of users or rights to the wills."""
        self._registrations.review_wills(is_allowed)

    def publish(self, message: Message, connection: Connection, answer: Answer | None) -> None:
        """Accept a client's message."""
        self._publisher.publish(message, connection, answer)

    def retained(self, levels: tuple[str, ...]) -> Iterator[Message | None]:
        """Yield the retained messages that match a filter."""
        return self._deliveries.retained(levels)

    # -- the node ----------------------------------------------------------------------------------------------

    def node_connected(self, node: Node, name: str, now: float) -> None:
        """Handle a new connection to the node. Its updates follow."""
        state = self._state
        state.host = state.host or name
        state.node = node
        state.following_since = now
        self._are_clients_reviewed = False
        self.presence.restarted(now)
        self.broker.now = now
        self.outbox.node_connected(node)

    def node_lost(self) -> None:
        """Handle the loss of the node."""
        self._state.node = None
        self.outbox.node_lost()
        self.demand.release()

    def unsent(self) -> list[Unsent]:
        """Return the messages that wait for the node."""
        return [*self.outbox.unsent(), *self._publisher.unsent()]

    def restore(self, message: StoredMessage, received_at: float) -> None:
        """Take the next of the :meth:`unsent` messages of an earlier run. Raises ValueError."""
        self._publisher.restore(message, received_at)

    def apply(self, items: Sequence[Any]) -> None:
        """Process updates from :meth:`kvnode.client.Client.follow`."""
        for item in items:
            if isinstance(item, Change):
                if item.conflict or self._conflicts.open:
                    self._conflicts.note(item, self.broker.now)
                if item.path[0] == "@":
                    self._on_system_change(item)
                else:
                    self._deliveries.on_change(item)
            elif isinstance(item, EventItem):
                self._deliveries.on_event(item)
            elif isinstance(item, Uptodate):
                self._on_uptodate(item)
        if self._state.is_caught_up:
            self._deliveries.deliver_point_news()

    def _on_system_change(self, change: Change) -> None:
        path = change.path
        place = path[:3]
        if place == WILLS:
            self._registrations.on_entry(change)
        elif place == PARTS:
            if (head := self._view.large.take_part(change, self.broker.now)) is not None:
                self._deliveries.on_change(head)
        elif place == RETAINED:
            self._view.take_meta(change)
        elif place != BROKERS:
            self._view.typed.note(change)
        elif is_record(path):
            self.outbox.losses.on_record(change)
        else:
            self.presence.host_seen(str(path[-1]), self.broker.now)
            self._is_store_whole |= path[-1] == self._state.host and not change.stale

    def _on_uptodate(self, marker: Uptodate) -> None:
        """Handle the end of the node's backlog."""
        if EVERYTHING in marker.patterns and not self.demand.has_values:
            self.demand.has_values = True
            if self.demand.is_awaited:
                list(self._view.news())  # the replay delivers these
            self.demand.release()
        if not self._state.is_caught_up:
            self._state.is_caught_up = True
            self._registrations.review(self.broker.sessions.keys() - self.presence.clients.keys())
            self._deliveries.deliver_missed(is_store_whole=self._is_store_whole)
        if not marker.is_current:
            self._registrations.register_again()

    # -- time --------------------------------------------------------------------------------------------------

    def tick(self, now: float) -> None:
        """Run the timers."""
        state = self._state
        self._active_at = now
        state.lanes.tick(now)
        self._deliveries.deliver_delayed_wills(now)
        self.outbox.tick(now)
        if state.node is None or not state.is_caught_up:
            self._registrations.publish_wills()
        else:
            self._tick_with_node(state.node, now)

    def _tick_with_node(self, node: Node, now: float) -> None:
        followed_s = now - self._state.following_since
        if not self._are_clients_reviewed and followed_s > JUDGE_S:
            self._are_clients_reviewed = True
            self._registrations.review({*self.presence.clients, *self.broker.sessions})
        if now - self._points_judged_at >= BEAT_S:
            self._points_judged_at = now
            self._view.typed.judge_all()
            self._deliveries.deliver_point_news()
        self._registrations.send_heartbeat(node, now, self.is_metered)
        if followed_s > GRACE_S:
            self._publisher.write_held()
            self._publisher.forget_old(now)
            self._registrations.write_goodbyes(node)
        self._registrations.publish_wills()
        self._publisher.wills.of_dead_brokers(node, now)
        for write, author in self._conflicts.due(now):
            node.write([write], author, ignore_result)
        if unused := self._view.large.unused(now):
            node.write(unused, EXACT, ignore_result)

    def was_stopped(self, now: float) -> bool:
        """Return True if the process was paused so long that client input is too old (R9). Call before reading it."""
        gap_s = now - self._active_at
        self._active_at = now
        if gap_s > LATE_S:
            self._reading_until = now + READING_S
            self.presence.stalled(began_at=now - gap_s, read_until=now + BACKLOG_S)
        if gap_s > PAUSE_S:
            self._state.following_since = now
            self.presence.paused(now)
        return gap_s > PAUSE_S
