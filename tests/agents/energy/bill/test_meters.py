"""Which points are meters, and what they measure."""

import pytest

from kvagents.energy.simulated.scenario import CAR, home_site
from kvagents.framework.past.energy.meters import find_meters
from kvagents.framework.past.energy.settings import read_settings
from kvnode.core.path import Path
from kvnode.model.device_model import find_devices
from kvnode.model.points import Points
from kvnode.model.sources import PartOf, Source

P = Path.parse


def declared(path, kind="power", device=None, type=None, **more):
    part_of = device and PartOf(P(device), type)
    return {f"@.sources.{path}": Source("mqtt/house", P("agent.mqtt.house"), kind=kind, device=part_of, **more).value()}


def device(path, type=None, **parts):
    return {
        key: value
        for name, kind in parts.items()
        for key, value in declared(f"{path}.{name}", kind, path, type).items()
    }


def meters(entries, settings=None, site=None):
    points = Points()
    for path, value in entries.items():
        points.take(P(path), value)
    return find_meters(find_devices(points), points, read_settings(settings), site)


def roles(*arguments):
    return {str(meter.path): str(meter.role) for meter in meters(*arguments)}


@pytest.mark.parametrize(
    "entries",
    [
        declared("home.roof.cap", set=P("home.roof.cap.set")),
        declared("home.roof.cap", category="setting"),
        declared("home.grid.limit.feed"),
        declared("home.grid.feed_in_limit"),
        declared("home.dach.einspeisegrenze"),
        declared("home.forecast.now"),
        device("home.wallbox", max_power="power", capacity="energy"),
        {"@.about.home.helpers.feed": {"kind": "power"}},
        {"@.about.home.feed": {"kind": "power", "name": "Feed-in limit"}},
    ],
)
def test_a_limit_or_a_forecast_is_neither_billed_nor_offered(entries):
    path = next(iter(entries)).split(".", 2)[2]
    assert roles(entries) == roles(entries, {"meter": path}) == {}


def test_a_limit_does_not_hide_the_measurement_beside_it():
    assert roles(device("home.tv_set", power="power", power_limit="power")) == {"home.tv_set.power": "consumers"}


def test_a_scripts_reading_counts_and_a_rules_sum_does_not():
    computed = {"computed": "rules/house", "config": P("agent.rules.house.surplus")}
    entries = {"@.about.home.oven": {"kind": "power"}, "@.about.home.surplus": {"kind": "power"}}
    entries["@.sources.home.surplus"] = computed
    assert roles(entries) == {"home.oven": "consumers", "home.surplus": "ignored"}
    assert roles(entries, {"meter": "home.surplus"})["home.surplus"] == "meter"


def test_a_hybrid_inverter_has_a_meter_for_each_flow():
    entries = device("home.hybrid", **dict.fromkeys(("grid.power", "pv.power", "battery.power", "load.power"), "power"))
    assert roles(entries) == {
        "home.hybrid.grid.power": "meter",
        "home.hybrid.pv.power": "solar",
        "home.hybrid.battery.power": "battery",
        "home.hybrid.load.power": "ignored",
    }


def test_phases_and_daily_counters_are_not_counted_twice():
    powers = dict.fromkeys(("power", "power.l1", "power.l2"), "power")
    counters = dict.fromkeys(("energy_today", "energy_yesterday", "total", "returned_energy"), "energy")
    (meter,) = meters(device("home.mains", **powers, **counters))
    assert meter.paths == (P("home.mains.power"), P("home.mains.total"), P("home.mains.returned_energy"))


def test_phases_and_registers_without_a_total_are_added():
    (meter,) = meters(device("home.mains", power_l1="power", power_l2="power", energy_t1="energy", energy_t2="energy"))
    assert (len(meter.power), len(meter.counter)) == (2, 2)


def test_a_lone_meter_is_assumed_to_be_the_grids_until_the_owner_answers():
    entries = device("home.mains", "meter", power="power") | device(
        "home.battery_charger", "plug", switch="switch", power="power"
    )
    assert [(str(meter.role), meter.is_assumed) for meter in meters(entries)] == [("consumers", False), ("meter", True)]
    assert set(roles(entries, {"meter": False}).values()) == {"consumers"}
    assert not any(meter.is_assumed for meter in meters(entries, {"meter": "home.mains"}))


def test_a_sites_parts_are_not_counted_twice():
    entries = declared("home.grid.power") | declared("home.inverter.power") | declared("home.car.power")
    entries |= declared("home.washer.power")
    assert roles(entries, None, home_site(car=CAR).meters()) == {
        "home.grid.power": "meter",
        "home.pv.power": "solar",
        "home.battery.power": "battery",
        "home.car.power": "consumers",
        "home.washer.power": "consumers",
        "home.inverter.power": "ignored",
    }
