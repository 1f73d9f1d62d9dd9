"""Reads the recorded past into replays."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import aclosing
from datetime import datetime

import anyio.lowlevel

from kvagents.framework.past import Past
from kvagents.rules.parsing.catalogue import declarations
from kvagents.rules.simulation.replay import Replay
from kvnode.client import Client
from kvnode.model.points import Points
from kvnode.model.weeks import WEEK


async def feed_past(
    kv: Client, replays: Sequence[Replay], end: datetime, reached: Callable[[datetime], None] = lambda time: None
) -> None:
    """Feed the changes up to `end`, and report the progress to `reached`. Raises KvError.

    The last write of a value without a history counts only if it is a state that has not changed since the beginning.
    A week is known from its last edit on.
    """
    patterns = sorted({pattern for replay in replays for pattern in replay.patterns})
    if not patterns:
        return
    begins = min(replay.begins for replay in replays)
    past = Past(kv)
    points = Points()
    for path, value in (await declarations(kv)).items():
        points.take(path, value)
    unrecorded = await past.unrecorded(patterns)
    async with aclosing(past.changes(patterns, begins, end)) as changes:
        async for change in changes:
            point = points.point(change.path)
            is_unchanged = change.time <= begins and not point.is_event
            is_week = point.kind is not None and point.kind.name == WEEK
            is_known = change.path not in unrecorded or is_unchanged or is_week
            if is_known:
                unrecorded.discard(change.path)
                for replay in replays:
                    replay.feed(change, is_event=point.is_event, is_quiet=point.is_release(change.value))
            reached(change.time)
            await anyio.lowlevel.checkpoint()  # the page shares its event loop with others
    for path in unrecorded:
        for replay in replays:
            replay.skip(path)
