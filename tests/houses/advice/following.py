"""Plays the rows of the advice tables: provoke a remedy, apply it as printed, and watch the devices.

A table has rows, which begin with ``== NAME``, and blocks of shared steps, which begin with ``-- NAME``.
Both consist of the steps of a scenario, and of these:

=====================  ==============================================================================================
``do NAME``            the steps of a block
``plan says TEXT``     ``kv plan`` prints this, for files that describe the house as it runs
``apply says TEXT``    ``kv apply`` prints this, and refuses
``doctor is content``  ``kv doctor`` finds no problem, at once
``doctor says TEXT``   ``kv doctor`` prints this
``error says TEXT``    an open error has this in its message
``kv WORDS``           run a command, which must succeed unless it follows ``try``. ``$files`` is the house's folder
``it prints TEXT``     the last command has printed this
``go to HOST``         run the next commands there, and not at the first host
``file NAME TEXT``     write a further file of the house
``rewrite PATH ...``   ``N times``, with 500 bytes each time
``unlist AGENT``       the files name no host for it, so that ``kv plan`` chooses one
``keep the files``     from now on, only commands change the files
``old grant ...``      ``USER MODE PATTERN EXCEPTION``: a user with a right that an old release has accepted
``limit NAME to N``    set one of the ``limits`` of all nodes that start from now on
``draft PATH VALUE``   put an entry into the files, but not into the tree, for the next ``plan says``
``widen HOST by PATH`` add to the view of a host, and restart its node
``new card in HOST``   also takes ``with view PATH``
``DEVICE stops at N``  the setpoints of a Modbus unit go no higher
``excuse LAW``         leave out a law that cannot judge this house. A comment says why
``take the admin key`` let the commands sign
``forget NAME``        a host that is off, or a program that is stopped, never comes back
``apply``              run ``kv apply``, which records the files. It needs the admin key
``unset PATH KEY``     remove an attribute from an entry
=====================  ==============================================================================================

In TEXT, ``<name>`` captures a part, and ``...`` skips one. Later steps get that part in place of ``<name>``, so a row
applies the words that were printed. At its end, none of its texts may be printed, ``kv plan`` and ``kv doctor`` must
be content, and the laws must hold.
"""

from __future__ import annotations

import io
import json
import os
import re
import shlex
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import replace
from pathlib import Path as FilePath
from typing import Any, Final, NamedTuple
from unittest.mock import patch

from asyncclick.exceptions import Exit

from kvagents.framework.cli.into import flow_text, section_text
from kvhouse.testing import run_house
from kvhouse.testing.house import USER, House
from kvhouse.testing.observe import open_errors
from kvhouse.testing.programs import AgentProgram
from kvhouse.testing.scenario import CHECK, LawsBroken, _Player
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, unwrap
from kvnode.cli.main import root
from kvnode.cli.trust.key_files import admin_folder
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.data.text.yaml_text import native_documents
from kvnode.node.config.model import NodeConfig
from kvnode.security.identity import Identity
from kvnode.security.statements import GRANT
from kvnode.security.statements import USER as USER_STATEMENT

TABLES: Final = ("rules.txt", "devices.txt", "doctor.txt", "plan.txt")
SAYS: Final = re.compile(r"(plan|apply|doctor|error) says (.+)")
CAPTURE: Final = re.compile(r"<(\w+)>")
FREE_CONTROLLER: Final = re.compile(r"entry agent\.(rules|pid|ems|heat|battery)\.|kv set home\.")
NEED_KNOWN_RULES: Final = ("writes_have_causes", "explanations_are_true")
"""The laws that trace each write to its cause. They know only the causes from the steps ``rule`` and ``set``."""
NEEDS_NO_MISTAKE: Final = "sound_is_quiet"
"""The law that no error opens without a fault. A row makes a mistake on purpose."""


class Row(NamedTuple):
    name: str
    steps: list[str]


def rows() -> Iterator[Row]:
    """Yield the rows of all tables, with the blocks filled in."""
    for table in TABLES:
        text = (FilePath(__file__).parent / table).read_text(encoding="utf-8")
        blocks: dict[str, list[str]] = {}
        for sign, name, body in re.findall(r"^(==|--) (.+)\n((?:(?!==|--).*\n)*)", text, re.MULTILINE):
            steps = []
            for line in body.splitlines():
                if line.startswith("do "):
                    steps += blocks[line.removeprefix("do ")]
                elif line and not line.startswith("#"):
                    steps.append(line)
            if sign == "--":
                blocks[name] = steps
            else:
                yield Row(name, steps)


def follow(row: Row, folder: FilePath) -> list[str]:
    """Play a row, and return the lines that have matched its texts. `folder` is the owner's home."""

    limits: dict[str, int] = {}

    def node_config(*arguments: Any, **settings: Any) -> NodeConfig:
        config = NodeConfig(*arguments, **settings)
        return replace(config, limits=replace(config.limits, **limits))

    async def story(house: House) -> list[str]:
        owner = Owner(house, folder / "house", limits)
        for step in row.steps:
            try:
                await owner.take(step)
            except Exception as error:
                raise AssertionError(f"{step}: {unwrap(error)}") from error
        await owner.check_the_end()
        return owner.heard

    with (
        patch.dict(os.environ, HOME=str(folder), XDG_CONFIG_HOME=str(folder / ".config")),
        patch("kvnode.cli.commands.doctor._is_here", lambda address: False),  # a simulated host is not this machine
        patch("kvhouse.testing.programs.NodeConfig", node_config),
    ):
        return run_house(story)


class Owner:
    """Takes the steps of a row."""

    def __init__(self, house: House, folder: FilePath, limits: dict[str, int]) -> None:
        self.heard: Final[list[str]] = []
        self._house: Final = house
        self._folder: Final = folder
        self._limits: Final = limits
        self._host = ""
        self._keeps_files = False
        self._unlisted: Final[set[str]] = set()
        self._last_printed: list[str] = []
        self._player: Final = _Player(house, {}, (), watches=True)
        self._drafts: Final[dict[Path, object]] = {}
        self._excused: Final = {NEEDS_NO_MISTAKE}
        self._captured: Final[dict[str, str]] = {}
        self._provoked: Final[list[tuple[str, re.Pattern[str]]]] = []

    async def take(self, step: str) -> None:
        if said := SAYS.fullmatch(step):
            await self._hear(said[1], _pattern(said[2]))
            return
        if step.startswith("it prints "):
            found = next(filter(None, map(_pattern(step.removeprefix("it prints ")).search, self._last_printed)), None)
            assert found, self._last_printed
            self._captured.update(found.groupdict())
            return
        step = CAPTURE.sub(lambda name: self._captured[name[1]], step)
        if FREE_CONTROLLER.match(step):
            self._excused.update(NEED_KNOWN_RULES)
        match step.split():
            case ["kv", *_]:
                words = [self._written_files() if word == "$files" else word for word in shlex.split(step)[1:]]
                code, self._last_printed = await self._kv(*words)
                assert code == 0, self._last_printed
            case ["try", "kv", *words]:
                _, self._last_printed = await self._kv(*words)
            case ["doctor", "is", "content"]:
                await self.take("kv doctor")
            case ["go", "to", host]:
                self._host = host
            case _:
                await self._arrange(step)

    async def _arrange(self, step: str) -> None:
        match step.split():
            case ["file", name, *text]:
                self._folder.mkdir(exist_ok=True)
                (self._folder / name).write_text(" ".join(text), encoding="utf-8")
            case ["unlist", agent]:
                self._unlisted.add(agent)
            case ["keep", "the", "files"]:
                self._written_files()
                self._keeps_files = True
            case ["rewrite", path, count, "times"]:
                async with self._house.client() as kv:
                    for number in range(int(count)):
                        await kv.set(path, f"{number:0500}")
            case _:
                await self._change_house(step)

    async def _change_house(self, step: str) -> None:
        match step.split():
            case ["limit", name, "to", number]:
                self._limits[name] = int(number)
            case ["old", "grant", user, mode, pattern, exception]:
                self._grant_unchecked(user, [[pattern], [exception], mode])
            case ["draft", path, *value]:
                self._drafts[Path.parse(path)] = next(native_documents(" ".join(value)))
            case ["widen", host, "by", pattern]:
                node = self._house.nodes[host]
                node.site = node.site._replace(view=(*node.site.view, pattern))
                await self._player.take(f"restart node@{host}")
            case ["new", "card", "in", host, "with", "view", pattern]:
                node = self._house.nodes[host]
                node.site = node.site._replace(view=(pattern,))
                await self._player.take(f"new card in {host}")
            case ["take", "the", "admin", "key"]:
                authority = self._house._authority
                Identity.create(admin_folder(), authority._key, authority.trust.copy())
            case ["forget", name]:
                self._forget(name)
            case ["apply"]:
                await self.take("kv apply $files --yes --force")
            case ["excuse", law]:
                self._excused.add(law)
            case [device, "stops", "at", limit]:
                setattr(self._house.device(device), "most", int(limit))  # noqa: B010  # only Modbus units have it
            case ["unset", path, key]:
                entry = dict(self._house.entries[Path.parse(path)])
                del entry[key]
                await self._house.load({path: entry})
            case _:
                await self._player.take(step)

    async def check_the_end(self) -> None:
        try:
            await self._player.take(CHECK)
        except LawsBroken as error:
            broken = [str(breach) for breach in error.broken if breach.law not in self._excused]
            assert not broken, broken
        printed = {source: await self._lines_of(source) for source in ("plan", "doctor", "error")}
        for source, pattern in self._provoked:
            assert not any(map(pattern.search, printed[source])), printed[source]
        lines = [*printed["plan"], *printed["doctor"]]
        complaints = [*printed["error"], *(line for line in lines if line.startswith(("warning: ", "error: ")))]
        assert not complaints, complaints

    def _grant_unchecked(self, user: str, rule: list[object]) -> None:
        authority = self._house._authority
        authority.trust.sign(authority._key, USER_STATEMENT, user, {}, 0)
        authority.trust.sign(authority._key, GRANT, user, {"rules": [rule]}, 0)
        authority._publish()

    def _forget(self, name: str) -> None:
        self._house.nodes.pop(name, None)
        for program in [program for program in self._house.programs if name in program.split("@")]:
            del self._house.programs[program]

    async def _hear(self, source: str, pattern: re.Pattern[str]) -> None:
        lines = await self._lines_of(source)
        found = next(filter(None, map(pattern.search, lines)), None)
        assert found, f"it says {lines}"
        self._captured.update(found.groupdict())
        self._provoked.append(("plan" if source == "apply" else source, pattern))
        self.heard.append(found.string)
        self._drafts.clear()

    async def _lines_of(self, source: str) -> list[str]:
        if source == "error":
            async with self._house.client() as kv:
                return [record.message for record in (await open_errors(kv)).values()]
        if source == "doctor":
            _, lines = await self._kv("doctor", "--format", "jsonl")
            return ["{severity}: {what}; {way_out}".format_map(json.loads(line)) for line in lines]
        if source == "apply":
            code, lines = await self._kv("apply", self._written_files(), "--yes")
            assert code != 0, lines
            return lines
        _, lines = await self._kv("plan", self._written_files())
        return lines

    def _written_files(self) -> str:
        self._folder.mkdir(exist_ok=True)
        if not self._keeps_files:
            (self._folder / "house.yaml").write_text(self._house_file(), encoding="utf-8")
        return str(self._folder)

    def _house_file(self) -> str:
        hosts: dict[str, dict[str, object]] = {host: {} for host in self._house.nodes}
        for host, node in self._house.nodes.items():
            if node.site.view:
                hosts[host]["node"] = {"view": list(node.site.view)}
        for program in self._house.programs.values():
            agent = program.name.partition("@")[0]
            if isinstance(program, AgentProgram) and agent not in self._unlisted:
                hosts[program.place.name][agent.replace("/", ".")] = {}
        entries = self._house.entries | self._drafts
        values = {Path(path[len(ABOUT) :]): about for path, about in entries.items() if path.is_below(ABOUT)}
        configuration = {path: entry for path, entry in entries.items() if path[0] == "agent"}
        return f"hosts: {flow_text(hosts)}\n{section_text('values', values)}{section_text('entries', configuration)}"

    async def _kv(self, *words: str) -> tuple[int, list[str]]:
        """Run a command in the house's time, and return its exit code and all that it prints."""
        place = self._house.places[self._host or next(iter(self._house.nodes))]
        printed = io.TextIOWrapper(io.BytesIO(), encoding="utf-8")
        cli = root()
        with place.running(USER), redirect_stdout(printed), redirect_stderr(printed):
            try:
                async with await cli.make_context("kv", ["--node", place.address, *words], obj=Console()) as context:
                    code = await cli.invoke(context) or 0
            except Exit as end:
                code = end.exit_code
            except Exception as error:
                refusal = unwrap(error)
                if not isinstance(refusal, CliError):
                    raise
                printed.writelines(f"error: {line}\n" for line in refusal.lines or [refusal])
                code = 1
        printed.seek(0)
        return code, printed.read().splitlines()


def _pattern(text: str) -> re.Pattern[str]:
    pattern = CAPTURE.sub(r"(?P<\1>.+?)", re.escape(text)).replace(re.escape("..."), ".*?")
    return re.compile(f"{pattern}$" if text.endswith(">") else pattern)
