"""Checks that the programs of a house can start. ``kv plan``, ``kv apply`` and ``kv up`` all ask here."""

from __future__ import annotations

import os
import re
import socket
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from importlib import metadata
from pathlib import Path as FilePath
from typing import Any, Final

import msgspec

from kvagents.framework.running import registry
from kvhouse.address.vacancy import taken_here
from kvhouse.files.errors import Invalid
from kvhouse.files.folder import Item
from kvhouse.files.model import Host, House
from kvhouse.host.hosts import PORTS, Layout, Settings, lineup, local, name_of, user_of_program
from kvhouse.host.lineup import ADDRESS, NODE, Description, Lineup
from kvhouse.host.option_names import FILES, MANAGED, normalised
from kvhouse.programs.launching import BadOption, launch_of, node_settings
from kvnode.cli.errors import complain
from kvnode.client import AddressError
from kvnode.data.system.extras import install_command
from kvnode.data.system.user_folders import SANDBOX, sandbox
from kvnode.service import mosquitto
from kvnode.service.install import Places

MAX_SOCKET_BYTES: Final = 103
_NOWHERE: Final = FilePath("/nonexistent")
_ANYWHERE: Final = Layout("host", Places(True, _NOWHERE, _NOWHERE, _NOWHERE))


def check_options(house: House) -> list[str]:
    """Return the mistakes in the options of all hosts, as far as they show on any machine."""
    return [problem for host in house.hosts.values() for problem in _check_host(house, host)]


def _items(host: Host) -> dict[str, Item]:
    items = host.servers | {name_of(root): item for root, item in host.agents.items() if item is not None}
    return {name: item for name, item in items.items() if item.value}


def _says(item: Item, key: str | None, message: str) -> str:
    written = next((one for one in item.value if one.replace("_", "-") == key), None)
    return item.place_of(written).says(message)


def _check_host(house: House, host: Host) -> Iterator[str]:
    settings, items = Settings.of(house, host, FilePath()), _items(host)
    ports: dict[int, str] = {}
    for name in sorted(PORTS, key=lambda name: name in items):
        try:
            address = settings.listener(name)
        except AddressError as error:
            yield _says(items[name], "listen", str(error))
            return
        if address.port and ports.setdefault(address.port, name) != name:
            yield _says(items[name], "listen", f"the {ports[address.port]} listens on port {address.port} too")
    programs = lineup(settings, _ANYWHERE, settings.agents).programs
    for name, item in items.items():
        try:
            if managed := MANAGED & normalised(item.value).keys():
                raise BadOption("kv up sets this option itself", min(managed))
            _try(programs[name])
        except BadOption as error:
            yield _says(item, error.key, str(error))


def _try(program: Description) -> None:
    """Prepare a program, without the files and keys that only its own host has. Raises BadOption."""
    if program.kind == NODE:
        node_settings(msgspec.structs.replace(program, options=program.options | {"insecure": True, "mdns": False}))
    elif not program.name:
        launch_of(program)
    else:
        with suppress(registry.RegistryError):  # reported with the agent's entries
            files = {option.key for option in registry.load(program.kind, to_plan=True).options}.intersection(FILES)
            options = {key: value for key, value in program.options.items() if key not in files}
            launch_of(msgspec.structs.replace(program, options=options))


def check_here(
    host: Host, programs: Lineup, layout: Layout, listening: Mapping[str, str] | None, may_lack: Collection[Any] = ()
) -> Iterator[str]:
    """Yield the reasons for which a host's programs cannot start on this machine.

    `listening` has the addresses that its servers use now. With None, ports are not looked at. The files in
    `may_lack` need not exist.
    """
    for name, item in _items(host).items():
        for key in programs.programs[name].options.keys() & set(FILES):
            file = programs.programs[name].options[key]
            if not os.path.exists(file) and file not in may_lack:
                yield _says(item, key, f"{file} does not exist")
    yield from _own_address(programs)
    users = [user_of_program(one) for one in programs.programs.values() if one.kind != NODE]
    for path in (layout.socket, *map(layout.socket_of, users)):
        if len(os.fsencode(path)) > MAX_SOCKET_BYTES:
            variable = SANDBOX if sandbox(os.environ) else "XDG_STATE_HOME or XDG_RUNTIME_DIR"
            yield f"{path} is too long for a socket; set {variable} to a shorter folder"
            break
    if listening is not None and (refusal := taken_port(programs, listening)):
        yield refusal


def _own_address(programs: Lineup) -> Iterator[str]:
    if ADDRESS in programs.programs:
        yield from taken_here(programs.programs[ADDRESS].options["address"], programs.host)


def check_installed(programs: Lineup) -> None:
    """Name the libraries that the programs lack on this machine. Raises Invalid if the page cannot start."""
    extras = {"mqtt", "web", *(one.kind for one in programs.programs.values() if one.name)}
    missing = {extra: names for extra in sorted(extras) if (names := _missing_libraries(extra))}
    names = sorted({name for own in missing.values() for name in own})
    message = f"this house needs {', '.join(names)}; install them with {install_command(*missing)}"
    if "aiohttp" in names:
        raise Invalid([message])
    if names:
        complain(f"warning: {message}")


def _missing_libraries(extra: str) -> list[str]:
    """Return the requirements of an extra that are not installed, without those for particular platforms."""
    try:
        requirements = metadata.requires("kvnode") or ()
    except metadata.PackageNotFoundError:
        return []
    of_extra = re.compile(rf"([\w.-]+)[^;]*; extra == .{re.escape(extra)}.")
    names = (found[1] for line in requirements if (found := of_extra.fullmatch(line)))
    return [name for name in names if not any(metadata.distributions(name=name))]


def check_applied(programs: Lineup, listening: Mapping[str, str]) -> Iterator[str]:
    """Yield the reasons for which options from another host's files would not work on this machine."""
    for program in programs.programs.values():
        files = (program.options[key] for key in FILES if program.options.get(key))
        yield from (f"{file} does not exist" for file in files if not os.path.exists(file))
    yield from _own_address(programs)
    for address in programs.listeners.values():
        try:
            family, kind, _, _, place = socket.getaddrinfo(local(address)[0], 0, type=socket.SOCK_STREAM)[0]
            with socket.socket(family, kind) as trial:
                trial.bind(place)
        except OSError as error:
            yield f"it cannot listen on {address}: {error.strerror}"
    if refusal := taken_port(programs, listening):
        yield refusal


def taken_port(programs: Lineup, listening: Mapping[str, str]) -> str | None:
    """Describe a server's port that another program has, unless the host itself is `listening` there."""
    own = {local(address)[1] for address in listening.values()}
    for name, address in programs.listeners.items():
        if local(address)[1] not in own and listens(local(address)):
            if mosquitto.is_at(local(address)[1]):
                return f"mosquitto listens on {address}; to keep its clients, first run {mosquitto.HOW_TO_REPLACE}"
            how = f'stop it, set {name}: {{listen: "HOST:PORT"}} under hosts, or add --free-ports'
            return f"another program listens on {address}; {how}"
    return None


def listens(address: tuple[str, int]) -> bool:
    """Return True if a program accepts connections at this address."""
    with suppress(OSError), socket.create_connection(address, 1):
        return True
    return False
