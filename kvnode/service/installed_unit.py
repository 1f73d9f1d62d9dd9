"""Reads an installed service: its arguments, its account, and the command that installs it again."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from kvnode.service.install import Places
from kvnode.service.needs import Need, ProgramNeeds, ServiceAccount
from kvnode.service.unit import HOUSE_MARK
from kvnode.service.whereabouts import sudo


def typed(places: Places, *words: str) -> str:
    """Return a ``kv`` command as the owner of these services types it."""
    return shlex.join(["kv", *words]) if places.user else sudo(*words)


def typed_systemctl(places: Places, *words: str) -> str:
    """Return a systemctl command as the owner of these services types it."""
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
        prefix, _, name = self.name.removesuffix(".service").partition("-")
        return name if prefix in ("kvnode", "kvhouse") else ""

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
                kept = (word for word in words if word not in ("--follow", "--system"))
                return ["--install" if word == "--service" else word for word in kept]
            case [program, "run" | "serve", *options] | [program, *options]:
                return [program, "install", *options, *(["--user"] if self.places.user else [])]
        return []

    def install_command(self) -> str:
        """Return the command that writes it anew, and restarts it."""
        command = typed(self.places, *self.install_words())
        if self.node and not self.is_of_house:
            return f"{command} && {typed_systemctl(self.places, 'restart', self.name)}"
        return command

    def program(self, label: str, needs: Sequence[Need], folder: Path) -> ProgramNeeds:
        """Describe its program, which owns `folder`."""
        return ProgramNeeds(label, needs, self.account(folder), may_be_running=True, install=self.install_command())

    def account(self, folder: Path) -> ServiceAccount | None:
        """Return its account, or None for a user's service."""
        if self.places.user:
            return None
        sees_homes = self.values("ProtectHome")[-1:] != ["yes"]
        return ServiceAccount(folder, frozenset(self.values("SupplementaryGroups")), sees_homes)
