"""Zigbee2MQTT stops. The rest of the house goes on."""

from __future__ import annotations

from tests.family.family import Family


def story(home: Family) -> None:
    home.zigbee.stop()
    home.check(cause="Zigbee2MQTT")

    home.page.tap("home.stairs_lamp", "switch")
    home.check({"Stairs lamp": True}, cause="Zigbee2MQTT")

    home.zigbee.start()
    home.zigbee.report_all()
    home.knx.press_wall_switch(False)
    home.check({"Stairs lamp": False})

    home.apple_home.say("Stereo plug", ON=True)
    home.check({"Stereo plug": True})
