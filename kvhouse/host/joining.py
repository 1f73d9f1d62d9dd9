"""Keeps a host with a new card from founding a second house, and lets an invitation lead it to the living one."""

from __future__ import annotations

import os
import socket
import time
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Final

import msgspec

from kvhouse.host.hosts import PORTS, Layout, Settings, local
from kvhouse.host.lineup import NODE, Lineup, Request
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.data.system.private_files import make_private_folder, write_private
from kvnode.security.identity import INVITED_BY, KEY, enclosures_of
from kvnode.service.installation import Installation
from kvnode.service.installed_unit import typed

PEERS_FILE: Final = INVITED_BY
LISTEN_S: Final = 7.0
"""Hosts that share agents with this one dial it at least once in this time."""
DIAL_S: Final = 1.0


def with_invited_peers(settings: Settings, layout: Layout, invitation: FilePath | None) -> Settings:
    """Mark a host that has joined by an invitation. If it has no peer, give it those that the invitation has named."""
    try:
        if invitation is None or (layout.data / KEY).exists():
            peers = (layout.data / PEERS_FILE).read_text(encoding="utf-8").split()
        else:
            peers = enclosures_of(invitation.read_bytes()).peers
    except OSError:  # an unreadable invitation is reported with its key
        return settings
    node = ({"peer": peers} if peers else {}) | settings.servers[NODE]
    return msgspec.structs.replace(settings, servers=settings.servers | {NODE: node}, is_invited=True)


def keep_enclosures(layout: Layout, invitation: bytes) -> None:
    """Store the addresses and the page's certificate that came with an invitation."""
    enclosures = enclosures_of(invitation)
    write_private(layout.data / PEERS_FILE, "".join(f"{peer}\n" for peer in enclosures.peers).encode())
    if enclosures.certificate:
        make_private_folder(layout.folder_of("web"))
        write_private(layout.folder_of("web") / "web.pem", enclosures.certificate)


def refuse_second_cluster(request: Request, layout: Layout, programs: Lineup) -> None:
    """Raise CliError if a new host would start beside an installed node. Another port asks for just that."""
    if os.path.exists(layout.data / KEY) or local(programs.listeners[NODE])[1] != PORTS[NODE]:
        return
    beside = "for a second cluster beside it, add --free-ports"
    for installation in Installation.all():
        for unit in installation.nodes:
            if request.install and (unit.node, installation.places) == (layout.name, layout.places):
                return
            words = ["up", str(request.folder), "--install", "--host", unit.node]
            how = f"to make it this house's, run {typed(installation.places, *words)}"
            if unit.is_of_house:
                how = f"it belongs to the house in {installation.house_folder or 'another folder'}"
            raise CliError(f"the node {unit.node} is installed on this host; {how}; {beside}", Exit.REFUSED)
    for file in layout.places.configs.glob("*.yaml"):
        if file.stem != layout.name and os.path.isdir(layout.places.state / file.stem):
            how = f"to keep using it, first run {typed(layout.places, 'node', 'install', '--config', str(file))}"
            raise CliError(f"this host has the data of the node {file.stem}; {how}; {beside}", Exit.REFUSED)


def refuse_second_house(settings: Settings) -> None:
    """Raise CliError unless this host may found the house."""
    name = settings.name
    how = f"kv cluster invite {name} --file FILE on a host of the house, and pass --invitation FILE here"
    if settings.has_peer:
        raise CliError(f"{name} has a peer, so it needs an invitation: run {how}", Exit.REFUSED)
    if settings.founder not in ("", name):
        raise CliError(
            f"{settings.founder} is the first host of the house, so {name} needs an invitation: run {how}", Exit.REFUSED
        )
    if settings.founder and (sign := _sign_of_life(settings)):
        how = f"run kv cluster remove {name} and {how}"
        raise CliError(f"the house is running already ({sign}), so {name} must join it: {how}", Exit.REFUSED)


def _sign_of_life(settings: Settings) -> str | None:
    own = settings.listener(NODE)
    if own.is_loopback:
        return None
    if settings.address:
        with suppress(OSError), socket.create_connection((settings.address, PORTS[NODE]), DIAL_S):
            return f"a node answers at {settings.address}"
    complain(f"listening for {LISTEN_S:g} s, in case the other hosts are running already")
    is_dual = own.host == "::" and socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if ":" in own.host else socket.AF_INET
    end = time.monotonic() + LISTEN_S
    with suppress(OSError), socket.create_server((own.host, own.port), family=family, dualstack_ipv6=is_dual) as server:
        while (left_s := end - time.monotonic()) > 0:
            server.settimeout(left_s)
            caller, (host, *_) = server.accept()
            caller.settimeout(DIAL_S)
            with caller, suppress(OSError):
                if caller.recv(1):  # a mere check of the port sends nothing
                    return f"{str(host).removeprefix('::ffff:')} is trying to connect to this host"
    return None
