"""Bindings that change while their devices are being set up."""

from __future__ import annotations

from contextlib import ExitStack
from typing import Any
from unittest.mock import MagicMock

import anyio
import pytest

from kvagents.onewire.bindings import Polled, Reads
from kvagents.onewire.bus import OwserverSession
from kvagents.onewire.config import DevicePlan, DeviceSettings
from kvagents.onewire.owserver import Owserver
from kvnode.core.path import Path
from tests.agents.onewire.counterparts import COLD, WARM, simulated


@pytest.mark.anyio
async def test_a_device_may_be_removed_while_another_is_set_up(monkeypatch: pytest.MonkeyPatch):
    read, measured, second = OwserverSession.read, anyio.Event(), ExitStack()

    async def read_and_remove(session: OwserverSession, *args: Any) -> bytes:
        second.close()
        if args[-1] == "latesttemp":
            measured.set()
        return await read(session, *args)

    monkeypatch.setattr(OwserverSession, "read", read_and_remove)
    with simulated() as bus, anyio.fail_after(60):
        path, polled = Path(("bus",)), Polled("127.0.0.1", bus.port)
        warm, cold = (
            Reads(path, polled, (DevicePlan(path, rom, None, DeviceSettings(precision=9)),)) for rom in (WARM, COLD)
        )
        async with Owserver.polling(polled) as server:
            with server.reading(warm, MagicMock()):
                second.enter_context(server.reading(cold, MagicMock()))
                await measured.wait()
