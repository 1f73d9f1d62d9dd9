"""``kv up --install``: checks a house, gives its host a key, and starts the service that runs it.

The service itself removes the units that it replaces. So a host comes up with its programs, in their old form or in
their new one, whenever the command is interrupted.
"""

from __future__ import annotations

import asyncio
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path as FilePath

from kvhouse.host.hosts import Layout
from kvhouse.host.joining import refuse_second_cluster
from kvhouse.host.lineup import Lineup, Request, lineup_file, read_lineup
from kvhouse.runtime import running, units
from kvhouse.runtime.host_setup import HostSetup
from kvhouse.runtime.steward import Steward
from kvhouse.runtime.takeover import Takeover, find_takeover
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.service import install as service
from kvnode.service.errors import ServiceError
from kvnode.service.house_control import ROUND_S, SUFFIX, wake_house
from kvnode.service.local_servers import in_user_session


def install(request: Request, *, start: bool, dry_run: bool) -> int:
    """Install a host's service in place of any others. Raises CliError."""
    takeover = find_takeover(request)
    if takeover is not None:
        texts = takeover.announce()
        if dry_run:
            return Exit.OK
        units.check_possible(takeover.layout, start=start)
        takeover.prepare(texts, start=start)
        request = replace(request, host=takeover.layout.name)
    setup = HostSetup(request)
    layout = setup.layout
    planned = setup.planned()
    refuse_second_cluster(request, layout, planned)
    text = units.text_of(request, layout)
    replaced = units.replaced_units(layout, planned)
    setup.warn_of_host()
    if dry_run:
        sys.stdout.write(f"# {units.file_of(layout)}\n{text}\n")
        servers = [f"{name} on {address}" for name, address in planned.listeners.items()]
        others = [name for name in planned.programs if name not in planned.listeners]
        sys.stdout.write(f"# it runs {', '.join([*servers, *others])}\n")
        sys.stdout.writelines(f"# remove {file}\n" for file in replaced)
        return Exit.OK
    units.check_possible(layout, start=start)
    if start and not replaced and not units.file_of(layout).exists():
        running.refuse_if_taken(planned)
    setup.provide()
    if read_lineup(layout.last_lineup) is None:
        planned.save(layout.last_lineup)
    if not units.is_written(layout, text):
        units.write(layout, text)
    if start:
        _start(request, layout, takeover, replaced)
    elif not service.RUNNING.is_dir():
        units.remove_replaced(layout, planned)
    for drop_in in layout.places.orphaned_drop_ins():
        complain(f"warning: {drop_in} no longer applies; move what you need to {units.file_of(layout)}.d")
    return Exit.OK


def _runs_as_written(layout: Layout) -> bool:
    """Return True if the service has started since its unit was written. It opens its socket as it does."""
    door = layout.socket.with_suffix(SUFFIX)
    return door.exists() and door.stat().st_mtime_ns > units.file_of(layout).stat().st_mtime_ns


def _start(request: Request, layout: Layout, takeover: Takeover | None, replaced: Sequence[FilePath]) -> None:
    """Start the service, and take a round beside its own steward, whose findings only the journal would show."""
    name = units.file_of(layout).name
    logs = f"journalctl {'--user ' if layout.places.user else ''}-u {name}"
    service.run([layout.places.systemctl("enable", "--no-reload", name)])
    try:
        service.run([layout.places.systemctl("start" if _runs_as_written(layout) else "restart", name)])
    except ServiceError:
        raise CliError(f"the house {_status_of(layout) or 'cannot start'}; see {logs}") from None
    if takeover is not None:
        asyncio.run(takeover.apply())
    steward = Steward(request)
    steward.setup.provide()  # completes the owner's link

    def follow(_: Lineup) -> Mapping[str, int | None]:
        if not wake_house(layout.socket, wait_s=ROUND_S):
            raise CliError(f"the house does not answer; see {logs}")
        return {}

    programs = steward.settle(follow)
    sys.stdout.writelines(f"removed {file}\n" for file in replaced if not file.exists())
    programs = read_lineup(lineup_file(layout.socket)) or programs  # the service chooses its own free ports
    running.wait_for_servers(programs, {}, logs)
    if takeover is not None:
        asyncio.run(takeover.finish())
    if layout.places.user:
        for guard in units.stop_guards(programs):
            for command in guard.how_to_install(in_user_session()):
                complain(f"next: {command}")
    running.announce(programs, layout)


def _status_of(layout: Layout) -> str:
    command = layout.places.systemctl("show", "--value", "--property=StatusText", units.file_of(layout).name)
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()


def upgrade(request: Request) -> int:
    """Within the steward's unit of release 1.0.0, replace that unit, and restart as the house's one service."""
    layout = Layout.of(request.host or "", os.environ, user=request.user)
    units.write(layout, units.text_of(request, layout))
    service.run([layout.places.systemctl("restart", "--no-block", units.file_of(layout).name)])
    return Exit.OK
