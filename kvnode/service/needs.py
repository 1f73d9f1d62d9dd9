"""The things that a program needs of its host, and the account with which it asks for them."""

from __future__ import annotations

import glob
import os
import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from kvnode.service.install import Places, is_below_home
from kvnode.service.unit import DEVICES
from kvnode.service.whereabouts import code, sudo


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


Need = DeviceFile | ListeningPort | SecretFile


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


class InstalledUnit:
    """A unit in `places`, with its drop-ins. Raises OSError."""

    def __init__(self, places: Places, name: str) -> None:
        self.places = places
        self.name = name
        files = [places.units / name, *sorted((places.units / f"{name}.d").glob("*.conf"))]
        self.lines = [line.strip() for file in files for line in file.read_text("utf-8", "replace").splitlines()]

    def values(self, key: str) -> list[str]:
        """Return the words of a setting. As in systemd, its lines add up, and an empty one starts afresh."""
        words: list[str] = []
        for line in self.lines:
            name, _, text = line.partition("=")
            if name.strip() != key:
                continue
            if not text.strip():
                words.clear()
            with suppress(ValueError):
                words += shlex.split(text.replace("%%", "%").replace("$$", "$"))
        return words

    def arguments(self) -> list[str]:
        """Return the arguments of its ``kv``."""
        words = self.values("ExecStart")
        return words[3:] if words[1:3] == ["-m", "kvnode"] else []

    def install_command(self) -> str:
        """Return the command that writes it anew, and restarts it."""
        words = self.arguments()
        if "--data" in words[-2:-1]:
            words = words[:-2]
        match words:
            case [program, "run" | "serve", *options] | [program, *options]:
                words = [program, "install", *options]
        command = shlex.join(["kv", *words, "--user"]) if self.places.user else sudo(*words)
        if words[:1] != ["node"]:
            return command
        restart = shlex.join(self.places.systemctl("restart", self.name))
        return f"{command} && {'' if self.places.user else 'sudo '}{restart}"

    def program(self, label: str, needs: Sequence[Need], folder: Path) -> ProgramNeeds:
        """Describe its program, which owns `folder`."""
        return ProgramNeeds(label, needs, self.account(folder), may_be_running=True, install=self.install_command())

    def account(self, folder: Path) -> ServiceAccount | None:
        """Return its account, or None for a user's service."""
        if self.places.user:
            return None
        sees_homes = self.values("ProtectHome")[-1:] != ["yes"]
        return ServiceAccount(folder, frozenset(self.values("SupplementaryGroups")), sees_homes)


def installed_units(pattern: str) -> Iterator[InstalledUnit]:
    """Yield the system's and this user's units whose names match, except those of a house."""
    for places in (Places.chosen(user=False), Places.chosen(user=True)):
        of_house = places.house_units()
        for file in sorted(places.units.glob(pattern)):
            if file not in of_house:
                with suppress(OSError):
                    yield InstalledUnit(places, file.name)
