"""The life of a device behind the real Zigbee2MQTT and the real Z-Wave JS UI, in a house under ``kv up``."""

from __future__ import annotations

import json
from contextlib import ExitStack

import pytest
import yaml

from kvagents.mqtt.tree.paths import path_of
from kvnode.client import KvError, sync
from kvnode.core.path import Path
from tests.support import zigbee2mqtt, zwave
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for
from tests.support.zigbee2mqtt import BUTTON, CONTACT, LAMP, Zigbee2Mqtt
from tests.support.zwave import LEAK_SENSOR, SWITCH, ZwaveJsUi

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def quality_is(house: RealHouse, path: str, wanted: str) -> None:
    with sync.connect(house.address, patient=True) as kv:

        def has_it() -> bool:
            try:
                return kv.point(path).verdict.quality == wanted
            except KvError:
                return False

        wait_for(has_it, f"{path} to be {wanted}")


def errors_of(house: RealHouse) -> list[str]:
    """Return the codes of the open errors of the broker and the mqtt agent."""
    with sync.connect(house.address) as kv:
        records = [row.value for top in ("mqtt", "broker") for row in kv.tree(f"@.errors.{top}")]
    return sorted(record["code"] for record in records if not record.get("resolved"))


def paths_below(house: RealHouse, top: str) -> set[str]:
    with sync.connect(house.address) as kv:
        return {str(row.path[len(Path.parse(top))]) for row in kv.tree(top) if row.path != Path.parse(top)}


def zigbee_of(house: RealHouse) -> Zigbee2Mqtt:
    """Configure the gateway with the lines that ``kv mqtt login`` prints."""
    return Zigbee2Mqtt(house.root / "z2m", 0, **yaml.safe_load(house.kv("mqtt", "login", "zigbee2mqtt")))


def zwave_of(house: RealHouse, *, retain: bool) -> ZwaveJsUi:
    login = json.loads(house.kv("mqtt", "login", "zwave", "--format", "json"))
    return ZwaveJsUi(house.root / "zwave", login["port"], (login["user"], login["password"]), retain=retain)


@zigbee2mqtt.NEEDS
def test_a_zigbee_lamp_from_five_commands_to_its_replacement(real_house: RealHouse) -> None:
    house = real_house
    house.init()
    with house.up(), zigbee_of(house) as gateway:
        house.kv("mqtt", "adopt", "house", "zigbee2mqtt/#", "home", "--auto")
        old, new = gateway.join(LAMP), gateway.join(LAMP, "Spare")
        house.until(f"home.{old.ieee}.light", False)
        old.rename("Desk lamp")
        gateway.join(BUTTON, "Remote")
        quality_is(house, "home.desk_lamp.light", "fresh")
        house.kv("set", "home.desk_lamp.light", "true")
        wait_for(lambda: old.is_on, "the lamp")
        house.until("@.sources.home.remote.action_double", bool)

        house.kv("mqtt", "replace", "home.desk_lamp", "Spare")
        house.until("home.desk_lamp.light", False)
        house.kv("set", "home.desk_lamp.light", "true")
        wait_for(lambda: new.is_on, "the new lamp")
        assert not {old.ieee, new.ieee, "spare"} & (paths_below(house, "home") | paths_below(house, "@.sources.home"))
        assert errors_of(house) == []

        new.remove()
        quality_is(house, "home.desk_lamp.light", "missing")
        wait_for(lambda: errors_of(house) == ["withdrawn"], "the error")


@pytest.mark.proof
@zigbee2mqtt.NEEDS
def test_zigbee_devices_in_the_files_through_a_restart_a_rename_and_their_removal(real_house: RealHouse) -> None:
    house = real_house
    house.init()
    with ExitStack() as stack:
        with house.up():
            gateway = stack.enter_context(zigbee_of(house))
            window, button = gateway.join(CONTACT, "Bath"), gateway.join(BUTTON, "Remote")
            window.sense(False)
            wait_for(lambda: "Remote" in house.kv("mqtt", "discovered"), "the announcements")
            house.kv("mqtt", "adopt", "house", "#", "home", "--device", "Bath", "--device", "Remote", "--into", ".")
            written = yaml.safe_load((house.folder / "mqtt-house.yaml").read_text())
            assert {section: len(items) for section, items in written.items()} == {"values": 2}
            house.apply()
            house.until("home.bath.door", False)
            quality_is(house, "home.bath.door", "fresh")
            house.until("@.sources.home.remote.action_single", bool)
            button.send("genOnOff", "toggle")
            house.until("home.remote.action_single", True)
        window.sense(True)
        with house.up():
            with sync.connect(house.address) as kv:
                quality_is(house, "home.bath.door", "fresh")
                assert kv.get("home.bath.door").value is True

            window.rename("Shower", in_home_assistant=True)
            house.until("@.sources.home.bath.door", lambda source: source["device"]["name"] == "Shower")
            window.sense(False)
            house.until("home.bath.door", False)
            assert house.kv("plan", ".") == "no changes"
            house.kv("rename", "home.bath", "home.shower", "--yes")
            house.until("@.sources.home.shower.door", bool)
            window.sense(True)
            house.until("home.shower.door", True)
            assert errors_of(house) == []

            (house.folder / "mqtt-house.yaml").write_text("agents: {mqtt: {}}")
            house.apply()
            quality_is(house, "home.shower.door", "missing")
            assert paths_below(house, "agent.mqtt.house") == set()


@zwave.NEEDS
def test_z_wave_devices_are_adopted_switched_and_read(real_house: RealHouse) -> None:
    house, switch = real_house, f"home.nodeid_{SWITCH}.switch"
    house.init()
    with house.up(), zwave_of(house, retain=True) as gateway:
        house.kv("mqtt", "adopt", "house", "zwave/#", "home", "--auto")
        house.until(switch, False)
        house.kv("set", switch, "true")
        wait_for(lambda: gateway.call("isOn", SWITCH), "the switch")
        house.until(switch, True)
        gateway.call("wet", LEAK_SENSOR)
        house.until(f"home.nodeid_{LEAK_SENSOR}.water_alarm", True)
        assert errors_of(house) == []


@pytest.mark.proof
@zwave.NEEDS
@pytest.mark.parametrize("retain", [True, False])
def test_a_z_wave_switch_gets_its_name_and_is_asked_after_a_restart(real_house: RealHouse, retain: bool) -> None:
    house = real_house
    house.init()
    with ExitStack() as stack:
        with house.up(), sync.connect(house.address) as kv:
            with zwave_of(house, retain=retain) as gateway:
                house.kv("mqtt", "adopt", "house", "zwave/#", "home", "--auto")
                house.until(f"home.nodeid_{SWITCH}.switch", False)
                kv.send(path_of(f"{zwave.API}/setNodeName/set"), json.dumps({"args": [SWITCH, "Pump"]}))
                wait_for(lambda: "Success zwave api call setNodeName" in gateway.log, "the name")
            stack.enter_context(gateway)  # it announces a name at its next start
            quality_is(house, "home.pump.switch", "fresh")
            assert f"nodeid_{SWITCH}" not in paths_below(house, "home")
        if not retain:
            gateway.call("flip", SWITCH, True)
            with house.up():
                house.until("home.pump.switch", True)
