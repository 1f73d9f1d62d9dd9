"""A week and a scene that were made on the page go into the files of the house."""

import pytest

from tests.support.houses import real_house

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.proof, pytest.mark.timeout(600)]

HOUSE = """zone: Europe/Berlin
values:
  home.den.goal: {kind: setpoint, min: 15, max: 25, initial: 16}
  home.den.lamp: {kind: light, initial: true}
"""


def test_a_week_and_a_scene_are_exported(real_house):
    house = real_house
    house.write(HOUSE)
    with house.up():
        house.log_in()
        week = {"path": "home.den.goal", "week": {"mon": {"06:00": 20}}, "zone": "Europe/Berlin"}
        house.page("POST", "calls/rules.week", week)
        scene = house.page("POST", "calls/rules.scene", {"room": "Den"})
        house.until("home.den.goal", 20)
        house.kv("set", "web.energy", '{"meter": "home.mains.power", "price": 0.32}')
        house.kv("export", ".")
        file = house.folder / "exported-1.yaml"
        assert "web.energy:\n    meter: home.mains.power\n    price: 0.32\n" in file.read_text()
        house.kv("delete", "home.weeks.den_goal")
        house.apply()
        assert house.kv("export", ".", code=None) == "nothing to export"
        assert "no changes" in house.kv("plan", ".")
        assert "home.weeks.den_goal:\n    kind: week" in file.read_text()
        house.until("home.weeks.den_goal", "mon 06:00 20")
        house.kv("set", "home.den.lamp", "off")
        house.kv("set", scene["path"], "true")
        house.until("home.den.lamp", True)
