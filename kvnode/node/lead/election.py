"""The election of the lead, as one host sees it. Pure: times are arguments, in seconds of a steady clock.

An agent with instances on several hosts *roams*, and those hosts are *candidates*. Each sends a :class:`Beat` every
second. There is no vote, since two hosts have no majority. Instead, a host knows a dead rival from its own pulled cable
by *witnesses*: the router and the network devices of the house.

1. A roaming agent runs on the lead. If the lead cannot run it, it stays where it is, or goes to the best other host.
2. A host starts an agent only once it has caught up, and each other host of that agent is heard or replaceable.
3. A silent host is replaceable once a witness has answered during its silence. A witness that has just come back does
   not count yet, because the silent host may be about to follow.
4. Without a witness, a silent host is replaceable after :data:`BLIND_S`, but only where waiting on would be worse: the
   house has no witnesses, this host has not heard the other since it started, or its own devices need a controller.
5. A lead needs no witness to stay. But while a rival is silent, an agent rests if none of its own devices answers, so
   that it has nothing stale to send when they return.
6. If two leads meet, the one that has reached more witnesses stays, or else the older one. A beat from before their
   separation does not count for that.
7. A host that has stalled for long enough to be replaced gives up everything, and starts over.
8. A host whose store fails refuses people's commands, so it leaves each agent to a sound host that can run it.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

import msgspec

from kvnode.data.hosts import SILENCE_S

BEAT_S: Final = 1.0
SUSPECT_S: Final = 1.5
"""After this much silence, a host begins to ask its witnesses."""
RETURN_S: Final = 5.0
"""The time that hosts get to link, after a start or the return of a witness."""
BLIND_S: Final = 30.0
REACH_S: Final = 30.0
"""Leads compare their lowest counts of witnesses within this time: when they meet, the network is whole again."""
FAILING_S: Final = 2.0
"""A host gives way once its store has failed for this long."""
SETTLED_S: Final = 10.0
"""It gives running agents only to a host that it has heard for this long, whose writes in the dark are then undone."""


class Beat(msgspec.Struct, frozen=True):
    """A host's report to all others."""

    leads: bool = False
    since_ms: int = 0
    """When it began to lead, or else when it started, by its wall clock. This only breaks ties."""
    reach: int = 0
    """The number of witnesses that it reaches."""
    offers: frozenset[str] = frozenset()
    """The agents that it runs, or could run at once."""
    runs: frozenset[str] = frozenset()
    apart: frozenset[str] = frozenset()
    """For a lead, the rivals that it does not hear or that lead too. This tells its beats from those before a cut."""
    last_resort: frozenset[str] = frozenset()
    """While its store fails, the agents that it could run. It offers only those that no sound host offers."""


@dataclass(frozen=True, slots=True)
class Facts:
    """The situation of a host, apart from beats and witnesses."""

    agents: Mapping[str, frozenset[str]]
    """The agents of each host, including this one."""
    ready: frozenset[str]
    """The agents whose instance on this host is alive."""
    is_caught_up: bool = True
    devices: Mapping[str, frozenset[str]] = field(default_factory=dict)
    """The network devices that each agent dials."""
    needed_here: frozenset[str] = frozenset()
    """The controllers on which this host's own devices depend."""
    is_store_failing: bool = False


@dataclass(slots=True)
class _Heard:
    beat: Beat
    at: float
    since: float
    """The start of its present run of beats."""
    repeated_at: float = math.inf
    """When the same beat first came again, after the host had been replaced."""


@dataclass(slots=True)
class _Witness:
    answered_at: float = -math.inf
    back_at: float | None = -math.inf
    """The start of its present run of answers, or None if its last probe has failed."""


class Election:
    """The state of the host `name`, which starts at `now`. `witnesses` are those that have answered in earlier runs."""

    def __init__(self, name: str, now: float, wall_ms: int, witnesses: tuple[str, ...] = ()) -> None:
        self._name: Final = name
        self._started_at = self._stepped_at = self._listens_until = now
        self._started_ms: Final = wall_ms
        self._heard: Final[dict[str, _Heard]] = {}
        self._witnesses: Final = {witness: _Witness() for witness in witnesses}
        self._counts: Final[deque[tuple[float, int]]] = deque()
        """The recent counts of answering witnesses, with their times."""
        self._unheard: set[str] = set()
        self._failing_since = math.inf
        self._facts = Facts({}, frozenset())
        self._hosts_of: dict[str, list[str]] = {}
        """The hosts of each roaming agent."""
        self.beat = Beat(since_ms=wall_ms)
        """This host's own report, as of the last step."""

    # -- input -------------------------------------------------------------------------------------------------

    def hear(self, host: str, beat: Beat, now: float) -> bool:
        """Take another host's beat. Return True if it calls for a step."""
        before = self._heard.get(host)
        if before is not None and self._may_be_old(beat, before, now):
            return False
        since = before.since if before is not None and now < before.at + SILENCE_S else now
        self._heard[host] = _Heard(beat, now, since)
        return before is None or before.beat != beat or now >= before.at + SUSPECT_S

    def _may_be_old(self, beat: Beat, before: _Heard, now: float) -> bool:
        """A replaced lead's last beats can come out of a cable that is back. They still count all its witnesses."""
        if not (beat.leads and beat == before.beat and now >= before.at + SILENCE_S and self.lead(now)):
            return False
        before.repeated_at = min(before.repeated_at, now)
        return now < before.repeated_at + BEAT_S / 2

    def note_traffic(self, host: str, at: float) -> None:
        """Note when anything last came from a host. After a silence, only a new beat counts."""
        heard = self._heard.get(host)
        if heard is not None and at < heard.at + SILENCE_S:
            heard.at = max(heard.at, at)

    def probed(self, name: str, has_answered: bool, now: float) -> bool:
        """Take the result of a probe. Return True if a witness has come back."""
        if has_answered:
            self._witnesses.setdefault(name, _Witness())
        witness = self._witnesses.get(name)
        if witness is None:
            return False
        is_back = has_answered and witness.back_at is None
        if is_back:
            witness.back_at = now
        if has_answered:
            witness.answered_at = now
        else:
            witness.back_at = None
        return is_back

    def keep_witnesses(self, names: frozenset[str]) -> None:
        """Forget the witnesses that the house no longer has."""
        for name in self._witnesses.keys() - names:
            del self._witnesses[name]

    def step(self, facts: Facts, now: float, wall_ms: int) -> None:
        """Decide anew. Call it after each input, and on a candidate at least every :data:`BEAT_S`."""
        if self._has_stalled(now):
            self._start_over(now)
        self._stepped_at = now
        if facts.agents != self._facts.agents:
            self._hosts_of = _roaming(facts.agents)
        self._facts = facts
        self._failing_since = min(self._failing_since, now) if facts.is_store_failing else math.inf
        able = frozenset(agent for agent in facts.ready if self._can_run(agent, now))
        last_resort = able if now >= self._failing_since + FAILING_S else frozenset()
        offers = able - {agent for agent in last_resort if self._has_successor(agent, now)}
        self.beat = msgspec.structs.replace(self.beat, offers=offers, last_resort=last_resort, reach=self._reach(now))
        leads = self._should_lead(now)
        if leads != self.beat.leads:
            self.beat = msgspec.structs.replace(self.beat, leads=leads, since_ms=wall_ms if leads else self._started_ms)
        runs = frozenset(agent for agent in offers if self._should_run(agent, now))
        followers = {host for host, beat in self._beats(now).items() if not beat.leads}
        apart = frozenset(self.rivals() - followers if leads else ())
        self.beat = msgspec.structs.replace(self.beat, runs=runs, apart=apart)

    # -- results -----------------------------------------------------------------------------------------------

    @property
    def is_candidate(self) -> bool:
        """True if this host has a roaming agent."""
        return any(self._name in hosts for hosts in self._hosts_of.values())

    @property
    def witnesses(self) -> tuple[str, ...]:
        """The witnesses that have ever answered."""
        return tuple(sorted(self._witnesses))

    def is_dark(self, now: float) -> bool:
        """Return True if this host has witnesses, and none of them counts."""
        return bool(self._witnesses) and not any(_is_steady(witness, now) for witness in self._witnesses.values())

    def is_offline(self, now: float) -> bool:
        """Return True if this host has lost a rival and all its witnesses, a router among them."""
        routers = set(self._witnesses).difference(*self._facts.devices.values())
        return bool(routers) and self.is_dark(now) and bool(self.unheard(now))

    def silence_s(self, host: str, now: float) -> float:
        """Return the time for which another host has not been heard."""
        heard = self._heard.get(host)
        return now - (self._started_at if heard is None else heard.at)

    def rivals(self) -> set[str]:
        """Return the other candidates."""
        return {host for hosts in self._hosts_of.values() for host in hosts} - {self._name}

    def unheard(self, now: float) -> list[str]:
        """Return the other candidates that are not heard."""
        return sorted(self.rivals() - self._beats(now).keys())

    def lead(self, now: float) -> str:
        """Return the name of the lead, or an empty text."""
        return _best({host: beat for host, beat in self._beats(now).items() if beat.leads})

    def active(self, now: float) -> dict[str, str]:
        """Return the host on which each roaming agent runs, or an empty text."""
        beats = self._beats(now)
        return {
            agent: _best({host: beat for host, beat in beats.items() if agent in beat.runs}) for agent in self._hosts_of
        }

    def contenders(self, now: float) -> set[str]:
        """Return the other hosts that still run an agent which is active elsewhere."""
        active = self.active(now)
        beats = self._beats(now)
        del beats[self._name]
        return {host for host, beat in beats.items() if any(active.get(agent, host) != host for agent in beat.runs)}

    def has_heard(self, host: str) -> bool:
        """Return True if a beat of another host has come since this one started."""
        return host in self._heard

    def covered(self, now: float) -> list[str]:
        """Return the agents of this host that another host is ready to run."""
        others = [beat for host, beat in self._beats(now).items() if host != self._name]
        ready = {agent for beat in others for agent in beat.offers | beat.last_resort}
        return sorted(ready & self._facts.agents.get(self._name, frozenset()))

    def next_step(self) -> float:
        """Return the time at which silence alone next changes something, or infinity."""
        times = [heard.at + wait_s for heard in self._heard.values() for wait_s in (SUSPECT_S, SILENCE_S)]
        return min((time for time in times if time > self._stepped_at), default=math.inf)

    # -- rules -------------------------------------------------------------------------------------------------

    def _beats(self, now: float) -> dict[str, Beat]:
        """Return the beats of this host, and of those that it hears."""
        others = {host: heard.beat for host, heard in self._heard.items() if now < heard.at + SILENCE_S}
        return others | {self._name: self.beat}

    def _has_stalled(self, now: float) -> bool:
        had_rival = not self.rivals().isdisjoint(self._beats(self._stepped_at))
        return self.is_candidate and had_rival and now - self._stepped_at >= SILENCE_S

    def _start_over(self, now: float) -> None:
        self._heard.clear()
        self._started_at = now
        self._listens_until = now + SUSPECT_S  # the beats that have queued up meanwhile are old
        self.beat = Beat(since_ms=self._started_ms)

    def _can_run(self, agent: str, now: float) -> bool:
        if agent not in self._hosts_of:
            return True
        beats = self._beats(now)
        silent = [host for host in self._hosts_of[agent] if host not in beats]
        if silent and self._must_rest(agent, now):
            return False
        if agent in self.beat.runs:
            return True
        was_able = agent in self.beat.offers or agent in self.beat.last_resort
        if now < self._listens_until or not (self._facts.is_caught_up or was_able):
            return False
        return all(self._is_replaceable(host, agent, now) for host in silent)

    def _has_successor(self, agent: str, now: float) -> bool:
        wait_s = SETTLED_S if agent in self.beat.runs else 0.0
        return any(
            agent in beat.offers and not beat.last_resort and now >= self._heard[host].since + wait_s
            for host, beat in self._beats(now).items()
            if host != self._name
        )

    def _must_rest(self, agent: str, now: float) -> bool:
        own = [self._witnesses[name] for name in self._facts.devices.get(agent, ()) if name in self._witnesses]
        return bool(own) and not any(_is_steady(witness, now) for witness in own)

    def _is_replaceable(self, host: str, agent: str, now: float) -> bool:
        silence_s = self.silence_s(host, now)
        if silence_s < (SILENCE_S if host in self._heard else RETURN_S):
            return False
        suspected_at = now - silence_s + SUSPECT_S
        if any(_is_steady(one, now) and one.answered_at >= suspected_at for one in self._witnesses.values()):
            return True
        may_act_blindly = not self._witnesses or host not in self._heard or agent in self._facts.needed_here
        returns = [one.back_at for one in self._witnesses.values() if one.back_at is not None]
        return may_act_blindly and silence_s >= BLIND_S and all(now >= time + RETURN_S for time in returns)

    def _reach(self, now: float) -> int:
        before, self._unheard = self._unheard, set(self.unheard(now))
        if self._unheard - before:  # an earlier separation says nothing about this one
            self._counts.clear()
        count = sum(witness.back_at is not None for witness in self._witnesses.values())
        while self._counts and self._counts[-1][1] >= count:
            self._counts.pop()
        self._counts.append((now, count))
        while self._counts[0][0] < now - REACH_S:
            self._counts.popleft()
        return self._counts[0][1]

    def _should_lead(self, now: float) -> bool:
        beats = self._beats(now)
        able = {host: beat for host, beat in beats.items() if not beat.offers.isdisjoint(self._hosts_of)}
        if self._name not in able:
            return False
        leads = {host: beat for host, beat in beats.items() if beat.leads}
        if leads:
            return _best(leads) == self._name
        running = {host: len(beat.runs & self._hosts_of.keys()) for host, beat in able.items()}
        busiest = {host: beat for host, beat in able.items() if running[host] == max(running.values())}
        return _best(busiest) == self._name

    def _should_run(self, agent: str, now: float) -> bool:
        if agent not in self._hosts_of:
            return True
        beats = self._beats(now)
        able = {host: beat for host, beat in beats.items() if agent in beat.offers}
        running = {host: beat for host, beat in able.items() if agent in beat.runs}
        lead = self.lead(now)
        chosen = lead if lead in able else _best(running or able)
        return chosen == self._name and (self._name in running or not running)


def _roaming(agents: Mapping[str, frozenset[str]]) -> dict[str, list[str]]:
    hosts_of: dict[str, list[str]] = {}
    for host, own in sorted(agents.items()):
        for agent in sorted(own):
            hosts_of.setdefault(agent, []).append(host)
    return {agent: hosts for agent, hosts in hosts_of.items() if len(hosts) > 1}


def _is_steady(witness: _Witness, now: float) -> bool:
    return witness.back_at is not None and now >= witness.back_at + RETURN_S


def _rank(host: str, beat: Beat) -> tuple[bool, int, int, str]:
    return not beat.leads, -beat.reach if beat.leads else 0, beat.since_ms, host


def _best(beats: Mapping[str, Beat]) -> str:
    return min(beats, key=lambda host: _rank(host, beats[host]), default="")
