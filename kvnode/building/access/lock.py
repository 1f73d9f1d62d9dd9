"""Locks a node of a secured cluster as soon as that shuts out no host and no agent.

A running cluster is secured host by host, so its trust set at first admits connections without a key. Only an admin can
sign the end of that, and none may be present when the last key arrives. Each node therefore decides for itself, and
stays locked from then on. It awaits:

* each host that is not admitted, or that it has met without a key, until that host proves to have one;
* each agent that last came to its port without a key, until it logs in or uses the Unix socket;
* the agents that other hosts await, since an agent may fail over to this node.

Only an agent's own node sees how it connects, so each node publishes its verdict, which also outlasts its restart. For
a host that has published nothing, the statuses of its agents decide. Other programs are not awaited: a stranger could
otherwise keep the cluster open by staying connected.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

import anyio
import msgspec

from kvnode.codec.values import pack
from kvnode.core.change import Change
from kvnode.data.system.wakeup import Wakeup
from kvnode.node import acks
from kvnode.node.driver import Driver
from kvnode.node.errors import NodeError, Stopping
from kvnode.node.membership import UNLOCKED, Membership
from kvnode.security.statements import NODE
from kvnode.security.trustset import TrustSet

from .keyless import KEYLESS, Agents, Keyless, agent_called, hosts_in, published_by

LOOK_EVERY_S: Final = 0.1
"""The minimum interval between two verdicts."""
MAX_AGENTS: Final = 1024
"""The limit on the authors whose last connection is remembered."""

_log: Final = logging.getLogger(__name__)


class AutomaticLock:
    """Decides when the node of `driver` locks. `links` returns for each linked host whether it has shown a key."""

    def __init__(self, driver: Driver, membership: Membership, links: Callable[[], Mapping[str, bool]]) -> None:
        self._driver: Final = driver
        self._replica: Final = driver.replica
        self._membership: Final = membership
        self._links: Final = links
        self._wakeup: Final = Wakeup()
        self._came_without_key: Final[dict[str, bool]] = {}
        """For each agent, how it has last connected to this process."""
        self._connected_without_key: Counter[str] = Counter()
        self._own: Keyless | None = None
        """This node's verdict, or None unless the trust set admits connections without a key."""
        self._hosts: set[str] = set()
        """The other hosts at the last verdict."""
        membership.on_change(lambda _: self.on_trust_change())
        driver.on_system_notify(self._wake)
        driver.greetings.add(self._wake)
        driver.peer_news.add(self._wake)

    def on_client(self, author: str, is_plain: bool, is_connected: bool) -> None:
        """Note that a client has come or gone. A plain one uses the port without encryption."""
        agent = agent_called(author)
        if not agent:
            return
        if is_plain:
            self._connected_without_key[agent] += 1 if is_connected else -1
            self._connected_without_key = +self._connected_without_key
        has_room = agent in self._came_without_key or len(self._came_without_key) < MAX_AGENTS
        if is_connected and has_room:
            self._came_without_key[agent] = is_plain
        self._wake()

    def on_trust_change(self) -> None:
        """Decide at once, so that the admin's command finds the result. Call this also before the node serves."""
        self._decide()
        self._wakeup.set()

    def _wake(self, _: object = None) -> None:
        if self._membership.awaited is not None:
            self._wakeup.set()

    async def run(self) -> None:
        """Keep deciding, and publish the verdicts, until the node stops."""
        with suppress(Stopping):
            while True:
                await self._wakeup.wait()
                self._wakeup.clear()
                self._decide()
                await self._publish()
                await anyio.sleep(LOOK_EVERY_S)

    def _decide(self) -> None:
        membership = self._membership
        awaited: dict[str, list[str]] | None = None
        if membership.identity is None or not membership.set_allows_plain:
            self._own = None
        elif not membership.allows_plain:
            self._own = Keyless()
        else:
            trust = membership.identity.trust
            agents = Agents(self._replica, trust)
            before = self._own or self._verdict_of(self._replica.name, agents)
            self._own = Keyless(self._awaited_hosts(trust, before), self._own_agents(before, agents))
            awaited = {"hosts": list(self._own.hosts), "agents": self._all_agents(trust, self._own, agents)}
            if not any(awaited.values()):
                awaited = None
                membership.lock()
        if awaited != membership.awaited:
            membership.awaited = awaited
            self._driver.report(UNLOCKED, self._replica.name, _in_words(awaited), resolved=awaited is None)

    def _verdict_of(self, host: str, agents: Agents) -> Keyless:
        return published_by(self._replica, host) or Keyless(agents=tuple(agents.presumably_keyless(host)))

    def _awaited_hosts(self, trust: TrustSet, before: Keyless) -> tuple[str, ...]:
        hosts = hosts_in(self._replica)
        retired = self._hosts - hosts
        self._hosts = hosts
        links = self._links()
        admitted = set(trust.names(NODE))
        unproven = {host for host, is_proven in links.items() if not is_proven}
        joined = (self._replica.reachable() | links.keys()) - unproven
        joined |= {host for host in hosts if published_by(self._replica, host) is not None}
        awaited = (set(before.hosts) - retired) | (hosts - admitted) | unproven
        return tuple(sorted(awaited - (joined & admitted) - trust.withdrawn(NODE).keys()))

    def _own_agents(self, before: Keyless, agents: Agents) -> tuple[str, ...]:
        def is_awaited(agent: str) -> bool:
            return agent in self._connected_without_key or self._came_without_key.get(agent, agent in before.agents)

        return tuple(sorted(filter(is_awaited, agents.names)))

    def _all_agents(self, trust: TrustSet, own: Keyless, agents: Agents) -> list[str]:
        awaited = [f"{agent} on {self._replica.name}" for agent in own.agents]
        if self._replica.state.view is not None:  # a partial replica does not get the verdicts of others
            return awaited
        for host in sorted(self._hosts - trust.withdrawn(NODE).keys()):
            theirs = sorted(agents.names.intersection(self._verdict_of(host, agents).agents))
            awaited += [f"{agent} on {host}" for agent in theirs]
        return awaited

    async def _publish(self) -> None:
        name = self._replica.name
        if self._replica.state.view is not None or self._own == published_by(self._replica, name):
            return
        value = None if self._own is None else pack(msgspec.to_builtins(self._own))
        try:
            await self._driver.propose([Change(KEYLESS / (name,), value, author="node")], acks.MEMORY)
        except Stopping:
            raise
        except NodeError as error:
            _log.warning("cannot publish which hosts and agents have no key", extra={"why": str(error)})


def _in_words(awaited: Mapping[str, list[str]] | None) -> str:
    if awaited is None:
        return "this node is locked: it refuses connections without a key or a login"
    names = ", ".join([*awaited["hosts"], *awaited["agents"]])
    return f"secured but not locked: programs without a key have all rights, until these have one: {names}"
