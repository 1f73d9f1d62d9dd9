"""Repeats a command that its node has refused as a plain write, because its device has only just been configured."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeVar

import anyio

from kvnode.core.path import Path, Pattern
from kvnode.data.subtrees import SOURCES

from .entries import Entries
from .errors import Refused, refused
from .items import Change
from .time_limits import time_left

T = TypeVar("T")


async def once_declared(client: Entries, path: Path, timeout_s: float, command: Callable[[], Awaitable[T]]) -> T:
    """Run `command`, which looks `path` up and then writes. Run it again if the node has known of a device there.

    The agent gets half of `timeout_s` to declare it. Raises Refused (``read_only``) if it stays silent.
    """
    try:
        return await command()
    except Refused as error:
        is_from_node = "dots" in error.fields
        if error.code not in ("undeclared", "read_only") or not is_from_node:
            raise
        if error.code == "undeclared" and not await _is_declared_within(client, path, time_left(timeout_s) / 2):
            raise refused("read_only", error.message) from None
    return await command()


async def _is_declared_within(client: Entries, path: Path, wait_s: float) -> bool:
    with anyio.move_on_after(wait_s):
        async with client.follow([Pattern.below(SOURCES / path)], events=False) as stream:
            while not any(map(_is_declaration, await stream.take())):
                pass
        return True
    return False


def _is_declaration(item: object) -> bool:
    return isinstance(item, Change) and isinstance(item.value, dict) and "agent" in item.value
