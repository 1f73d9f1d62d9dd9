"""A lost point is never fresh on its way out, although its source and its agent's status are two entries."""

from __future__ import annotations

from datetime import UTC, datetime
from unittest.mock import patch

import anyio
import pytest

from kvagents.framework.tree.reporter import Reporter
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.model.points import Points
from kvnode.model.sources import STATUS, Quality, Source, Withdrawn
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend"]

pytestmark = pytest.mark.anyio

AGENT = "onewire/house"
ROOT = Path.parse("agent.onewire.house")
ATTIC = Path.parse("home.attic")
CELLAR = Path.parse("home.cellar")
REPORT = STATUS / ("onewire", "house")
READS = 4
"""Of the source, the status, the source again, and the value."""


def wall():
    """The real time, by which a client judges."""
    return datetime.now(UTC)


def source_of(point):
    return Source(AGENT, ROOT / point[-1:], stale_after_s=600)


def status_with(*lost):
    down = [{"path": source_of(point).config, "quality": "lost", "reason": "no answer"} for point in lost]
    return {"state": "running", "seen": wall(), "every": 60, "down": down}


def before_get(number, action):
    """Do something just before a client's read with this number, counted from 0."""
    get, paths = Client.get, []

    async def interrupted(client, path, **options):
        if len(paths) == number:
            action()
        paths.append(path)
        return await get(client, path, **options)

    return patch.object(Client, "get", interrupted)


def node_with_lost_attic():
    node = VirtualNode({str(SOURCES / ATTIC): source_of(ATTIC).value(), str(REPORT): status_with(ATTIC)}, wall)
    node.put(ATTIC, 20, author=AGENT)
    return node


@pytest.mark.parametrize("number", range(READS))
async def test_a_point_that_is_withdrawn_during_a_read_is_not_fresh(number):
    node = node_with_lost_attic()

    def withdraw():
        node.put(SOURCES / ATTIC, Withdrawn(AGENT, wall()).value())
        node.put(REPORT, status_with())

    async with node.connect() as kv:
        with before_get(number, withdraw):
            state = await kv.point(ATTIC)
    assert state.verdict.quality in (Quality.LOST, Quality.MISSING)


@pytest.mark.parametrize("number", range(READS))
async def test_a_device_that_returns_during_a_read_does_not_renew_its_old_value(number):
    node = node_with_lost_attic()

    def come_back():
        node.put(ATTIC, 25, author=AGENT)
        node.put(REPORT, status_with())

    async with node.connect() as kv:
        with before_get(number, come_back):
            state = await kv.point(ATTIC)
        assert (state.reading.value, state.verdict.is_fresh) != (20, True)
        assert (await kv.point(ATTIC)).verdict.is_fresh


async def test_a_status_lists_a_lost_point_until_its_withdrawal_is_written():
    node = node_with_lost_attic()
    node.put(SOURCES / CELLAR, source_of(CELLAR).value())
    points = Points()
    points.take(SOURCES / ATTIC, node.at(SOURCES / ATTIC))
    async with node.connect(AGENT) as kv, anyio.create_task_group() as tasks:
        reporter = Reporter(kv, "onewire", "house", ROOT, wall=wall)
        await reporter.load()
        reporter.failed(source_of(ATTIC).config, "no_answer", "no answer")
        reporter.works(source_of(CELLAR).config)  # the withdrawal of its point begins with a read
        with before_get(0, lambda: reporter.keep_only(ROOT, ())):
            tasks.start_soon(reporter.run)
            await anyio.sleep(1)
        reading = await kv.get(ATTIC)
        tasks.cancel_scope.cancel()
    qualities = []
    for path, value in node.writes:
        points.take(path, value)
        if path == REPORT:
            qualities.append(points.judge(ATTIC, reading, wall()).quality)
    assert qualities == [Quality.LOST, Quality.MISSING]
