"""The ``esphome`` agent: boards that run ESPHome, through their native API."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from typing import Any, NoReturn

import anyio
import anyio.to_thread

from kvagents.esphome.bus import BoardConnection
from kvagents.esphome.config import KNOWN, SCHEMA, Board, Search, read_plan
from kvagents.esphome.keys import enter_key
from kvagents.esphome.search import search
from kvagents.framework import AgentKind, Config, Input, Link, Output, Plan, Question, Role, Tie
from kvagents.framework.toolbox import moved_in
from kvnode.client import ABSENT
from kvnode.core.path import Path


class Esphome(AgentKind[Board | Search]):
    """Agent kind ``esphome``. Boards take several clients, so it claims no bus."""

    kind = "esphome"
    summary = "boards that run ESPHome"
    role = Role.DRIVER
    tie = Tie.DIALS
    may_read = moved_in.READS
    may_write = ("@.esphome.discovered.{name}.#",)
    schema = SCHEMA

    def __init__(self) -> None:
        self._found: dict[str, dict[str, Any]] = {}

    def plan(self, config: Config) -> Plan[Board | Search]:
        """Turn the configuration entries into bindings."""
        return read_plan(config)

    def flows(self, spec: Board | Search) -> list[Input | Output | None]:
        """The points of a board."""
        return [flow for one in spec.channels for flow in (one.input, one.output)] if isinstance(spec, Board) else []

    def decisions(self, root: Path, entries: Mapping[Path, Any]) -> Mapping[Path, Any]:
        """Leave out what the boards have said about themselves."""
        return {path: entry for path, entry in entries.items() if KNOWN not in path}

    def output_address(self, spec: Board | Search, output: Output) -> str:
        """The board and its entity."""
        assert isinstance(spec, Board)
        channel = next(channel for channel in spec.channels if channel.output is output)
        return f"{spec.label} {channel.name}"

    def in_trial(self, path: Path, spec: Board | Search) -> Board | Search:
        """Read the boards, and leave it to the old controller to tell them the time."""
        return spec

    async def run(self, path: Path, spec: Board | Search, link: Link) -> None:
        """Serve one board, or the search."""
        if isinstance(spec, Board):
            await _serve(path, spec, link)
        for description in spec.unused:
            link.tell(description, ABSENT)
        await (search(spec, link, self._found) if spec.is_enabled else anyio.sleep_forever())


async def _serve(path: Path, board: Board, link: Link) -> NoReturn:
    """Stay connected to a board, and connect again when its key is entered on the page."""
    connection = anyio.CancelScope()

    async def take_key(question: Question) -> AsyncIterator[bool]:
        await anyio.to_thread.run_sync(enter_key, link.machine, board.label, question.get("key"))
        connection.cancel()
        yield True

    with link.answering(f"key {path}", take_key):
        while True:
            with anyio.CancelScope() as connection, link.outputs.trial.until_changed(path):
                await BoardConnection(board, link).run()
