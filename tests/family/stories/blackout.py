"""The whole house loses its power. A rule's lamp and a held plug come back off, and are switched on again."""

from __future__ import annotations

from tests.failover.lan import until
from tests.family.family import Family
from tests.family.views import UNSURE, Tree


def story(home: Family) -> None:
    home.zigbee["Hall motion"].report("msOccupancySensing", occupancy=1)
    home.kv("hold", "home.washer_plug", "on", "--for", "1h")
    home.check({"Hall motion": True, "Stairs lamp": True, "Washer plug": True})

    for host in reversed(home.lead_and_standby()):
        host.power_off()
    home.knx.lose_power()
    home.zigbee["Washer plug"].lose(reports=1)
    home.zigbee["Washer plug"].report("genOnOff", onOff=0)
    for host in home.hosts:
        assert host.up(), host.log

    def has_heard_all() -> bool:
        home.zigbee.report_all()
        return UNSURE not in Tree(home.admin).look(home.zigbee.truths())

    until(has_heard_all, "the devices' reports")
    home.check({"Stairs lamp": True, "Washer plug": True})

    home.kv("set", "home.washer_plug", "off")
    home.zigbee["Hall motion"].report("msOccupancySensing", occupancy=0)
    home.check({"Hall motion": False, "Stairs lamp": False, "Washer plug": False})
