"""A feed passes changes to its viewers in batches."""

import json

import anyio
import pytest

from kvagents.web.feeds import Feed, Scope, Watching
from kvnode.client import Put, Uptodate, connect
from kvnode.core.path import Path


@pytest.mark.anyio
async def test_viewers_learn_when_the_node_is_behind_and_when_that_ends():
    viewer = Watching(lambda: None)
    feed = Feed(Scope(Path(("home",))), listeners={viewer: None})
    for is_current in (False, True):
        feed.take(Uptodate(is_current=is_current))
        assert viewer.take() == ([], {"current": is_current, "uptodate": True})


@pytest.mark.anyio
async def test_viewers_are_woken_once_per_batch_and_share_its_rows(node):
    woken = []
    viewers = [Watching(lambda name=name: woken.append(name)) for name in "ab"]
    feed = Feed(Scope(Path(("batch",))), listeners=dict.fromkeys(viewers))
    async with connect(node.address) as kv:
        await kv.batch([Put(f"batch.v{number}", number) for number in range(5)])
        async with kv.watch("batch") as items:
            *changes, last, uptodate = [await anext(items) for _ in range(6)]
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(feed.publish)
        for change in changes:
            feed.take(change)
        await anyio.wait_all_tasks_blocked()
        tasks.cancel_scope.cancel()
    assert woken == ["a", "b"]
    feed.take(last)
    feed.take(uptodate)
    (rows, marks), (others, _) = (viewer.take() for viewer in viewers)
    assert ([json.loads(row)["value"] for row in rows], marks) == ([0, 1, 2, 3, 4], {"uptodate": True})
    assert all(row is other for row, other in zip(rows, others, strict=True))
