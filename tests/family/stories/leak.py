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
    home.check()

    home.zigbee["Cellar leak"].sense(False)
    home.check({"Cellar leak": False, "Water main": True})
