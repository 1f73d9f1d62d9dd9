"""Works out what stops when one host of a house dies, and what would keep it going.

``kv plan`` asks about the files. Each host asks about the last apply, and puts the answer into its health report, where
``kv doctor``, the page and the message about a dead host find it. ``python -m kvhouse.losses SOCKET HOST`` prints it.

A running house of the last release starts this module from a new installation, so it must keep its name.
"""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

import msgspec

from kvagents.framework import values_below
from kvagents.framework.planning.use import Tie
from kvagents.framework.running.survey import Survey, survey
from kvagents.mqtt.adoption.gateways import HOME_ASSISTANT, KNOWN_CLIENTS
from kvhouse.files.placing import needs_a_host, runs_beside_devices
from kvhouse.gateways import Whereabouts, counted_as, find_gateways, read_whereabouts, users_by_topic
from kvhouse.host.agreeing import options_in
from kvhouse.host.hosts import PORTS, root_of
from kvhouse.host.inheritance import (
    WILDCARDS,
    WITHOUT_PASSWORD,
    Inheritance,
    inheritance_in,
    listeners_in,
)
from kvhouse.host.lineup import BROKER
from kvhouse.planning.tree import SETTINGS
from kvnode.client import Client, connect, parse_address
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.text.plural import counted
from kvnode.model.applied import RECORD
from kvnode.model.dialling import Caller
from kvnode.model.health import OWN_MACHINE, Cause, Gateway, Loss
from kvnode.model.login_policy import LoginPolicy

_PAGE: Final = "the page in your browser"


class Outlook:
    """Answers for the house that is `found`, whose hosts are as in the `record` of an apply. Pure.

    A host that is down, has been removed or has not joined yet takes nothing over.
    """

    def __init__(self, found: Survey, record: Mapping[str, Any], known: Whereabouts) -> None:
        self._found: Final = found
        self._known: Final = known
        self._placement: Final[Mapping[str, list[str]]] = record.get("hosts", {})
        self._options: Final = {host: own for host in self._placement if (own := options_in(record, host))}
        self._inherited: Final = {host: inheritance_in(record, host) or Inheritance() for host in self._placement}
        self._holders: Final = [host for host, options in self._options.items() if options.address]
        """The hosts that may hold the house's address."""
        self._address: Final = self._options[self._holders[0]].address if self._holders else ""
        self._users: Final = users_by_topic(found)
        self.gateways: Final = find_gateways(found, self._placement, known)

    def losses(self, host: str) -> list[Loss]:
        """Return what stops with a host, by cause."""
        losses = (*self._pinned(host), self._running_there(host), self._dialling(host), *self._unserved(host))
        return [loss for loss in losses if loss.names]

    def lines(self) -> Iterator[str]:
        """Describe the losses of all hosts, with their remedies."""
        for host in self._placement:
            lines = [f"{loss.sentence(host)}; {loss.remedy}" for loss in self.losses(host)]
            if not self._is_present(host):
                lines.insert(0, f"{host} is down or has not joined, so it takes nothing over")
            yield from lines or [f"without {host}, everything keeps running"]

    def stranded_without(self, host: str) -> tuple[str, ...]:
        """Name those that dial the house's address, if only this host can hold it."""
        if host not in self._holders or not self._is_present(host) or self._next_holders(host):
            return ()
        wallboxes = sum(
            counted_as(self._found, "", self._found.plans[root].points).devices
            for root in self._known.agents
            if self._is_dialled(root)
        )
        callers = self._known.callers.get(host, ())
        return (_PAGE, *sorted({caller.name for caller in callers}), *self._named((), wallboxes))

    def _is_present(self, host: str) -> bool:
        return host not in self._known.absent

    def _next_holders(self, host: str) -> list[str]:
        """Return the other hosts that could take the house's address now."""
        others = (other for other in self._holders if other != host and other not in self._known.without_address)
        return list(filter(self._is_present, others))

    def _pinned(self, host: str) -> Iterator[Loss]:
        by_remedy: dict[str, list[str]] = {}
        for agent in self._placement.get(host, ()):
            root = root_of(agent)
            others = [other for other, agents in self._placement.items() if other != host and agent in agents]
            present = list(filter(self._is_present, others))
            if root not in self._found.plans or not all(self._lacks(other, agent) for other in present):
                continue
            if present:
                remedy = f"put its secrets into the house's secrets.yaml, copy that to {present[0]}, and run kv apply"
            elif others:
                remedy = f"start {' or '.join(others)}"
            elif needs_a_host(self._found, root):
                remedy = "an agent for attached hardware or local programs cannot move to another host"
            elif runs_beside_devices(self._found, root, host, self._only_on(host)):
                remedy = "nothing to do, since the devices that it serves stop with that host anyway"
            else:
                remedy = f"to let an agent move, list it under both {host} and another host"
            own = counted_as(self._found, agent, self._found.plans[root].points)
            by_remedy.setdefault(remedy, []).append(str(own) if own.devices else agent)
        for remedy, names in by_remedy.items():
            yield Loss(tuple(names), Cause.PINNED, remedy)

    def _only_on(self, host: str) -> set[Path]:
        elsewhere = {agent for other, agents in self._placement.items() if other != host for agent in agents}
        return {root_of(agent) for agent in self._placement[host] if agent not in elsewhere}

    def _lacks(self, host: str, program: str) -> bool:
        return program in self._known.lacking.get(host, ())

    def _running_there(self, host: str) -> Loss:
        clients = {client.name for client in self._known.clients if client.host == host}
        names: dict[str, str] = {name: name for name in KNOWN_CLIENTS if name in clients}
        names |= {gateway.name: str(gateway) for gateway in self.gateways.get(host, ())}
        return Loss(tuple(names.values()), Cause.RUNS_THERE, OWN_MACHINE)

    def _dialling(self, host: str) -> Loss:
        callers = self._known.callers.get(host, ())
        if host in self._holders and not self._next_holders(host):
            others = " or ".join(other for other in self._holders if other != host)
            how = f"get {others} working" if others else "let another host lead"
            return Loss(
                (_PAGE, *self._named(callers)),
                Cause.LAST_HOLDER if others else Cause.DIALS,
                f"{how}, so that the address can move",
            )
        names = self._named((caller for caller in callers if caller.at != self._address), self._dialling_agents(host))
        if self._address:
            return Loss(names, Cause.DIALS, f"enter the house's address, {self._address}, in each")
        if host in self._options and not parse_address(self._page_of(host), PORTS["web"]).is_loopback:
            names = (_PAGE, *names)
        return Loss(names, Cause.DIALS, "add address: to the house's file, for an IP address that moves between hosts")

    def _page_of(self, host: str) -> str:
        return str(self._options[host].servers["web"]["listen"])

    def _dialling_agents(self, host: str) -> int:
        """Count the devices that dial an agent at this host's address, as wallboxes do.

        An agent reports their addresses only once it has a standby. Until then, they all dial its host.
        """
        count = 0
        for root, (node, dialled) in self._known.agents.items():
            if dialled:
                count += sum(at != self._address and self._known.hosts.get(at, node) == host for at in dialled)
            elif node == host and not self._address and self._is_dialled(root):
                count += counted_as(self._found, "", self._found.plans[root].points).devices
        return count

    def _is_dialled(self, root: Path) -> bool:
        return root in self._found.kinds and self._found.kinds[root].tie is Tie.DIALLED

    def _unserved(self, host: str) -> Iterator[Loss]:
        """Yield the clients at the house's address that a successor of this host would not serve."""
        others = self._next_holders(host)
        successors = [other for other in others if not self._lacks(other, BROKER)] or others
        by_remedy: dict[str, list[Caller]] = {}
        for broker, callers in self._known.callers.items():
            if host not in self._holders or broker in successors:
                continue
            for caller in (caller for caller in callers if caller.at == self._address):
                remedies = (self._obstacle(caller, broker, successor) for successor in successors)
                if remedy := next(filter(None, remedies), ""):
                    by_remedy.setdefault(remedy, []).append(caller)
        for remedy, callers in by_remedy.items():
            yield Loss(self._named(callers), Cause.UNSERVED, remedy)

    def _obstacle(self, caller: Caller, broker: str, host: str) -> str:
        """Return the remedy if `host` would not serve a client that is at `broker` now."""
        options = self._inherited[host].added_to(self._options[host].servers[BROKER])
        ports = {address.port for _, address in listeners_in(options) if address.host in WILDCARDS}
        is_own = self._policy(broker).is_own(caller.user)
        admits_now = self._policy(host).is_own(caller.user) == is_own
        if self._lacks(host, BROKER) and not (admits_now and caller.port in self._known.ports.get(host, ())):
            return f"give {host} the file that kv errors names"
        if caller.port not in ports:
            return f"let the broker on {host} listen on {WILDCARDS[0]}:{caller.port}"
        if not is_own or admits_now:
            return ""
        if caller.user in self._policy(broker).names:
            will_admit = self._logins_of(host) == self._logins_of(broker)
        else:
            will_admit = any(options.get(key) for key in (*WITHOUT_PASSWORD, "cafile"))
        return "" if will_admit else f"give the broker on {host} the logins of {broker}, by removing its own options"

    def _policy(self, host: str) -> LoginPolicy:
        return self._known.policies.get(host, LoginPolicy())

    def _logins_of(self, host: str) -> str:
        inherited = self._inherited.get(host, Inheritance())
        return inherited.logins_from if "users" in inherited.options else host

    def _named(self, callers: Iterable[Caller], devices: int = 0) -> tuple[str, ...]:
        """Name the well-known programs, and count the devices. A client with none in the house counts as one."""
        names = {}
        entries: set[Path] = set()
        for caller in callers:
            own = self._users.get(caller.topic, set()) if caller.name != HOME_ASSISTANT else set()
            if caller.name in KNOWN_CLIENTS:
                gateway = counted_as(self._found, caller.name, own)
                names[caller.name, caller.topic] = str(gateway) if gateway.devices else caller.name
            elif own:
                entries |= own
            else:
                devices += 1
        devices += counted_as(self._found, "", entries).devices
        return (*sorted(names.values()), *([counted(devices, "device")] if devices else []))


async def read_outlook(client: Client) -> Outlook:
    """Read the house as it was last applied, and as it runs now. Raises KvError."""
    entries: dict[Path, Any] = {}
    for top in SETTINGS:
        entries |= await values_below(client, top)
    applied = await visible(client, RECORD)
    known = await read_whereabouts(client)
    record = {} if applied is None else applied.value
    roots = {root_of(agent) for agents in record.get("hosts", {}).values() for agent in agents}
    return Outlook(survey(entries, roots), record, known)


async def _of_host(socket: str, host: str) -> tuple[list[Gateway], list[Loss]]:
    async with connect(f"unix:{socket}") as client:
        outlook = await read_outlook(client)
    return outlook.gateways.get(host, []), outlook.losses(host)


if __name__ == "__main__":
    os.nice(5)  # a boot and a takeover both change the answer, and the agents need the processor then
    sys.stdout.buffer.write(msgspec.json.encode(asyncio.run(_of_host(*sys.argv[1:]))))
