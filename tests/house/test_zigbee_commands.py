"""Commands to a lamp behind the real Zigbee2MQTT, whose radio loses one."""

from __future__ import annotations

import pytest

from kvnode.client import sync
from tests.support.houses import real_house
from tests.support.nodes import wait_for
from tests.support.zigbee2mqtt import LAMP, NEEDS, Zigbee2Mqtt

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.proof, NEEDS]

LIGHT = "home.desk_lamp.light"


def test_a_lost_command_is_sent_again_and_a_hold_covers_the_whole_lamp(real_house):
    house = real_house
    house.init()
    with house.up():
        login = house.mqtt_login("zigbee", "zigbee2mqtt", "homeassistant")
        with Zigbee2Mqtt(house.root / "z2m", house.ports["broker"], login) as gateway:
            lamp = gateway.join(LAMP, "Desk lamp")
            house.kv("mqtt", "adopt", "house", "zigbee2mqtt/#", "home", "--into", ".")
            house.apply()
            house.until(f"@.sources.{LIGHT}.brightness", bool)
            house.kv("set", f"{LIGHT}.brightness", "40")
            house.until(LIGHT, True)

            lamp.lose(commands=1)
            with sync.connect(house.address, author="eva") as eva:
                eva.hold(LIGHT, False, 600)
                wait_for(lambda: not lamp.is_on, "the command to be sent again")
                house.until(LIGHT, False)
                assert eva.command(f"{LIGHT}.brightness", 20, author="eva [program]").outcome == "overruled"
                assert [str(hold.path) for hold in eva.holds()] == [LIGHT]
            assert not lamp.is_on
