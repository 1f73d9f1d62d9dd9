"""Named values with age and freshness, and the one rule that judges them."""

from __future__ import annotations

from datetime import timedelta
from typing import Any
from unittest.mock import patch

import anyio
import pytest

from kvagents.framework.kind import AgentKind
from kvagents.framework.link import Link
from kvagents.framework.planning.config import Config, Plan
from kvagents.framework.readings.inputs import Inputs, Known
from kvnode.core.path import Path
from kvnode.data.errors import ErrorBook
from kvnode.model.points import Points
from kvnode.model.sources import Quality, Source
from tests.support.virtual_node import T0, VirtualNode, on_trio
from tests.unit.kvagents.toy import running

__all__ = ["on_trio"]
pytestmark = pytest.mark.anyio

CONFIG = Path.parse("agent.meter.house.grid")


class Controller(AgentKind[str]):
    kind = "control"
    inputs: Inputs | None = None
    zero = 0.0

    def plan(self, config: Config) -> Plan[str]:
        return Plan({config.root: "x"})

    async def run(self, path: Path, spec: str, link: Link) -> None:
        async with link.inputs({"grid": Path(("grid",)), "solar": Path(("solar",))}) as self.inputs:
            link.up()
            await anyio.sleep_forever()

    def now(self, name: str) -> Known:
        assert self.inputs is not None
        return self.inputs.now()[name]


def status(state: str, seconds: float) -> dict[str, Any]:
    return {"state": state, "seen": T0 + timedelta(seconds=seconds), "every": 60.0}


async def test_a_value_is_judged_by_its_age_its_agent_and_the_connection():
    kv, kind = VirtualNode({"agent.control.t": {}, "grid": 500}), Controller()
    kv.put("@.sources.grid", Source("meter/house", CONFIG, 100.0).value())
    kv.put("@.status.agent.meter.house", status("running", 0))
    async with running(kv, kind):  # type: ignore[arg-type]
        await anyio.sleep(1)
        assert kind.now("grid") == Known(500, 1.0, Quality.FRESH)
        assert kind.now("solar") == Known(None, None, Quality.MISSING)
        book = ErrorBook(Path(("meter", "house")), Path.parse("agent.meter.house"))
        book.fail(CONFIG.parent if hasattr(CONFIG, "parent") else Path(CONFIG[:-1]), "gone", "no answer", T0)
        for path, record in book.take_changed().items():
            kv.put(book.place(path), record)
        await anyio.sleep(1)
        assert kind.now("grid").freshness is Quality.LOST
        book.works(Path(CONFIG[:-1]), T0)
        for path, record in book.take_changed().items():
            kv.put(book.place(path), record)
        await anyio.sleep(1)
        assert kind.now("grid").is_fresh
        kv.put("@.status.agent.meter.house", status("stopped", 3))
        await anyio.sleep(1)
        assert kind.now("grid").freshness is Quality.LOST
        await anyio.sleep(100)
        assert kind.now("grid").freshness is Quality.STALE


async def test_what_changes_while_the_controller_is_busy_is_not_missed():
    kv, kind = VirtualNode({"agent.control.t": {}, "grid": 500}), Controller()
    async with running(kv, kind):  # type: ignore[arg-type]
        await anyio.sleep(1)
        assert kind.inputs is not None
        kv.put("grid", 600)
        await anyio.sleep(1)
        with anyio.fail_after(1):
            await kind.inputs.changed()
        with anyio.move_on_after(100) as waited:
            await kind.inputs.changed()
        assert waited.cancelled_caught, "once is enough"


async def test_a_value_is_judged_when_it_changes_and_not_when_it_is_read():
    kv, kind = VirtualNode({"agent.control.t": {}, "grid": 500}), Controller()
    async with running(kv, kind):
        await anyio.sleep(1)
        kind.now("grid")
        with patch.object(Points, "judge", autospec=True, side_effect=Points.judge) as judge:
            kv.put("grid", 600)
            await anyio.sleep(1)
            assert [kind.now("grid").value for _ in range(3)] == [600] * 3
        assert judge.call_count == 1
