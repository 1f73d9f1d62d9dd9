"""The Energy page's sums for each device, from a real series agent whose host is in another zone than the house."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from kvagents.energy.page.calls import costs
from kvagents.framework import Failed
from kvagents.framework.past.track import micros
from kvagents.series.commands.common import call
from tests.agents.series.conftest import zone
from tests.agents.series.support import running, served

__all__ = ["zone"]
pytestmark = [pytest.mark.anyio, pytest.mark.usefixtures("zone")]

BERLIN = ZoneInfo("Europe/Berlin")
HOUR = timedelta(hours=1)


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


class Records:
    def __init__(self, kv, agent):
        self._kv = kv
        self._agent = agent

    async def add(self, path, kind, start, values, step=HOUR):
        """Record values at regular times, and then nothing."""
        await self._kv.set(f"@.about.{path}", {"kind": kind})
        times = [micros(start.astimezone(UTC) + number * step) for number in range(len(values) + 1)]
        record = {"energy": "counter"}.get(kind)
        unit = {"energy": "kWh", "power": "W"}.get(kind)
        arguments = {"path": path, "times": times, "values": [*values, None], "unit": unit, "record": record}
        await call(self._kv, self._agent, "insert", arguments)

    async def days(self, path, day, **more):
        asked = {"paths": [path], "day": day, "zone": "Europe/Berlin", "price": 0.5} | more
        return (await costs(self._kv, asked))["devices"][path]


@pytest.fixture
async def records(tmp_path):
    async with served() as (dial, kv), running(dial, tmp_path) as agent:
        yield Records(kv, agent)


def column(days, name):
    return [round(day[name], 6) for day in days.values()]


@pytest.mark.parametrize(("month", "first", "hours"), [(3, 29, 23), (10, 25, 25)])
async def test_a_day_has_23_or_25_hours_when_the_clocks_change(records, month, first, hours):
    start = datetime(2025, month, first, tzinfo=BERLIN)
    await records.add("home.counter", "energy", start, [100 + hour for hour in range(48 + hours + 1)])
    await records.add("home.power", "power", start, [1000] * (48 + hours))
    for path in ("home.counter", "home.power"):
        days = await records.days(path, start.date().isoformat())
        assert next(iter(days)) == start.date().isoformat()
        assert column(days, "energy")[:3] == [24, hours, 24]
        assert column(days, "cost")[:3] == [12, hours / 2, 12]
        assert not any(column(days, "is_partial")[:3])


async def test_a_counter_is_followed_across_a_reset_and_a_gap(records):
    first_day = [500 + hour for hour in range(13)] + [1 + hour for hour in range(12)]
    second_day = [13, 14, *[None] * 20, 35, 36]
    await records.add("home.counter", "energy", datetime(2025, 6, 1, tzinfo=BERLIN), first_day + second_day)
    days = await records.days("home.counter", "2025-06-15")
    assert column(days, "energy")[:2] == [24, 24]
    assert column(days, "is_partial")[:2] == [False, True]


async def test_a_gap_in_a_power_is_not_guessed(records):
    await records.add("home.power", "power", datetime(2025, 6, 1, tzinfo=BERLIN), [500] * 6 + [None] * 12 + [500] * 6)
    days = await records.days("home.power", "2025-06-01", price=None)
    assert days["2025-06-01"] == {"energy": 6, "cost": 0, "unpriced": 6, "is_partial": True}


async def test_months_end_at_the_houses_midnight(records):
    await records.add("home.counter", "energy", datetime(2025, 12, 31, 20, tzinfo=BERLIN), list(range(10, 18)))
    assert column(await records.days("home.counter", "2025-12-01"), "energy") == [4]
    assert column(await records.days("home.counter", "2026-01-01"), "energy") == [3]


async def test_each_hour_has_the_price_of_the_sites_tariff(records):
    midnight = datetime(2025, 6, 1, tzinfo=BERLIN)
    quarter = HOUR / 4
    await records.add("home.site.quarter.buy", "number", midnight + quarter, [0.2] * 8 + [0.4] * 4, quarter)
    await records.add("home.power", "power", midnight, [1000, 2000, 3000, 1000])
    days = await records.days("home.power", "2025-06-01", site="home.site")
    assert column(days, "cost") == [round(3 * 0.2 + 3 * 0.4 + 1 * 0.5, 6)]


@pytest.mark.parametrize("mistake", [{"zone": "Mars/Olympus"}, {"zone": "../x"}, {"day": "soon"}, {"paths": ["a..b"]}])
async def test_a_mistaken_call_is_refused(mistake):
    with pytest.raises(Failed, match="expected paths"):
        await costs(None, {"paths": [], "day": "2025-06-01", "zone": "UTC"} | mistake)
