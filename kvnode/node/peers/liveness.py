"""Failure detection for links, with direct and indirect probes and timeouts. Pure: time is an argument.

After SWIM (Das, Gupta, Motivala, 2002) and Lifeguard (Dadgar, Phillips, Currey, 2017), applied to links:

* A link that is silent for `idle_ms` is *probed* with a ping. If a reply is outstanding, `answer_ms` of silence is
  enough, so a busy link is watched closely and an idle one costs little. Any incoming traffic clears the suspicion,
  not just the reply.
* If there is no reply within `probe_ms`, a few other linked peers are *asked* whether they hear the node. Meanwhile it
  is suspect.
* If another peer hears it, the node is alive but may be slow, and gets `slow_ms`. Only then is the link considered
  half-open (one-way, or forgotten by a router) and closed, so that it can be redialled.
* If no peer hears it, the link is closed after `suspect_most_ms`. Each peer that confirms the silence shortens this
  towards `suspect_least_ms` (Lifeguard's dynamic suspicion).
* *Local health* scales all timeouts. It worsens when our own timers are late or none of the peers we asked replies,
  since the problem is then probably ours. Slow is not dead, and that applies to this node too.
* A *metered* link may be silent for much longer, and gets more time to reply, since a modem may have to wake up. The
  end that has dialled probes first. That keeps its router's address translation alive, and spares the other's probe.

The owner reports incoming traffic and calls :meth:`Liveness.wake` in time; both return the actions to take.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from kvnode.core.effects import LinkId
from kvnode.core.messages import PeerMessage, Ping, PingAck, PingReq, Pong

LINK_MESSAGES: Final = (Ping, Pong, PingReq, PingAck)
"""Link-layer messages, which never reach the replica."""


@dataclass(frozen=True, slots=True)
class LivenessLimits:
    """Limits, and timeouts in milliseconds before scaling by local health."""

    idle_ms: int = 6_000
    answer_ms: int = 2_000
    probe_ms: int = 1_000
    suspect_least_ms: int = 1_000
    suspect_most_ms: int = 5_000
    slow_ms: int = 20_000
    late_ms: int = 500
    """A wake-up that is delayed by more than this indicates that this node is slow."""
    helpers: int = 3
    """The number of peers that are asked about a suspect."""
    health_most: int = 4
    """The worst health score. Timeouts are multiplied by the score plus one."""
    questions: int = 64
    """The maximum number of pending queries about one node. Others are answered immediately, without a probe."""
    metered_idle_ms: int = 60_000
    metered_probe_ms: int = 10_000
    """These replace `idle_ms` and `probe_ms` on a metered link."""


@dataclass(frozen=True, slots=True)
class Tell:
    """Send this message on this link."""

    link: LinkId
    message: PeerMessage


@dataclass(frozen=True, slots=True)
class Dead:
    """Close this link. `alive_elsewhere` means that others hear the node, so only the link is broken."""

    link: LinkId
    why: str
    alive_elsewhere: bool


Verdict = Tell | Dead


@dataclass(slots=True)
class _Question:
    """A peer's query about the node at the other end, answered when that node is heard or at `until`."""

    asker: LinkId
    number: int
    until: int


@dataclass(slots=True)
class _Watched:
    """A monitored link. It entered `phase` (``quiet``, ``probing`` or ``suspect``) at `since`."""

    link: LinkId
    name: str
    heard: int
    idle_ms: int
    probe_ms: int
    phase: str = "quiet"
    since: int = 0
    awaiting: int | None = None
    """When the oldest unanswered message was sent, if nothing has been received since."""
    number: int = 0
    """The number of the last probe. Probes count from 1; the pings for clocks and for a busy reader have 0."""
    pinged: int = 0
    rtt_ms: int = 0
    asked: int = 0
    answered: int = 0
    unheard: set[LinkId] = field(default_factory=set)
    witness: str = ""
    questions: list[_Question] = field(default_factory=list)


class Liveness:
    """The failure detector for all links of one node."""

    def __init__(self, limits: LivenessLimits | None = None) -> None:
        self._limits: Final = limits or LivenessLimits()
        self._links: dict[LinkId, _Watched] = {}
        self._number = 0
        self._turn = 0
        self._planned: int | None = None
        self.health = 0
        """The local health score, from 0 (healthy) to `health_most`."""

    @property
    def is_quiet(self) -> bool:
        """True if no link is being probed or suspected."""
        return all(watched.phase == "quiet" for watched in self._links.values())

    # -- input -----------------------------------------------------------------------------------------------

    def up(self, link: LinkId, name: str, now: int, *, metered: bool = False, dialled: bool = False) -> list[Verdict]:
        """Register a link to the node `name`. An older link is probed immediately, since it may be half-open."""
        older = [w for w in self._links.values() if w.name == name and w.phase == "quiet"]
        limits = self._limits
        watched = _Watched(link, name, now, idle_ms=limits.idle_ms, probe_ms=limits.probe_ms)
        if metered:
            watched.idle_ms = limits.metered_idle_ms + (0 if dialled else limits.metered_probe_ms)
            watched.probe_ms = limits.metered_probe_ms
        self._links[link] = watched
        return [self._probe(w, now) for w in older]

    def down(self, link: LinkId) -> None:
        """Unregister a link."""
        self._links.pop(link, None)

    def heard(self, link: LinkId, now: int) -> list[Verdict]:
        """Record incoming traffic on the link."""
        watched = self._links.get(link)
        if watched is None:
            return []
        watched.heard = now
        watched.phase = "quiet"
        watched.awaiting = None
        if not watched.questions:
            return []
        answers: list[Verdict] = [Tell(q.asker, PingAck(q.number, watched.name, 0)) for q in watched.questions]
        watched.questions.clear()
        return answers

    def awaiting(self, link: LinkId, now: int) -> None:
        """Record that a message expecting a reply was sent on the link, and nothing has been heard since."""
        watched = self._links.get(link)
        if watched is not None and watched.awaiting is None:
            watched.awaiting = now

    def moving(self, link: LinkId, now: int) -> None:
        """Record that queued output has been sent since the last call, and that more is waiting.

        The ping may still be in the queue, so this time does not count against the peer.
        """
        watched = self._links.get(link)
        if watched is not None and watched.phase == "probing":
            watched.since = now

    def received(self, link: LinkId, message: PeerMessage, now: int) -> list[Verdict]:
        """Handle one of :data:`LINK_MESSAGES`. Call :meth:`heard` first."""
        match message:
            case Ping(number):
                return [Tell(link, Pong(number))]
            case Pong(number):
                self._on_pong(link, number, now)
            case PingReq(number, name):
                return self._on_question(link, number, name, now)
            case PingAck(number, name, heard_ms):
                self._on_answer(link, number, name, heard_ms, now)
        return []

    # -- time ------------------------------------------------------------------------------------------------

    def next_deadline(self) -> int | None:
        """Return when :meth:`wake` is due. Incoming traffic can only postpone this."""
        times = [self._deadline(w) for w in self._links.values()]
        times += [q.until for w in self._links.values() for q in w.questions]
        self._planned = min(times, default=None)
        return self._planned

    def wake(self, now: int) -> list[Verdict]:
        """Process expired deadlines."""
        late = 0 if self._planned is None else now - self._planned
        if late > self._limits.late_ms:
            self._worse()
            for watched in self._links.values():
                # Input may still be unread, so the time that this node was stalled does not count against peers.
                watched.since += late
                if watched.phase == "quiet":
                    watched.heard = min(watched.heard + late, now)
                if watched.awaiting is not None:
                    watched.awaiting = min(watched.awaiting + late, now)
        out: list[Verdict] = []
        for watched in list(self._links.values()):
            out += self._overdue_answers(watched, now)
            if self._deadline(watched) <= now:
                out += self._next_phase(watched, now)
        return out

    def _deadline(self, watched: _Watched) -> int:
        if watched.phase == "quiet":
            rest = watched.heard + watched.idle_ms
            return rest if watched.awaiting is None else min(rest, watched.awaiting + self._limits.answer_ms)
        if watched.phase == "probing":
            return watched.since + max(self._stretched(watched.probe_ms), 4 * watched.rtt_ms)
        return watched.since + self._patience(watched)

    def _stretched(self, time_ms: int) -> int:
        return time_ms * (1 + self.health)

    def _patience(self, watched: _Watched) -> int:
        """Return the timeout for a suspect; see the module docstring."""
        limits = self._limits
        if watched.witness:
            return self._stretched(limits.slow_ms)
        span = limits.suspect_most_ms - limits.suspect_least_ms
        share = math.log(len(watched.unheard) + 1) / math.log(watched.asked + 1) if watched.asked else 0.0
        return self._stretched(limits.suspect_most_ms - int(span * share))

    def _next_phase(self, watched: _Watched, now: int) -> list[Verdict]:
        if watched.phase == "quiet":
            return [self._probe(watched, now)]
        if watched.phase == "probing":
            return list(self._ask(watched, now))
        if watched.asked and not watched.answered:
            self._worse()
        del self._links[watched.link]
        silent = f"nothing heard from {watched.name} for {(now - watched.heard) / 1000:.1f} s"
        if watched.witness:
            return [Dead(watched.link, f"{silent} on this link, while {watched.witness} hears it", True)]
        return [Dead(watched.link, silent, False)]

    # -- probing ---------------------------------------------------------------------------------------------

    def _probe(self, watched: _Watched, now: int) -> Tell:
        self._number += 1
        watched.phase, watched.number = "probing", self._number
        watched.since = watched.pinged = now
        return Tell(watched.link, Ping(self._number))

    def _on_pong(self, link: LinkId, number: int, now: int) -> None:
        watched = self._links.get(link)
        if watched is None or not number or watched.number != number:
            return
        took = max(now - watched.pinged, 0)
        watched.rtt_ms = took if not watched.rtt_ms else (7 * watched.rtt_ms + took) // 8
        self.health = max(self.health - 1, 0)

    def _ask(self, watched: _Watched, now: int) -> Iterator[Verdict]:
        """Suspect a node that missed its ping, and query other peers, different ones each time if possible."""
        watched.phase, watched.since = "suspect", now
        watched.unheard, watched.answered, watched.witness = set(), 0, ""
        others = [w for w in self._links.values() if w.name != watched.name and w.phase == "quiet"]
        start = self._turn % len(others) if others else 0
        self._turn += 1
        chosen = (others[start:] + others[:start])[: self._limits.helpers]
        watched.asked = len(chosen)
        for helper in chosen:
            yield Tell(helper.link, PingReq(watched.number, watched.name))

    def _on_answer(self, link: LinkId, number: int, name: str, heard_ms: int | None, now: int) -> None:
        helper = self._links.get(link)
        for watched in self._links.values():
            if helper is None or watched.name != name or watched.phase != "suspect" or watched.number != number:
                continue
            watched.answered += 1
            if heard_ms is not None and heard_ms < now - watched.pinged:
                watched.witness = helper.name
            else:
                watched.unheard.add(link)

    # -- probing for others ----------------------------------------------------------------------------------

    def _on_question(self, link: LinkId, number: int, name: str, now: int) -> list[Verdict]:
        """Answer immediately if the node is unknown or was just heard. Otherwise, probe it first."""
        about = [w for w in self._links.values() if w.name == name and w.link != link]
        if not about:
            return [Tell(link, PingAck(number, name, None))]
        watched = max(about, key=lambda w: w.heard)
        ago = now - watched.heard
        if ago < self._limits.probe_ms // 2 or len(watched.questions) >= self._limits.questions:
            return [Tell(link, PingAck(number, name, max(ago, 0)))]
        watched.questions.append(_Question(link, number, now + self._limits.probe_ms))
        return [self._probe(watched, now)] if watched.phase == "quiet" else []

    def _overdue_answers(self, watched: _Watched, now: int) -> list[Verdict]:
        due = [q for q in watched.questions if q.until <= now]
        watched.questions = [q for q in watched.questions if q.until > now]
        return [Tell(q.asker, PingAck(q.number, watched.name, max(now - watched.heard, 0))) for q in due]

    def _worse(self) -> None:
        self.health = min(self.health + 1, self._limits.health_most)
