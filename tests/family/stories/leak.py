"""A leak in the cellar."""

from __future__ import annotations

from tests.failover.lan import until
from tests.family.family import Family

OVERRULED = 4


def story(home: Family) -> None:
    home.zigbee["Cellar leak"].sense(True)
    home.check({"Cellar leak": True, "Water main": False})
    until(lambda: any("Water in the cellar" in message for message in home.phone.messages), "the message")

    assert "leak" in home.kv("set", "home.water_main.switch", "true", code=OVERRULED)
    home.kv("set", "home.water_main.switch", "false")  # it agrees with the hold
    home.check()

    home.zigbee["Cellar leak"].sense(False)
    home.check({"Cellar leak": False})  # mopping the floor does not open the main
    open_the_main(home)
    home.check({"Water main": True})


def open_the_main(home: Family) -> None:
    """It stays shut when its hold ends, until a person opens it."""
    until(lambda: "water_main" not in home.kv("holds"), "the end of the hold")
    assert home.kv("get", "home.water_main.switch").strip() == "false"
    home.kv("set", "home.water_main.switch", "true")
