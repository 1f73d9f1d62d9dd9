"""Events: unversioned, unstored messages on a path, flooded once to every node.

Events are relayed like changes and deduplicated by (session, number). They arrive in order per sender, because every
route is a chain of reliable links, but are lost when a link breaks. Live MQTT messages are events.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from . import coverage
from .change import Change
from .digests import SendTo
from .effects import Deliver, Now, Refused
from .messages import Event
from .path import Path, Pattern
from .peer_state import LinkPhase, PeerState
from .state import State
from .ticks import MAX_TICK, check_name
from .validation import refusal, unfit_value

HEARTBEATS: Final = Path(("@", "beat"))
REPEATED: Final = "node [repeat]"
"""The author of a heartbeat that says nothing new, and therefore does not cross metered links."""
_ANNOUNCEMENTS: Final = Pattern("@.claims.+.+.instance")
"""An agent announces itself to its own node only."""
_ENVELOPE_BYTES: Final = 64
_HEARTBEAT_WINDOWS: Final = 3
"""Changes fill at most two windows of a link. The third is for heartbeats, so that a busy host does not look dead."""


class Events:
    """The events of one replica; `links` is shared with it."""

    def __init__(self, state: State, links: dict[int, PeerState], send: SendTo) -> None:
        self._state: Final = state
        self._links: Final = links
        self._send: Final = send
        self._seq = 0
        self.heard: dict[int, int] = {}
        """The number of the last event from each sender, by session."""

    def send(self, path: Path, value: bytes, author: str, principal: str | None, now: Now) -> Event | Refused:
        """Send an event from here."""
        refused = refusal(self._state, Change(path, value, author, principal=principal), now, event=True)
        if refused is not None:
            return refused
        self._seq += 1
        event = Event(self._state.name, self._state.session, self._seq, path, value, author, principal)
        self._state.note(Deliver(event))
        self._relay(event, None)
        return event

    def greet(self, link: PeerState, heartbeat: bytes, author: str) -> None:
        """Send a heartbeat to the peer of a new link, and to no other node."""
        if link.sees(HEARTBEATS):
            self._seq += 1
            state = self._state
            self._send(link, Event(state.name, state.session, self._seq, HEARTBEATS, heartbeat, author, direct=True))

    def repeat(self, link: PeerState, events: Sequence[Event]) -> None:
        """Send own events on a new link, before any newer one. The peer drops those that it has had.

        If they exceed the window, the oldest are left out.
        """
        room = link.channel.window_bytes - link.channel.window
        fitting = []
        for event in reversed(events):
            if link.sees(event.path) and len(event.value) + _ENVELOPE_BYTES <= room:
                room -= len(event.value) + _ENVELOPE_BYTES
                fitting.append(event)
        for event in reversed(fitting):
            link.channel.charge(len(event.value) + _ENVELOPE_BYTES)
            self._send(link, event)

    def receive(self, link: PeerState, event: Event, now: Now) -> None:
        """Deliver and relay a peer's event, once. Raises ValueError if it is malformed."""
        if not Path(event.path) or not 0 < event.seq <= MAX_TICK:
            raise ValueError("an event without path or number")
        check_name(event.name)
        if why := unfit_value(event.value):
            raise ValueError(why)
        if event.seq <= self.heard.get(event.session, 0) or event.session == self._state.session:
            coverage.hit("event-duplicate")
            return
        self.heard.pop(event.session, None)
        self.heard[event.session] = event.seq
        if len(self.heard) > self._state.limits.event_sessions:
            del self.heard[next(iter(self.heard))]
        self._state.note(Deliver(event))
        if not event.direct:
            self._relay(event, link)

    def _relay(self, event: Event, source: PeerState | None) -> None:
        if event.path[0] == "@" and _ANNOUNCEMENTS.matches(event.path):
            return
        is_heartbeat = event.path == HEARTBEATS
        windows = _HEARTBEAT_WINDOWS if is_heartbeat else 1
        for link in self._links.values():
            if link is source or link.phase is LinkPhase.CONNECTED or not link.sees(event.path):
                continue
            if link.metered and is_heartbeat and event.author == REPEATED:
                continue
            origin = (event.name, event.session)
            if source is not None and (origin in link.neighbours.links or origin == (link.name, link.session)):
                continue
            if link.channel.window >= windows * link.channel.window_bytes:
                coverage.hit("event-dropped")  # the link is congested, and events are never queued
                continue
            link.channel.charge(len(event.value) + _ENVELOPE_BYTES)
            self._send(link, event)
