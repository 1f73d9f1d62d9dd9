"""Connects the election to a node: gathers its input, and publishes its result.

A node takes part from the moment that an agent first announces itself to it. Heartbeats, probe results and changes of
the tree are recorded as they arrive, and wake the loop. Each step then asks ``election``, and publishes the answer in
two ways: as a heartbeat for the other hosts, and as the entry ``@.hosts.HOST`` (a :class:`Standing`) for local agents.

For example, ``rules/house`` starts on cellar while it already runs on attic. Its announcement triggers a step. cellar's
heartbeat now offers the agent, and ``@.hosts.cellar`` says that it is active on attic, so the new instance stands by.
When attic dies, a later step writes that it is active on cellar. The instance watches the entry, and starts to work.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import Final, Protocol

import anyio
import anyio.lowlevel
import msgspec

from kvnode.codec.values import pack
from kvnode.core.change import Change
from kvnode.core.effects import Notify, Now
from kvnode.core.events import HEARTBEATS, REPEATED
from kvnode.core.messages import Event
from kvnode.core.peer_state import PeerState
from kvnode.core.ticks import Dot, Ticks, name_of
from kvnode.data.system.wakeup import Wakeup
from kvnode.model.hosts import (
    CLAIMS,
    HOSTS,
    INSTANCE,
    SILENCE_S,
    Standing,
    agent_of,
)
from kvnode.node.driver import Driver
from kvnode.node.peers.manager import Peers
from kvnode.node.upkeep.removed import REMOVED

from .absences import Absences
from .election import Election, Facts
from .entries import (
    FOLLOWED,
    choice_in,
    devices_in,
    failing_programs_in,
    has_conflict_in,
    has_former_entry_in,
    is_house_in,
    is_overtaken_in,
    is_preferred_in,
    links_in,
    metered_in,
    on_fallback_in,
    standings_in,
    value_of,
)
from .fitness import Favour
from .heartbeat import HEARTBEAT_S, Heartbeat, Progress, decode_heartbeat, decode_progress, encode_heartbeat
from .instances import FORGET_S, LocalInstances
from .late_events import LateEvents
from .late_readings import LateReadings
from .prober import DOWN_S, Prober
from .relevance import RelevantHosts
from .remote_hosts import RemoteHosts
from .reports import HostReports
from .verdicts import Verdicts
from .witnesses import Surroundings

SLOW_HEARTBEAT_S: Final = 10.0
"""The interval of heartbeats on a host without roaming agents."""
TICK_S: Final = 0.001
"""The resolution of the node's clock."""
AUTHOR: Final = "node"

_log: Final = logging.getLogger(__name__)


class Fence(Protocol):
    """The check on clients' writes, as far as the election controls it."""

    fenced: frozenset[str]
    """The agents that are active on another host. Their decisions are refused here."""
    keeps_back: Callable[[Sequence[Change], int], bool]


class Clients(Protocol):
    """The node's clients, as far as the election concerns them."""

    def show_absent(self, statuses: Mapping[bytes, frozenset[str]]) -> None:
        """Show these statuses as lost; see :attr:`Absences.statuses`."""


class Candidate:
    """The election at the node of `driver`."""

    def __init__(self, driver: Driver, network: Surroundings, peers: Peers, clients: Clients, fence: Fence) -> None:
        self._driver: Final = driver
        self._network: Final = network
        self._peers: Final = peers
        self._clients: Final = clients
        self._fence: Final = fence
        self._name: Final = driver.replica.name
        self._wake: Final = Wakeup()
        self._standing = self._read_tree()
        self._entry = self._standing
        """The part of the standing that is in the tree."""
        self._relevant: Final = RelevantHosts(partial(has_conflict_in, driver.replica))
        self._has_tree_changed = False

        now = driver.now()
        self._started: Final = datetime.fromtimestamp(now.wall / 1000, UTC)
        self._emptied: Final = self._standing.emptied if self._standing.agents else self._started
        self._instances: Final = LocalInstances(self._standing.agents, now.mono / 1000)
        self._election: Final = Election(self._name, now.mono / 1000, now.wall, self._standing.witnesses)
        self._prober: Final = Prober(
            self._election, network, self._now_s, self._on_probe_result, is_metered=driver.replica.is_metered
        )
        self._remote: Final = RemoteHosts(self._name)
        self._reports: Final = HostReports(driver, self._election)
        self._stepped_at = -math.inf
        self._sent: Heartbeat | None = None
        self._sent_at = -math.inf
        self._greeted_all_at = now.mono / 1000
        """When a new link last caused a heartbeat to all hosts. The links of a start share one."""
        self._greeting_due_at = math.inf
        self._last_hosts: Final[dict[str, str]] = {}
        """The last host on which each roaming agent was active."""

        self._absences: Final = Absences(lambda key: tuple(version.dot for version in driver.replica.tree.get(key)))
        self._verdicts: Final = Verdicts(self._has_all)
        self._wake_verdicts: Final = Wakeup()
        self._late_events: Final = LateEvents()
        self._late_readings: Final = LateReadings(partial(is_overtaken_in, driver.replica))
        self._awake_ms = now.wall
        """The wall time of the last step that did not follow a stall."""

        driver.drop_events_if(lambda event, now: self._late_events.is_overtaken(event, now.mono / 1000))
        fence.keeps_back = self._keeps_back
        driver.on_deliver(self._on_event)
        driver.on_system_notify(self._on_tree_change)
        driver.greetings.add(self._on_new_link)

    async def run(self) -> None:
        """Take part until cancelled."""
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self._prober.run)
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
        if not self._instances:
            return math.inf
        if not self._others:
            return self._stepped_at + FORGET_S
        return min(self._heartbeat_due_at(), self._election.next_step())

    def _heartbeat_due_at(self) -> float:
        return min(self._sent_at + self._heartbeat_interval_s(), self._greeting_due_at)

    def _heartbeat_interval_s(self) -> float:
        return HEARTBEAT_S if self._election.is_candidate else SLOW_HEARTBEAT_S

    def _now_s(self) -> float:
        return self._driver.now().mono / 1000

    # -- input -------------------------------------------------------------------------------------------------

    def _on_event(self, event: Event) -> None:
        path = event.path
        if path[0] != "@":
            return
        if event.name == self._name:
            if path[:2] == CLAIMS and path[4:] == (INSTANCE,):
                self._on_announcement(f"{path[2]}/{path[3]}", value_of(event.value))
        elif path == HEARTBEATS and event.principal is None:
            with suppress(msgspec.DecodeError):
                self._on_heartbeat(event.name, decode_heartbeat(event.value), decode_progress(event.value))

    def _on_announcement(self, agent: str, announcement: object) -> None:
        if not isinstance(announcement, dict):
            return
        self._instances.on_announcement(agent, announcement, self._now_s())
        self._step()  # at once, so that the agent finds the answer when it looks
        self._wake.set()

    def _on_heartbeat(self, host: str, heartbeat: Heartbeat, progress: Progress) -> None:
        now = self._driver.now()
        election = self._election
        now_s = now.mono / 1000
        self._remote.on_heartbeat(host, progress.asks)
        was_separated = self._is_silent(host, now_s) or host in election.contenders(now_s)
        if election.on_heartbeat(host, heartbeat, now_s):
            if heartbeat.leads and election.heartbeat.leads:
                self._repeat_heartbeat()
            self._wake.set()
        self._relevant.on_offers(host, heartbeat.offers, self._instances.agents())
        clock_ahead_s = 0.0 if progress.sent_ms is None else (progress.sent_ms - now.wall) / 1000
        self._verdicts.on_heartbeat(host, progress.last_write, clock_ahead_s, was_separated=was_separated)
        if host in self._verdicts.not_current():
            self._wake.set()

    def _keeps_back(self, changes: Sequence[Change], mono_ms: int) -> bool:
        """Set a roaming agent's readings aside if they may have waited through a stall. Return True then."""
        if not self._election.has_just_woken(mono_ms / 1000):
            return False
        is_roaming = agent_of(changes[0].author) in self._standing.active
        return is_roaming and self._late_readings.keep(changes, self._awake_ms)

    def _on_probe_result(self, is_back: bool) -> None:
        if is_back:
            self._peers.redial(self._election.unheard(self._now_s()))
        self._wake.set()

    def _on_tree_change(self, changes: Sequence[Notify]) -> None:
        if any(change.key in self._absences.statuses for change in changes):
            self._wake.set()
        if any(change.key.startswith(FOLLOWED) for change in changes):
            self._has_tree_changed = True
            self._wake.set()
        claims = [claim for change in changes if change.key.startswith(CLAIMS.key) for claim in change.siblings]
        is_claimed_elsewhere = any(name_of(claim.inc) != self._name for claim in claims)
        if is_claimed_elsewhere and self._election.heartbeat.leads:
            self._repeat_heartbeat()
            self._wake.set()

    def _repeat_heartbeat(self) -> None:
        """Make a heartbeat due. Another lead may be back through a third host, and have missed the last one."""
        self._sent_at = -math.inf

    def _on_new_link(self, link: PeerState) -> None:
        """Send a heartbeat ahead of any data on a new link, so that two leads settle their conflict first."""
        self._remote.ask_again()
        if self._sent is not None:
            self._step()  # this host may just have woken up
            self._greet(link, self._driver.now())
        self._prober.hurry()

    def _greet(self, link: PeerState, now: Now) -> None:
        """Send a heartbeat to the hosts that a new link may have brought within reach.

        A candidate sends it to all. If every host did, one restart would cost a heartbeat on every link, many times
        over. So the others do that only if they lack a link to some host, and at most once a second.
        """
        replica = self._driver.replica
        now_s = now.mono / 1000
        heartbeat = self._election.heartbeat
        needs_relays = not self._others.keys() <= {peer.name for peer in replica.links.values()}
        allowed_at = self._greeted_all_at + HEARTBEAT_S
        if self._election.is_candidate or (needs_relays and now_s >= allowed_at):
            self._greeted_all_at = now_s
            self._send_heartbeat(now, heartbeat)
            return
        replica.events.greet(link, self._encode(now, heartbeat), AUTHOR)
        self._greeting_due_at = allowed_at if needs_relays else math.inf
        self._wake.set()

    def _read_tree(self) -> Standing:
        """Read the other hosts, the devices of the agents, and this host's fitness. Return this host's entry."""
        replica = self._driver.replica
        self._others = standings_in(replica)
        own = self._others.pop(self._name, Standing())
        self._devices = devices_in(replica, self._network.witness_at)
        self._failing_programs = failing_programs_in(replica)
        self._is_preferred = is_preferred_in(replica)
        self._choice = choice_in(replica)
        self._metered = metered_in(replica)
        return own

    # -- deciding ----------------------------------------------------------------------------------------------

    def _step(self) -> None:
        """Decide, and publish the result."""
        now = self._driver.now()
        now_s = now.mono / 1000
        self._stepped_at = now_s
        if self._has_tree_changed:
            self._has_tree_changed = False
            self._entry = self._read_tree()
        takes_part = self._instances or self._standing.agents or self._absences.statuses
        if not takes_part:
            return

        for host, at_ms in self._driver.heard_at.items():
            self._election.note_traffic(host, at_ms / 1000)
        self._follow_remote_hosts(now_s)
        self._instances.expire(self._standing.active, now_s)
        facts = self._facts(now)
        self._election.step(facts, now_s, now.wall)
        self._peers.keep_close(self._election.rivals())
        catching_up = self._update_verdicts(now_s)

        self._apply_standing(self._new_standing(now, catching_up), now)
        entry = self._relevant.entry_for(self._standing, self._election.rivals())
        if entry != self._entry or has_former_entry_in(self._driver.replica):
            self._entry = entry
            self._driver.post(self._write_standing, entry)
        self._send_heartbeat_if_due(now_s)
        self._prober.step(self._others.keys(), self._devices, now_s)

        down = sorted(host for host in self._others if self._election.silence_s(host, now_s) >= DOWN_S)
        on_fallback = self._agents_on_fallback(down)
        missed = [] if self._is_removed() else down
        self._reports.report_down(missed, self._standing, self._others, on_fallback, now_s)
        self._reports.report_catching_up(self._standing.catching_up, now_s)
        self._reports.report_bad_link(now_s)
        self._note_absences(facts, down, on_fallback, now_s)

    def _follow_remote_hosts(self, now_s: float) -> None:
        """Let a route stand in for the heartbeats that metered links leave out."""
        links = links_in(self._driver.replica) if self._metered else {}
        heard = {host for host in self._verdicts.current() if self._election.silence_s(host, now_s) < SILENCE_S}
        if self._remote.step(links, metered=self._metered, hosts=self._others.keys(), heard=heard):
            self._repeat_heartbeat()
        for host in self._remote.presumed_alive():
            self._election.note_traffic(host, now_s)

    def _apply_standing(self, standing: Standing, now: Now) -> None:
        """Put a result into effect at this node."""
        now_s = now.mono / 1000
        self._fence.fenced = frozenset(agent for agent, host in standing.active.items() if host not in ("", self._name))
        self._late_events.note_unheard(standing.unheard, now_s)
        if standing.lead != self._standing.lead:
            _log.info("lead", extra={"host": standing.lead or "none"})
        self._standing = standing
        if not self._election.has_just_woken(now_s):
            self._awake_ms = now.wall
            self._release_late_readings()

    def _send_heartbeat_if_due(self, now_s: float) -> None:
        if not self._others:
            return
        heartbeat = self._election.heartbeat
        if heartbeat != self._sent or now_s >= self._heartbeat_due_at():
            self._greeting_due_at = math.inf
            self._sent = heartbeat
            self._sent_at = now_s
            self._driver.post(self._send_heartbeat, heartbeat)

    def _facts(self, now: Now) -> Facts:
        replica = self._driver.replica
        agents = {host: frozenset(standing.agents) for host, standing in self._others.items()}
        are_links_synced = all(link.end_got for link in replica.links.values() if link.name in agents)
        return Facts(
            agents=agents | {self._name: self._instances.agents()},
            ready=frozenset() if self._is_removed() else self._instances.ready(),
            is_caught_up=replica.is_current and are_links_synced,
            devices=self._devices,
            needed_here=self._instances.needed_controllers(self._standing.active),
            is_store_failing=self._driver.store.failure is not None,
            failing_programs=self._failing_programs,
            favour=self._favour(now),
            is_house=is_house_in(replica),
            metered=self._metered,
        )

    def _is_removed(self) -> bool:
        return self._driver.reports.get(REMOVED, self._name) is not None

    def _favour(self, now: Now) -> Favour:
        if self._choice is not None and not self._driver.is_stale(self._choice, now.wall):
            return Favour.CHOSEN
        return Favour.PREFERRED if self._is_preferred else Favour.NONE

    def _new_standing(self, now: Now, catching_up: set[str]) -> Standing:
        now_s = now.mono / 1000
        election = self._election
        active = election.active(now_s)
        emptied = [self._emptied, *(other.emptied for other in self._others.values())]
        return Standing(
            agents=tuple(sorted(self._instances.agents())),
            lead=election.lead(now_s),
            unheard=tuple(election.unheard(now_s)),
            active=active,
            covered=tuple(election.covered(now_s)),
            taken_over=self._track_takeovers(active, now),
            witnesses=election.reachability.names,
            offline=election.is_offline(now_s),
            current=self._verdicts.current(),
            catching_up=tuple(sorted(catching_up)),
            started=self._started,
            emptied=max(filter(None, emptied), default=None),
        )

    def _track_takeovers(self, active: Mapping[str, str], now: Now) -> dict[str, datetime]:
        """Return, for each agent that has moved here, when its former host was last heard."""
        runs = self._election.heartbeat.runs
        taken_over = {agent: time for agent, time in self._standing.taken_over.items() if agent in runs}
        for agent, host in active.items():
            former = self._last_hosts.get(agent, host)
            has_moved_here = host == self._name and former != self._name
            if has_moved_here:
                silence_s = self._election.silence_s(former, now.mono / 1000)
                last_heard_ms = now.wall - round(silence_s * 1000)
                taken_over[agent] = datetime.fromtimestamp(last_heard_ms / 1000, UTC)
            if host:
                self._last_hosts[agent] = host
        return taken_over

    def _release_late_readings(self) -> None:
        """Write them once the other hosts are current, or before their agent goes on here."""
        if self._late_readings:
            has_met_all = self._election.rivals() <= self._standing.current.keys()
            agents = self._standing.active.keys() if has_met_all else self._election.heartbeat.runs
            self._driver.post(self._write_readings, self._late_readings.release(agents))

    def _write_readings(self, now: Now, changes: list[Change]) -> None:
        for change in changes:
            self._driver.replica.propose([change], now)

    def _write_standing(self, now: Now, standing: Standing) -> None:
        change = Change(HOSTS / (self._name,), pack(standing.value()), AUTHOR, if_changed=True)
        self._driver.replica.propose([change], now)

    def _send_heartbeat(self, now: Now, heartbeat: Heartbeat) -> None:
        is_repeat = bool(self._metered) and not self._remote.on_send(heartbeat, now.mono / 1000)
        author = REPEATED if is_repeat else AUTHOR
        self._driver.replica.send_event(HEARTBEATS, self._encode(now, heartbeat), author, now)

    def _encode(self, now: Now, heartbeat: Heartbeat) -> bytes:
        state = self._driver.replica.state
        last_write = None if state.inc is None else Dot(state.inc, state.counters[state.inc])
        return encode_heartbeat(heartbeat, Progress(last_write, now.wall, self._remote.asked()))

    def _note_absences(self, facts: Facts, down: list[str], on_fallback: set[str], now_s: float) -> None:
        gone = set(down) - self._driver.replica.reachable()
        current = {self._name, *self._standing.current}
        agents = {host: own - on_fallback for host, own in facts.agents.items()}
        self._absences.step(agents, self._standing.active, gone, current, now_s)
        self._clients.show_absent(self._absences.statuses)

    def _agents_on_fallback(self, down: list[str]) -> set[str]:
        """Return the agents that have lost their node, and go on through another ``--node``. A house gives only one."""
        replica = self._driver.replica
        if is_house_in(replica):
            return set()
        agents = {agent for host in down for agent in self._others[host].agents}
        agents -= self._instances.ready()
        return on_fallback_in(replica, agents, set(down))

    # -- verdicts ----------------------------------------------------------------------------------------------

    def _update_verdicts(self, now_s: float) -> set[str]:
        """Decide which hosts are current, and return those that are heard but still catching up."""
        silent = {host for host in self._verdicts.heard() if self._is_silent(host, now_s)}
        self._verdicts.step(silent | self._election.contenders(now_s))
        catching_up = self._verdicts.not_current() - silent
        if catching_up:
            self._wake_verdicts.set()
        return catching_up

    def _is_silent(self, host: str, now_s: float) -> bool:
        """Return True if a host's heartbeat is overdue. One without roaming agents sends them less often."""
        election = self._election
        limit_s = SILENCE_S if host in election.rivals() else DOWN_S
        return not election.has_heard(host) or election.silence_s(host, now_s) >= limit_s

    def _has_all(self, host: str, last_write: Dot | None) -> bool:
        """Return True if this node has a host's writes up to `last_write`.

        The link's first sync must be over too: it brings the host's earlier runs, and what it has from others.
        """
        replica = self._driver.replica
        if not all(link.end_got for link in replica.links.values() if link.name == host):
            return False
        return last_write is None or Ticks.upto(last_write.tick) <= replica.known[last_write.inc]

    async def _await_verdicts(self) -> None:
        while True:
            await self._wake_verdicts.wait()
            self._wake_verdicts.clear()
            await self._driver.wait_until(lambda: self._verdicts.has_news() or not self._standing.catching_up)
            self._step()
