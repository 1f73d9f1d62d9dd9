"""Keeps the tree's entries for this broker and its clients current, and publishes wills when they are due (R6, R7)."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from kvagents.framework.toolbox.topics import EXACT
from kvagents.mqtt.codec import Reason
from kvagents.mqtt.session import Connection
from kvagents.mqtt.session.drop import TAKEN_ELSEWHERE
from kvnode.client import Change, Del, Put
from kvnode.client.metering import METERED_REPORT_S
from kvnode.core.path import Path

from .node import LazyWrites, Node, ignore_result
from .presence import BEAT_S, BROKERS, WILLS, Present
from .state import BrokerState
from .wills import Wills


class Registrations:
    """Carries out what :class:`~.presence.Presence` decides."""

    def __init__(self, state: BrokerState, wills: Wills) -> None:
        self._state: Final = state
        self._presence: Final = state.presence
        self._wills: Final = wills
        self._goodbyes: Final[dict[str, Present]] = {}
        """Clients that disconnected cleanly while the node was unreachable."""
        self._heartbeat_at = -METERED_REPORT_S

    def connected(self, connection: Connection) -> None:
        """Announce a connected client to all hosts."""
        assert connection.session is not None
        broker = self._state.broker
        will = connection.connect.will if connection.connect is not None else None
        client = connection.session.client_id
        if connection.connect is not None and connection.connect.clean_start:
            self._presence.session_replaced(client, broker.now)
            self.publish_wills()
        word = None if will is None else self._state.view.word(will.topic)
        self._presence.connected(connection, word, may_leave_will=broker.may_leave_will(connection))
        self._goodbyes.pop(client, None)
        self._register(client)

    def ended(self, connection: Connection, will: bool) -> None:
        """Handle a disconnect. `will` is True if it was not clean."""
        assert connection.session is not None
        present = self._presence.ended(connection, self._state.broker.now, lost=will)
        if will:
            self.publish_wills()
        if present is None or will or not present.has_entry:
            return
        client = connection.session.client_id
        if self._state.node is None:
            self._goodbyes[client] = present
        else:
            self._state.node.write([Del(WILLS / client)], EXACT, ignore_result)

    def review_wills(self, is_allowed: Callable[[Connection], bool]) -> None:
        """See :class:`~kvagents.mqtt.session.Upstream`."""
        for client in self._presence.review_wills(is_allowed):
            self._register(client)

    def publish_wills(self) -> None:
        """Publish the wills that are due for this broker's lost clients."""
        state = self._state
        self._wills.of_lost_clients(state.node if state.is_caught_up else None, state.broker.now)

    def on_entry(self, change: Change) -> None:
        """Handle a change below :data:`WILLS`."""
        state = self._state
        client = str(change.path[-1])
        self._carry_out(client, self._presence.entry_changed(change, state.broker.now))
        entry = self._presence.entries.get(client)
        if entry is not None and entry.will is not None:
            state.demand.use(entry.will.topic.partition("/")[0], can_wait=state.node is not None)
            if state.node is not None and state.is_caught_up and self._presence.has_twins(entry.will):
                self._wills.drop_replaced(state.node, entry.will.topic)
        self.publish_wills()  # a client may have been lost before its entry came back

    def review(self, clients: Iterable[str]) -> None:
        """Compare these clients with their entries. Write those that are missing, and close those that have moved."""
        for client in clients:
            self._carry_out(client, self._presence.judge(client))

    def register_again(self) -> None:
        """Write the local clients' entries to a node that may lack them. A will needs its entry there."""
        self._presence.forget_local_entries()
        self.review(list(self._presence.clients))

    def _carry_out(self, client: str, action: str) -> None:
        if not self._state.is_caught_up:
            return
        if action == "write":
            self._register(client)
        elif action == "close":
            self._state.broker.end_session(client, Reason.SESSION_TAKEN_OVER, TAKEN_ELSEWHERE)

    def _register(self, client: str) -> None:
        writes = self._presence.entry_write(client)
        if writes and self._state.node is not None:
            self._state.node.write(writes, EXACT, ignore_result)

    def write_goodbyes(self, node: Node) -> None:
        """Delete the entries of the clients that have left while the node was unreachable."""
        while self._goodbyes:
            client, present = self._goodbyes.popitem()
            entry = self._presence.entries.get(client)
            if entry is not None and entry.connection == present.number:
                node.write([Del(WILLS / client, entry.change.dots)], EXACT, ignore_result)

    def send_heartbeat(self, node: Node, now: float, is_metered: Callable[[Path], bool]) -> None:
        """Write a heartbeat if one is due. Other brokers need it only to decide on the wills of this one's clients."""
        place = BROKERS / self._state.host
        is_needed = self._presence.has_clients() or self._heartbeat_at < self._state.following_since
        interval_s = BEAT_S if is_needed or not is_metered(place) else METERED_REPORT_S
        if now - self._heartbeat_at >= interval_s:
            self._heartbeat_at = now
            node.write(LazyWrites([Put(place, {"run": self._state.run, "beat": int(now)})]), EXACT, ignore_result)
