"""Groups that no bus has, and thermostats that heat and cool."""

import pytest
from jinja2 import Template

from kvagents.hass.devices import devices_of
from kvagents.hass.values import group_values, read_values
from kvnode.core.path import Pattern
from tests.unit.model.test_devices import P, house
from tests.unit.model.test_parts_of_groups import BLIND, grouped
from tests.unit.model.test_thermostats import RANGE, thermostat


def entities(points):
    patterns = [Pattern("home.#")]
    values, _ = read_values(points.sources, points.abouts, patterns)
    devices, _ = devices_of(values | group_values(points, patterns), points.abouts)
    return {str(entity.value.path): entity.config for device in devices for entity in device.entities}


@pytest.mark.parametrize("has_mode", [True, False])
def test_a_climate_has_both_ends_of_its_range(has_mode):
    (climate,) = [
        config for config in entities(thermostat(*RANGE, has_mode=has_mode)).values() if config["p"] == "climate"
    ]
    assert climate["temp_lo_cmd_t"] == "kv/home/hall/setpoint_low/set"
    assert climate["temp_hi_cmd_t"] == "kv/home/hall/setpoint_high/set"
    assert "temp_cmd_t" not in climate


def test_a_group_is_one_light_unless_a_member_is_hidden():
    lamps = {"home.sofa": "light", "home.sofa.brightness": "brightness", "home.desk": "light"}
    abouts = {"home.all": {"members": [P("home.sofa"), P("home.desk")]}}
    group = entities(house(lamps, abouts))["home.all"]
    assert (group["p"], group["cmd_t"], group["bri_cmd_t"]) == ("light", "kv/home/all", "kv/home/all/brightness")
    assert entities(house(lamps, abouts | {"home.desk": {"hass": False}})).keys() == {"home.sofa"}


def test_a_group_of_blinds_can_be_stopped_and_tilted():
    cover = entities(grouped("cover", BLIND))["home.all"]
    assert (cover["cmd_t"], cover["pl_stop"], cover["tilt_cmd_t"]) == ("kv/home/all", "stop", "kv/home/all/tilt")


def test_a_single_blind_offers_to_stop_if_it_can_and_keeps_its_button():
    blinds = entities(grouped("cover", BLIND, {"position": "cover", "tilt": "percent"}))
    assert (blinds["home.a.position"]["pl_stop"], blinds["home.a.stop"]["p"]) == ("stop", "button")
    assert blinds["home.b.position"]["pl_stop"] is None


def test_modes_that_home_assistant_lacks_are_translated_both_ways():
    options = ["off", "eco", 'grün" }} {{ 1']
    points = house({"home.tank": "climate", "home.tank.setpoint": "setpoint"}, {"home.tank": {"options": options}})
    climate = entities(points)["home.tank"]
    assert climate["modes"] == ["off", "heat"]
    assert [Template(climate["mode_stat_tpl"]).render(value=mode) for mode in options] == ["off", "heat", "heat"]
    assert [Template(climate["mode_cmd_tpl"]).render(value=mode) for mode in climate["modes"]] == ["off", "eco"]
