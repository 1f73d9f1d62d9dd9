"""Takes root's powers from a process that the supervisor of a system service has just forked.

=================================  ==========================  ================================  ====================
process                            user                        capabilities                      sees
=================================  ==========================  ================================  ====================
the supervisor                     root                        those of the unit                 the unit's sandbox
the steward and the upkeep         root                        only those for files              the machine's files
the holder of the house's address  its own                     those for the network             the unit's sandbox
any other                          its own                     none                              the unit's sandbox
=================================  ==========================  ================================  ====================

The unit has ``NoNewPrivileges``, so no process gets a capability back. The groups and the ambient capabilities that a
drop-in gives to the unit pass on to every program.
"""

from __future__ import annotations

import ctypes
import grp
import os
import pwd
from collections.abc import Collection
from enum import IntEnum
from typing import Final

from kvhouse.host.lineup import ADDRESS, Description
from kvnode.service.unit import HOST_VIEW

_FOR_FILES: Final = (0, 1, 3)
"""CAP_CHOWN, CAP_DAC_OVERRIDE and CAP_FOWNER; see capabilities(7)."""
_FOR_ADDRESSES: Final = (12, 13)
"""CAP_NET_ADMIN and CAP_NET_RAW."""
_ALL_CAPABILITIES: Final = range(64)
_CAPSET_VERSION: Final = 0x20080522
_AMBIENT_IS_SET: Final = 1
_AMBIENT_RAISE: Final = 2


class Prctl(IntEnum):
    """The operations of prctl(2)."""

    SET_PDEATHSIG = 1
    SET_KEEPCAPS = 8
    SET_NAME = 15
    CAP_AMBIENT = 47

    def __call__(self, first: int | bytes, second: int = 0) -> int:
        """Carry it out, and return its result."""
        argument = first if isinstance(first, bytes) else ctypes.c_ulong(first)
        result: int = _libc.prctl(int(self), argument, *map(ctypes.c_ulong, (second, 0, 0)))
        return result


_libc: Final = ctypes.CDLL(None, use_errno=True)


def become_user_of(program: Description) -> None:
    """Continue as the program's user, if it has one. Raises OSError or KeyError."""
    if program.account is None:
        return
    user = pwd.getpwnam(program.account.user)
    of_devices = {grp.getgrnam(name).gr_gid for name in program.account.groups}
    granted = [number for number in _ALL_CAPABILITIES if Prctl.CAP_AMBIENT(_AMBIENT_IS_SET, number) == 1]
    needed = _FOR_ADDRESSES if program.kind == ADDRESS else ()
    os.setgroups(sorted(of_devices | set(os.getgroups()) - {0}))
    os.setresgid(user.pw_gid, user.pw_gid, user.pw_gid)
    Prctl.SET_KEEPCAPS(1)
    os.setresuid(user.pw_uid, user.pw_uid, user.pw_uid)
    Prctl.SET_KEEPCAPS(0)
    _keep_only({*granted, *needed})
    for number in granted:
        Prctl.CAP_AMBIENT(_AMBIENT_RAISE, number)
    os.environ.pop("XDG_CONFIG_HOME", None)
    os.environ.update(USER=user.pw_name, LOGNAME=user.pw_name, HOME=user.pw_dir)
    os.environ["STATE_DIRECTORY"] = program.options["data"]


def become_keeper_of_files() -> None:
    """Continue with the machine's files in view, but without the power to change user. Raises OSError."""
    os.chroot(HOST_VIEW)
    os.chdir("/")
    _keep_only(_FOR_FILES)


def _keep_only(capabilities: Collection[int]) -> None:
    """Set the effective, permitted and inheritable sets, each of which has two words."""
    high, low = divmod(sum(1 << number for number in capabilities), 1 << 32)
    header = (ctypes.c_uint32 * 2)(_CAPSET_VERSION, 0)
    if _libc.capset(header, (ctypes.c_uint32 * 6)(low, low, low, high, high, high)):
        raise OSError(ctypes.get_errno(), "cannot set the capabilities")
