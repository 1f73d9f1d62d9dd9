"""Takes the events that an instance of release 0.9 forwards after a cut. Its node keeps no copies of messages."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

import msgspec

from kvagents.framework.tree.follower import Follower
from kvagents.framework.tree.kv import WatchItem
from kvnode.client import EventItem
from kvnode.core.path import Path
from kvnode.model.hosts import CLAIMS


class _LateEvent(msgspec.Struct, frozen=True):
    path: str
    value: Any
    author: str
    seq: int
    session: int
    age: float


def follow_forwarded(follower: Follower, root: Path) -> None:
    """Unwrap the events for the agent at `root`, and give them to its subscribers."""

    def unwrap(item: WatchItem) -> None:
        if isinstance(item, EventItem):
            with suppress(ValueError, msgspec.ValidationError):
                late = msgspec.convert(item.value, _LateEvent)
                path = Path.parse(late.path)
                event = EventItem(path, late.value, late.author, item.node, late.seq, late.session, age=late.age)
                follower.dispatch_event(event)

    follower.subscribe(CLAIMS / (*root[1:], "late"), unwrap, config=root)
