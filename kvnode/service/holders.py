"""Finds the programs that hold a serial port or a TCP port, from the files in ``/proc`` (proc(5)).

Only root sees the open files of other users. Everyone sees locks, controlling terminals and the kernel's consoles.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

PROC: Final = Path("/proc")
_KV: Final = re.compile(r"(.*/)?kv|kv(node|house|agents)(\.[\w.]+)?")
_LISTENING: Final = "0A"
_PTY_MAJORS: Final = range(136, 144)


class Holder(NamedTuple):
    """A process. `unit` is the system service whose main program it is, if any."""

    pid: int
    name: str
    unit: str
    is_kv: bool


def is_console(device: os.stat_result) -> bool:
    """Return True if the kernel writes its messages to this device."""
    number = f"{os.major(device.st_rdev)}:{os.minor(device.st_rdev)}"
    return any(line.split()[-1:] == [number] for line in _text(PROC / "consoles").splitlines())


def holders_of_device(path: str) -> list[Holder]:
    """Return the other processes that have a device open. The one that provides a virtual port does not count."""
    device = os.stat(path)
    real = os.path.realpath(path)
    pids = set(_lockers(device))
    for pid in _pids():
        files = dict(_open_files(pid))
        is_user = real in files.values() if files else _has_as_terminal(pid, device)
        if is_user and not _provides(pid, files, device):
            pids.add(pid)
    return [_holder(pid) for pid in sorted(pids - {os.getpid()})]


def holders_of_port(port: int) -> list[Holder]:
    """Return the processes that listen on a TCP port, as far as this user may see them."""
    sockets = {f"socket:[{inode}]" for _, inode in _listeners(port)}
    return [_holder(pid) for pid in _pids() if any(target in sockets for _, target in _open_files(pid))]


def is_open_on_all_addresses(port: int) -> bool:
    """Return True if a TCP port is bound to 0.0.0.0 or to ``::``."""
    return any(int(address, 16) == 0 for address, _ in _listeners(port))


def _listeners(port: int) -> Iterator[tuple[str, str]]:
    """Yield the address, in the kernel's notation, and the inode of each socket that listens on a TCP port."""
    for table in ("net/tcp", "net/tcp6"):
        for fields in map(str.split, _text(PROC / table).splitlines()[1:]):
            address, _, number = fields[1].rpartition(":")
            if fields[3] == _LISTENING and int(number, 16) == port:
                yield address, fields[9]


def _text(file: Path) -> str:
    try:
        return file.read_text("utf-8", "replace")
    except OSError:  # the process has ended, or is another user's
        return ""


def _pids() -> list[int]:
    return sorted(int(folder.name) for folder in PROC.glob("[0-9]*"))


def _open_files(pid: int) -> Iterator[tuple[str, str]]:
    with suppress(OSError):
        for link in (PROC / f"{pid}/fd").iterdir():
            with suppress(OSError):
                yield link.name, os.readlink(link)


def _stat_fields(pid: int) -> list[str]:
    """Return the fields after the name, which may have spaces: state, parent, group, session, terminal, and so on."""
    return _text(PROC / f"{pid}/stat").rpartition(")")[2].split()


def _has_as_terminal(pid: int, device: os.stat_result) -> bool:
    return _stat_fields(pid)[4:5] == [str(device.st_rdev)]


def _lockers(device: os.stat_result) -> Iterator[int]:
    file = f"{os.major(device.st_dev):02x}:{os.minor(device.st_dev):02x}:{device.st_ino}"
    for fields in map(str.split, _text(PROC / "locks").splitlines()):
        if fields[5:6] == [file] and fields[4].isdigit() and int(fields[4]):
            yield int(fields[4])


def _provides(pid: int, files: dict[str, str], device: os.stat_result) -> bool:
    """Return True if a process has the far end of a pseudo-terminal, as socat has."""
    if os.major(device.st_rdev) not in _PTY_MAJORS:
        return False
    masters = (number for number, target in files.items() if target.endswith("/ptmx"))
    index = f"tty-index:\t{os.minor(device.st_rdev)}"
    return any(index in _text(PROC / f"{pid}/fdinfo/{number}").splitlines() for number in masters)


def _holder(pid: int) -> Holder:
    words = _text(PROC / f"{pid}/cmdline").split("\0")
    service = re.search(r"(?m)/system\.slice/(?:.*/)?([^/\n]+\.service)$", _text(PROC / f"{pid}/cgroup"))
    is_main = _stat_fields(pid)[1:2] == ["1"]  # a job of cron is not cron
    unit = service[1] if service and is_main else ""
    return Holder(pid, _text(PROC / f"{pid}/comm").strip(), unit, any(map(_KV.fullmatch, words)))
