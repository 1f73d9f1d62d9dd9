"""The systemd unit of a house, and the units that it replaces."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from pathlib import Path as FilePath
from typing import Final

from kvhouse.host.hosts import Layout
from kvhouse.host.lineup import Lineup, Request
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.trust.key_files import admin_folder
from kvnode.data.system.kind_files import servers_of
from kvnode.data.system.versions import installed_at, version_on_disk
from kvnode.service import install as service
from kvnode.service.install import InstallPlan, Places, is_below_home
from kvnode.service.local_servers import StopGuard
from kvnode.service.unit import HOUSE_PREFIX, HouseUnit
from kvnode.service.whereabouts import code

_WORDS: Final = ("up", "--install")


def file_of(layout: Layout) -> FilePath:
    """Return the file of a host's unit."""
    return layout.places.units / HouseUnit(layout.name).file_name


def text_of(request: Request, layout: Layout) -> str:
    """Return the unit of a host. It names the installation, so that an upgrade changes it."""
    is_user = layout.places.user
    options = ["--host", layout.name, "--service", "--user" if is_user else "--system"]
    options += ["--free-ports"] if request.free_ports else []
    command = [sys.executable, "-m", "kvnode", "up", str(request.folder.absolute()), *options]
    places = {"XDG_CONFIG_HOME": admin_folder().parents[1]}
    if is_user:
        places["XDG_STATE_HOME"] = layout.places.state.parent
    unit = HouseUnit(layout.name, command, is_user, is_below_home(sys.executable, code()), places)
    return f"{unit.text()}# Release {version_on_disk()}, installed at {installed_at()}\n"


def check_possible(layout: Layout, *, start: bool) -> None:
    """Raise an error for the usual reasons for which an installation would fail, before any key is made."""
    if start and not service.RUNNING.is_dir():
        raise CliError("systemd is not running; add --no-start to only write the unit, or leave out --install")
    if not layout.places.user and service.RUNNING.is_dir():
        service.check_readable(None)
    service.check_writable(InstallPlan([(file_of(layout), "")], []), layout.places, _WORDS)


def is_written(layout: Layout, text: str) -> bool:
    """Return True if a host's unit has this text."""
    file = file_of(layout)
    return file.exists() and file.read_text(encoding="utf-8") == text


def write(layout: Layout, text: str) -> None:
    """Write a host's unit, and have systemd load it."""
    service.write(InstallPlan([(file_of(layout), text)], []), layout.places, _WORDS)
    _say(f"wrote {file_of(layout)}")
    if service.RUNNING.is_dir():
        service.run([layout.places.systemctl("daemon-reload")])


def replaced_units(layout: Layout, programs: Lineup) -> list[FilePath]:
    """Return the other units of ``kv up --install``, and those that ``install`` commands wrote for these programs."""
    of_programs = (layout.places.units / f"{program.service}.service" for program in programs.programs.values())
    files = {*layout.places.house_units(), *filter(FilePath.exists, of_programs)}
    return sorted(files - {file_of(layout)})


def remove_replaced(layout: Layout, programs: Lineup) -> None:
    """Stop and remove the :func:`replaced_units`. Their drop-ins stay, and ``kv doctor`` names them."""
    if files := replaced_units(layout, programs):
        _stop(layout.places, files, uninstall=True)


def stop_guards(programs: Lineup) -> list[StopGuard]:
    """Return the guards of those agents that may need a server on this machine."""
    guards = (StopGuard(one.folder, servers_of(one.kind)) for one in programs.programs.values() if one.name)
    return [guard for guard in guards if guard.servers]


def start_stop_guards(layout: Layout, programs: Lineup) -> None:
    """Start the :func:`stop_guards` of a system service. A user's service cannot. Raises ServiceError."""
    if not layout.places.user:
        missing = (guard for guard in stop_guards(programs) if not guard.is_running)
        service.run([guard.command(file_of(layout).name) for guard in missing])


def stop(places: Places, *, uninstall: bool) -> int:
    """Stop the installed house. Raises CliError."""
    files = places.house_units()
    if not files:
        raise CliError(f"no house is installed in {places.units}; for a system service, use sudo", Exit.NOT_FOUND)
    service.check_writable(InstallPlan([(file, "") for file in files], []), places, ("up",))
    _stop(places, files, uninstall=uninstall)
    kept = f"its data and keys stay in {places.state}, {places.agents} and {places.configs}"
    complain(f"{kept if uninstall else 'it starts again at boot'}; to start it now: kv up DIR --install")
    return Exit.OK


def _stop(places: Places, files: Sequence[FilePath], *, uninstall: bool) -> None:
    """Stop a house first, since one of release 1.0.0 would start the others again. Those take turns."""
    has_systemd = service.RUNNING.is_dir()
    if has_systemd or not uninstall:
        houses = [file.name for file in files if file.name.startswith(HOUSE_PREFIX)]
        others = [file.name for file in files if file.name not in houses]
        service.run([places.systemctl("stop", *names) for names in (houses, others) if names])
    if uninstall and has_systemd:
        service.run([places.systemctl("disable", "--no-reload", *(file.name for file in files))])
    for file in files:
        if uninstall:
            service.remove_file(file, file.name, ())
        _say(f"removed {file}" if uninstall else f"stopped {file.name}")
    if uninstall and has_systemd:
        service.run([places.systemctl("daemon-reload")])


def _say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()
