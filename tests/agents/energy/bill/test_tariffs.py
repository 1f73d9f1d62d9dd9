"""Tariffs as people write them, and as the planner and the energy manager follow them."""

from dataclasses import replace
from datetime import date
from pathlib import Path as FilePath
from zoneinfo import ZoneInfo

import pytest

from kvagents.energy.ems.controller import SiteController
from kvagents.energy.schedule.agent import Schedule
from kvagents.energy.schedule.scheduler import Scheduler
from kvagents.energy.simulated.scenario import PLACE, ZONE, home_entries
from kvagents.energy.site import read_site
from kvagents.energy.times import moment
from kvagents.framework import Config
from kvagents.framework.control import Image, Sample
from kvagents.framework.past.energy.meters import SiteMeters
from kvagents.framework.past.energy.settings import SETTINGS, Role, read_settings, tariff_value
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from kvnode.model.sources import Source
from tests.agents.energy.home import NOW, plan

NIGHT = {"from": "22:30", "to": "06:00", "price": 0.2149}
SITE = {Path.parse(path): value for path, value in home_entries().items()}
ROOT = next(iter(SITE))
TOMORROW = date.fromordinal(moment(NOW).astimezone(ZoneInfo(ZONE)).toordinal() + 1)


def test_a_tariff_may_be_written_in_several_ways():
    rate = {"from": "10:30 pm", "to": 6.0, "days": ["Mo", "tue"], "price": 0.2}
    settings = read_settings({"tariffs": {"since": date(2027, 1, 1), "price": 0.3249, "rates": rate}})
    assert list(map(tariff_value, settings.tariffs.all)) == [
        {"since": "2027-01-01", "price": 0.3249, "rates": [{**NIGHT, "days": "mon,tue", "price": 0.2}]}
    ]


@pytest.mark.parametrize(
    ("tariffs", "message"),
    [
        ([{"price": "0,32"}], "expected a number such as 0.32, not '0,32'"),
        ([{"price": float("nan")}], "expected a number"),
        ([{"prize": 0.3}], "did you mean price?"),
        ([{"since": "1.1.2027"}], "since must be a date"),
        ([{"price": 1}, {"price": 2}], "only one tariff may leave out since"),
        ([{"rates": [NIGHT]}], "rates need a fixed price"),
        ([{"price": 1, "rates": [NIGHT | {"to": "06:10"}]}], "on a quarter hour, not at 06:10"),
        ([{"price": 1, "rates": [{"from": "22:00", "price": 1}]}], "both from and to"),
    ],
)
def test_a_mistake_is_named_and_spoils_nothing_else(tariffs, message):
    settings = read_settings({"meter": "home.mains", "price": 0.3, "tariffs": tariffs})
    (problem,) = settings.problems
    assert message in problem
    assert (settings.price, list(settings.roles)) == (0.3, [Path.parse("home.mains")])


def test_stored_tariffs_and_meters_keep_their_meaning():
    lines = (FilePath(__file__).parents[3] / "fixtures/house-entries/energy-tariffs.jsonl").read_text().splitlines()
    entry, meters = (parse_json(line)["value"] for line in lines)
    settings, site = read_settings(entry), SiteMeters.from_value(meters)
    assert (settings.price, len(settings.roles), settings.problems) == (0.3, 3, [])
    assert list(map(tariff_value, settings.tariffs.all)) == entry["tariffs"]
    assert (site.roles["grid"], site.cars) == ((Path.parse("home.grid.power"), Role.GRID), ("car",))


def planned_prices(own, tariffs):
    """The prices of the next twelve hours from 20:00, by quarter hour."""
    root = Path(("agent", "schedule", ROOT[-1]))
    config = Config(root, {root: {"place": list(PLACE), **own}}, SITE | {SETTINGS: {"tariffs": tariffs}})
    (settings,) = Schedule().plan(config).bindings.values()
    image = Image({"battery/soc": Sample(10), "pv": Sample(0)})
    slots = Scheduler(replace(settings, time_limit_s=60)).plan(image, NOW)["slots"][:48]
    return [slot["buy"] for slot in slots], {slot["sell"] for slot in slots}


def test_the_planner_needs_no_prices_of_its_own():
    buy, sell = planned_prices({}, [{"price": 0.3249, "rates": [NIGHT], "feed_in": 0.08}])
    assert (buy, sell) == ([0.3249] * 10 + [0.2149] * 30 + [0.3249] * 8, {0.08})


def test_a_tariff_replaces_the_planners_prices_from_its_date():
    buy, sell = planned_prices({"buy": 0.4, "sell": 0.05}, [{"since": str(TOMORROW), "price": 0.3, "rates": [NIGHT]}])
    assert (buy, sell) == ([0.4] * 16 + [0.2149] * 24 + [0.3] * 8, {0.05})


@pytest.mark.parametrize(
    ("tariff", "expected"),
    [
        ({"price": 0.3, "rates": [NIGHT | {"from": "20:00"}]}, 0.2149),
        ({"price": "home.exchange"}, 0.123),
        ({"monthly_fee": 9}, 0.2),
    ],
)
def test_the_energy_manager_books_and_records_the_tariffs_price(tariff, expected):
    exchange = Source("http/house", Path.parse("agent.http.house"), unit="EUR/MWh").value()
    tree = {SETTINGS: {"tariffs": [tariff]}, Path.parse("@.sources.home.exchange"): exchange}
    site, _ = read_site(Config(ROOT, SITE, tree))
    readings = {"grid/power": 4000, "plan": plan(), "tariff.home.exchange": 123}
    image = Image({name: Sample(value) for name, value in readings.items()})
    controller = SiteController(site, image, NOW)
    for now in range(int(NOW), int(NOW) + 901, 10):
        decision = controller.step(image, now, now)
    bought = next(iter(controller.accounts.amounts.values()))["import"]
    assert (decision.quarter["buy"], bought["cost"] / bought["energy"]) == (expected, pytest.approx(expected, rel=1e-3))
