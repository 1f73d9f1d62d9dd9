"""The state that the parts of :class:`~.upstream.TreeUpstream` share."""

from __future__ import annotations

from typing import Final

from kvagents.mqtt.session import Broker

from .demand import Demand
from .held import HeldMessages
from .lanes import Lanes
from .node import Node
from .presence import Presence
from .view import TreeView


class BrokerState:
    """A broker, its knowledge of the tree, and its connection to the node."""

    broker: Broker

    def __init__(self, view: TreeView, run: str, now: float, *, host: str, grace_s: float) -> None:
        self.host = host
        """This broker's name in the tree. Defaults to the name of the first node."""
        self.run: Final = run
        self.view: Final = view
        self.presence: Final = Presence(lambda: self.host, run, grace_s)
        self.lanes: Final = Lanes()
        self.held: Final = HeldMessages()
        self.demand: Final = Demand()
        self.node: Node | None = None
        """None while the node is unreachable."""
        self.is_caught_up = False
        """True once the tree has been read for the first time. It stays true while the node is unreachable."""
        self.following_since = now
        """When the node has last connected, or the process has resumed after a pause."""

    def deliver_held(self, topic: str) -> None:
        """Give a held retained message to the local subscribers now, because a live one follows it (R3)."""
        held = self.held.items[topic]
        if held.message.is_overdue(self.broker.now):
            return
        reached = self.broker.deliver_to(held.message, lambda session: session not in held.served)
        self.held.items[topic] = held._replace(served=held.served | reached)
