"""A reading that the node refuses stays an open error until one is stored."""

from __future__ import annotations

from unittest.mock import AsyncMock, Mock

import anyio
import pytest

from kvagents.framework.tree.grants import CHECK_S
from kvnode.client import Client
from kvnode.core.path import Path
from tests.support.virtual_node import anyio_backend
from tests.unit.kvagents.framework.driving.test_drive import ERROR, PUMP, Pump, running, tree

__all__ = ["anyio_backend"]


@pytest.mark.anyio
async def test_repeating_a_refused_reading_does_not_resolve_the_error():
    kv, pump = tree({"agent.pump.t": {"dest": "level"}}), Pump()
    kv.refuses.add(Path(("level",)))
    async with running(kv, pump):
        for _ in range(2):
            pump.feed.tell(7)
            await anyio.sleep(1)
            assert kv.at(ERROR)["resolved"] is None
        kv.refuses.clear()
        pump.feed.tell(7)
        await anyio.sleep(1)
        assert kv.at("level") == 7
        assert kv.at(ERROR)["resolved"] is not None


@pytest.mark.anyio
async def test_an_error_right_after_the_start_outlasts_the_time_to_count_as_working():
    kv, pump = tree({"agent.pump.t": {"dest": "level"}}), Pump()
    kv.refuses.add(Path(("level",)))
    async with running(kv, pump):
        pump.feed.tell(7)
        await anyio.sleep(60)
        assert kv.at(ERROR)["resolved"] is None


@pytest.mark.anyio
async def test_a_refused_read_back_is_written_when_the_rights_change(monkeypatch):
    kv, pump = tree({"agent.pump.t": PUMP, "set": "on"}), Pump()
    trust = AsyncMock()
    monkeypatch.setattr(Client, "user", "pump")
    monkeypatch.setattr(Client, "trust", trust)
    trust.get.return_value = Mock(value=lambda *_: {})
    trust.update.return_value = b"before"
    kv.refuses.add(Path(("is",)))
    async with running(kv, pump):
        assert kv.at(ERROR)["resolved"] is None
        kv.refuses.clear()
        trust.update.return_value = b"after"
        await anyio.sleep(2 * CHECK_S)
        assert (pump.done, kv.at("is")) == ([1], "on")
        assert kv.at(ERROR)["resolved"] is not None
