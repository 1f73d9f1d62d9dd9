"""Finds out what kvnode has installed on this host. All advice on starting and installing programs comes from here.

A host has one installation: the system's services, those of a user, or the containers of ``compose/host``. Either a
house describes it, or each service comes from an ``install`` command of its own.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from kvnode.service import compose
from kvnode.service.install import Places
from kvnode.service.needs import Need, ProgramNeeds, ServiceAccount, visible_needs
from kvnode.service.unit import HOUSE_MARK
from kvnode.service.whereabouts import sudo


def typed(places: Places, *words: str) -> str:
    """Return a ``kv`` command as the owner of these services types it."""
    return shlex.join(["kv", *words]) if places.user else sudo(*words)


def _systemctl(places: Places, *words: str) -> str:
    return shlex.join([*(() if places.user else ("sudo",)), *places.systemctl(*words)])


def _joined_lines(text: str) -> Iterator[str]:
    """Yield the lines of a unit. A backslash continues a line, even past comments (systemd.syntax(7))."""
    begun = ""
    for line in map(str.strip, [*text.splitlines(), ""]):
        backslashes = len(line) - len(line.rstrip("\\"))
        if line.startswith(("#", ";")):
            yield line
        elif backslashes % 2:
            begun += f"{line[:-1]} "
        else:
            yield begun + line
            begun = ""


class InstalledUnit:
    """A unit in `places`, with its drop-ins. Raises OSError."""

    def __init__(self, places: Places, name: str) -> None:
        self.places = places
        self.name = name
        files = [places.units / name, *sorted((places.units / f"{name}.d").glob("*.conf"))]
        self.lines = [line for file in files for line in _joined_lines(file.read_text("utf-8-sig", "replace"))]

    @property
    def is_of_house(self) -> bool:
        """True if ``kv up --install`` has written it."""
        return any(line.startswith(HOUSE_MARK) for line in self.lines[:1])

    @property
    def node(self) -> str:
        """The name of its node, if it runs one."""
        return self.name.removeprefix("kvnode-").removesuffix(".service") if self.name.startswith("kvnode-") else ""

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
        for at, word in enumerate(words):
            if Path(word.lstrip("-+!:")).name == "kv" or words[at - 1 : at + 1] == ["-m", "kvnode"]:
                return words[at + 1 :]
        return []

    def options(self) -> dict[str, Any]:
        """Return the options of its ``kv``. That of a flag is True, and that of a repeated one is a list."""
        words = self.arguments()
        values: dict[str, list[Any]] = {}
        for word, following in zip(words, [*words[1:], "--"], strict=False):
            key, has_value, value = word.removeprefix("--").partition("=")
            if word.startswith("--"):
                values.setdefault(key, []).append(value if has_value else following.startswith("--") or following)
        return {key: given[0] if len(given) == 1 else given for key, given in values.items()}

    def install_words(self) -> list[str]:
        """Return the arguments of the ``kv`` command that has written it."""
        words = self.arguments()
        if "--data" in words[-2:-1]:
            words = words[:-2]
        match words:
            case ["up", *_]:
                return [word for word in words if word not in ("--follow", "--system")]
            case [program, "run" | "serve", *options] | [program, *options]:
                return [program, "install", *options, *(["--user"] if self.places.user else [])]
        return []

    def install_command(self) -> str:
        """Return the command that writes it anew, and restarts it."""
        command = typed(self.places, *self.install_words())
        return f"{command} && {_systemctl(self.places, 'restart', self.name)}" if self.node else command

    def program(self, label: str, needs: Sequence[Need], folder: Path) -> ProgramNeeds:
        """Describe its program, which owns `folder`."""
        return ProgramNeeds(label, needs, self.account(folder), may_be_running=True, install=self.install_command())

    def account(self, folder: Path) -> ServiceAccount | None:
        """Return its account, or None for a user's service."""
        if self.places.user:
            return None
        sees_homes = self.values("ProtectHome")[-1:] != ["yes"]
        return ServiceAccount(folder, frozenset(self.values("SupplementaryGroups")), sees_homes)


class InstalledContainer(InstalledUnit):
    """The program of a container, under the name that its unit would have."""

    def __init__(self, places: Places, name: str) -> None:
        self.places = places
        self.name = name
        self.lines = []
        self.folder = places.file_of(name).parent

    def arguments(self) -> list[str]:
        """Return the arguments of its ``kv``."""
        return compose.read_command(self.folder)

    def install_words(self) -> list[str]:
        """Return the arguments of the ``kv`` command that has installed it."""
        if self.node:
            return ["node", "install", "--name", self.node, "--secure"]
        return [word for word in super().install_words() if word != "--user"]

    def install_command(self) -> str:
        """Return the command that installs it anew, and says how to start it."""
        return typed(self.places, *self.install_words())

    def program(self, label: str, needs: Sequence[Need], folder: Path) -> ProgramNeeds:
        """Describe its program, without the devices, which only its own container sees."""
        return super().program(label, visible_needs(self.places, needs), folder)


def _containers(places: Places) -> list[InstalledContainer]:
    folders = sorted(places.agents.glob("*"), key=lambda folder: ("-" in folder.name, folder.name))
    names = [f"kvnode-{places.compose_node}", *(f"kvagent-{folder.name}" for folder in folders)]
    containers = (InstalledContainer(places, f"{name}.service") for name in names)
    return [container for container in containers if container.arguments()]


class Installation:
    """The services in `places`."""

    def __init__(self, places: Places) -> None:
        self.places = places
        self.units: list[InstalledUnit] = []
        """In the order in which they are installed: nodes, servers, and agents."""
        if places.compose_node:
            self.units += _containers(places)
        for pattern in ("kvnode-*.service", "kvagent-*.service", "kvhouse-*.service"):
            for file in sorted(places.units.glob(pattern), key=lambda file: (file.name.count("-"), file.name)):
                with suppress(OSError):
                    self.units.append(InstalledUnit(places, file.name))

    @classmethod
    def all(cls) -> list[Installation]:
        """Return the system's and this user's, as far as they have services."""
        both = (cls(Places.chosen(is_user)) for is_user in (False, True))
        return [installation for installation in both if installation.units]

    @classmethod
    def of_this_host(cls) -> Installation:
        """Return the one that advice is about. It has no units if programs are started by hand."""
        return next(iter(cls.all()), None) or cls(Places.chosen(None))

    @property
    def nodes(self) -> list[InstalledUnit]:
        """The services of its nodes."""
        return [unit for unit in self.units if unit.node]

    @property
    def outside_house(self) -> list[InstalledUnit]:
        """The services that ``install`` commands have written."""
        return [unit for unit in self.units if not unit.is_of_house]

    @property
    def is_house(self) -> bool:
        """True if ``kv up --install`` has written any of them."""
        return any(unit.is_of_house for unit in self.units)

    @property
    def house_folder(self) -> str | None:
        """The folder of the house that its steward follows."""
        return next((unit.arguments()[1] for unit in self._stewards()), None)

    def _stewards(self) -> list[InstalledUnit]:
        return [unit for unit in self.units if unit.arguments()[:1] == ["up"]]

    def commands(self) -> list[list[str]]:
        """Return the arguments of the ``kv`` commands that install it again."""
        return [words for unit in (*self._stewards(), *self.outside_house) if (words := unit.install_words())]

    def how_to_start(self) -> str | None:
        """Return the command that starts its node, or None if it has none."""
        if self.places.compose_node:
            return compose.UP if self.nodes else compose.FIRST_STEP
        if os.environ.get(compose.DEMO_VARIABLE):
            return "docker compose up --detach"
        for steward in self._stewards():
            return typed(self.places, *steward.install_words())
        return _systemctl(self.places, "start", *(unit.name for unit in self.nodes)) if self.nodes else None

    def container_folders(self) -> list[str]:
        """Return the folders of the agents and servers that are installed as containers."""
        return [unit.folder.name for unit in self.units if isinstance(unit, InstalledContainer) and not unit.node]

    def how_to_join(self, host: str, invitation: str) -> str:
        """Return the command with which another host uses an invitation, if it is to be set up like this one."""
        if self.house_folder is None:
            return typed(self.places, "node", "install", "--invitation", invitation)
        folder = Path(self.house_folder).name
        return typed(self.places, "up", folder, "--install", "--host", host, "--invitation", invitation)

    def how_to_run(self, kind: str, name: str) -> str:
        """Return the command that gets an agent running."""
        for unit in self.units:
            if unit.arguments()[:4] == ["agent", "run", kind, name]:
                return _systemctl(self.places, "restart", unit.name) if unit.is_of_house else unit.install_command()
        if self.house_folder is not None:
            return " && ".join(typed(self.places, verb, self.house_folder) for verb in ("export", "apply"))
        if os.environ.get(compose.DEMO_VARIABLE):
            return shlex.join(["docker", "compose", "--profile", kind, "up", "--build", "--detach"])
        if self.nodes or self.places.compose_node:
            return typed(self.places, "agent", "install", kind, name)
        return shlex.join(["kv", "agent", "run", kind, name])


def how_to_run(kind: str, name: object) -> str:
    """Return the command that gets an agent running on this host."""
    return Installation.of_this_host().how_to_run(kind, str(name))


def installed_units(prefix: str) -> Iterator[InstalledUnit]:
    """Yield the system's and this user's units whose names start so, except those of a house."""
    for installation in Installation.all():
        yield from (unit for unit in installation.outside_house if unit.name.startswith(prefix))
