"""Lists what agents and servers need of their host, for ``kv doctor`` and the commands that install them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Any, Final

from kvagents.framework.errors import Failed
from kvagents.framework.kind import ROOT, AgentKind
from kvagents.framework.machine import SECRETS, Machine
from kvagents.framework.planning.config import Config
from kvagents.framework.running import registry
from kvagents.framework.running.planned import planned
from kvagents.framework.running.run import machine_of
from kvagents.framework.running.survey import by_agent
from kvagents.framework.tree.reads import entries_below
from kvnode.client import Client, Refused, parse_address
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.model.applied import RECORD
from kvnode.model.sources import STATUS
from kvnode.service.installation import installed_units
from kvnode.service.installed_unit import InstalledUnit
from kvnode.service.needs import (
    DeviceFile,
    ListeningPort,
    Need,
    ProgramNeeds,
    SecretFile,
)

_FILES: Final = ("certfile", "keyfile", "cafile", "users", "acl", "programs")
_USUAL_DEVICES: Final = {"serial": "/dev/ttyUSB*", "gpio": "/dev/gpiochip*"}
SERVERS: Final = {"mqtt": "the MQTT broker", "web": "the web page"}
_PORTS: Final = {
    "mqtt": {"listen": 1883, "tls-listen": 8883, "websocket": 9001, "tls-websocket": 9001},
    "web": {"listen": 27580},
}
"""The options with which a server listens, and their default ports."""


def needs_of_agent(kind: AgentKind[Any], name: str, entries: Mapping[Path, Any], machine: Machine) -> list[Need]:
    """Return the needs of an agent with these entries and local settings."""
    specs: list[Any] = []
    may_have_needs = bool(kind.devices) or type(kind).needs is not AgentKind.needs
    if may_have_needs:
        specs += planned(kind, Config(ROOT / (kind.kind, name), dict(entries))).plan.bindings.values()
    needs = [need for spec in specs for need in kind.needs(spec)]
    if not specs:
        needs += [DeviceFile(device_class) for device_class in kind.devices]
    if isinstance(listen := machine.options.get("listen"), tuple):
        needs.append(ListeningPort(*listen))
    secrets = machine.secrets or machine.data / SECRETS
    needs.append(SecretFile(secrets, is_private=True, is_optional=machine.secrets is None))
    needs.append(SecretFile(machine.data / "key.pem", is_optional=True))
    with suppress(Failed):  # the agent reports that
        needs += map(SecretFile, machine.secret_files())
    return [*needs, *_files(machine.options)]


def device_files(kind: AgentKind[Any], own_entry: object, needs: Sequence[Need]) -> list[DeviceFile]:
    """Return the devices that an agent's bindings open or, before it has any, those that its own entry names.

    An agent for what is attached to its host gets the usual devices of its class until it names some.
    """
    files = [need for need in needs if isinstance(need, DeviceFile)]
    known = [file for file in files if file.path]
    if known or not files:
        return known
    device_class = files[0].device_class
    values = own_entry.values() if isinstance(own_entry, dict) else ()
    paths = [value for value in values if isinstance(value, str) and value.startswith("/dev/")]
    if not paths and kind.is_named_after_host:
        paths = [_USUAL_DEVICES[device_class]]
    return [DeviceFile(device_class, path) for path in paths]


def needs_of_server(kind: str, options: Mapping[str, Any]) -> list[Need]:
    """Return the needs of the broker or the web server, whose `options` have the names of the command line."""
    needs: list[Need] = []
    for key, default_port in _PORTS[kind].items():
        given = options.get(key) or ()
        for text in given if isinstance(given, (list, tuple)) else [given]:
            with suppress(ValueError):  # the server's own check reports it
                address = parse_address(str(text), default_port)
                if address.kind == "tcp":
                    needs.append(ListeningPort(address.host, address.port))
    if not needs:
        needs.append(ListeningPort("127.0.0.1", _PORTS[kind]["listen"]))
    return [*needs, *_files(options)]


def _files(options: Mapping[str, Any]) -> Iterator[SecretFile]:
    return (SecretFile(FilePath(options[key])) for key in _FILES if options.get(key))


async def of_agents(client: Client | None, house: FilePath | None) -> list[ProgramNeeds]:
    """List the agents and servers outside a house: those installed here, and those that run here by hand."""
    agents = {}
    if client is not None:
        with suppress(Refused):  # the node's view may hold no agent
            agents = by_agent(await entries_below(client, ROOT))
    programs = []
    for unit in installed_units("kvagent-"):
        with suppress(registry.RegistryError, ValueError):  # its own start reports these
            programs += _of_unit(unit, agents)
    if client is None or await visible(client, RECORD) is not None:
        return programs
    installed = {program.program for program in programs}
    for root, entries in agents.items():
        label = f"{root[1]}/{root[2]}"
        status = await visible(client, STATUS / root[1:])
        if label in installed or (status is not None and status.node != client.node):
            continue
        with suppress(registry.RegistryError):
            kind = registry.load(str(root[1]))
            needs = needs_of_agent(kind, str(root[2]), entries, machine_of(kind, str(root[2]), {}))
            # It may run in a container, or be meant for another host.
            present = [need for need in needs if not isinstance(need, DeviceFile) or need.matches()]
            programs.append(ProgramNeeds(label, present, may_be_running=status is not None))
    return programs


def _of_unit(unit: InstalledUnit, agents: Mapping[Path, Mapping[Path, Any]]) -> list[ProgramNeeds]:
    folder = unit.places.agents / unit.name.removeprefix("kvagent-").removesuffix(".service")
    options = unit.options() | {"data": str(folder)}
    match unit.arguments():
        case ["agent", "run", kind_name, name, *_]:
            kind = registry.load(kind_name)
            label = f"{kind_name}/{name}"
            entries = agents.get(ROOT / (kind_name, name), {})
            needs = needs_of_agent(kind, name, entries, machine_of(kind, name, options))
        case [server, *_] if server in SERVERS:
            label = SERVERS[server]
            needs = needs_of_server(server, options)
        case _:
            return []
    return [unit.program(label, needs, folder)]
