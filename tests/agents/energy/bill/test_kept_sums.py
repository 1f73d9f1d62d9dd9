"""The series agent keeps the sums of the past. They must never outlast a change of it."""

from datetime import UTC, datetime

import pytest

from kvagents.framework.past.flows import PAGE
from kvagents.framework.past.track import SECOND, micros
from kvagents.series import energy, metering
from kvagents.series.commands.common import call
from tests.agents.energy.bill.records import BERLIN, HOUR
from tests.agents.energy.bill.test_bill import site

pytestmark = pytest.mark.anyio

JUNE = datetime(2025, 6, 1, tzinfo=BERLIN)
METER = "home.grid.energy"


async def bought(records, period="2025"):
    amount = (await records.bill(period)).total.flows["import"]
    return amount.kwh, amount.money


@pytest.fixture
async def billed(records):
    await records.kv.set("web.energy", {"tariffs": [{"price": "home.price"}]})
    await records.add("home.price", "EUR/kWh", JUNE, [0.5] * 3)
    await records.add(METER, "kWh", JUNE, [10, 11, 12, 13])
    assert await bought(records) == (3, 1.5)
    return records


@pytest.fixture
def pages_read(monkeypatch):
    pages, flows = [], metering.flows

    def counting(store, series, page, now):
        if (page + 1) * PAGE < micros(datetime(2026, 1, 1, tzinfo=UTC)):
            pages.append(page)
        return flows(store, series, page, now)

    monkeypatch.setattr(metering, "flows", counting)
    return pages


async def test_a_new_tariff_prices_only_its_own_time_again(billed, pages_read):
    await billed.kv.set("web.energy", {"tariffs": [{"price": "home.price"}, {"since": "2026-03-01", "price": 1}]})
    assert (await bought(billed), pages_read) == ((3, 1.5), [])
    await billed.kv.set("web.energy", {"tariffs": [{"price": "home.price"}, {"since": "2025-06-01", "price": 1}]})
    assert await bought(billed) == (3, 3)


async def test_only_a_limited_number_of_sums_is_kept(billed, pages_read, monkeypatch):
    monkeypatch.setattr(energy, "MOST_KEPT_NUMBERS", 10)
    await bought(billed, "2025-06")
    pages_read.clear()
    assert await bought(billed) == (3, 1.5)
    assert micros(JUNE) // PAGE in pages_read


async def test_imported_readings_and_prices_count(billed):
    await billed.add(METER, "kWh", JUNE + 5 * HOUR, [15])
    assert await bought(billed) == (5, 1.5)
    await billed.add("home.price", "EUR/kWh", JUNE + 4 * HOUR, [1, 1])
    assert await bought(billed) == (5, 3.5)


async def test_a_correction_counts(billed):
    correction = {"path": METER, "time": micros(JUNE + HOUR), "gain": 0.4, "made": micros(datetime.now(UTC))}
    await call(billed.kv, billed.agent, "correct", correction)
    assert await bought(billed) == (2.4, 1.2)


async def test_deleted_prices_do_not_count(billed):
    deletion = {"id": "1", "path": "home.price", "start": 0, "end": micros(JUNE + 2 * HOUR)}
    await call(billed.kv, billed.agent, "delete", deletion | {"dry": False})
    assert await bought(billed) == (3, 0.5)


async def test_a_price_that_is_recorded_on_the_next_page_counts(records):
    turn = datetime.fromtimestamp((micros(JUNE) // PAGE + 1) * PAGE // SECOND, UTC)
    await site(records, buy=0.5)
    await records.add("home.grid.power", "W", turn - HOUR / 4, [4000], HOUR / 4)
    await records.add("home.energy.quarter.buy", None, turn + 100 * HOUR, [0.9])
    assert await bought(records) == (1, 0.5)
    await records.add("home.energy.quarter.buy", None, turn, [0.2], HOUR / 4)
    assert await bought(records) == (1, 0.2)
