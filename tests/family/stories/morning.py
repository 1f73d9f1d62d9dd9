"""A morning."""

from __future__ import annotations

from tests.family.family import Family


def story(home: Family) -> None:
    home.page.tap("home.bedroom_blind", "button", "Down")
    home.check({"Bedroom blind": 0})

    home.kv("set", "home.wake_up", "true")
    home.check({"Bedroom blind": 100, "Bedroom lamp": True, "Bath radiator": 22})

    home.zigbee["Hall motion"].report("msOccupancySensing", occupancy=1)
    home.check({"Hall motion": True, "Stairs lamp": True})
    assert "stairs" in home.kv("why", "home.stairs_lamp")

    home.apple_home.say("Kitchen lamp", ON=True)
    home.page.tap("home.coffee_plug", "switch")
    home.zigbee["Hall motion"].report("msOccupancySensing", occupancy=0)
    home.check({"Kitchen lamp": True, "Coffee plug": True, "Hall motion": False, "Stairs lamp": False})

    home.zigbee["Bath window"].sense(True)
    home.zigbee["Bath climate"].report("msTemperatureMeasurement", measuredValue=1650)
    home.check({"Bath window": True, "Bath radiator": 12, "Bath climate": 16.5})

    home.zigbee["Bath window"].sense(False)
    home.check({"Bath window": False, "Bath radiator": 22})
