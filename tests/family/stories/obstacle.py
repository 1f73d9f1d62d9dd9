"""A bicycle lies in the garage door, and a child's lamp and blind are held while the rules go on."""

from __future__ import annotations

from tests.family.family import Family


def story(home: Family) -> None:
    home.kv("set", "home.garage.door", "100")
    home.check({"Garage door": 100})
    reversals = home.garage.reversals
    home.garage.block(True)
    assert "turned back" in home.kv("set", "home.garage.door", "0", code=4)
    home.check(cause="home.garage.door")

    home.kv("hold", "home.shelf_lamp", "off", "--for", "2h")
    home.kv("hold", "home.bedroom_blind", "20", "--for", "2h")
    home.check({"Shelf lamp": False, "Bedroom blind": 20}, cause="home.garage.door")
    received = len(home.zigbee["Shelf lamp"].received)
    home.zigbee["Living remote"].send("genOnOff", "on")
    home.check({"Sofa lamp": True}, cause="home.garage.door")
    assert len(home.zigbee["Shelf lamp"].received) == received
    holds = home.kv("holds")
    assert "home.shelf_lamp" in holds
    assert "home.bedroom_blind" in holds
    assert home.garage.reversals == reversals + 1

    home.garage.block(False)
    home.kv("set", "home.garage.door", "0")
    for device in ("home.shelf_lamp", "home.bedroom_blind"):
        home.kv("release", device)
    home.zigbee["Living remote"].send("genOnOff", "off")
    home.check({"Garage door": 0, "Sofa lamp": False})
