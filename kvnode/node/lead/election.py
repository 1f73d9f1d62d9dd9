"""The election of the lead, as one host sees it. Pure: times are arguments, in seconds of a steady clock.

An agent with instances on several hosts *roams*, and those hosts are *candidates*. Each sends a :class:`Beat` every
second. There is no vote, since two hosts have no majority. Instead, a host knows a dead rival from its own pulled cable
by *witnesses*: the router and the network devices of the house.

1. A roaming agent runs on the lead. If the lead cannot run it, it stays where it is, or goes to the best other host.
   Without a house, it also stays where it runs unless the lead is fitter: a standby displaces nothing.
2. A host starts an agent only once it has caught up, and each other host of that agent is heard or replaceable.
3. A silent host is replaceable once a witness has answered during its silence. A witness that has just come back does
   not count yet, because the silent host may be about to follow.
4. Without a witness, a silent host is replaceable after :data:`BLIND_S`, but only where waiting on would be worse: the
   house has no witnesses, this host has not heard the other since it started, or its own devices need a controller.
5. A lead needs no witness to stay. But while a rival is silent, an agent rests if none of its own devices answers, so
   that it has nothing stale to send when they return.
6. If two leads meet, one on a lossy link steps down. Otherwise, the one that has reached more witnesses stays, or else
   the older one. A beat from before their separation does not count for that.
7. A host that has stalled for long enough to be replaced gives up everything, and starts over.
8. A lead resigns once another host has been fitter for a while, and the fittest host follows it. See ``fitness``.
9. A host whose own link is lossy, or that has just got its address back, expects silences. It waits :data:`BLIND_S`.
10. A host has no reason to send beats until it learns of its first standby. So a new rival gets time to answer.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

import msgspec

from kvnode.data.hosts import SILENCE_S

from .fitness import STORE, Favour, Fitness, Handicap, doubted_devices
from .testimony import RETURN_S, Testimony

BEAT_S: Final = 1.0
SUSPECT_S: Final = 1.5
"""After this much silence, a host begins to ask its witnesses."""
BLIND_S: Final = 30.0
REACH_S: Final = 30.0
"""Leads compare their lowest counts of witnesses within this time: when they meet, the network is whole again."""
FAILING_S: Final = 2.0
"""A lead resigns once another host has been fitter for this long."""
PREFERRED_S: Final = 60.0
"""It waits this long for a host that is only preferred, so that one which keeps failing does not take turns with it."""
SETTLED_S: Final = 10.0
"""It resigns only for a host that it has heard for this long, whose writes in the dark are then undone."""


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
    fitness: Fitness | None = None
    """Release 0.4 reports none, and compares none."""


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
    failing_programs: frozenset[str] = frozenset()
    """The programs of this host that a restart has not cured."""
    favour: Favour = Favour.NONE
    is_house: bool = True
    """The roaming agents of a house run together."""


@dataclass(slots=True)
class _Heard:
    beat: Beat
    at: float
    since: float
    """The start of its present run of beats."""
    repeated_at: float = math.inf
    """When the same beat first came again, after the host had been replaced."""


class Election:
    """The state of the host `name`, which starts at `now`. `witnesses` are those that have answered in earlier runs."""

    def __init__(self, name: str, now: float, wall_ms: int, witnesses: tuple[str, ...] = ()) -> None:
        self._name: Final = name
        self._started_at = self._stepped_at = self._listens_until = now
        self._started_ms: Final = wall_ms
        self._heard: Final[dict[str, _Heard]] = {}
        self.testimony: Final = Testimony(witnesses)
        self._counts: Final[deque[tuple[float, int]]] = deque()
        """The recent counts of answering witnesses, with their times."""
        self._unheard: set[str] = set()
        self._able: frozenset[str] = frozenset()
        """The agents that this host could run, including those that it leaves to a sounder one."""
        self._doubted_since: dict[str, float] = {}
        """The devices that another host has lost, each with the time at which this one learned of it."""
        self._fitter_since: dict[str, float] = {}
        """While this host leads, the hosts that would be better leads."""
        self._rivals: frozenset[str] = frozenset()
        self._new_rivals: dict[str, float] = {}
        """The hosts that have not been heard since they became rivals, each with that time."""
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
        self._new_rivals.pop(host, None)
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

    def step(self, facts: Facts, now: float, wall_ms: int) -> None:
        """Decide anew. Call it after each input, and on a candidate at least every :data:`BEAT_S`."""
        if self._has_stalled(now):
            self._start_over(now)
        self._stepped_at = now
        if facts.agents != self._facts.agents:
            self._hosts_of = _roaming(facts.agents)
            rivals = frozenset(host for hosts in self._hosts_of.values() for host in hosts) - {self._name}
            self._new_rivals |= dict.fromkeys(rivals - self._rivals, now)
            self._rivals = rivals
        self._facts = facts
        others = self._others(now)
        self._able = frozenset(agent for agent in facts.ready if self._can_run(agent, others, now))
        offers = self._able - {agent for agent in facts.failing_programs if _has_sound_instance(agent, others)}
        fitness = self._fitness(others, now)
        self.beat = msgspec.structs.replace(self.beat, offers=offers, reach=self._reach(now), fitness=fitness)
        self._note_fitter_hosts(others, now)
        leads = self._should_lead(now)
        if leads != self.beat.leads:
            self.beat = msgspec.structs.replace(self.beat, leads=leads, since_ms=wall_ms if leads else self._started_ms)
        beats = others | {self._name: self.beat}
        runs = frozenset(agent for agent in offers if self._should_run(agent, beats, now))
        followers = {host for host, beat in beats.items() if not beat.leads}
        apart = self._rivals - followers if leads else frozenset()
        self.beat = msgspec.structs.replace(self.beat, runs=runs, apart=apart)

    # -- results -----------------------------------------------------------------------------------------------

    @property
    def is_candidate(self) -> bool:
        """True if this host has a roaming agent."""
        return any(self._name in hosts for hosts in self._hosts_of.values())

    def is_dark(self, now: float) -> bool:
        """Return True if this host has witnesses, and none of them counts."""
        return self.testimony.are_all_silent(self.testimony.names, now)

    def is_offline(self, now: float) -> bool:
        """Return True if this host has lost a rival and all its witnesses, a router among them."""
        if not self.unheard(now) or not self.is_dark(now):
            return False
        return bool(set(self.testimony.names).difference(*self._facts.devices.values()))

    @property
    def has_doubts(self) -> bool:
        """True if any host has lost a device."""
        return bool(self._doubted_since or (self.beat.fitness and self.beat.fitness.lost))

    def needs_probes(self, now: float) -> bool:
        """Return True if a decision waits for the witnesses."""
        is_asked = any(now < since + RETURN_S for since in self._doubted_since.values())
        is_resigning = any(now < since + RETURN_S for since in self._fitter_since.values())
        return is_asked or is_resigning or self.testimony.is_undecided

    def fitness_of_others(self, now: float) -> list[Fitness]:
        """Return the reports of the other hosts that are heard."""
        return [beat.fitness for beat in self._others(now).values() if beat.fitness is not None]

    def silence_s(self, host: str, now: float) -> float:
        """Return the time for which another host has not been heard."""
        heard = self._heard.get(host)
        return now - (self._started_at if heard is None else heard.at)

    def rivals(self) -> frozenset[str]:
        """Return the other candidates."""
        return self._rivals

    def unheard(self, now: float) -> list[str]:
        """Return the other candidates that are not heard."""
        return sorted(self._rivals - self._others(now).keys())

    def lead(self, now: float) -> str:
        """Return the name of the lead, or an empty text."""
        return _lead_among(self._beats(now))

    def active(self, now: float) -> dict[str, str]:
        """Return the host on which each roaming agent runs, or an empty text."""
        active = dict.fromkeys(self._hosts_of, "")
        for host, beat in sorted(self._beats(now).items(), key=lambda item: _rank(*item), reverse=True):
            active.update(dict.fromkeys(beat.runs & active.keys(), host))
        return active

    def contenders(self, now: float) -> set[str]:
        """Return the other hosts that still run an agent which is active elsewhere."""
        busy = {host: beat for host, beat in self._others(now).items() if not beat.runs.isdisjoint(self._hosts_of)}
        if len(busy) + bool(self.beat.runs) <= 1:
            return set()
        active = self.active(now)
        return {host for host, beat in busy.items() if any(active.get(agent, host) != host for agent in beat.runs)}

    def has_just_woken(self, now: float) -> bool:
        """Return True after a stall, for as long as the input may have waited through it."""
        return now < self._listens_until or self._has_stalled(now)

    def has_heard(self, host: str) -> bool:
        """Return True if a beat of another host has come since this one started."""
        return host in self._heard

    def covered(self, now: float) -> list[str]:
        """Return the agents of this host that another host is ready to run."""
        ready = {agent for beat in self._others(now).values() for agent in beat.offers}
        return sorted(ready & self._facts.agents.get(self._name, frozenset()))

    def next_step(self) -> float:
        """Return the time at which waiting alone next changes something, or infinity."""
        times = [heard.at + wait_s for heard in self._heard.values() for wait_s in (SUSPECT_S, SILENCE_S)]
        times += [since + FAILING_S for since in self._fitter_since.values()]
        return min((time for time in times if time > self._stepped_at), default=math.inf)

    # -- rules -------------------------------------------------------------------------------------------------

    def _others(self, now: float) -> dict[str, Beat]:
        """Return the beats of the hosts that this one hears."""
        return {host: heard.beat for host, heard in self._heard.items() if now < heard.at + SILENCE_S}

    def _beats(self, now: float) -> dict[str, Beat]:
        return self._others(now) | {self._name: self.beat}

    def _has_stalled(self, now: float) -> bool:
        if now - self._stepped_at < SILENCE_S:
            return False
        return self.is_candidate and not self._rivals.isdisjoint(self._others(self._stepped_at))

    def _start_over(self, now: float) -> None:
        self._heard.clear()
        self._started_at = now
        self._listens_until = now + SUSPECT_S  # the beats that have queued up meanwhile are old
        self._able = frozenset()
        self.beat = Beat(since_ms=self._started_ms)

    def _can_run(self, agent: str, others: Mapping[str, Beat], now: float) -> bool:
        if agent not in self._hosts_of:
            return True
        silent = [host for host in self._hosts_of[agent] if host != self._name and host not in others]
        if silent and self.testimony.are_all_silent(self._facts.devices.get(agent, ()), now):
            return False
        if agent in self.beat.runs:
            return True
        if now < self._listens_until or not (self._facts.is_caught_up or agent in self._able):
            return False
        return all(self._is_replaceable(host, agent, now) for host in silent)

    def _is_replaceable(self, host: str, agent: str, now: float) -> bool:
        silence_s, testimony = self.silence_s(host, now), self.testimony
        if self._is_awaited(host, now):
            return False
        if silence_s < (SILENCE_S if host in self._heard else RETURN_S) or self._expects_silence(host, now):
            return False
        if testimony.any_has_answered(now - silence_s + SUSPECT_S, now):
            return True
        may_act_blindly = not testimony.names or host not in self._heard or agent in self._facts.needed_here
        return may_act_blindly and silence_s >= BLIND_S and not testimony.is_one_returning(now)

    def _is_awaited(self, host: str, now: float) -> bool:
        """Return True while a new rival has time to send its first beat."""
        return now < self._new_rivals.get(host, -math.inf) + RETURN_S

    def _expects_silence(self, host: str, now: float) -> bool:
        """After a restart of the router, the other host may still be waiting for its own address."""
        heard, testimony = self._heard.get(host), self.testimony
        if heard is None or self.beat.leads:
            return False
        is_own_loss = testimony.lossy_since <= heard.at and now < heard.at + BLIND_S
        return is_own_loss or heard.at < testimony.route_back_at > now - BLIND_S

    def _fitness(self, others: Mapping[str, Beat], now: float) -> Fitness:
        facts, testimony = self._facts, self.testimony
        doubted = doubted_devices(beat.fitness for beat in others.values() if beat.fitness is not None)
        self._doubted_since = {device: self._doubted_since.get(device, now) for device in doubted}
        dialled = {device for agent in self._hosts_of for device in facts.devices.get(agent, ())}
        return Fitness(
            facts.failing_programs | {STORE} if facts.is_store_failing else facts.failing_programs,
            testimony.lost(dialled),
            frozenset(name for name, since in self._doubted_since.items() if testimony.has_answered(name, since, now)),
            testimony.is_lossy,
            facts.favour,
        )

    def _note_fitter_hosts(self, others: dict[str, Beat], now: float) -> None:
        """A device counts against the lead if it has lost it, and against another host until that has reached it."""
        own, fitter = self.beat.fitness, []
        if self.beat.leads and own is not None:
            handicaps = _handicaps(self._able_hosts(others | {self._name: self.beat}))
            fitter = [host for host in others if host in handicaps and handicaps[host] < Handicap.of(own, own.lost)]
        self._fitter_since = {host: self._fitter_since.get(host, now) for host in fitter}

    def _should_resign(self, now: float) -> bool:
        own = self.beat.fitness
        if own is None or not self._fitter_since:
            return False
        handicaps = _handicaps(self._able_hosts(self._beats(now)))
        for host, since in self._fitter_since.items():
            is_urgent = not handicaps[host].differs_only_in_preference(Handicap.of(own, own.lost))
            is_settled = now >= self._heard[host].since + SETTLED_S
            if is_settled and now >= since + (FAILING_S if is_urgent else PREFERRED_S):
                return True
        return False

    def _reach(self, now: float) -> int:
        before, self._unheard = self._unheard, set(self.unheard(now))
        if self._unheard - before:  # an earlier separation says nothing about this one
            self._counts.clear()
        count = len(self.testimony.answering)
        while self._counts and self._counts[-1][1] >= count:
            self._counts.pop()
        self._counts.append((now, count))
        while self._counts[0][0] < now - REACH_S:
            self._counts.popleft()
        return self._counts[0][1]

    def _able_hosts(self, beats: Mapping[str, Beat]) -> dict[str, Beat]:
        return {host: beat for host, beat in beats.items() if not beat.offers.isdisjoint(self._hosts_of)}

    def _should_lead(self, now: float) -> bool:
        beats = self._beats(now)
        able = self._able_hosts(beats)
        if self._name not in able:
            return False
        if lead := _lead_among(beats):
            return lead == self._name and not self._should_resign(now)
        if any(self._is_awaited(host, now) for host in self.unheard(now)):
            return False
        handicaps = _handicaps(able)

        def rank(host: str) -> tuple[object, ...]:
            running = len(able[host].runs & self._hosts_of.keys())
            return handicaps.get(host, ()), -running, _rank(host, able[host])

        return min(able, key=rank) == self._name

    def _should_run(self, agent: str, beats: Mapping[str, Beat], now: float) -> bool:
        if agent not in self._hosts_of:
            return True
        able = {host: beat for host, beat in beats.items() if agent in beat.offers}
        running = {host: beat for host, beat in able.items() if agent in beat.runs}
        lead = _lead_among(beats)
        if not running and lead in self._heard and now < self._heard[lead].since + BEAT_S:
            return False  # its agent may have rested while this host was silent, and be about to go on
        if running.keys() == {self._name} and not self._gives_way_to(lead, able):
            return True
        chosen = lead if lead in able else _best(running or able)
        return chosen == self._name and (self._name in running or not running)

    def _gives_way_to(self, lead: str, able: Mapping[str, Beat]) -> bool:
        """Return True if an agent that runs here is to move to the lead."""
        if self._facts.is_house:
            return True
        own = self.beat.fitness
        handicaps = _handicaps(able)
        return own is not None and lead in handicaps and handicaps[lead] < Handicap.of(own, own.lost)


def _roaming(agents: Mapping[str, frozenset[str]]) -> dict[str, list[str]]:
    hosts_of: dict[str, list[str]] = {}
    for host, own in sorted(agents.items()):
        for agent in sorted(own):
            hosts_of.setdefault(agent, []).append(host)
    return {agent: hosts for agent, hosts in hosts_of.items() if len(hosts) > 1}


def _has_sound_instance(agent: str, beats: Mapping[str, Beat]) -> bool:
    return any(agent in beat.offers and not (beat.fitness and agent in beat.fitness.failing) for beat in beats.values())


def _handicaps(beats: Mapping[str, Beat]) -> dict[str, Handicap]:
    """Return the handicap of each host, or none at all if one of them would not agree."""
    reports = {host: beat.fitness for host, beat in beats.items() if beat.fitness is not None}
    if len(reports) < len(beats):
        return {}
    doubted = doubted_devices(reports.values())
    return {host: Handicap.of(report, doubted - report.reached) for host, report in reports.items()}


def _rank(host: str, beat: Beat) -> tuple[bool, bool, int, int, str]:
    if not beat.leads:
        return True, False, 0, beat.since_ms, host
    return False, beat.fitness is not None and beat.fitness.is_lossy, -beat.reach, beat.since_ms, host


def _lead_among(beats: Mapping[str, Beat]) -> str:
    return _best({host: beat for host, beat in beats.items() if beat.leads})


def _best(beats: Mapping[str, Beat]) -> str:
    return min(beats, key=lambda host: _rank(host, beats[host]), default="")
