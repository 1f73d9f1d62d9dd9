from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing

import anyio
import pytest

from kvagents.wago import bus
from tests.agents.wago.counterparts import Rack
from tests.support.virtual_node import anyio_backend

__all__ = ["anyio_backend"]


@pytest.fixture
async def rack(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Rack]:
    """Every connection leads to this controller in memory."""
    async with anyio.create_task_group() as tasks, aclosing(Rack(tasks)) as made:
        monkeypatch.setattr(bus, "dial", made.dial)
        yield made
        tasks.cancel_scope.cancel()
