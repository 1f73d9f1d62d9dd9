"""``kv up --install``: one sandboxed systemd unit for each program of a host."""

from __future__ import annotations

import grp
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path as FilePath
from typing import Final

from kvagents.framework.running import registry
from kvhouse.hosts import MOUNTED, Layout, Lineup
from kvnode.cli.errors import CliError
from kvnode.service import install as service
from kvnode.service.install import InstallPlan, Places, is_below_home
from kvnode.service.unit import HOUSE_MARK, AgentUnit, Unit
from kvnode.service.whereabouts import code

POLL_S: Final = 0.2
_WORDS: Final = ("up", "--install")


def wanted_units(layout: Layout, programs: Lineup) -> dict[str, str]:
    """Return the text of each unit by its name, the node's first."""
    start, user = [sys.executable, "-m", "kvnode"], layout.places.user
    homes, groups = is_below_home(sys.executable, code()), {group.gr_name for group in grp.getgrall()}
    devices = ["serial"] if programs.has_serial_peer else []
    node = Unit(layout.name, [*start, *programs.node], user, homes, devices, groups, of_house=True)
    found = {node.file_name: node.text()}
    for one in programs.services:
        unit = AgentUnit(
            one.kind,
            one.name,
            [*start, *one.words],
            user,
            homes,
            registry.load(one.kind).devices if one.name else (),
            groups,
            of_house=True,
            mounts=[(str(layout.socket_of(one.user).parent), str(MOUNTED))],
        )
        found[unit.file_name] = unit.text()
    return found


def unwanted_units(places: Places, wanted: Mapping[str, str]) -> list[FilePath]:
    """Return the units that an earlier ``kv up --install`` wrote and the house no longer has, the node's last."""
    files = [file for file in sorted(places.units.glob("kv*.service")) if file.name not in wanted and file.is_file()]
    return [file for file in files if file.read_bytes().startswith(HOUSE_MARK.encode())]


def describe(places: Places, wanted: Mapping[str, str]) -> str:
    """Return what :func:`install` would do."""
    files = [f"# {places.units / name}\n{text}\n" for name, text in wanted.items()]
    return "".join([*files, *(f"# remove {file}\n" for file in unwanted_units(places, wanted))])


def check_possible(places: Places, wanted: Mapping[str, str], *, start: bool) -> None:
    """Raise an error for the usual reasons for which :func:`install` would fail, before any key is made."""
    if start and not service.RUNNING.is_dir():
        raise CliError("systemd is not running; add --no-start to only write the units, or leave out --install")
    if not places.user and service.RUNNING.is_dir():
        service.check_readable(None)
    service.check_writable(
        InstallPlan([(places.units / name, text) for name, text in wanted.items()], []), places, _WORDS
    )


def install(places: Places, wanted: Mapping[str, str], apply: Callable[[], None], *, start: bool) -> Iterator[str]:
    """Write, remove and start units, and yield a line for each file. `apply` runs once the node is up.

    A running service is restarted only if its unit has changed.
    """
    for file in unwanted_units(places, wanted):
        service.remove(places, file.name, file.name, ())
        yield f"removed {file}"
    files = {places.units / name: text for name, text in wanted.items()}
    changed = [file for file, text in files.items() if not file.exists() or file.read_text(encoding="utf-8") != text]
    service.write(InstallPlan([(file, files[file]) for file in changed], []), places, _WORDS)
    yield from (f"wrote {file}" for file in changed)
    if service.RUNNING.is_dir():
        service.run([places.systemctl("daemon-reload")])
    if not start:
        return
    service.run([places.systemctl("enable", *wanted)])
    node, *others = [places.systemctl("restart" if file in changed else "start", file.name) for file in files]
    service.run([node])
    apply()
    service.run(others)


def wait_for(servers: Mapping[str, Callable[[], bool]], timeout_s: float) -> None:
    """Wait until each server listens. Raises CliError."""
    deadline = time.monotonic() + timeout_s
    for name, listens in servers.items():
        while not listens():
            if time.monotonic() > deadline:
                raise CliError(f"the {name} does not start; see journalctl -u 'kv*'")
            time.sleep(POLL_S)
