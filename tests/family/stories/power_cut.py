"""The standby is off when a lamp is held and the cellar floods. After a power cut, it is the first to start."""

from __future__ import annotations

from tests.failover.lan import until
from tests.failover.tour import standing_of
from tests.family.family import Family
from tests.family.stories.leak import open_the_main
from tests.family.views import UNSURE, Tree, kv


def story(home: Family) -> None:
    lead, standby = home.lead_and_standby()
    standby.power_off()
    assert kv(lead, "hold", "home.stairs_lamp", "true", "--for", "1h").returncode == 0
    home.zigbee["Cellar leak"].sense(True)
    until(lambda: kv(lead, "get", "home.water_main.switch").stdout.strip() == "false", "the water main")

    lead.power_off()
    assert standby.up(), standby.log
    until(lambda: standing_of(standby).lead == standby.name, "the takeover")
    assert lead.up(), lead.log

    def has_heard_all() -> bool:
        """Zigbee2MQTT drops reports until it has found out that its broker is gone, and has dialled again."""
        home.zigbee.report_all()
        return UNSURE not in Tree(standby).look(home.zigbee.truths())

    until(has_heard_all, "the devices' reports")
    home.check({"Stairs lamp": True, "Cellar leak": True, "Water main": False})

    for is_moving in (True, False):
        home.zigbee["Hall motion"].report("msOccupancySensing", occupancy=int(is_moving))
        home.check({"Hall motion": is_moving})

    home.kv("release", "home.stairs_lamp")
    home.zigbee["Cellar leak"].sense(False)
    home.check({"Stairs lamp": False, "Cellar leak": False})
    open_the_main(home)
    home.check({"Water main": True})
