"""Lets a house take over the services that ``install`` commands have put on its host.

Their data stays where it is. The steps are:

1. Nothing changes until the house has been checked against the node's tree.
2. The house's files get the node's name and the services' options.
3. An open cluster is secured, but still admits the old services, which have no keys.
4. The house's service starts, and replaces the others. An agent keeps its own service until the house runs it.
5. The house is applied.
6. A cluster that was open is locked.

From step 3 on, a file in the node's folder marks the takeover as unfinished, so that the next run repeats the rest.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Mapping
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.framework.cli.into import flow_text
from kvagents.framework.running import registry
from kvhouse.editing.host_options import with_host
from kvhouse.editing.samples import samples_in, without_samples
from kvhouse.files.compiling import SERVERS, agent_path, compile_house
from kvhouse.files.folder import merge, read_texts, write_texts
from kvhouse.files.model import House
from kvhouse.host import agreeing, founding
from kvhouse.host.hosts import BROKER_LISTENERS, LOOPBACK, PORTS, Layout
from kvhouse.host.installed_options import InstalledProgram, installed_programs
from kvhouse.host.lineup import BROKER, NODE, Request
from kvhouse.host.option_names import normalised
from kvhouse.planning import applying
from kvhouse.planning.changes import DRIFT
from kvhouse.planning.checks import check
from kvhouse.planning.tree import read_tree
from kvhouse.runtime.steward import session_on
from kvhouse.trial.starting import start_if_asked
from kvnode.cli.connecting.address import is_served
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.trust.admin import Admin, is_admin, load_admin, without_key_advice
from kvnode.data.system.private_files import write_private
from kvnode.security.statements import SETTING
from kvnode.service import install as service
from kvnode.service.install import Places
from kvnode.service.installation import Installation
from kvnode.service.installed_unit import typed

UNFINISHED: Final = "takeover"
_WAS_OPEN: Final = b"the cluster was open\n"


def find_takeover(request: Request) -> Takeover | None:
    """Return the takeover that installing a house begins or finishes, if any. Raises CliError."""
    installation = Installation(Places.chosen(request.user))
    nodes = [unit for unit in installation.nodes if unit.is_of_house] or installation.nodes
    if not nodes:
        return None
    if len(nodes) > 1 or request.host is not None:
        nodes = [unit for unit in nodes if unit.node == request.host]
    if not nodes or (request.free_ports and not nodes[0].is_of_house):
        return None
    takeover = Takeover(request.folder, installation, Layout.of(nodes[0].node, os.environ, user=request.user))
    return takeover if takeover.is_unfinished or not nodes[0].is_of_house else None


class Takeover:
    """The takeover of an installation by the house in `folder`. All methods raise CliError."""

    def __init__(self, folder: FilePath, installation: Installation, layout: Layout) -> None:
        self.layout: Final = layout
        self._folder: Final = folder
        self._installation: Final = installation
        self._mark: Final = layout.data / UNFINISHED

    @property
    def is_unfinished(self) -> bool:
        """True if it has changed more than the files, and has not ended."""
        return os.path.exists(self._mark)

    def announce(self) -> dict[str, str]:
        """Say what the house takes over, and return the text that its files then have."""
        name = self.layout.name
        texts = read_texts(self._folder)
        if samples := samples_in(texts):
            names = ", ".join(sample.where.key for sample in samples)
            complain(f"in the house's file, the samples of kv init are removed, so that they switch nothing: {names}")
            texts = without_samples(texts)
        house = compile_house(merge(texts))
        if name not in house.hosts and len(house.hosts) > 1:
            raise self._lacks_host()
        old_name = name if name in house.hosts else next(iter(house.hosts))
        programs = list(installed_programs(self._installation, self.layout))
        units = ", ".join(program.unit.name.removesuffix(".service") for program in programs)
        complain(f"the house takes over {units or 'the services'}, with their data and options")
        if old_name != name:
            complain(f"in the house's file, the host {old_name} is renamed to {name}, like its node")
        additions: dict[str, Any] = {}
        for program in programs:
            additions |= self._addition(program, house, old_name)
        for key, options in additions.items():
            complain(f"in the house's file, {name} gets {key}: {flow_text(options)}")
        if not founding.has_key(self.layout):
            complain(
                "the cluster will be secured: MQTT clients keep their logins, but the node's port then needs one too"
            )
        return with_host(texts, old_name, name, additions) if additions or old_name != name else texts

    def _addition(self, program: InstalledProgram, house: House, host_name: str) -> dict[str, Any]:
        """Return a program's line under the host, unless the files say it all. Their own options win."""
        host = house.hosts[host_name]
        options = normalised(program.options)
        if program.key in SERVERS:
            item = host.servers.get(program.key)
            is_known = True
        else:
            root = agent_path(program.key, registry.known())
            item = host.agents.get(root)
            is_known = root in host.agents
        written = (item and item.value) or {}
        in_files = normalised(written)
        if program.key == NODE:
            options.pop("insecure", None)
        if program.key == BROKER and not founding.has_key(self.layout):
            options |= _for_anonymous_clients(options, in_files)
        for key in options.keys() & in_files.keys():
            if options[key] != in_files[key]:
                was = flow_text(options[key])
                complain(f"warning: the house's file replaces the option {key}: {was} of {program.key}")
        lacking = {key: value for key, value in options.items() if key not in in_files}
        key = program.key if item is None else item.where.key.rpartition(": ")[2]
        return {key: {**written, **lacking}} if lacking or not is_known else {}

    def _lacks_host(self) -> CliError:
        name = self.layout.name
        return CliError(f"the node {name} is installed here; add {name} under hosts in the house's file", Exit.REFUSED)

    def prepare(self, texts: Mapping[str, str], *, start: bool) -> None:
        """Take steps 1 to 3. Without `start`, a stopped node is not asked."""
        house = compile_house(merge(texts))
        founding.read_secrets(self._folder, house)
        if start and not is_served(self.layout.socket):
            node = next(unit for unit in self._installation.nodes if unit.node == self.layout.name)
            service.run([self.layout.places.systemctl("start", node.name)])
        if is_served(self.layout.socket):
            asyncio.run(self._check(house))
        else:
            check(house, is_complete=False)
        before = read_texts(self._folder)
        write_texts({file: text for file, text in texts.items() if text != before[file]}, {})
        founding.make_folders(self.layout)
        is_open = not founding.has_key(self.layout)
        if start and not self.is_unfinished:
            write_private(self._mark, _WAS_OPEN if is_open else b"")
        if is_open:
            founding.found(self.layout, admits_plain=start)

    async def _check(self, house: House) -> None:
        name = self.layout.name
        places = self.layout.places
        async with session_on(self.layout) as link:
            tree = await read_tree(link, house.entries)
            members = {
                str(child.path[-1]) for top in ("@.nodes", "@.partial") for child in await link.client.children(top)
            }
            advice = await without_key_advice(link.client)
        others = members - {name}
        if others and not founding.has_key(self.layout):
            how = f"first run {typed(places, 'cluster', 'secure')}, which lets them join"
            raise CliError(f"a house would lock out {', '.join(sorted(others))}; {how}", Exit.REFUSED)
        if others & (tree.placement or {}).keys() - house.hosts.keys():
            raise self._lacks_host()
        if tree.record is not None and tree.held is not None:
            return
        if tree.held is not None and not is_admin():
            raise CliError(f"the first host of a house needs the admin key; {advice}", Exit.REFUSED)
        for sign, path in applying.make_plan(house, tree).counted:
            if sign == DRIFT:
                present = flow_text(tree.values.get(path))
                how = "write that into the house's files, or remove it from them"
                raise CliError(f"nothing was changed: {path} is {present} already; {how}", Exit.REFUSED)

    async def apply(self) -> None:
        """Apply the house, unless another host has done so, and give its owner a login for the page."""
        house = applying.load(self._folder)
        async with session_on(self.layout) as link:
            tree = await read_tree(link, house.entries)
            if is_admin():
                admin = Admin(link, load_admin())
                async with admin.turn():
                    await founding.add_owner(admin)
            if is_admin() and (tree.record is None or self._mark.read_bytes() == _WAS_OPEN):
                await start_if_asked(link, house, self._folder)
                plan = applying.make_plan(house, await read_tree(link, house.entries))
                applying.refuse_drift(plan)
                plan.fingerprints = agreeing.fingerprints(self._folder, house, plan.recorded)
                await applying.apply(link, plan)
                await applying.keep_history(link)
            elif tree.record is not None and not agreeing.is_as_applied(house, tree.record.value):
                complain(f"copy {self._folder} to the host with the admin key, and run kv apply there")

    async def finish(self) -> None:
        """Take the last step, and remove the node's former settings."""
        if self._mark.read_bytes() == _WAS_OPEN:
            async with session_on(self.layout) as link:
                admin = Admin(link, load_admin())
                async with admin.turn():
                    await admin.change(SETTING, "plain", {"allowed": False})
        (self.layout.places.configs / f"{self.layout.name}.yaml").unlink(missing_ok=True)
        self._mark.unlink()


def _for_anonymous_clients(installed: Mapping[str, Any], in_files: Mapping[str, Any]) -> dict[str, Any]:
    """Return the option that keeps a broker without logins open in a secured cluster, but to no more clients."""
    given = {*installed, *in_files}
    if given & {"users", "cluster-users"}:
        return {}
    moves = any(installed.get(key) != in_files[key] for key in BROKER_LISTENERS if key in in_files)
    if moves and "insecure" not in given:
        how = "give it insecure: true or cluster-users: true in the house's file"
        raise CliError(f"the broker admits anyone, and the house changes its address; {how}", Exit.REFUSED)
    complain("warning: the broker still admits anyone; give its clients logins, and then remove insecure")
    is_on_loopback = given.isdisjoint(BROKER_LISTENERS)  # with an address of the house, the default would change
    return {"insecure": True} | ({"listen": f"{LOOPBACK}:{PORTS[BROKER]}"} if is_on_loopback else {})
