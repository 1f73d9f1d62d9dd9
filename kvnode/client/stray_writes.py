"""Recognises plain writes to the paths of devices, which switch nothing and hide the true reading."""

from __future__ import annotations

import secrets
from contextlib import suppress
from typing import Any, Final, NamedTuple, Protocol

import anyio

from kvnode.core.path import Path
from kvnode.model.hosts import agent_of
from kvnode.model.questions import ASK, RESTATE

from .advice import warn_once
from .entries import Entries
from .errors import KvError
from .items import Del, Written
from .points import load_commanded, load_meaning

REVIEW_S: Final = 2.0


class _Sender(Entries, Protocol):
    async def send(self, path: Path, value: Any) -> object: ...


class StrayWrite(NamedTuple):
    """The warning for such a write, and the agent whose reading it has replaced, if any."""

    warning: str
    agent: str | None


async def stray_write(client: Entries, path: Path, command: str) -> StrayWrite | None:
    """Describe a write to `path` if that belongs to a device. `command` is the way to switch it. Raises KvError."""
    points = await load_meaning(client, path)
    source = points.sources.get(path)
    if source is not None:
        is_stray = source.set != path
    else:
        has_main_part = points.main_of(path) in points.sources
        is_stray = has_main_part or points.misdirected(path) is not None or points.group(path) is not None
    if not is_stray:
        return None
    is_sensor = source is not None and source.set is None
    advice = "it takes no commands" if is_sensor else f"to switch it, use {command}"
    warning = f"nothing was switched: {path} shows the reading of a device; {advice}"
    return StrayWrite(warning, None if source is None else source.agent)


async def retract(client: Entries, path: Path, value: Any, written: Written) -> None:
    """Delete a stray value at the path of a whole device, which no agent would correct. Raises KvError.

    A value that nobody could take for the device's state stays, such as a note.
    """
    from kvnode.model.literals import Domain, Misfit

    is_state = isinstance(value, (bool, int, float))
    if isinstance(value, str):
        points, meant = await load_commanded(client, path, value)
        domain = Domain.for_writing(points.point(meant))
        with suppress(Misfit):
            is_state = not isinstance(domain.fit(value), str) or bool(domain.options)
    if is_state:
        await client.batch([Del(path, frozenset({written.dot}))])


async def review(client: _Sender, path: Path, value: Any, written: Written, author: str) -> None:
    """Warn if `author` has written to a device's path, and see to it that the true reading shows again."""
    with anyio.move_on_after(REVIEW_S), suppress(KvError):  # the write stands
        stray = await stray_write(client, path, "command() instead of set()")
        if stray is None or stray.agent == agent_of(author):
            return
        warn_once(stray.warning)
        if stray.agent is None:
            await retract(client, path, value, written)
        else:
            question = {"id": secrets.token_hex(8), "call": RESTATE, "arguments": {"paths": [path]}}
            await client.send(ASK / tuple(stray.agent.split("/")), question)
