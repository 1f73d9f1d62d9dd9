"""A week goes from the house file to a thermostat, and people edit it as a value."""

from __future__ import annotations

import pytest

from tests.support.houses import RealHouse, real_house

__all__ = ["real_house"]
pytestmark = pytest.mark.integration

HOUSE = """
zone: Europe/Berlin
values:
  home.den.heating: {kind: week, unit: °C, initial: {mon-fri: {06:00: 21}, sat-sun: {"08:00": 21}}}
  home.den.setpoint: {kind: setpoint}
rules:
  week: {in: Den, when: heating, do: {setpoint: {expr: heating}}}
"""


def test_a_week_is_followed_edited_and_replayed(real_house: RealHouse) -> None:
    house = real_house
    house.write(HOUSE)
    with house.up():
        house.until("home.den.setpoint", 21)
        assert "mon-fri 06:00 21; sat-sun 08:00 21" in house.kv("get", "home.den.heating")
        assert "expected days" in house.kv("set", "home.den.heating", "m 06:00 19", code=2)
        house.kv("set", "home.den.heating", "Mon-Sun 6:00 19,5")
        house.until("home.den.setpoint", 19.5)
        assert "19.5" in house.kv("rules", "test", "week", "--since", "1h")
        house.write(HOUSE.replace("values:", "values:\n  home.pump_times: {kind: week, initial: Mo-Fr 6am-8am}"))
        assert "    mon-fri 06:00 on, 08:00 off\n" in house.kv("plan", str(house.folder), code=1)
