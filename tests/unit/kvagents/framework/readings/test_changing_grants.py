"""``kv apply`` changes an agent's entries and rights together, which is no reason for a warning."""

from __future__ import annotations

import logging
from unittest.mock import AsyncMock, Mock

import anyio
import pytest

from kvagents.framework.tree.grants import CHECK_S
from kvnode.client import Client
from kvnode.core.path import Path, Pattern
from kvnode.security.rights import Rights, Rule
from tests.support.virtual_node import anyio_backend
from tests.unit.kvagents.framework.driving.test_drive import Pump, running, tree

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio


class FedPump(Pump):
    def flows(self, spec):
        return spec


@pytest.mark.parametrize("delay_s", [0, 0.3])
async def test_grants_that_follow_an_entry_are_not_reported_as_missing(monkeypatch, delay_s):
    trust = AsyncMock()
    trust.get.return_value = Mock(value=lambda *_: {})

    async def update(take, known, *, wait):
        await anyio.sleep(4 * CHECK_S if wait else 0)  # the news comes late
        return trust.rights.return_value.rules[0].pattern.text.encode()

    def grant(path: str) -> None:
        trust.rights.return_value = Rights([Rule(Pattern(path), (), "write")])

    trust.update = update
    monkeypatch.setattr(Client, "user", "pump")
    monkeypatch.setattr(Client, "trust", trust)
    grant("old")
    kv = tree({"agent.pump.t": {"dest": "old"}})
    async with running(kv, FedPump()):
        await anyio.sleep(2 * CHECK_S - anyio.current_time() % CHECK_S - 0.2)  # until just before a check
        kv.put("agent.pump.t", {"dest": "new"})
        await anyio.sleep(delay_s)
        grant("new")
        await anyio.sleep(6 * CHECK_S)
        assert kv.written("@.errors.pump.t.missing-grants") == []
        kv.put("agent.pump.t", {"dest": "other"})
        await anyio.sleep(2 * CHECK_S)
        assert kv.error("pump.t.missing-grants") == "grants are missing: kv grant pump write other"


async def test_a_point_that_goes_with_its_grant_causes_no_warning(caplog):
    kv = tree({"agent.pump.t": {"dest": "old"}})
    async with running(kv, FedPump()):
        kv.refuses.add(Path.parse("@.sources.old"))
        kv.put("agent.pump.t", {"dest": "new"})
        await anyio.sleep(1)
        assert kv.at("@.sources.new") is not None
    assert [record.message for record in caplog.records if record.levelno >= logging.WARNING] == []
