"""Checks that a host has what its programs need. ``kv doctor`` and the commands that install services ask here.

No device is opened, because that alone resets some boards, and no connection is made to another program's port.
"""

from __future__ import annotations

import errno
import os
import shlex
import shutil
import socket
import stat
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal, NamedTuple

from kvnode.data.clock import system_time_source
from kvnode.data.system.time_source import TimeSource
from kvnode.data.text.host_port import join_host
from kvnode.service import holders, mosquitto
from kvnode.service.holders import Holder
from kvnode.service.needs import DeviceFile, ListeningPort, PrivateServer, ProgramNeeds, SecretFile, ServiceAccount
from kvnode.service.unit import DEVICES, HOMES
from kvnode.service.whereabouts import TEMPORARY

_SERIAL: Final = "serial"
_LISTS: Final = {_SERIAL: "ls -l /dev/serial/by-id", "gpio": "kv gpio list"}
_READ: Final = 4
_READ_WRITE: Final = 6
_SEARCH: Final = 1


class HostFinding(NamedTuple):
    """A problem in one line, and the command that mends it."""

    severity: Literal["error", "warning", "info"]
    area: str
    what: str
    way_out: str


def examine(programs: Sequence[ProgramNeeds]) -> list[HostFinding]:
    """Check the devices, secrets and ports of some programs. Blocks."""
    findings = list(_shared_lines(programs))
    for program in programs:
        for need in dict.fromkeys(program.needs):
            match need:
                case DeviceFile():
                    findings += _of_device(program, need)
                case SecretFile():
                    findings += _of_secret(program, need)
                case ListeningPort():
                    findings += of_port(program, need)
                case PrivateServer() if holders.is_open_on_all_addresses(need.port):
                    what = f"{need.name} listens on port {need.port} of all addresses, and asks for no login"
                    findings.append(HostFinding("warning", "ports", what, need.remedy))
    return list(dict.fromkeys(findings))


def warnings_before_start(programs: Sequence[ProgramNeeds]) -> str:
    """Return a line for each finding about some programs and the clock, for a command that starts them. Blocks."""
    findings = [*examine(programs), *of_time_source(system_time_source())]
    return "\n".join(f"warning: {finding.what}; {finding.way_out}" for finding in findings)


def of_time_source(source: TimeSource) -> Iterator[HostFinding]:
    """Yield a finding for a clock that nothing sets after a power cut."""
    if source is TimeSource.NONE:
        what = "neither a time service nor a battery clock has set the clock, so it is wrong after a power cut"
        if shutil.which("chronyd", path="/usr/sbin"):
            way = "run sudo systemctl enable --now chrony; chronyc sources shows whether its servers answer"
        elif os.path.exists("/lib/systemd/systemd-timesyncd"):
            way = "run sudo timedatectl set-ntp true; timedatectl timesync-status shows whether its server answers"
        else:
            way = "run sudo apt install systemd-timesyncd; in a container, do so on its host"
        yield HostFinding("warning", "clock", what, way)


# -- devices ---------------------------------------------------------------------------------------------------------


def _of_device(program: ProgramNeeds, device: DeviceFile) -> Iterator[HostFinding]:
    paths = device.matches()
    group = DEVICES[device.device_class].group
    if paths and not any(_may(program.account, Path(path), _READ_WRITE) for path in paths):
        yield _forbidden(program, device, paths[0])
    elif not paths and program.account is not None and _group_id(group) is None:
        what = f"this host has no group {group}, so {program.program} cannot open {device.device_class} devices"
        yield HostFinding("warning", "devices", what, _give_to_group(program, device))
    if device.path and not paths:
        what = f"{program.program} needs {device.path}, which does not exist"
        yield HostFinding("warning", "devices", what, f"connect it, or look for it with {_LISTS[device.device_class]}")
    if paths and device.device_class == _SERIAL:
        with suppress(OSError):  # it has just been unplugged
            yield from _of_line(program, paths[0])


def _forbidden(program: ProgramNeeds, device: DeviceFile, path: str) -> HostFinding:
    status = os.stat(path)
    wanted = DEVICES[device.device_class].group
    group = _group_name(status.st_gid)
    who = program.program if program.account is not None else f"{program.program}, as the user {_user_name()},"
    what = f"{who} may not open {path}, which has the group {group} and the mode {stat.S_IMODE(status.st_mode):o}"
    if _group_id(wanted) is None:
        what += f"; this host has no group {wanted}"
    is_for_group = status.st_gid != 0 and status.st_mode >> 3 & _READ_WRITE == _READ_WRITE
    if is_for_group and program.account is None:
        way = f"run {_join_group(group)}, and log in again"
    elif is_for_group and group == wanted:
        way = f"its service is older than that group; run {program.install}"
    else:
        way = _give_to_group(program, device)
    return HostFinding("error", "devices", what, way)


def _give_to_group(program: ProgramNeeds, device: DeviceFile) -> str:
    """Return the commands that give a device to the group of its class, for good, and that group to the program."""
    group = DEVICES[device.device_class].group
    is_missing = _group_id(group) is None
    commands = [f"sudo groupadd --system {group}"] if is_missing else []
    names = "tty[A-Z]*" if device.device_class == _SERIAL else "gpiochip*"
    if device.device_class == _SERIAL and device.path:
        names = os.path.basename(os.path.realpath(device.path))
    rule = shlex.quote(f'KERNEL=="{names}", GROUP="{group}", MODE="0660"')
    commands.append(f"echo {rule} | sudo tee -a /etc/udev/rules.d/99-kvnode.rules")
    commands.append("sudo udevadm control --reload && sudo udevadm trigger")
    if program.account is None:
        return f"run {' && '.join([*commands, _join_group(group)])}, and log in again"
    then = f"; then run {program.install}" if group not in program.account.groups else ""
    return f"run {' && '.join(commands)}{then}"


def _join_group(group: str) -> str:
    return shlex.join(["sudo", "usermod", "-aG", group, _user_name()])


def _of_line(program: ProgramNeeds, path: str) -> Iterator[HostFinding]:
    if holders.is_console(os.stat(path)):
        name = os.path.basename(os.path.realpath(path))
        if shutil.which("raspi-config"):
            way = "run sudo raspi-config nonint do_serial_cons 1, and reboot"
        else:
            mask = f"sudo systemctl mask serial-getty@{name}.service"
            way = f"remove console={name} from the kernel's command line, run {mask}, and reboot"
        yield HostFinding("error", "devices", f"{program.program} needs {path}, which is the system's console", way)
        return
    for holder in holders.holders_of_device(path):
        if not (holder.is_kv and program.may_be_running):
            what = f"{program.program} needs {path}, which {_named(holder)} has open"
            yield HostFinding("error", "devices", what, _stop(holder))


def _shared_lines(programs: Sequence[ProgramNeeds]) -> Iterator[HostFinding]:
    """Yield the serial ports that different kinds of programs want. Agents of one kind take turns by their claims."""
    first_users: dict[str, str] = {}
    for program in programs:
        for need in dict.fromkeys(program.needs):
            if isinstance(need, DeviceFile) and need.device_class == _SERIAL and need.path:
                first = first_users.setdefault(os.path.realpath(need.path), program.program)
                if first.partition("/")[0] != program.program.partition("/")[0]:
                    what = f"both {first} and {program.program} need {need.path}"
                    yield HostFinding("error", "devices", what, f"give one another port; see {_LISTS[_SERIAL]}")


# -- ports -----------------------------------------------------------------------------------------------------------


def of_port(program: ProgramNeeds, port: ListeningPort) -> Iterator[HostFinding]:
    """Yield a finding if another program listens on a port."""
    if not _is_taken(port):
        return
    listeners = holders.holders_of_port(port.port)
    if program.may_be_running and (not listeners or any(holder.is_kv for holder in listeners)):
        return
    needs = f"{program.program} needs the port {join_host(port.host, port.port)}"
    if mosquitto.is_at(port.port):
        way = f"replace it with {mosquitto.HOW_TO_REPLACE}, or use another"
        yield HostFinding("error", "ports", f"{needs}, on which mosquitto listens", way)
        return
    if not listeners:
        way = f"find it with sudo ss -ltnp sport = :{port.port}, and stop it; or choose another port"
        yield HostFinding("error", "ports", f"{needs}, on which another program listens", way)
        return
    way = _stop(listeners[0])
    if listeners[0].name == "docker-proxy":
        way = f"run docker stop $(docker ps --quiet --filter publish={port.port})"
    yield HostFinding("error", "ports", f"{needs}, on which {_named(listeners[0])} listens", f"{way}, or use another")


def _is_taken(port: ListeningPort) -> bool:
    try:
        family, kind, _, _, place = socket.getaddrinfo(port.host, port.port, type=socket.SOCK_STREAM)[0]
        with socket.socket(family, kind) as trial:
            trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            trial.bind(place)
    except OSError as error:
        return error.errno == errno.EADDRINUSE
    return False


def _named(holder: Holder) -> str:
    return f"{holder.name} ({holder.unit or f'process {holder.pid}'})"


def _stop(holder: Holder) -> str:
    if not holder.unit:
        return f"run sudo kill {holder.pid}"
    verb = "mask" if "getty@" in holder.unit else "disable"  # systemd starts a getty without being asked
    return f"run sudo systemctl {verb} --now {shlex.quote(holder.unit)}"


# -- secrets ---------------------------------------------------------------------------------------------------------


def _of_secret(program: ProgramNeeds, secret: SecretFile) -> Iterator[HostFinding]:
    path = secret.path.absolute()
    account = program.account
    quoted = shlex.quote(str(path))
    try:
        mode = path.stat().st_mode
    except PermissionError:
        if account is not None:
            return  # only root can look into a service's folder
        mode = 0
    except OSError:
        if not secret.is_optional:
            what = f"{program.program} needs {path}, which does not exist"
            yield HostFinding("error", "secrets", what, f"correct its name; see ls -l {shlex.quote(str(path.parent))}")
        return
    if secret.is_private and stat.S_IMODE(mode) & 0o077:
        what = f"{program.program} refuses {path}, because others can read it"
        yield HostFinding("error", "secrets", what, f"run {'sudo ' if account else ''}chmod 600 {quoted}")
    elif account is None and not os.access(path, os.R_OK):
        closed = next(place for place in (path, *path.parents) if os.path.exists(place))
        what = f"{program.program}, as the user {_user_name()}, may not read {path}"
        yield HostFinding("error", "secrets", what, f"run {shlex.join(['sudo', 'chown', _user_name(), str(closed)])}")
    elif account is not None and (why := _hidden(account, path)):
        copy = shlex.quote(str(account.folder / path.name))
        copying = f"sudo install -D -m 600 {quoted} {copy}"
        if stat.S_ISDIR(mode):
            copying = f"sudo mkdir -p {copy} && sudo cp -rT {quoted} {copy}"
        way = f"run {copying}, and use that copy"
        yield HostFinding("error", "secrets", f"the service of {program.program} may not read {path}: {why}", way)


def _hidden(account: ServiceAccount, path: Path) -> str:
    """Say why a system service cannot read a file; empty if it can."""
    if path.resolve().is_relative_to(account.folder.resolve()):
        return ""  # it is given all of that at its start
    hidden_folders = [*TEMPORARY, *([] if account.sees_homes else map(Path, HOMES))]
    for way in (path, path.resolve()):
        for folder in hidden_folders:
            if way.is_relative_to(folder):
                return f"services do not see {folder}"
    for place in (*reversed(path.resolve().parents), path):
        if not _may(account, place, _SEARCH if place.is_dir() else _READ):
            return f"{place} is closed to other users"
    return ""


# -- accounts --------------------------------------------------------------------------------------------------------


def _may(account: ServiceAccount | None, path: Path, access: int) -> bool:
    if account is None:
        return os.access(path, access)
    status = path.stat()
    is_in_group = _group_name(status.st_gid) in account.groups
    return (status.st_mode >> 3 if is_in_group else status.st_mode) & access == access


def _group_id(name: str) -> int | None:
    import grp  # Windows lacks it, and other commands import this module

    return next((group.gr_gid for group in grp.getgrall() if group.gr_name == name), None)


def _group_name(gid: int) -> str:
    import grp

    return next((group.gr_name for group in grp.getgrall() if group.gr_gid == gid), str(gid))


def _user_name() -> str:
    import pwd

    try:
        return pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:  # a user id without an account, as in containers
        return str(os.geteuid())
