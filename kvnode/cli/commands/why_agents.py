"""Asks agents for ``kv why``: a controller or a calendar for its reasons, and the series agent for its logbook."""

from __future__ import annotations

import platform
import secrets
from collections.abc import Collection, Mapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Final

import anyio

from kvnode.client import KvError, Refused
from kvnode.client.points import visible
from kvnode.core.path import Path, PathError, Pattern
from kvnode.data.text.times import rfc3339
from kvnode.model.causes import logged_reason
from kvnode.model.questions import ANSWER, ANYBODY, ASK, CAUSE
from kvnode.model.sources import STATUS, agent_path, state_of

if TYPE_CHECKING:
    from kvnode.client import Client

ANSWER_S: Final = 2.0
LOGBOOK_S: Final = 3.0
_ALARM: Final = "alarm/"


async def reasons_of(client: Client, author: str, paths: Collection[Path]) -> list[str]:
    """Return the reasons that `author` gives for writing these paths. Empty if it gives none, or not to this user."""
    if author.startswith(_ALARM):
        return [f"a step of an alarm below {author.removeprefix(_ALARM).rpartition('/')[0]}"]
    try:
        agent = agent_path(author)
    except PathError:  # a client can choose any author
        return []
    status = await visible(client, STATUS / agent) if "/" in author else None
    if status is None or state_of(status.value, datetime.now(UTC)) != "running" or not status.value.get("explains"):
        return []
    try:
        return list(map(str, await _ask(client, agent, CAUSE, {"paths": list(paths)}, ANSWER_S) or ()))
    except Refused:
        return []


async def logbook_of(
    client: Client, path: Path, before: datetime, most: int, *, below: bool, since: datetime | None = None
) -> list[dict[str, Any]]:
    """Return the newest lines of the logbook in a period, from the first instance that answers. Raises KvError.

    The period includes `since`, but not `before`. The time of the last line is the `before` of the next page.
    """
    start = 0 if since is None else _micros(since)
    arguments = {"path": str(path), "before": _micros(before), "most": most, "below": below}
    return [_logbook_row(line) for line in await _ask_logbook(client, arguments) if line["time"] >= start]


async def line_at(client: Client, path: Path, time: datetime) -> dict[str, Any] | None:
    """Return the line with the value that a path had at a time, even on a blind's way. Raises KvError."""
    arguments = {"path": str(path), "before": _micros(time) + 1_000, "most": 1, "below": False, "is_moment": True}
    return next(map(_logbook_row, await _ask_logbook(client, arguments)), None)


async def _ask_logbook(client: Client, arguments: Mapping[str, Any]) -> list[dict[str, Any]]:
    for agent in await _series_agents(client):
        parts = await _ask(client, agent, "logbook", arguments, LOGBOOK_S)
        if parts is not None:
            return [line for part in parts for line in part]
    raise KvError("not_found", "there is no logbook, because no series agent is running")


def _micros(time: datetime) -> int:
    return round(time.timestamp() * 1e3) * 1_000


def _logbook_row(line: dict[str, Any]) -> dict[str, Any]:
    time = datetime.fromtimestamp(line["time"] // 1_000 / 1e3, UTC)
    return line | {"time": rfc3339(time), "cause": logged_reason(line.get("cause"), line["by"]).value}


async def has_series(client: Client, path: Path) -> bool:
    """Return True if a running series agent has recorded a value, and this user may see that."""
    with suppress(Refused):
        for agent in await _series_agents(client):
            parts = await _ask(client, agent, "paths", {"patterns": [Pattern.exact(path).text]}, ANSWER_S)
            if parts is not None:
                return any(parts)
    return False


async def _series_agents(client: Client) -> list[Path]:
    """Return the series agents that answer questions, those of this host first."""
    now = datetime.now(UTC)
    here = platform.node()
    async with client.tree(STATUS / "series") as rows:
        running = [row async for row in rows if state_of(row.value, now) == "running" and row.value.get("answers")]
    running.sort(key=lambda row: row.value.get("host") != here)
    return [Path(row.path[len(STATUS) :]) for row in running]


async def _ask(client: Client, agent: Path, call: str, arguments: Mapping[str, Any], wait_s: float) -> list[Any] | None:
    """Return the parts of an answer, or None if the agent refuses, or if a part is lost or takes too long."""
    id = secrets.token_hex(8)
    parts: list[Any] = []
    async with client.events(ANSWER / (client.user or ANYBODY, id)) as replies:
        await client.send(ASK / agent, {"id": id, "call": call, "arguments": dict(arguments)})
        while True:
            reply = None
            with anyio.move_on_after(wait_s):
                reply = (await anext(replies)).value
            if not isinstance(reply, dict) or "error" in reply or reply.get("number", len(parts)) != len(parts):
                return None
            if "part" not in reply:
                return parts
            parts.append(reply["part"])
