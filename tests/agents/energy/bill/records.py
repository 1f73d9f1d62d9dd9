"""A node and a series agent in the test's process, whose machine is in another zone than the house."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from kvagents.framework.past import period_of
from kvagents.framework.past.energy.reader import read_bill, read_house
from kvagents.framework.past.track import micros
from kvagents.series.commands.common import call
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.series.support import running, served

BERLIN = ZoneInfo("Europe/Berlin")
HOUR = timedelta(hours=1)
KINDS = {"W": "power", "kW": "power", "kWh": "energy", "Wh": "energy"}


class Records:
    def __init__(self, kv, agent):
        self.kv = kv
        self.agent = agent

    async def declare(self, path, unit, agent="modbus/house"):
        source = Source(agent, Path.parse("agent.modbus.house"), kind=KINDS.get(unit), unit=unit)
        await self.kv.set(f"@.sources.{path}", source.value())

    async def insert(self, path, unit, points, record=None):
        """Record a map from times to values."""
        record = record or ("counter" if KINDS.get(unit) == "energy" else "gauge")
        times = list(map(micros, points))
        arguments = {"path": path, "times": times, "values": list(points.values()), "unit": unit, "record": record}
        await call(self.kv, self.agent, "insert", arguments)

    async def add(self, path, unit, start, values, step=HOUR):
        """Declare a point, and record values at regular times, and then nothing."""
        await self.declare(path, unit)
        points = {start.astimezone(UTC) + number * step: value for number, value in enumerate([*values, None])}
        await self.insert(path, unit, points)

    async def bill(self, period, by=None, zone=BERLIN):
        now = datetime.now(UTC)
        return await read_bill(self.kv, await read_house(self.kv), period_of(period, now, zone), now, by)


@pytest.fixture
def anyio_backend():
    return "asyncio"


@pytest.fixture
async def records(tmp_path, zone):
    async with served() as (dial, kv), running(dial, tmp_path) as agent:
        yield Records(kv, agent)
