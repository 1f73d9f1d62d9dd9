"""The election of the lead, as one host sees it. Pure: times are arguments, in seconds of a steady clock.

An agent with instances on several hosts *roams*. Those hosts are *candidates*, and each other's *rivals*. There is no
vote, since two hosts have no majority. Each candidate sends a heartbeat every second, and decides only for itself
whether it leads and which agents it runs. All apply the same rules to the same heartbeats, so they come to agree.

Silence is ambiguous: the rival may be dead, or this host's own cable may be out. To find out, a host probes
*witnesses*, which are the router and the network devices of the house. For example, attic leads and loses its power:

====== ==========================================================================================
0 s    cellar gets attic's last heartbeat.
1.5 s  cellar suspects a failure, and probes the router. It answers, so cellar's network works.
3 s    attic is silent and *replaceable*. cellar now leads, and starts the roaming agents.
60 s   attic is back. It hears that cellar leads, and stands by.
====== ==========================================================================================

Had cellar's own cable been pulled, the router would not have answered, and cellar would have remained a standby.

The rules, which the methods cite by number:

1. A roaming agent runs on the lead. If the lead cannot run it, it stays where it is, or goes to the best other host.
   Without a house, it also stays where it runs unless the lead is fitter: a standby displaces nothing.
   After a house has booted, the lead's instance gets :data:`STARTING_S` to come up.
2. A host starts an agent only once it has caught up, and each other host of that agent is heard or replaceable.
3. A silent host is replaceable once a witness has answered during its silence. A witness that has just come back does
   not count yet, because the silent host may be about to follow.
4. Without a witness, a silent host is replaceable after :data:`UNCONFIRMED_S`, but only where waiting would be worse:
   the house has no witnesses, this host has not heard the other since it started, or its own devices need a controller.
5. A lead needs no witness to stay. But while a rival is silent, an agent is suspended if none of its own devices
   answers, so that it has nothing stale to send when they return.
6. If two leads meet, one on a lossy link steps down. Otherwise, the one that has reached more witnesses stays, or else
   the older one. A heartbeat from before their separation does not count for that. See ``ranking``.
7. A host that has stalled for long enough to be replaced gives up everything, and starts over.
8. A lead resigns once another host has been fitter for a while, and the fittest host follows it. See ``fitness``.
9. A host whose own link is lossy, or that has just got its address back, expects silences. It waits
   :data:`UNCONFIRMED_S`.
10. A host sends no heartbeats until it learns of its first standby. So a new rival gets time to answer.
11. A metered host leads last, unless the owner favours it. Hosts that rank differently could all wait for each other,
    so this changes only what a host reports of itself.

Start reading at :meth:`Election.step`. docs/internals/election.md has more examples, and the limits.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, NamedTuple

import msgspec

from kvnode.model.hosts import SILENCE_S

from .fitness import STORE, Favour, Fitness, Handicap, as_last_resort, lost_devices
from .heartbeat import HEARTBEAT_S, Heartbeat
from .ranking import best_among, handicaps_of, lead_among, next_lead, precedence
from .reachability import RETURN_S, Reachability

SUSPECT_S: Final = 1.5
"""After this much silence, a host begins to ask its witnesses."""
UNCONFIRMED_S: Final = 30.0
"""The silence that a takeover needs when witnesses cannot confirm the failure."""
REACH_S: Final = 30.0
"""Leads compare their lowest counts of witnesses within this time: when they meet, the network is whole again."""
FAILING_S: Final = 2.0
"""A lead resigns once another host has been fitter for this long."""
PREFERRED_S: Final = 60.0
"""It waits this long for a host that is only preferred, so that one which keeps failing does not take turns with it."""
STARTING_S: Final = 30.0
"""After a boot, a standby's instance waits this long for the lead's, which may be on a slower machine."""
SETTLED_S: Final = 10.0
"""It resigns only for a host that it has heard for this long, whose writes during a partition are undone by then."""


@dataclass(frozen=True, slots=True)
class Facts:
    """The situation of a host, apart from heartbeats and witnesses."""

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
    metered: frozenset[str] = frozenset()
    """The hosts whose links are metered."""


@dataclass(slots=True)
class _LastHeard:
    heartbeat: Heartbeat
    at: float
    since: float
    """The start of its present run of heartbeats."""
    repeated_at: float = math.inf
    """When the same heartbeat first came again, after the host had been replaced."""


class _WitnessCount(NamedTuple):
    at: float
    answering: int


class Election:
    """The state of the host `name`, which starts at `now`. `witnesses` are those that have answered in earlier runs."""

    def __init__(self, name: str, now: float, wall_ms: int, witnesses: tuple[str, ...] = ()) -> None:
        self._name: Final = name
        self._started_at = now
        self._stepped_at = now
        self._listens_until = now
        """After a stall, this host starts no agent before this time."""
        self._started_ms: Final = wall_ms
        self._heard: Final[dict[str, _LastHeard]] = {}
        self.reachability: Final = Reachability(witnesses)
        self._witness_counts: Final[deque[_WitnessCount]] = deque()
        self._unheard: set[str] = set()
        self._runnable: frozenset[str] = frozenset()
        """The agents that this host could run, including those that it leaves to a healthier host."""
        self._lost_elsewhere_since: dict[str, float] = {}
        """The devices that another host has lost, each with the time at which this one learned of it."""
        self._fitter_since: dict[str, float] = {}
        """While this host leads, the hosts that would be better leads."""
        self._rivals: frozenset[str] = frozenset()
        self._new_rivals: dict[str, float] = {}
        """The hosts that have not been heard since they became rivals, each with that time."""
        self._facts = Facts({}, frozenset())
        self._hosts_of: dict[str, list[str]] = {}
        """The hosts of each roaming agent."""
        self._first_offered_at: Final[dict[str, float]] = {}
        self._have_run: Final[set[str]] = set()
        """The agents that have run on any host since this one started."""
        self.heartbeat = Heartbeat(since_ms=wall_ms)
        """This host's own report, as of the last step."""

    # -- input -------------------------------------------------------------------------------------------------

    def on_heartbeat(self, host: str, heartbeat: Heartbeat, now: float) -> bool:
        """Record another host's heartbeat. Return True if it calls for a step."""
        previous = self._heard.get(host)
        if previous is not None and self._may_be_delayed(heartbeat, previous, now):
            return False
        heard = _LastHeard(heartbeat, at=now, since=now)
        self._heard[host] = heard
        self._new_rivals.pop(host, None)
        if previous is None:
            return True
        if now < previous.at + SILENCE_S:
            heard.since = previous.since
        was_suspected = now >= previous.at + SUSPECT_S
        return was_suspected or heartbeat != previous.heartbeat

    def _may_be_delayed(self, heartbeat: Heartbeat, previous: _LastHeard, now: float) -> bool:
        """Return True if a replaced lead may have sent this heartbeat before it was cut off (rule 6).

        TCP delivers it when the cable is back. It still counts all witnesses, so it would depose the new lead.
        """
        is_repeat_of_a_lead = heartbeat.leads and heartbeat == previous.heartbeat
        if not is_repeat_of_a_lead:
            return False
        was_replaced = now >= previous.at + SILENCE_S and bool(self.lead(now))
        if not was_replaced:
            return False
        previous.repeated_at = min(previous.repeated_at, now)
        return now < previous.repeated_at + HEARTBEAT_S / 2

    def note_traffic(self, host: str, at: float) -> None:
        """Note when anything last came from a host. After a silence, only a new heartbeat counts."""
        heard = self._heard.get(host)
        if heard is not None and at < heard.at + SILENCE_S:
            heard.at = max(heard.at, at)

    def step(self, facts: Facts, now: float, wall_ms: int) -> None:
        """Decide anew. Call it after each input, and on a candidate at least every :data:`HEARTBEAT_S`."""
        if self._has_stalled(now):
            self._start_over(now)
        self._stepped_at = now
        if facts.agents != self._facts.agents:
            self._update_rivals(facts.agents, now)
        self._facts = facts

        # Each decision goes into this host's heartbeat, where the next one reads it.
        others = self._live_peers(now)
        self._decide_offers(others, now)
        self._decide_lead(others, now, wall_ms)
        self._decide_runs(others, now)

    def _update_rivals(self, agents: Mapping[str, frozenset[str]], now: float) -> None:
        self._hosts_of = _hosts_of_roaming_agents(agents)
        candidates = frozenset(host for hosts in self._hosts_of.values() for host in hosts)
        rivals = candidates - {self._name}
        for host in rivals - self._rivals:
            self._new_rivals[host] = now
        self._rivals = rivals

    # -- results -----------------------------------------------------------------------------------------------

    @property
    def is_candidate(self) -> bool:
        """True if this host has a roaming agent."""
        return any(self._name in hosts for hosts in self._hosts_of.values())

    def is_isolated(self, now: float) -> bool:
        """Return True if this host has witnesses, and none of them counts."""
        return self.reachability.are_all_silent(self.reachability.names, now)

    def is_offline(self, now: float) -> bool:
        """Return True if this host has lost a rival and all its witnesses, a router among them."""
        if not self.unheard(now) or not self.is_isolated(now):
            return False
        routers = set(self.reachability.names).difference(*self._facts.devices.values())
        return bool(routers)

    @property
    def is_any_device_lost(self) -> bool:
        """True if any host has lost a device."""
        return bool(self._lost_elsewhere_since or (self.heartbeat.fitness and self.heartbeat.fitness.lost))

    def needs_probes(self, now: float) -> bool:
        """Return True if a decision waits for the witnesses."""
        is_asked = any(now < since + RETURN_S for since in self._lost_elsewhere_since.values())
        is_resigning = any(now < since + RETURN_S for since in self._fitter_since.values())
        return is_asked or is_resigning or self.reachability.is_undecided

    def fitness_of_others(self, now: float) -> list[Fitness]:
        """Return the reports of the other hosts that are heard."""
        return [heartbeat.fitness for heartbeat in self._live_peers(now).values() if heartbeat.fitness is not None]

    def silence_s(self, host: str, now: float) -> float:
        """Return the time for which another host has not been heard."""
        heard = self._heard.get(host)
        return now - (self._started_at if heard is None else heard.at)

    def rivals(self) -> frozenset[str]:
        """Return the other candidates."""
        return self._rivals

    def unheard(self, now: float) -> list[str]:
        """Return the other candidates that are not heard."""
        return sorted(self._rivals - self._live_peers(now).keys())

    def lead(self, now: float) -> str:
        """Return the name of the lead, or an empty text."""
        return lead_among(self._heartbeats(now))

    def active(self, now: float) -> dict[str, str]:
        """Return the host on which each roaming agent runs, or an empty text."""
        active = dict.fromkeys(self._hosts_of, "")
        best_last = sorted(self._heartbeats(now).items(), key=lambda item: precedence(*item), reverse=True)
        for host, heartbeat in best_last:
            active.update(dict.fromkeys(heartbeat.runs & active.keys(), host))
        return active

    def contenders(self, now: float) -> set[str]:
        """Return the other hosts that still run an agent which is active elsewhere."""
        busy = {
            host: heartbeat
            for host, heartbeat in self._live_peers(now).items()
            if not heartbeat.runs.isdisjoint(self._hosts_of)
        }
        if len(busy) + bool(self.heartbeat.runs) <= 1:
            return set()
        active = self.active(now)
        return {
            host for host, heartbeat in busy.items() if any(active.get(agent, host) != host for agent in heartbeat.runs)
        }

    def has_just_woken(self, now: float) -> bool:
        """Return True after a stall, for as long as the input may have waited through it."""
        return now < self._listens_until or self._has_stalled(now)

    def has_heard(self, host: str) -> bool:
        """Return True if a heartbeat of another host has come since this one started."""
        return host in self._heard

    def covered(self, now: float) -> list[str]:
        """Return the agents of this host that another host is ready to run."""
        ready = {agent for heartbeat in self._live_peers(now).values() for agent in heartbeat.offers}
        return sorted(ready & self._facts.agents.get(self._name, frozenset()))

    def next_step(self) -> float:
        """Return the time at which waiting alone next changes something, or infinity."""
        times = [heard.at + wait_s for heard in self._heard.values() for wait_s in (SUSPECT_S, SILENCE_S)]
        times += [since + FAILING_S for since in self._fitter_since.values()]
        return min((time for time in times if time > self._stepped_at), default=math.inf)

    # -- who is alive ------------------------------------------------------------------------------------------

    def _live_peers(self, now: float) -> dict[str, Heartbeat]:
        """Return the heartbeats of the hosts that this one hears."""
        return {host: heard.heartbeat for host, heard in self._heard.items() if now < heard.at + SILENCE_S}

    def _heartbeats(self, now: float) -> dict[str, Heartbeat]:
        return self._live_peers(now) | {self._name: self.heartbeat}

    def _has_stalled(self, now: float) -> bool:
        """Return True if this host has hung for so long that a rival may have replaced it (rule 7)."""
        if now - self._stepped_at < SILENCE_S or not self.is_candidate:
            return False
        live_before = self._live_peers(self._stepped_at)
        return not self._rivals.isdisjoint(live_before)

    def _start_over(self, now: float) -> None:
        self._heard.clear()
        self._started_at = now
        self._listens_until = now + SUSPECT_S  # the heartbeats that have queued up meanwhile are old
        self._runnable = frozenset()
        self.heartbeat = Heartbeat(since_ms=self._started_ms)

    # -- what this host could run ------------------------------------------------------------------------------

    def _decide_offers(self, others: Mapping[str, Heartbeat], now: float) -> None:
        self._runnable = frozenset(agent for agent in self._facts.ready if self._can_run(agent, others, now))
        better_elsewhere = {agent for agent in self._facts.failing_programs if _has_healthy_instance(agent, others)}
        fitness = self._fitness(others, now)
        reach = self._lowest_reach(now)
        if self._leads_last():
            fitness = as_last_resort(fitness)
            reach = 0
        elif self._must_outbid(others):
            fitness = msgspec.structs.replace(fitness, favour=Favour.CHOSEN)
        self.heartbeat = msgspec.structs.replace(
            self.heartbeat, offers=self._runnable - better_elsewhere, fitness=fitness, reach=reach
        )

    def _leads_last(self) -> bool:
        """Return True if this host is metered, and has a rival that is not (rule 11)."""
        metered = self._facts.metered
        return self._name in metered and self._facts.favour is Favour.NONE and not self._rivals <= metered

    def _must_outbid(self, others: Mapping[str, Heartbeat]) -> bool:
        """Return True if a metered host has the lead, or could get it, because its release (0.9) lacks rule 11."""
        metered = self._facts.metered
        if self._name in metered or self.heartbeat.leads:
            return False
        for host in metered.intersection(self._rivals, others):
            fitness = others[host].fitness
            if fitness is None or fitness.favour is not Favour.NONE:
                continue
            if fitness != as_last_resort(fitness) and lead_among(others) in ("", host):
                return True
        return False

    def _can_run(self, agent: str, others: Mapping[str, Heartbeat], now: float) -> bool:
        """Return True if this host may keep or start an agent (rules 2 and 5)."""
        if agent not in self._hosts_of:
            return True
        silent_hosts = [host for host in self._hosts_of[agent] if host != self._name and host not in others]
        devices = self._facts.devices.get(agent, ())
        if silent_hosts and self.reachability.are_all_silent(devices, now):
            return False
        if agent in self.heartbeat.runs:
            return True
        if now < self._listens_until:
            return False
        has_caught_up = self._facts.is_caught_up or agent in self._runnable
        return has_caught_up and all(self._is_replaceable(host, agent, now) for host in silent_hosts)

    def _is_replaceable(self, host: str, agent: str, now: float) -> bool:
        """Return True if an agent may be taken over from a silent host (rules 3 and 4)."""
        if self._is_awaited(host, now) or self._expects_silence(host, now):
            return False
        was_heard = host in self._heard
        silence_s = self.silence_s(host, now)
        timeout_s = SILENCE_S if was_heard else RETURN_S
        if silence_s < timeout_s:
            return False

        suspected_at = now - silence_s + SUSPECT_S
        if self.reachability.any_has_answered(suspected_at, now):
            return True

        if silence_s < UNCONFIRMED_S or self.reachability.is_any_returning(now):
            return False
        has_witnesses = bool(self.reachability.names)
        return not has_witnesses or not was_heard or agent in self._facts.needed_here

    def _is_awaited(self, host: str, now: float) -> bool:
        """Return True while a new rival has time to send its first heartbeat (rule 10)."""
        return now < self._new_rivals.get(host, -math.inf) + RETURN_S

    def _expects_silence(self, host: str, now: float) -> bool:
        """Return True if this standby's own network explains why a host is silent (rule 9)."""
        heard = self._heard.get(host)
        if heard is None or self.heartbeat.leads:
            return False
        was_already_lossy = self.reachability.lossy_since <= heard.at
        if was_already_lossy and now < heard.at + UNCONFIRMED_S:
            return True
        # After a restart of the router, the other host may still be waiting for its own address.
        route_back_at = self.reachability.route_back_at
        return route_back_at > heard.at and route_back_at > now - UNCONFIRMED_S

    def _fitness(self, others: Mapping[str, Heartbeat], now: float) -> Fitness:
        lost_elsewhere = lost_devices(other.fitness for other in others.values() if other.fitness is not None)
        self._lost_elsewhere_since = {device: self._lost_elsewhere_since.get(device, now) for device in lost_elsewhere}
        reached = frozenset(
            device
            for device, since in self._lost_elsewhere_since.items()
            if self.reachability.has_answered(device, since, now)
        )
        dialled = {device for agent in self._hosts_of for device in self._facts.devices.get(agent, ())}
        failing = self._facts.failing_programs
        if self._facts.is_store_failing:
            failing = failing | {STORE}
        return Fitness(
            failing=failing,
            lost=self.reachability.lost(dialled),
            reached=reached,
            is_lossy=self.reachability.is_lossy,
            favour=self._facts.favour,
        )

    def _lowest_reach(self, now: float) -> int:
        """Count the witnesses that answer, and return the lowest count within :data:`REACH_S`."""
        unheard = set(self.unheard(now))
        if unheard - self._unheard:  # an earlier separation says nothing about this one
            self._witness_counts.clear()
        self._unheard = unheard

        # A sliding-window minimum: the queue ascends, so its first sample is the lowest.
        samples = self._witness_counts
        answering = len(self.reachability.answering)
        while samples and samples[-1].answering >= answering:
            samples.pop()
        samples.append(_WitnessCount(now, answering))
        while samples[0].at < now - REACH_S:
            samples.popleft()
        return samples[0].answering

    # -- whether it leads --------------------------------------------------------------------------------------

    def _decide_lead(self, others: dict[str, Heartbeat], now: float, wall_ms: int) -> None:
        self._fitter_since = {host: self._fitter_since.get(host, now) for host in self._fitter_hosts(others)}
        leads = self._should_lead(now)
        if leads != self.heartbeat.leads:
            since_ms = wall_ms if leads else self._started_ms
            self.heartbeat = msgspec.structs.replace(self.heartbeat, leads=leads, since_ms=since_ms)

    def _should_lead(self, now: float) -> bool:
        heartbeats = self._heartbeats(now)
        eligible = self._eligible(heartbeats)
        if self._name not in eligible:
            return False
        if lead := lead_among(heartbeats):
            return lead == self._name and not self._should_resign(now)
        if any(self._is_awaited(host, now) for host in self.unheard(now)):
            return False
        return next_lead(eligible, self._hosts_of.keys()) == self._name

    def _eligible(self, heartbeats: Mapping[str, Heartbeat]) -> dict[str, Heartbeat]:
        """Return the hosts that offer a roaming agent. Only those can lead."""
        return {
            host: heartbeat for host, heartbeat in heartbeats.items() if not heartbeat.offers.isdisjoint(self._hosts_of)
        }

    def _fitter_hosts(self, others: dict[str, Heartbeat]) -> list[str]:
        """Return the hosts that would be better leads than this one, if it leads.

        A device counts against the lead if it has lost it, and against another host until that has reached it.
        """
        own = self.heartbeat.fitness
        if not self.heartbeat.leads or own is None:
            return []
        own_handicap = Handicap.of(own, own.lost)
        handicaps = handicaps_of(self._eligible(others | {self._name: self.heartbeat}))
        return [host for host in others if host in handicaps and handicaps[host] < own_handicap]

    def _should_resign(self, now: float) -> bool:
        """Return True if another host has been fitter for long enough (rule 8)."""
        own = self.heartbeat.fitness
        if own is None or not self._fitter_since:
            return False
        own_handicap = Handicap.of(own, own.lost)
        handicaps = handicaps_of(self._eligible(self._heartbeats(now)))
        for host, since in self._fitter_since.items():
            is_only_preferred = handicaps[host].differs_only_in_preference(own_handicap)
            wait_s = PREFERRED_S if is_only_preferred else FAILING_S
            is_settled = now >= self._heard[host].since + SETTLED_S
            if is_settled and now >= since + wait_s:
                return True
        return False

    # -- what it runs ------------------------------------------------------------------------------------------

    def _decide_runs(self, others: dict[str, Heartbeat], now: float) -> None:
        heartbeats = others | {self._name: self.heartbeat}
        for heartbeat in heartbeats.values():
            self._have_run.update(heartbeat.runs)
        for agent in self.heartbeat.offers:
            self._first_offered_at.setdefault(agent, now)
        runs = frozenset(agent for agent in self.heartbeat.offers if self._should_run(agent, heartbeats, now))
        standbys = {host for host, heartbeat in heartbeats.items() if not heartbeat.leads}
        apart = self._rivals - standbys if self.heartbeat.leads else frozenset()
        self.heartbeat = msgspec.structs.replace(self.heartbeat, runs=runs, apart=apart)

    def _should_run(self, agent: str, heartbeats: Mapping[str, Heartbeat], now: float) -> bool:
        """Return True if an agent that this host offers belongs here (rule 1)."""
        if agent not in self._hosts_of:
            return True
        offering = {host: heartbeat for host, heartbeat in heartbeats.items() if agent in heartbeat.offers}
        running = {host: heartbeat for host, heartbeat in offering.items() if agent in heartbeat.runs}
        if running and self._name not in running:
            return False  # the other instance has to stop first

        lead = lead_among(heartbeats)
        is_lead_just_back = lead in self._heard and now < self._heard[lead].since + HEARTBEAT_S
        if is_lead_just_back and not running:
            return False  # its agent may have been suspended while this host was silent, and be about to resume

        runs_only_here = running.keys() == {self._name}
        if runs_only_here and not self._gives_way_to(lead, offering):
            return True
        if lead in offering:
            return lead == self._name
        if self._is_starting_on(lead, agent, now):
            return False
        return best_among(running or offering) == self._name

    def _is_starting_on(self, lead: str, agent: str, now: float) -> bool:
        """Return True while the lead's instance may still come up after a boot. `lead` is empty until one is elected.

        Taking over from a quicker standby, it would not learn of the outage, and would trust readings from before it.
        """
        if not self._facts.is_house or agent in self._have_run:
            return False
        belongs_there = not lead or lead in self._hosts_of[agent]
        return belongs_there and now < self._first_offered_at[agent] + STARTING_S

    def _gives_way_to(self, lead: str, offering: Mapping[str, Heartbeat]) -> bool:
        """Return True if an agent that runs here is to move to the lead."""
        if self._facts.is_house:
            return True
        own = self.heartbeat.fitness
        handicaps = handicaps_of(offering)
        if own is None or lead not in handicaps:
            return False
        return handicaps[lead] < Handicap.of(own, own.lost)


def _hosts_of_roaming_agents(agents: Mapping[str, frozenset[str]]) -> dict[str, list[str]]:
    hosts_of: dict[str, list[str]] = {}
    for host, own in sorted(agents.items()):
        for agent in sorted(own):
            hosts_of.setdefault(agent, []).append(host)
    return {agent: hosts for agent, hosts in hosts_of.items() if len(hosts) > 1}


def _has_healthy_instance(agent: str, heartbeats: Mapping[str, Heartbeat]) -> bool:
    for heartbeat in heartbeats.values():
        is_failing = heartbeat.fitness is not None and agent in heartbeat.fitness.failing
        if agent in heartbeat.offers and not is_failing:
            return True
    return False
