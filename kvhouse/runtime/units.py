"""``kv up --install``: one sandboxed systemd unit for each program of a host, and one for its steward."""

from __future__ import annotations

import sys
import zlib
from collections.abc import Collection, Mapping
from pathlib import Path as FilePath
from typing import Final

import msgspec

from kvagents.framework.running import registry
from kvhouse.host.hosts import MOUNTED, Layout, folder_kind, user_of_program
from kvhouse.host.lineup import ADDRESS, NODE, WATCHER, Description, Lineup, Request
from kvhouse.programs.launching import command_line
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.trust.key_files import admin_folder
from kvnode.data.system.kind_files import servers_of
from kvnode.data.system.versions import installed_at, version_on_disk
from kvnode.service import install as service
from kvnode.service.install import InstallPlan, Places, is_below_home
from kvnode.service.stages import Stage
from kvnode.service.unit import TAKES_TURNS, AgentUnit, Unit, steward_text
from kvnode.service.whereabouts import code

STEWARD: Final = "kvhouse-"
_WORDS: Final = ("up", "--install")


def wanted_units(request: Request, layout: Layout, programs: Lineup) -> dict[str, str]:
    """Return the text of each unit by its name, the node's first."""
    import grp  # Windows lacks it, and kv doctor imports this module

    start, user = [sys.executable, "-m", "kvnode"], layout.places.user
    homes, groups = is_below_home(sys.executable, code()), {group.gr_name for group in grp.getgrall()}
    node, shared = programs.programs[NODE], programs.shared()
    words = command_line(node)
    unit = Unit(
        layout.name,
        [sys.executable, "-m", "kvhouse.compact", programs.file] if shared else [*start, *words],
        user,
        homes,
        ["serial"] if any(word.startswith("--peer=serial:") for word in words) else [],
        groups,
        of_house=True,
        guests=[layout.folder_of(folder_kind(one), one.name).name for one in shared.values() if one is not node],
        servers=servers_of(*(program.kind for program in shared.values() if program.name)),
    )
    found = {unit.file_name: unit.text() + _revision(shared.values())}
    for one in programs.programs.values():
        if one.kind not in (NODE, WATCHER) and not one.is_shared:
            is_address = one.kind == ADDRESS and not one.name
            agent = AgentUnit(
                folder_kind(one),
                one.name,
                _address_command(one) if is_address else [*start, *command_line(one)],
                user,
                homes,
                registry.load(one.kind, to_plan=True).devices if one.name else (),
                groups,
                of_house=True,
                mounts=[(str(layout.socket_of(user_of_program(one)).parent), str(MOUNTED))],
                moves_address=is_address,
                log_format=node.options.get("log-format", ""),
                servers=servers_of(one.kind) if one.name else (),
            )
            found[agent.file_name] = agent.text() + _revision([one] if one.secrets else [])
    how = ["--user" if user else "--system", *(["--compact"] if request.compact else [])]
    how += ["--free-ports"] if request.free_ports else []
    command = [*start, "up", str(request.folder.absolute()), "--host", layout.name, "--install", "--follow", *how]
    places = {"XDG_CONFIG_HOME": admin_folder().parents[1]}
    if user:
        places["XDG_STATE_HOME"] = layout.places.state.parent
    found[_steward_unit(layout)] = steward_text(layout.name, command, places, user=user)
    installation = f"# Release {version_on_disk()}, installed at {installed_at()}\n"  # so that an upgrade restarts all
    return {name: text + installation for name, text in found.items()}


def unit_of(programs: Lineup, name: str) -> str:
    """Return the name of the unit that runs a program."""
    program = programs.programs[name]
    if name == NODE or program.is_shared:
        return Unit(programs.host, ()).file_name
    return AgentUnit(folder_kind(program), program.name, ()).file_name


def _address_command(program: Description) -> list[str]:
    return [sys.executable, "-m", "kvhouse.address", program.options["address"], program.options["node"]]


def _revision(programs: Collection[Description]) -> str:
    """Return a comment that changes with all that a service reads at its start, so that it is restarted."""
    return f"# Revision {zlib.crc32(msgspec.json.encode(list(programs))):08x}\n" if programs else ""


def _steward_unit(layout: Layout) -> str:
    return f"{STEWARD}{layout.name}.service"


def unwanted_units(places: Places, wanted: Mapping[str, str]) -> list[FilePath]:
    """Return the units that an earlier ``kv up --install`` wrote and the house no longer has, in stopping order."""
    files = [file for file in places.house_units() if file.name not in wanted]
    return sorted(files, key=lambda file: (not file.name.startswith(STEWARD), -Stage.of_unit(file.name)))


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


def remove_others(places: Places, wanted: Mapping[str, str]) -> None:
    """Stop and remove the units that the house no longer has."""
    for file in unwanted_units(places, wanted):
        service.remove(places, file.name, file.name, ())
        sys.stdout.write(f"removed {file}\n")


def remove_guests(places: Places, programs: Lineup) -> None:
    """Remove the units that ``install`` commands have written for programs which now share the node's process."""
    for program in programs.shared().values():
        name = AgentUnit(folder_kind(program), program.name, ()).file_name
        if (places.units / name).exists():
            service.remove(places, name, name, ())


def install(places: Places, wanted: Mapping[str, str], *, start: bool = True, restart: Collection[str] = ()) -> None:
    """Write units, and start all but the steward's. Those that have changed are restarted, and those in `restart`."""
    files = {places.units / name: text for name, text in wanted.items()}
    changed = [file for file, text in files.items() if not file.exists() or file.read_text(encoding="utf-8") != text]
    for file in changed:
        if file.exists() and file not in places.house_units() and file.name not in restart:
            complain(f"the house takes over {file.name}; its options now come from the house's files")
    changed += [file for file in files if file.name in restart and file not in changed]
    programs = [file for file in files if not file.name.startswith(STEWARD)]
    outdated = [file.name for file in programs[1:] if file in changed and file.exists()]
    as_one = _hosts_rules(programs[0])
    if start and programs[0] in changed and not as_one:
        # Their last writes need the running node. The units are still unchanged, so an interrupted round is repeated.
        for stage in reversed(Stage):
            if names := [name for name in outdated if Stage.of_unit(name) is stage]:
                service.run([places.systemctl("stop", *names)])
    service.write(InstallPlan([(file, files[file]) for file in changed], []), places, _WORDS)
    sys.stdout.write("".join(f"wrote {file}\n" for file in changed))
    sys.stdout.flush()
    if changed and service.RUNNING.is_dir():
        service.run([places.systemctl("daemon-reload")])
    if start:
        service.run([places.systemctl("enable", "--no-reload", *wanted)])
        for group in [programs] if as_one else [programs[:1], programs[1:]]:  # the node comes first
            for verb, is_changed in (("restart", True), ("start", False)):
                if names := [file.name for file in group if (file in changed) == is_changed]:
                    service.run([places.systemctl(verb, *names)])


def _hosts_rules(node: FilePath) -> bool:
    """Return True if the installed node runs rules. Their last commands need the drivers, so all restart together."""
    return node.exists() and TAKES_TURNS in node.read_text(encoding="utf-8")


def stop(places: Places, *, uninstall: bool) -> int:
    """Stop all services of the house: the steward first, then the others, which take turns. Raises CliError."""
    files = unwanted_units(places, {})
    if not files:
        raise CliError(f"no house is installed in {places.units}; for system services, use sudo", Exit.NOT_FOUND)
    service.check_writable(InstallPlan([(file, "") for file in files], []), places, ("up",))
    if service.RUNNING.is_dir() or not uninstall:
        stewards = [file.name for file in files if file.name.startswith(STEWARD)]
        programs = [file.name for file in files if file.name not in stewards]
        service.run([places.systemctl("stop", *names) for names in (stewards, programs) if names])
    for file in files:
        if uninstall:
            service.remove(places, file.name, file.name, ())
        sys.stdout.write(f"removed {file}\n" if uninstall else f"stopped {file.name}\n")
    kept = f"its data and keys stay in {places.state}, {places.agents} and {places.configs}"
    complain(f"{kept if uninstall else 'it starts again at boot'}; to start it now: kv up DIR --install")
    return Exit.OK


def steward(layout: Layout, verb: str) -> None:
    """Start or stop the service that follows the tree, if it is installed."""
    if (layout.places.units / _steward_unit(layout)).exists():
        service.run([layout.places.systemctl(verb, _steward_unit(layout))])
