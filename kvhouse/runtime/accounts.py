"""Gives the programs of a system service their users, and each user its own folder and socket.

The users have the names that systemd gives to separate services. Like other system users, they are never removed.
"""

from __future__ import annotations

import grp
import hashlib
import os
import pwd
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path as FilePath
from typing import Final

from kvagents.framework.running import registry
from kvhouse.host.hosts import SERVER_USERS, Layout, user_of_program
from kvhouse.host.lineup import NODE, WATCHER, Account, Description, Lineup
from kvnode.service import install
from kvnode.service.unit import DEVICES

NODE_USER: Final = "kvnode"
_USER_NAME: Final = re.compile(r"[a-zA-Z0-9_-]{1,31}")


def account_of(program: Description) -> Account | None:
    """Return the account of a process. A guest of the node's process has none."""
    if program.is_shared and program.kind != NODE:
        return None
    wanted = {DEVICES[key].group for key in _device_classes(program)}
    groups = tuple(sorted(group.gr_name for group in grp.getgrall() if group.gr_name in wanted))
    if program.kind == NODE:
        return Account(NODE_USER, groups)
    if _USER_NAME.fullmatch(program.service):
        return Account(program.service, groups)
    return Account(f"kvagent-{hashlib.sha256(program.folder.encode()).hexdigest()[:16]}", groups)


def _device_classes(program: Description) -> list[str]:
    if program.kind == NODE:
        given = program.options.get("peer") or []
        peers = given if isinstance(given, list) else [given]
        return ["serial"] if any(str(peer).startswith("serial:") for peer in peers) else []
    with suppress(registry.RegistryError):  # the program reports that
        return list(registry.load(program.kind, to_plan=True).devices) if program.name else []
    return []


def provide(layout: Layout, lineup: Lineup) -> None:
    """Create the users that are missing, and hand over their folders. Raises ServiceError or OSError."""
    programs = [program for program in lineup.programs.values() if program.kind != WATCHER]
    users = {program.service: program.account.user if program.account else NODE_USER for program in programs}
    if missing := sorted(filter(_is_missing, set(users.values()))):
        install.run([["systemd-sysusers", "--inline", *(f'u {name} - "kvnode"' for name in missing)]])
    node = pwd.getpwnam(NODE_USER)
    _give_tree(layout.socket.parent, node.pw_uid, node.pw_gid, 0o755)  # systemd gives it to root at each start
    _give(layout.socket_of("any").parents[1], node.pw_uid, node.pw_gid, 0o755)
    for server in SERVER_USERS.values():  # the node opens their sockets before they run
        if not (folder := layout.socket_of(server).parent).exists():
            _give(folder, node.pw_uid, node.pw_gid, 0o700)
    for program in programs:
        user = pwd.getpwnam(users[program.service])
        if program.kind == NODE:
            _give_tree(layout.places.state, user.pw_uid, user.pw_gid)
        else:
            _give_tree(layout.places.agents / program.folder, user.pw_uid, user.pw_gid)
            _give(layout.socket_of(user_of_program(program)).parent, node.pw_uid, user.pw_gid, 0o710)


def _is_missing(user: str) -> bool:
    try:
        pwd.getpwnam(user)
    except KeyError:
        return True
    return False


@contextmanager
def _opened(folder: FilePath) -> Iterator[int]:
    """Create a folder if need be, and open it. Another user may own its parent, so a link is refused."""
    with suppress(FileExistsError):
        folder.mkdir(mode=0o700)
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _give(folder: FilePath, uid: int, gid: int, mode: int) -> None:
    with _opened(folder) as descriptor:
        os.fchown(descriptor, uid, gid)
        os.fchmod(descriptor, mode)


def _give_tree(folder: FilePath, uid: int, gid: int, mode: int = 0o700) -> None:
    """Hand over a folder with the files that root has put there. Only root can have made the folder itself a link."""
    top = folder.resolve()
    _give(top, uid, gid, mode)
    for _, folders, files, parent in os.fwalk(top):
        for name in (*folders, *files):
            with suppress(FileNotFoundError):  # its program is running
                if os.lstat(name, dir_fd=parent).st_uid != uid:
                    os.chown(name, uid, gid, dir_fd=parent, follow_symlinks=False)
