"""The work of a steward: to start a host, to bring it up to date, or to fall back on its last programs."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Collection, Mapping
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Final

from kvhouse.host.hosts import Layout, local
from kvhouse.host.joining import refuse_second_cluster
from kvhouse.host.lineup import NODE, WATCHER, Lineup, Request, read_lineup
from kvhouse.planning.options import listens, taken_port
from kvhouse.runtime import accounts, readiness, units
from kvhouse.runtime.steward import PATIENCE_S, Start, Steward
from kvhouse.runtime.supervisor import give_way
from kvhouse.upkeep import processes
from kvhouse.upkeep.processes import Process
from kvnode.cli.connecting.address import is_served
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.trust.owner_link import link_file
from kvnode.data.system.user_folders import SANDBOX, sandbox

POLL_S: Final = 0.05


def take_round(request: Request, before: Lineup | None, start: Start) -> None:
    """Start a host, or bring it up to date. Raises CliError."""
    steward = Steward(request, before)
    pids: dict[str, int | None] = {}

    def start_programs(wanted: Lineup) -> Mapping[str, int | None]:
        began = time.monotonic()
        _prepare(request, steward.layout, wanted)
        pids.update(start(wanted))
        if before is not None:
            _wait_for_restarts(wanted, before.outdated_by(wanted) & wanted.shared().keys(), since=began)
        if request.install and before is None and WATCHER in wanted.programs:  # the rest of a boot can wait
            give_way()
        return pids

    if before is None:
        servers = steward.setup.lineup(())
        if request.install:  # a port that is taken keeps only its own server from starting
            units.remove_replaced(steward.layout, servers)
        else:
            if not request.simulate:
                refuse_second_cluster(request, steward.layout, servers)
            refuse_if_taken(servers)
        steward.setup.provide()
        start_programs(servers.only(NODE))
    running = steward.settle(start_programs)
    if request.install:
        units.start_stop_guards(steward.layout, running)
        if running != read_lineup(steward.layout.last_lineup):
            running.save(steward.layout.last_lineup)
    elif before is None:
        if not request.simulate:
            steward.setup.warn_of_host()
        wait_for_servers(running, pids, "the messages above")
        if request.simulate:
            complain("this is a simulation: no device is opened, no message is sent, and nothing is kept")
        announce(running, steward.layout)


def _wait_for_restarts(programs: Lineup, guests: Collection[str], since: float) -> None:
    """Wait until the shared process has restarted these programs. Otherwise the round might go on with the old node."""
    deadline = time.monotonic() + readiness.PATIENCE_S
    for name in guests:
        while time.monotonic() < deadline:
            state = processes.load(programs.socket, processes.GUESTS).get(name, Process())
            has_failed = state.failure and not state.pid
            if state.started >= since or has_failed:
                break
            time.sleep(POLL_S)  # that process announces nothing, and only rewrites its file


def resume(request: Request, before: Lineup | None, start: Start) -> None:
    """Run the programs that a host's service last ran, after its first round has failed. Raises CliError."""
    layout = Layout.of(request.host or "", os.environ, user=request.user)
    last = read_lineup(layout.last_lineup)
    if last is None or WATCHER not in last.programs:
        raise CliError(f"{layout.name} has not run yet, so it has no programs to fall back on")
    if before is None or len(before.programs) == 1:
        complain(f"{layout.name} runs the programs that it last ran")
        _prepare(request, layout, last)
        start(last)
        with suppress(CliError):
            units.start_stop_guards(layout, last)


def _prepare(request: Request, layout: Layout, programs: Lineup) -> None:
    if request.install:
        units.remove_replaced(layout, programs)
    if not request.user:
        accounts.provide(layout, programs)
    programs.save()


def refuse_if_taken(programs: Lineup) -> None:
    """Raise CliError if the host runs already, or another program has one of its ports."""
    if is_served(FilePath(programs.socket)):
        raise CliError(f"{programs.host} is up already, at unix:{programs.socket}", Exit.REFUSED)
    if refusal := taken_port(programs, {}):
        raise CliError(refusal, Exit.REFUSED)


def wait_for_servers(programs: Lineup, pids: Mapping[str, int | None], see: str) -> None:
    """Wait until each server listens. Raises CliError."""
    deadline = time.monotonic() + PATIENCE_S
    for name, address in programs.listeners.items():
        while not listens(local(address)):
            has_ended = name in pids and not os.path.exists(f"/proc/{pids[name]}")
            has_failed = processes.load(programs.socket, processes.GUESTS).get(name, Process()).failure
            if has_ended or has_failed or time.monotonic() > deadline:
                raise CliError(f"the {name} cannot start; see {see}")
            time.sleep(POLL_S)


def announce(programs: Lineup, layout: Layout) -> None:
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
