"""Bills from a real series agent."""

from datetime import UTC, datetime, timedelta

import pytest

from kvagents.energy.simulated.scenario import home_site
from kvagents.framework.past.energy import reader
from kvagents.framework.past.track import micros
from kvagents.series.commands.common import call
from tests.agents.energy.bill.records import BERLIN, HOUR

pytestmark = pytest.mark.anyio

JUNE = datetime(2025, 6, 1, tzinfo=BERLIN)
QUARTER = HOUR / 4


def figures(amount):
    return amount.kwh, amount.money


async def test_feed_in_is_not_taken_off_the_import_even_within_an_hour(records):
    await records.kv.set("web.energy", {"tariffs": [{"price": 0.3, "feed_in": 0.1}]})
    await records.add("home.grid.power", "W", JUNE, [6000, -4000], HOUR / 2)
    total = (await records.bill("2025-06-01")).total
    assert (figures(total.flows["import"]), figures(total.flows["feed_in"])) == ((3, 0.9), (2, 0.2))
    assert total.balance == 0.7
    assert "consumption" not in total.flows  # nothing measures the source


async def test_the_price_of_release_1_0_applies_until_a_tariff_begins(records):
    await records.add("home.mains.power", "W", JUNE, [1000] * 48)
    entry = {"meter": "home.mains.power", "price": 0.3249, "currency": "CHF"}
    await records.kv.set("web.energy", entry | {"tariffs": [{"since": "2025-06-02", "price": 0.5}]})
    bill = await records.bill("2025-06")
    assert [row.balance for row in bill.rows[:3]] == [7.7976, 12, None]
    assert (bill.currency, bill.problems) == ("CHF", [])


async def test_energy_before_the_first_price_is_marked(records):
    await records.add("home.grid.power", "W", JUNE, [1000] * 48)
    await records.kv.set("web.energy", {"tariffs": [{"since": "2025-06-02", "price": 0.5}]})
    bill = await records.bill("2025-06")
    assert figures(bill.rows[0].flows["import"]) == (24, None)
    assert (bill.total.flows["import"].money, bill.total.flows["import"].unpriced_kwh) == (12, 24)


async def test_a_gap_of_two_minutes_is_marked_today_but_the_future_is_not(records):
    now = datetime.now(UTC).replace(microsecond=0)
    await records.declare("home.grid.power", "W")
    points = {now - 50 * HOUR: 500, now - timedelta(minutes=3): None, now - timedelta(minutes=1): 500}
    await records.insert("home.grid.power", "W", points)
    bill = await records.bill(f"{now - 24 * HOUR:%Y-%m-%d}..{now + 24 * HOUR:%Y-%m-%d}", zone=UTC)
    assert bill.total.flows["import"].missing_s == pytest.approx(120, abs=1)
    assert (bill.rows[-1].flows["import"].kwh, bill.rows[-1].flows["import"].missing_s) == (None, 0)


async def test_a_counter_comes_before_the_power_of_the_same_meter(records):
    await records.add("home.grid.power", "W", JUNE - 24 * HOUR, [1000] * 24 + [1000, -500])
    await records.add("home.grid.energy", "kWh", JUNE, [70, 71.25])
    flows = (await records.bill("2025-06")).total.flows
    assert (flows["import"].kwh, flows["feed_in"].kwh) == (1.25, 0.5)
    assert (await records.bill("2025-05")).total.flows["import"].kwh == 24


async def test_the_years_bill_has_the_months_before_the_counter_was_recorded(records):
    await records.add("home.grid.power", "W", JUNE - 24 * HOUR, [1000] * 26)
    await records.add("home.grid.energy", "kWh", JUNE, [70, 71.25])
    assert [row.flows["import"].kwh for row in (await records.bill("2025")).rows[4:6]] == [24, 1.25]


async def test_a_power_does_not_fill_a_gap_that_the_counter_makes_up_for(records):
    await records.add("home.grid.power", "W", JUNE - HOUR, [1000] * 5)
    await records.add("home.grid.energy", "kWh", JUNE - HOUR, [70, None, None, None, 74])
    assert (await records.bill("2025-06-01")).total.flows["import"].kwh == 4


async def test_the_imported_amounts_of_a_grid_operator_can_be_the_meter(records):
    await records.insert("home.operator", "kWh", {JUNE + at * QUARTER: 0.25 + at for at in range(4)}, "amount")
    night = {"from": "00:30", "to": "05:30", "price": 0.1}
    await records.kv.set("web.energy", {"meter": "home.operator", "tariffs": [{"price": 0.3, "rates": [night]}]})
    assert figures((await records.bill("2025-06-01")).total.flows["import"]) == (7, 1.5 * 0.3 + 5.5 * 0.1)


async def test_a_corrected_hour_counts(records):
    await records.add("home.grid.energy", "kWh", JUNE, [10, 11, 12, 13])
    correction = {
        "path": "home.grid.energy",
        "time": micros(JUNE + HOUR),
        "gain": 0.4,
        "made": micros(datetime.now(UTC)),
    }
    await call(records.kv, records.agent, "correct", correction)
    assert (await records.bill("2025-06-01")).total.flows["import"].kwh == 2.4


async def test_a_balcony_plant_counts_whichever_way_its_meter_is_wired(records):
    await records.add("home.grid.power", "W", JUNE, [300])
    await records.add("home.balcony.power", "W", JUNE, [-600])
    await records.kv.set("web.energy", {"solar": "home.balcony.power"})
    total = (await records.bill("2025-06-01")).total
    assert (total.flows["production"].kwh, total.flows["consumption"].kwh) == (0.6, 0.9)
    assert (total.self_sufficiency, total.consumers) == (pytest.approx(2 / 3), {})


async def site(records, **prices):
    await records.declare("home.energy.quarter.import", None, agent="ems/home")
    await records.kv.set("home.energy.accounts.meters", home_site().meters().value() | prices)


async def test_a_site_has_the_prices_that_its_energy_manager_has_recorded(records):
    await site(records, buy=0.5)
    await records.add("home.energy.quarter.buy", None, JUNE + QUARTER, [0.2] * 8 + [0.4] * 4, QUARTER)
    await records.add("home.grid.power", "W", JUNE, [1000, 2000, 3000, 1000])
    assert (await records.bill("2025-06-01")).total.balance == round(3 * 0.2 + 3 * 0.4 + 1 * 0.5, 6)


async def test_a_site_shows_its_own_accounts_for_the_time_before_the_record(records):
    await site(records)
    accounts = {"import": {"energy": 5, "cost": 1.5}, "export": {"energy": 6, "cost": -0.5}, "pv": {"energy": 18}}
    for key in ("day.2025-05-31", "month.2025-05", "day.2025-06-01", "month.2025-06"):
        await records.kv.set(f"home.energy.accounts.{key}", {"accounts": accounts})
    await records.add("home.grid.power", "W", JUNE, [100] * 30 * 24)
    for period in ("2025-05-31", "2025-05"):
        total = (await records.bill(period)).total
        assert (total.balance, total.flows["consumption"].kwh, total.flows["import"].is_booked) == (1, 17, True)
    assert [row.flows["import"].kwh for row in (await records.bill("2025")).rows[3:6]] == [None, 5, 72]


async def test_an_energy_manager_that_cannot_read_the_tariffs_is_reported(records, monkeypatch):
    await site(records)
    await records.kv.set("web.energy", {"tariffs": [{"price": 0.3}]})
    monkeypatch.setattr(reader, "_TAKEN_UP", -HOUR)
    assert (await records.bill("2025-06")).problems == [reader.UNFOLLOWED]
    await site(records, lacks_tariffs=False)
    assert (await records.bill("2025-06")).problems == []


async def test_a_period_with_too_many_parts_is_refused(records):
    with pytest.raises(ValueError, match="more than 10000 hours"):
        await records.bill("2020..2025", "hour")


async def test_an_hourly_price_that_is_recorded_a_second_late_counts_from_the_hour(records):
    start = JUNE - 40 * 24 * HOUR + timedelta(seconds=1)
    await records.add("home.price", "ct/kWh", start, [10, 90] * 80 * 12)
    await records.add("home.grid.power", "W", JUNE, [4000], QUARTER)
    await records.kv.set("web.energy", {"tariffs": [{"price": "home.price"}]})
    assert (await records.bill("2025-06-01")).total.balance == 0.1


async def test_accounts_that_begin_with_the_record_do_not_hide_the_gap_before_it(records):
    await site(records)
    await records.kv.set("home.energy.accounts.day.2025-06-01", {"accounts": {"import": {"energy": 2.01}}})
    await records.add("home.grid.power", "W", JUNE + 22 * HOUR, [1000, 1000])
    await records.add("home.washer.power", "W", JUNE, [500] * 24)
    flows = (await records.bill("2025-06-01")).total.flows
    assert (flows["import"].kwh, flows["import"].missing_s) == (2, 22 * 3600)
    assert (flows["metered"].kwh, flows["unexplained"].kwh) == (12, None)
