"""Asks a controller or a calendar for the reason behind a command, for ``kv why``."""

from __future__ import annotations

import secrets
from collections.abc import Collection
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

import anyio

from kvnode.client import Refused
from kvnode.client.points import visible
from kvnode.core.path import Path, PathError
from kvnode.data.questions import ANSWER, ANYBODY, ASK, CAUSE
from kvnode.data.sources import STATUS, agent_path, state_of

if TYPE_CHECKING:
    from kvnode.client import Client

ANSWER_S: Final = 2.0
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
    with anyio.move_on_after(ANSWER_S):
        try:
            return await _ask(client, agent, paths)
        except Refused:
            pass
    return []


async def _ask(client: Client, agent: Path, paths: Collection[Path]) -> list[str]:
    id, reasons = secrets.token_hex(8), []
    async with client.events(ANSWER / (client.user or ANYBODY, id)) as replies:
        await client.send(ASK / agent, {"id": id, "call": CAUSE, "arguments": {"paths": list(paths)}})
        async for reply in replies:
            if not isinstance(reply.value, dict) or "part" not in reply.value:
                break
            reasons.append(str(reply.value["part"]))
    return reasons
