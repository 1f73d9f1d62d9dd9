"""The rounds of a steward: for a host in the foreground, and for one whose programs are systemd services."""

from __future__ import annotations

import asyncio
import os
import sys
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path as FilePath
from typing import Final

import msgspec

from kvhouse.host import founding
from kvhouse.host.hosts import Layout, local
from kvhouse.host.joining import refuse_second_cluster
from kvhouse.host.lineup import NODE, WATCHER, Lineup, Request
from kvhouse.planning.options import listens, taken_port
from kvhouse.runtime import units
from kvhouse.runtime.steward import PATIENCE_S, Start, Steward
from kvhouse.runtime.takeover import Takeover, find_takeover
from kvnode.cli.connecting.address import is_served
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.trust.owner_link import link_file
from kvnode.client import Unavailable
from kvnode.data.system.private_files import write_private
from kvnode.data.system.user_folders import SANDBOX, sandbox
from kvnode.service.unit import Unit

POLL_S: Final = 0.05
RESTART_S: Final = 5.0
"""The longest wait for a node that the steward is restarting. Nothing announces its socket, so that is polled."""


def in_foreground(request: Request, before: Lineup | None, start: Start) -> None:
    """Start a host, or bring it up to date. Raises CliError."""
    steward, pids = Steward(request, before), dict[str, int | None]()

    def start_programs(wanted: Lineup) -> Mapping[str, int | None]:
        _save(wanted, steward.layout)
        pids.update(start(wanted))
        return pids

    if before is None:
        if not request.simulate:
            refuse_second_cluster(request, steward.layout, steward.lineup(()))
        _refuse_if_taken(steward.lineup(()))
        steward.provide()
        start_programs(_only(steward.lineup(()), NODE))
    running = steward.settle(start_programs)
    if before is None:
        if not request.simulate:
            steward.warn_of_host()
        _wait_for_servers(running, pids, "the messages above")
        if request.simulate:
            complain("this is a simulation: no device is opened, no message is sent, and nothing is kept")
        _announce(running, steward.layout)


def install(request: Request, *, start: bool, dry_run: bool) -> int:
    """Install a host's programs as systemd services, and remove those that it no longer has. Raises CliError."""
    takeover = find_takeover(request)
    if takeover is not None:
        texts = takeover.announce()
        if dry_run:
            return Exit.OK
        node = Unit(takeover.layout.name, ()).file_name
        units.check_possible(takeover.layout.places, {node: ""}, start=start)
        takeover.prepare(texts, start=start)
        request = replace(request, host=takeover.layout.name)
    return _install_house(request, takeover, start=start, dry_run=dry_run)


def _install_house(request: Request, takeover: Takeover | None, *, start: bool, dry_run: bool) -> int:
    steward = Steward(request)
    layout, planned = steward.layout, steward.planned()
    refuse_second_cluster(request, layout, planned)
    wanted = units.wanted_units(request, layout, planned)
    steward.warn_of_host()
    if dry_run:
        sys.stdout.write(units.describe(layout.places, wanted))
        return Exit.OK
    units.check_possible(layout.places, wanted, start=start)
    node = next(iter(wanted))
    if start and not (layout.places.units / node).exists():
        _refuse_if_taken(planned)
    steward.provide()
    if not start:
        _install(request, layout, planned, start=False)
        return Exit.OK
    units.steward(layout, "stop")

    def settle() -> Lineup:
        again = takeover is not None  # an interrupted run may have written a unit without restarting its service
        if again or not is_served(layout.socket):
            _save(_only(planned, NODE), layout)
            text = units.wanted_units(request, layout, _only(planned, NODE))[node]
            units.install(layout.places, {node: text}, restart=[node] if again else ())
        if takeover is not None:
            asyncio.run(takeover.apply())
            steward.provide()  # completes the owner's link
        return steward.settle(lambda found: _install(request, layout, found, start=True, again=again))

    try:
        running = settle()
    except Unavailable:  # the steward had just begun to restart the node
        deadline = time.monotonic() + RESTART_S
        while not is_served(layout.socket) and time.monotonic() < deadline:
            time.sleep(POLL_S)
        running = settle()
    _wait_for_servers(running, {}, "journalctl -u 'kv*'")
    if takeover is not None:
        asyncio.run(takeover.finish())
    units.steward(layout, "start")
    _announce(running, layout)
    return Exit.OK


def follow_services(request: Request, before: Lineup | None, start: Start) -> None:
    """Bring the services of a host up to date. Only the watcher runs under the caller. Raises CliError."""
    steward = Steward(request, before)

    def start_services(wanted: Lineup) -> Mapping[str, int | None]:
        _install(request, steward.layout, wanted, start=True)
        start(_only(wanted, WATCHER))
        return {}

    if before is None:
        steward.provide()
    steward.settle(start_services)


def _install(
    request: Request, layout: Layout, programs: Lineup, *, start: bool, again: bool = False
) -> dict[str, int | None]:
    founding.make_folders(layout, programs)
    _save(programs, layout)
    wanted = units.wanted_units(request, layout, programs)
    units.remove_others(layout.places, wanted)
    units.remove_guests(layout.places, programs)
    units.install(layout.places, wanted, start=start, restart=list(wanted)[1:] if again else ())
    return {}


def _only(programs: Lineup, name: str) -> Lineup:
    return msgspec.structs.replace(programs, programs={name: programs.programs[name]})


def _save(programs: Lineup, layout: Layout) -> None:
    """Write the file that a shared process reads."""
    if programs.shared():
        write_private(file := FilePath(programs.file), msgspec.json.encode(programs))
        file.chmod(0o600 if layout.places.user else 0o644)


def _refuse_if_taken(programs: Lineup) -> None:
    if is_served(FilePath(programs.socket)):
        raise CliError(f"{programs.host} is up already, at unix:{programs.socket}", Exit.REFUSED)
    if refusal := taken_port(programs, {}):
        raise CliError(refusal, Exit.REFUSED)


def _wait_for_servers(programs: Lineup, pids: Mapping[str, int | None], see: str) -> None:
    """Wait until each server listens. Raises CliError."""
    deadline = time.monotonic() + PATIENCE_S
    for name, address in programs.listeners.items():
        while not listens(local(address)):
            if time.monotonic() > deadline or (name in pids and not os.path.exists(f"/proc/{pids[name]}")):
                raise CliError(f"the {name} cannot start; see {see}")
            time.sleep(POLL_S)


def _announce(programs: Lineup, layout: Layout) -> None:
    """Say that the host is up, and how to log in."""
    link = link_file()
    listeners = programs.listeners
    if layout.places.user and layout.runtime is None:
        complain(f"for other commands: export KV_NODE=unix:{layout.socket}")
    lines = [f"kvnode {programs.host} up: node {listeners[NODE]} broker {listeners['broker']} web {programs.url}"]
    if sys.stdout.isatty():
        agents = [name.removesuffix("/house") for name, one in programs.programs.items() if one.name]
        lines.append(f"agents: {', '.join(agents) or 'none'}")
        if folder := sandbox(os.environ):
            lines.append(f"this is a sandbox in {folder}; for your real house, first run: unset {SANDBOX}")
        if link.exists():
            lines.append(f"log in at {link.read_text(encoding='utf-8').strip()}")
    elif link.exists():
        complain(f"the login link is in {link}")
    sys.stdout.write("".join(f"{line}\n" for line in lines))
    sys.stdout.flush()
