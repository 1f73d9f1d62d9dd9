"""Hands events directly to the other clients in this event loop. The MQTT broker and the ``mqtt`` agent do that.

The node still gets each event, for all other listeners, with the tags of the streams that have it already. An event
goes through the node to a stream unless both of these hold:

* The node has delivered an event of this path and author to the stream, and no rights have changed since.
* Everything that the sender sent or wrote earlier has arrived there, so the event overtakes nothing.

Only the node can number an event. So a client with :meth:`Client.events` open, which may compare numbers, gets none.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Final, NamedTuple, Protocol

from anyio.lowlevel import RunVar
from msgspec.structs import replace

from kvnode.codec import client_messages as p
from kvnode.codec.client import HANDOVER, AnyRequest
from kvnode.codec.client_messages import LATE

MOST_REMEMBERED: Final = 10_000

_Allowed = dict[tuple[p.Elements, str | None], p.EventRow]
"""An event as the node delivered it, by its path and the author that the sender named."""
_PEERS: Final[RunVar[list[Handover]]] = RunVar("handovers")


class Session(Protocol):
    """The part of a client's session that matters here."""

    @property
    def node(self) -> p.ServerHello | None:
        """The greeting of the connected node."""

    @property
    def event_streams(self) -> set[int]:
        """The open streams of :meth:`Client.events`."""


class Receiver(Protocol):
    """A stream that takes events from senders in this process."""

    @property
    def tag(self) -> int:
        """The number by which the node knows it."""

    def covers(self, path: p.Elements, /) -> bool:
        """Return True if it follows this path."""

    def hand(self, row: p.EventRow, /) -> bool:
        """Take an event, or return False if there is no room."""


class _Detour(NamedTuple):
    """An event on its way through the node. Its arrival is noted in `allowed`, which may have been discarded."""

    path: p.Elements
    value_hash: int
    author: str | None
    allowed: _Allowed


class _Route:
    """The way from one sender to one stream."""

    def __init__(self) -> None:
        self.allowed: _Allowed = {}
        self.detours: Final[deque[_Detour]] = deque(maxlen=MOST_REMEMBERED)
        self.is_behind_write = False

    def arrived(self, row: p.EventRow) -> None:
        """Note an event from the node. Earlier detours that have not arrived were refused or lost."""
        wanted = row.path, hash(row.value)
        count = next((at for at, one in enumerate(self.detours, 1) if (one.path, one.value_hash) == wanted), 0)
        if count:
            detour = [self.detours.popleft() for _ in range(count)][-1]
            if len(detour.allowed) < MOST_REMEMBERED and LATE not in row.author:  # the next one is not late
                detour.allowed[row.path, detour.author] = replace(row, value=b"")


class Handover:
    """One session's part in this, for the events below the path element `top`."""

    def __init__(self, session: Session, top: str) -> None:
        self._session: Final = session
        self._top: Final = top
        self.streams: Final[dict[Receiver, dict[Handover, _Route]]] = {}
        """The session's open streams, each with its routes by sender."""
        self.peers: Final = _PEERS.get([])
        self.peers.append(self)
        _PEERS.set(self.peers)

    def sends(self, request: AnyRequest) -> AnyRequest:
        """Note a request, hand it over where that is possible, and return it as the node should get it."""
        if isinstance(request, p.Batch) and any(op.path[:1] == (self._top,) for op in request.ops):
            for _, _, route in self._routes():
                route.is_behind_write = True
        if not isinstance(request, p.SendEvent) or request.path[:1] != (self._top,):
            return request
        served = []
        for receiver, stream, route in self._routes():
            row = route.allowed.get((request.path, request.author))
            is_next = not (route.detours or route.is_behind_write or receiver.event_streams)
            if row is not None and is_next and stream.hand(replace(row, value=request.value, seq=-request.id)):
                served.append(stream.tag)
            elif stream.covers(request.path):
                route.detours.append(_Detour(request.path, hash(request.value), request.author, route.allowed))
                route.is_behind_write = False
        return replace(request, served=tuple(served))

    def heard(self, stream: Receiver, rows: Iterable[p.EventRow]) -> None:
        """Note the events that the node has delivered to one of the session's streams."""
        for row in rows:
            for sender, route in self.streams[stream].items():
                node = sender._session.node
                if node is not None and (node.session, node.principal) == (row.session, row.principal):
                    route.arrived(row)

    def reset(self) -> None:
        """Forget what the node has allowed, because rights, patterns or a connection may have changed."""
        for route in [one for peer in self.peers for routes in peer.streams.values() for one in routes.values()]:
            route.allowed = {}

    def _routes(self) -> Iterable[tuple[Session, Receiver, _Route]]:
        """Yield the routes to the streams of the other sessions at the same node."""
        node = self._session.node
        if node is None or HANDOVER not in node.features:
            return
        for peer in self.peers:
            there = peer._session.node
            if peer is not self and there is not None and there.session == node.session:
                for stream, routes in peer.streams.items():
                    if self not in routes:
                        routes[self] = _Route()
                    yield peer._session, stream, routes[self]
