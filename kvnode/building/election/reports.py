"""Opens and resolves the errors about hosts: one is down, is slow to catch up, or has a bad link."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence, Set
from typing import Final

from kvnode.model.health import Cause
from kvnode.model.hosts import CATCHING_UP, HOST_DOWN, Standing
from kvnode.model.lead import BAD_LINK
from kvnode.node.driver import Driver

from .election import SETTLED_S, Election
from .entries import losses_in
from .fitness import network_faults
from .prober import DOWN_S

SUBJECT: Final = "hosts"


class HostReports:
    """The errors that the node of `driver` reports. Times are in seconds of a steady clock."""

    def __init__(self, driver: Driver, election: Election) -> None:
        self._driver: Final = driver
        self._election: Final = election
        self._name: Final = driver.replica.name
        self._catching_up_since: dict[str, float] = {}
        self._bad_link_since = math.inf

    def report_down(
        self, down: Sequence[str], own: Standing, others: Mapping[str, Standing], on_fallback: Set[str], now: float
    ) -> None:
        """Report the hosts that are down, on one host only. An isolated host cannot know, and reports nothing."""
        up = {host: standing.agents for host, standing in others.items() if host not in down}
        up[self._name] = own.agents
        reporting_host = own.lead or min(up)
        if not down or self._election.is_isolated(now) or reporting_host != self._name:
            self._driver.report(HOST_DOWN, SUBJECT, "all hosts are heard", resolved=True)
            return
        affected = {agent for host in down for agent in others[host].agents}
        stopped = affected.difference(on_fallback, *up.values())
        self._report_if_changed(HOST_DOWN, self._describe_outage(down, stopped))

    def _describe_outage(self, down: Sequence[str], stopped: Set[str]) -> str:
        verb = "is" if len(down) == 1 else "are"
        text = f"{' and '.join(down)} {verb} down or cut off; "
        if stopped:
            text += f"this stops {', '.join(sorted(stopped))}"
        else:
            text += f"{self._name} runs the house"
        losses = [loss for host, own in losses_in(self._driver.replica).items() if host in down for loss in own]
        if names := [name for loss in losses if loss.cause != Cause.PINNED for name in loss.names]:
            conjunction = "and" if stopped else "but without"
            text += f", {conjunction} {', '.join(names)}"
        if never_heard := [host for host in down if not self._election.has_heard(host)]:
            text += f"; the last changes on {' and '.join(never_heard)} may be missing here"
        return text

    def report_catching_up(self, hosts: Iterable[str], now: float) -> None:
        """Report the hosts whose data takes long to arrive."""
        self._catching_up_since = {host: self._catching_up_since.get(host, now) for host in hosts}
        slow = [host for host, since in self._catching_up_since.items() if now >= since + DOWN_S]
        if not slow:
            self._driver.report(CATCHING_UP, SUBJECT, "it has caught up", resolved=True)
        elif self._driver.reports.get(CATCHING_UP, SUBJECT) is None:
            text = f"{self._name} is still catching up with {' and '.join(slow)}, so it may show old values"
            self._driver.report(CATCHING_UP, SUBJECT, text)

    def report_bad_link(self, now: float) -> None:
        """Report lasting faults of this host's network."""
        own = self._election.heartbeat.fitness
        others = self._election.fitness_of_others(now)
        faults = [] if own is None else network_faults(own, others, is_lossy=self._election.reachability.is_lossy)
        self._bad_link_since = min(self._bad_link_since, now) if faults else math.inf
        if now < self._bad_link_since + SETTLED_S:
            self._driver.report(BAD_LINK, SUBJECT, "its network works again", resolved=True)
            return
        self._report_if_changed(BAD_LINK, f"{self._name} {', and '.join(faults)}, so it leads only as a last resort")

    def _report_if_changed(self, code: str, text: str) -> None:
        reported = self._driver.reports.get(code, SUBJECT)
        if reported is None or reported.text != text:
            self._driver.report(code, SUBJECT, text)
