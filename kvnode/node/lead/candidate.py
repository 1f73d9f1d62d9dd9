"""Runs a node's part in the election: beats, reports, and its entry below ``@.hosts``.

A node takes part from the moment that an agent first announces itself to it. The decisions are made in ``election``.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from typing import Final, Protocol

import anyio
import anyio.lowlevel
import msgspec

from kvnode.codec.values import pack
from kvnode.core.effects import Change, Notify, Now
from kvnode.core.events import HEARTBEATS
from kvnode.core.messages import Event
from kvnode.core.ticks import Dot, Ticks, name_of
from kvnode.data._lead import BAD_LINK
from kvnode.data.hosts import (
    ANNOUNCE_EVERY_S,
    CATCHING_UP,
    CLAIMS,
    HOST_DOWN,
    HOSTS,
    INSTANCE,
    SILENCE_S,
    Standing,
    agent_of,
)
from kvnode.data.system.wakeup import Wakeup
from kvnode.node.driver import Driver
from kvnode.node.peers.manager import Peers

from .absences import Absences
from .election import BEAT_S, SETTLED_S, Beat, Election, Facts
from .entries import (
    FOLLOWED,
    choice_in,
    devices_in,
    failing_programs_in,
    gateways_on,
    is_house_in,
    is_overtaken_in,
    is_preferred_in,
    on_fallback_in,
    standings_in,
    value_of,
)
from .fitness import Favour, ailments
from .late_events import LateEvents
from .late_readings import LateReadings
from .survey import DOWN_S, Survey
from .verdicts import Verdicts
from .witnesses import Surroundings

SLOW_BEAT_S: Final = 10.0
"""The interval of beats on a host without roaming agents."""
INSTANCE_LOST_S: Final = 3 * ANNOUNCE_EVERY_S
FORGET_S: Final = 600.0
"""An agent that has been gone from a running host for this long no longer belongs to it."""
TICK_S: Final = 0.001
"""The resolution of the node's clock."""
AUTHOR: Final = "node"

_log: Final = logging.getLogger(__name__)


class _Progress(msgspec.Struct, frozen=True):
    """The fields that a heartbeat has beside those of its :class:`Beat`. They change all the time."""

    last_write: Dot | None = None
    sent_ms: int | None = None


_decode_beat: Final = msgspec.msgpack.Decoder(Beat).decode
_decode_progress: Final = msgspec.msgpack.Decoder(_Progress).decode


class Clients(Protocol):
    """The node's clients, as far as the election concerns them."""

    fenced: frozenset[str]
    """The agents that are active on another host. Their decisions are refused here."""
    keeps_back: Callable[[Sequence[Change], int], bool]

    def show_absent(self, statuses: Mapping[bytes, frozenset[str]]) -> None:
        """Show these statuses as lost; see :attr:`Absences.statuses`."""


@dataclass(slots=True)
class _Instance:
    """An agent on this host, as of its last announcement."""

    seen_at: float
    is_ready: bool = False
    role: str = ""


class Candidate:
    """The election at the node of `driver`."""

    def __init__(self, driver: Driver, around: Surroundings, peers: Peers, clients: Clients) -> None:
        self._driver: Final = driver
        self._around: Final = around
        self._peers: Final = peers
        self._clients: Final = clients
        self._absences: Final = Absences(lambda key: tuple(one.dot for one in driver.replica.tree.get(key)))
        self._verdicts: Final = Verdicts(self._has_all)
        self._wake_verdicts: Final = Wakeup()
        self._catching_up_since: dict[str, float] = {}
        self._name: Final = driver.replica.name
        self._wake: Final = Wakeup()
        self._standing = self._read_tree()
        self._ailing_since = math.inf
        now = driver.now()
        self._instances: Final = {agent: _Instance(now.mono / 1000) for agent in self._standing.agents}
        self._election: Final = Election(self._name, now.mono / 1000, now.wall, self._standing.witnesses)
        self._survey: Final = Survey(self._election, around, self._now_s, self._hear_witness)
        self._started: Final = datetime.fromtimestamp(now.wall / 1000, UTC)
        self._emptied: Final = self._standing.emptied if self._standing.agents else self._started
        self._has_tree_changed = False
        self._sent: Beat | None = None
        self._stepped_at = self._beat_at = -math.inf
        self._last_hosts: Final[dict[str, str]] = {}
        """The last host on which each roaming agent was active."""
        self._late: Final = LateEvents()
        driver.drop_events_if(lambda event, now: self._late.is_overtaken(event, now.mono / 1000))
        self._late_readings: Final = LateReadings(partial(is_overtaken_in, driver.replica))
        self._awake_ms = now.wall
        """The wall time of the last step that did not follow a stall."""
        clients.keeps_back = self._keeps_back
        driver.on_deliver(self._hear)
        driver.on_system_notify(self._notice)
        driver.greetings.add(self._greet)

    async def run(self) -> None:
        """Take part until cancelled."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._survey.run)
            tasks.start_soon(self._await_verdicts)
            self._step()
            self._peers.redial(self._election.unheard(self._now_s()))
            while True:
                self._wake.clear()
                self._step()
                while not self._wake.is_set() and (wait_s := self._next_step() - self._now_s()) > 0:
                    await self._wake.wait(wait_s + TICK_S)
                await anyio.lowlevel.checkpoint()

    def _next_step(self) -> float:
        if self._instances and self._others:
            return min(self._beat_at + self._beat_interval_s(), self._election.next_step())
        return self._stepped_at + FORGET_S if self._instances else math.inf

    def _beat_interval_s(self) -> float:
        return BEAT_S if self._election.is_candidate else SLOW_BEAT_S

    def _now_s(self) -> float:
        return self._driver.now().mono / 1000

    # -- input -------------------------------------------------------------------------------------------------

    def _hear(self, event: Event) -> None:
        path = event.path
        if path[0] != "@":
            return
        if path == HEARTBEATS and event.name != self._name and event.principal is None:
            with suppress(msgspec.DecodeError):
                self._hear_beat(event.name, _decode_beat(event.value), _decode_progress(event.value))
        elif path[:2] == CLAIMS and path[4:] == (INSTANCE,) and event.name == self._name:
            said = value_of(event.value)
            if isinstance(said, dict):
                instance = _Instance(self._now_s(), bool(said.get("ready")), str(said.get("role")))
                self._instances[f"{path[2]}/{path[3]}"] = instance
                self._step()  # at once, so that the agent finds the answer when it looks
                self._wake.set()

    def _hear_beat(self, host: str, beat: Beat, progress: _Progress) -> None:
        now, election = self._driver.now(), self._election
        now_s = now.mono / 1000
        was_apart = self._is_silent(host, now_s) or host in election.contenders(now_s)
        if election.hear(host, beat, now_s):
            if beat.leads and election.beat.leads:
                self._beat_at = -math.inf  # it may be back through a third host, and have missed the last beat
            self._wake.set()
        clock_ahead_s = 0.0 if progress.sent_ms is None else (progress.sent_ms - now.wall) / 1000
        self._verdicts.hear(host, progress.last_write, clock_ahead_s, was_apart=was_apart)
        if host in self._verdicts.not_current():
            self._wake.set()

    def _keeps_back(self, changes: Sequence[Change], mono_ms: int) -> bool:
        if not self._election.has_just_woken(mono_ms / 1000):
            return False
        is_roaming = agent_of(changes[0].author) in self._standing.active
        return is_roaming and self._late_readings.keep(changes, self._awake_ms)

    def _hear_witness(self, is_back: bool) -> None:
        if is_back:
            self._peers.redial(self._election.unheard(self._now_s()))
        self._wake.set()

    def _notice(self, changes: Sequence[Notify]) -> None:
        if any(change.key in self._absences.statuses for change in changes):
            self._wake.set()
        if any(change.key.startswith(FOLLOWED) for change in changes):
            self._has_tree_changed = True
            self._wake.set()
        claims = [one for change in changes if change.key.startswith(CLAIMS.key) for one in change.siblings]
        if any(name_of(claim.inc) != self._name for claim in claims) and self._election.beat.leads:
            self._beat_at = -math.inf  # another lead may be back through a third host, and have missed the last beat
            self._wake.set()

    def _greet(self, now: Now) -> None:
        """Send a beat ahead of any data on a new link, so that two leads settle their conflict first."""
        if self._sent is not None:
            self._step()  # this host may just have woken up
            self._send(now, self._election.beat)
        self._survey.hurry()

    def _read_tree(self) -> Standing:
        """Read the other hosts, the devices of the agents, and this host's fitness. Return this host's entry."""
        replica = self._driver.replica
        self._others = standings_in(replica)
        own = self._others.pop(self._name, Standing())
        self._devices = devices_in(replica, self._around.witness_at)
        self._failing_programs = failing_programs_in(replica)
        self._is_preferred = is_preferred_in(replica)
        self._choice = choice_in(replica)
        return own

    # -- deciding ----------------------------------------------------------------------------------------------

    def _step(self) -> None:
        """Decide, and publish the result."""
        now = self._driver.now()
        now_s, election = now.mono / 1000, self._election
        self._stepped_at = now_s
        stored = self._standing
        if self._has_tree_changed:
            self._has_tree_changed = False
            stored = self._read_tree()
        if not self._instances and not self._standing.agents and not self._absences.statuses:
            return
        for host, at_ms in self._driver.heard_at.items():
            election.note_traffic(host, at_ms / 1000)
        facts = self._facts(now)
        election.step(facts, now_s, now.wall)
        self._peers.keep_close(election.rivals())
        silent = {host for host in self._verdicts.heard() if self._is_silent(host, now_s)}
        self._verdicts.step(silent | election.contenders(now_s))
        if self._verdicts.not_current() - silent:
            self._wake_verdicts.set()
        standing = self._new_standing(now, silent)
        self._clients.fenced = frozenset(
            agent for agent, host in standing.active.items() if host not in ("", self._name)
        )
        self._late.note_unheard(standing.unheard, now_s)
        if standing.lead != self._standing.lead:
            _log.info("lead", extra={"host": standing.lead or "none"})
        self._standing = standing
        if not election.has_just_woken(now_s):
            self._awake_ms = now.wall
            self._release_late_readings()
        if standing != stored:
            self._driver.post(self._write, standing)
        if self._others and (election.beat != self._sent or now_s >= self._beat_at + self._beat_interval_s()):
            self._sent, self._beat_at = election.beat, now_s
            self._driver.post(self._send, election.beat)
        self._survey.step(self._others.keys(), self._devices, now_s)
        down = sorted(host for host in self._others if election.silence_s(host, now_s) >= DOWN_S)
        self._report(down, now_s)
        self._report_catching_up(now_s)
        self._report_ailments(now_s)
        self._note_absences(facts, down, now_s)

    def _facts(self, now: Now) -> Facts:
        now_s = now.mono / 1000
        roaming, replica = self._standing.active, self._driver.replica
        for agent, instance in list(self._instances.items()):
            if instance.is_ready and agent not in roaming:
                instance.seen_at = now_s  # only roaming agents repeat their announcement
            if now_s >= instance.seen_at + INSTANCE_LOST_S:
                instance.is_ready = False
            if now_s >= instance.seen_at + FORGET_S:
                del self._instances[agent]
        agents = {host: frozenset(standing.agents) for host, standing in self._others.items()}
        pinned_roles = {instance.role for agent, instance in self._instances.items() if agent not in roaming}
        lacks_controller = "driver" in pinned_roles and "controller" not in pinned_roles
        controllers = frozenset(agent for agent, instance in self._instances.items() if instance.role == "controller")
        return Facts(
            agents | {self._name: frozenset(self._instances)},
            frozenset(agent for agent, instance in self._instances.items() if instance.is_ready),
            replica.is_current and all(link.end_got for link in replica.links.values() if link.name in agents),
            self._devices,
            controllers if lacks_controller else frozenset(),
            is_store_failing=self._driver.store.failure is not None,
            failing_programs=self._failing_programs,
            favour=self._favour(now),
            is_house=is_house_in(replica),
        )

    def _favour(self, now: Now) -> Favour:
        if self._choice is not None and not self._driver.is_stale(self._choice, now.wall):
            return Favour.CHOSEN
        return Favour.PREFERRED if self._is_preferred else Favour.NONE

    def _new_standing(self, now: Now, silent: set[str]) -> Standing:
        now_s, election = now.mono / 1000, self._election
        active = election.active(now_s)
        taken_over = {agent: time for agent, time in self._standing.taken_over.items() if agent in election.beat.runs}
        for agent, host in active.items():
            former = self._last_hosts.get(agent, host)
            if host == self._name != former:
                last_heard_ms = now.wall - round(election.silence_s(former, now_s) * 1000)
                taken_over[agent] = datetime.fromtimestamp(last_heard_ms / 1000, UTC)
            if host:
                self._last_hosts[agent] = host
        return Standing(
            agents=tuple(sorted(self._instances)),
            lead=election.lead(now_s),
            unheard=tuple(election.unheard(now_s)),
            active=active,
            covered=tuple(election.covered(now_s)),
            taken_over=taken_over,
            witnesses=election.testimony.names,
            offline=election.is_offline(now_s),
            current=self._verdicts.current(),
            catching_up=tuple(sorted(self._verdicts.not_current() - silent)),
            started=self._started,
            emptied=max(filter(None, (self._emptied, *(one.emptied for one in self._others.values()))), default=None),
        )

    def _release_late_readings(self) -> None:
        """Write them once the other hosts are current, or before their agent goes on here."""
        if self._late_readings:
            has_met_all = self._election.rivals() <= self._standing.current.keys()
            agents = self._standing.active.keys() if has_met_all else self._election.beat.runs
            self._driver.post(self._write_readings, self._late_readings.release(agents))

    def _write_readings(self, now: Now, changes: list[Change]) -> None:
        for change in changes:
            self._driver.replica.propose([change], now)

    def _write(self, now: Now, standing: Standing) -> None:
        change = Change(HOSTS / (self._name,), pack(standing.value()), AUTHOR, if_changed=True)
        self._driver.replica.propose([change], now)

    def _send(self, now: Now, beat: Beat) -> None:
        state = self._driver.replica.state
        last_write = None if state.inc is None else Dot(state.inc, state.counters[state.inc])
        fields = msgspec.structs.asdict(beat) | msgspec.structs.asdict(_Progress(last_write, now.wall))
        self._driver.replica.send_event(HEARTBEATS, msgspec.msgpack.encode(fields), AUTHOR, now)

    def _note_absences(self, facts: Facts, down: list[str], now_s: float) -> None:
        gone = set(down) - self._driver.replica.reachable()
        current = {self._name, *self._standing.current}
        moved = self._on_fallback(down)
        agents = {host: own - moved for host, own in facts.agents.items()}
        self._absences.step(agents, self._standing.active, gone, current, now_s)
        self._clients.show_absent(self._absences.statuses)

    def _on_fallback(self, down: list[str]) -> set[str]:
        """Return the agents that have lost their node, and go on through another ``--node``. A house gives only one."""
        replica = self._driver.replica
        if is_house_in(replica):
            return set()
        agents = {agent for host in down for agent in self._others[host].agents}
        agents -= {agent for agent, instance in self._instances.items() if instance.is_ready}
        return on_fallback_in(replica, agents, set(down))

    def _report(self, down: list[str], now_s: float) -> None:
        """Report the hosts that are down, on one host only. A host that is cut off cannot tell."""
        up = {host: standing.agents for host, standing in self._others.items() if host not in down}
        up[self._name] = self._standing.agents
        if not down or self._election.is_dark(now_s) or self._name != (self._standing.lead or min(up)):
            self._driver.report(HOST_DOWN, "hosts", "all hosts are heard", resolved=True)
            return
        stopped = {agent for host in down for agent in self._others[host].agents}.difference(*up.values())
        stopped -= self._on_fallback(down)
        text = f"{' and '.join(down)} {'is' if len(down) == 1 else 'are'} down or cut off; "
        text += f"this stops {', '.join(sorted(stopped))}" if stopped else f"{self._name} runs the house"
        if gateways := gateways_on(self._driver.replica, down):
            text += f"{', and' if stopped else ', but without'} {', '.join(gateways)}"
        if unseen := [host for host in down if not self._election.has_heard(host)]:
            text += f"; the last changes on {' and '.join(unseen)} may be missing here"
        reported = self._driver.reports.get(HOST_DOWN, "hosts")
        if reported is None or reported.text != text:
            self._driver.report(HOST_DOWN, "hosts", text)

    def _report_ailments(self, now_s: float) -> None:
        own = self._election.beat.fitness
        found = ailments(own, self._election.fitness_of_others(now_s)) if own is not None else []
        self._ailing_since = min(self._ailing_since, now_s) if found else math.inf
        if now_s < self._ailing_since + SETTLED_S:
            self._driver.report(BAD_LINK, "hosts", "its network works again", resolved=True)
            return
        text = f"{self._name} {', and '.join(found)}, so it leads only as a last resort"
        reported = self._driver.reports.get(BAD_LINK, "hosts")
        if reported is None or reported.text != text:
            self._driver.report(BAD_LINK, "hosts", text)

    # -- verdicts ----------------------------------------------------------------------------------------------

    def _is_silent(self, host: str, now_s: float) -> bool:
        """A host without roaming agents sends its beats less often."""
        election = self._election
        limit_s = SILENCE_S if host in election.rivals() else DOWN_S
        return not election.has_heard(host) or election.silence_s(host, now_s) >= limit_s

    def _has_all(self, host: str, last_write: Dot | None) -> bool:
        """A link's first session also brings the host's earlier runs, and what it has from others."""
        replica = self._driver.replica
        if not all(link.end_got for link in replica.links.values() if link.name == host):
            return False
        return last_write is None or Ticks.upto(last_write.tick) <= replica.known[last_write.inc]

    def _report_catching_up(self, now_s: float) -> None:
        before = self._catching_up_since
        self._catching_up_since = {host: before.get(host, now_s) for host in self._standing.catching_up}
        slow = [host for host, since in self._catching_up_since.items() if now_s >= since + DOWN_S]
        if not slow:
            self._driver.report(CATCHING_UP, "hosts", "it has caught up", resolved=True)
        elif self._driver.reports.get(CATCHING_UP, "hosts") is None:
            text = f"{self._name} is still catching up with {' and '.join(slow)}, so it may show old values"
            self._driver.report(CATCHING_UP, "hosts", text)

    async def _await_verdicts(self) -> None:
        while True:
            await self._wake_verdicts.wait()
            self._wake_verdicts.clear()
            await self._driver.wait_until(lambda: self._verdicts.has_news() or not self._standing.catching_up)
            self._step()
