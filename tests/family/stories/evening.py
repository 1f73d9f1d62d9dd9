"""An evening with a remote, and two lamps in a Zigbee group."""

from __future__ import annotations

from tests.failover.lan import until
from tests.family.family import Family


def story(home: Family) -> None:
    remote, lamp = home.zigbee["Living remote"], home.zigbee["Sofa lamp"]

    remote.send("genOnOff", "on")
    home.kv("set", "home.living_blind.cover", "30")
    home.check({"Sofa lamp": True, "Shelf lamp": True, "Living blind": 30})

    home.kv("set", "home.sofa_lamp.light.brightness", "100")
    for _ in range(2):  # the first release must not end the second dimming
        level = lamp.attribute("genLevelCtrl", "currentLevel")
        remote.send("genLevelCtrl", "move", movemode=1, rate=83)
        until(lambda before=level: lamp.attribute("genLevelCtrl", "currentLevel") < before - 20, "two steps of dimming")
        remote.send("genLevelCtrl", "stopWithOnOff")
        home.check()

    remote.send("genOnOff", "off")
    home.check({"Sofa lamp": False, "Shelf lamp": False})
