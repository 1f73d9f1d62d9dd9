"""Each device has one name, one card and one accessory, and answers to its own path."""

from __future__ import annotations

from tests.family.devices import GROUP, ZIGBEE
from tests.family.family import Family

OTHER_ACCESSORIES = {GROUP, "Stairs lamp", "Leave button", "Wake up", "Garage door", "Garage lamp"}


def story(home: Family) -> None:
    home.kv("set", "home.hall_lamp", "on")
    home.page.tap("home.water_main", "switch")
    home.check({"Hall lamp": True, "Water main": False})
    assert home.kv("get", "home.hall_lamp").strip() == "true"
    assert "owner" in home.kv("why", "home.water_main").splitlines()[0]

    home.kv("set", "home.hall_lamp", "off")
    home.apple_home.say("Water main", ON=True)
    home.check({"Hall lamp": False, "Water main": True})

    assert home.apple_home.accessories() == {*ZIGBEE, *OTHER_ACCESSORIES}
