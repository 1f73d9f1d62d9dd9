"""The things that a program needs of its host, and the account with which it asks for them."""

from __future__ import annotations

import glob
import os
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from kvnode.service.install import Places, is_below_home
from kvnode.service.unit import DEVICES
from kvnode.service.whereabouts import code


class DeviceFile(NamedTuple):
    """A device of a class in :data:`~kvnode.service.unit.DEVICES`.

    A `path` with ``*`` stands for one of its matches, and an empty one for a device that is not known yet.
    """

    device_class: str
    path: str = ""

    def matches(self) -> list[str]:
        """Return the files that exist."""
        pattern = glob.escape(self.path).replace("[*]", "*")
        return [path for path in sorted(glob.glob(pattern)) if os.path.exists(path)]


class ListeningPort(NamedTuple):
    """A TCP port to listen on."""

    host: str
    port: int


class SecretFile(NamedTuple):
    """A file to read, such as a key. One that `is_private` is refused if others can read it."""

    path: Path
    is_private: bool = False
    is_optional: bool = False


class PrivateServer(NamedTuple):
    """A server on this host that has no logins, and so must listen on loopback only. `remedy` sees to that."""

    name: str
    port: int
    remedy: str


Need = DeviceFile | ListeningPort | PrivateServer | SecretFile


@dataclass(frozen=True, slots=True)
class ServiceAccount:
    """The user of a system service. It exists only while that runs, and owns nothing but `folder`."""

    folder: Path
    groups: frozenset[str]
    sees_homes: bool


@dataclass(frozen=True, slots=True)
class ProgramNeeds:
    """The needs of one program. Without an `account`, it runs as the current user.

    If it `may_be_running`, a port or a device in the hands of kvnode is taken to be in its own. `install` is the
    command that writes its unit.
    """

    program: str
    needs: Sequence[Need]
    account: ServiceAccount | None = None
    may_be_running: bool = False
    install: str = ""


def new_account(places: Places, folder: Path, device_classes: Sequence[str]) -> ServiceAccount | None:
    """Return the account that a service would get if it were installed now. A user's service has none."""
    import grp  # Windows lacks it, and other commands import this module

    if places.user:
        return None
    groups = {DEVICES[key].group for key in device_classes} & {group.gr_name for group in grp.getgrall()}
    return ServiceAccount(folder, frozenset(groups), is_below_home(sys.executable, code()))
