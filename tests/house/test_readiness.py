"""``kv up`` waits for points only while a living agent is about to declare them."""

from __future__ import annotations

import os
from dataclasses import replace

import anyio
import pytest

from kvhouse.runtime import readiness
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

SENSOR = Source("knx/house", Path.parse("agent.knx.house.lamp"))
LAMP = replace(SENSOR, set=Path.parse("lamp.set"))
DECLARED = {"@.sources.lamp": LAMP.value()}
NO_PROCESS = 2**22 + 1


@pytest.mark.parametrize(
    ("entries", "pid", "gives_up"),
    [
        pytest.param(DECLARED, os.getpid(), False, id="declared by an earlier run"),
        pytest.param({}, NO_PROCESS, False, id="dead agent"),
        pytest.param({}, os.getpid(), True, id="hung agent"),
        pytest.param({"@.sources.lamp": SENSOR.value()}, os.getpid(), True, id="still declared without commands"),
    ],
)
async def test_the_wait_ends(entries, pid, gives_up, monkeypatch, capsys):
    node, start = VirtualNode(entries), anyio.current_time()
    monkeypatch.setattr(readiness, "connect", lambda *_, **__: node.connect())
    await readiness.wait_for_points("node.sock", {"knx/house": {Path(("lamp",)): LAMP}}, {"knx/house": pid})
    assert anyio.current_time() - start == pytest.approx(readiness.PATIENCE_S if gives_up else 0, abs=0.5)
    assert ("knx/house take no commands yet" in capsys.readouterr().err) == gives_up
