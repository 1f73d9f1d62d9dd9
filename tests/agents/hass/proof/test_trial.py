"""A trial beside a real Home Assistant, which runs the twenty automations of the journey on knxd and Zigbee2MQTT.

The keys and a dimmer are on KNX; a plug, a lamp and a contact on Zigbee. Both controllers reach these directly.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from kvnode.client import sync
from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import only_loopback
from tests.agents.hass.proof.server import CONFIGURATION, HomeAssistant
from tests.agents.hass.proof.test_journey import KILOWATTS, MORE, furnish, report, shown, steps
from tests.agents.hass.proof.wires import MOSQUITTO_PORT, KnxBus, Mosquitto
from tests.support.houses import RealHouse, real_house
from tests.support.zigbee2mqtt import CONTACT, LAMP, NEEDS, PLUG, Zigbee2Mqtt

__all__ = ["real_house"]
pytestmark = [
    pytest.mark.proof,
    pytest.mark.integration,
    pytest.mark.timeout(1_800),
    pytest.mark.needs("knxd", "knxtool", "mosquitto"),
    NEEDS,
]

REAL = {
    "light.bed_light": "light.dimmer",
    "switch.decorative_lights": "switch.plug",
    "light.office_rgbw_lights": "light.desk",
    "binary_sensor.leak": "binary_sensor.float_contact",
}
DIMMER = {
    "address": "1/0/1",
    "state_address": "1/1/1",
    "brightness_address": "1/0/2",
    "brightness_state_address": "1/1/2",
}
KNX = {
    "binary_sensor": [{"name": f"Key {number}", "state_address": f"2/0/{number}"} for number in range(1, 20)],
    "light": [{"name": "Dimmer", **DIMMER}],
}
TUNNEL = {
    "connection_type": "tunneling",
    "host": "127.0.0.1",
    "port": 3671,
    "local_ip": "127.0.0.1",
    "route_back": False,
    "individual_address": "0.0.240",
    "state_updater": True,
    "rate_limit": 0,
}
BRIDGE = {"bridge": f"127.0.0.1:{MOSQUITTO_PORT}", "client_id": "kvnode", "topics": ["# both 1"]}
START = [
    ("light/turn_off", "light.dimmer", {}),
    ("light/turn_on", ["light.kitchen_lights", "light.ceiling_lights", "light.desk"], {}),
    ("cover/set_cover_position", "cover.hall_window", {"position": 10}),
    ("switch/turn_on", "switch.plug", {}),
    ("valve/open_valve", "valve.front_garden", {}),
    ("select/select_option", "select.speed", {"option": "ridiculous_speed"}),
    ("fan/turn_off", "fan.living_room_fan", {}),
    ("input_boolean/turn_off", "input_boolean.guests", {}),
    ("climate/set_temperature", "climate.heatpump", {"temperature": 20}),
    ("climate/set_hvac_mode", "climate.hvac", {"hvac_mode": "cool"}),
    ("lock/unlock", "lock.kitchen_door", {}),
    ("cover/close_cover", "cover.garage_door", {}),
    ("number/set_value", "number.volume", {"value": 42}),
    ("humidifier/set_humidity", "humidifier.humidifier", {"humidity": 68}),
    ("media_player/media_play", "media_player.walkman", {}),
    ("valve/close_valve", "valve.orchard", {}),
]
"""The calls that undo the twenty automations."""
WRITES = {1: 2, 2: 2, 18: 2}
"""The automations that take two writes: a switch and a brightness, two lamps, and on and off."""


def on_real_devices(text: str) -> str:
    for demo, real in REAL.items():
        text = text.replace(demo, real)
    return text


class TwoControllers:
    """The old house, and the new one that was imported from it."""

    def __init__(self, stack: ExitStack, house: RealHouse, folder: Path) -> None:
        self.house = house
        self.knx, self.broker = KnxBus(stack, house.root), Mosquitto(stack, house.root)
        zigbee = stack.enter_context(Zigbee2Mqtt(folder / "zigbee", MOSQUITTO_PORT))
        self.plug, self.desk = zigbee.join(PLUG, "plug"), zigbee.join(LAMP, "desk")
        self.contact = zigbee.join(CONTACT, "float")
        self.hass = HomeAssistant(RELEASES["2027.1"], folder / "hass")
        token = self._set_up_home_assistant()
        stack.enter_context(self.hass.running())
        self._move_in(token)

    def _set_up_home_assistant(self) -> str:
        hass = self.hass
        logged = CONFIGURATION.replace("mqtt: info", "websocket_api.http.connection: debug")
        (hass.folder / "configuration.yaml").write_text(f"{logged}{on_real_devices(MORE)}knx: {json.dumps(KNX)}\n")
        (hass.folder / "automations.yaml").write_text("[]")
        with hass.running():
            hass.onboard()
            hass.add_mqtt("127.0.0.1", MOSQUITTO_PORT)
            furnish(hass)
            token = hass.command("auth/long_lived_access_token", client_name="kvnode", lifespan=1)
        self.edit(on_real_devices)
        file = hass.folder / ".storage/core.config_entries"
        stored = json.loads(file.read_text())
        entries = stored["data"]["entries"]
        knx = {"domain": "knx", "entry_id": "knx", "data": TUNNEL, "options": {}, "version": 1, "minor_version": 1}
        entries.append(entries[-1] | knx)
        file.write_text(json.dumps(stored))
        return token

    def _move_in(self, token: str) -> None:
        hass, house = self.hass, self.house
        entities = {"light.desk", *(f"binary_sensor.key_{n}" for n in range(1, 20))}
        hass.until(lambda: entities <= {state["entity_id"] for state in hass.get("/api/states")})
        hass.until(lambda: all(shown(hass, f"binary_sensor.key_{n}", "state") == "off" for n in range(1, 20)))
        self.rest()
        house.kv("init", house.folder, "--from", hass.folder)
        house.write(json.dumps({"hass": {hass.url: {"token": token}}}), "secrets.yaml")
        (house.folder / "secrets.yaml").chmod(0o600)
        text = (house.folder / "import-report.txt").read_text()
        house.kv(*shlex.split(re.search("kv (hass adopt --url .*)", text)[1]))
        house.write(json.dumps({"agents": {"mqtt.house.old": BRIDGE}}), "zigbee.yaml")

    def adopt_zigbee(self) -> None:
        house = self.house
        self.hass.until(lambda: "float" in house.kv("mqtt", "discovered", code=None))
        house.kv("mqtt", "adopt", "house", "#", "home", "--into", house.folder)
        house.apply()
        for entity in list(REAL.values())[1:]:
            house.until(f"@.sources.home.{entity}", lambda source: source.get("agent") == "mqtt/house")

    def edit(self, change: Callable[[str], str]) -> None:
        file = self.hass.folder / "automations.yaml"
        file.write_text(change(file.read_text()))

    def call(self, service: str, entity: Any, data: dict[str, Any]) -> None:
        self.hass.post(f"/api/services/{service}", {"entity_id": entity, **data})

    def rest(self) -> None:
        """Put all outputs back, and then all triggers."""
        hass = self.hass
        hass.until(lambda: shown(hass, "light.desk", "state") != "unavailable")
        for call in START:
            self.call(*call)
        hass.post("/api/services/persistent_notification/dismiss_all", {})
        hass.until(lambda: shown(hass, "cover.hall_window", "current_position") == 10)
        for number in range(1, 20):
            self.knx.say(f"2/0/{number}", 0)
        self.contact.sense(False)
        report(hass, "sensor.mains", 1, **KILOWATTS)
        report(hass, "sensor.depth", 3)

    def wait_until_ready(self) -> None:
        """Wait until the new house knows the state that :meth:`rest` has left."""
        self.house.until("@.status.agent.hass.house", lambda status: "allows" in status)

        def is_known() -> bool:
            self.contact.sense(False)
            for device in (self.plug, self.desk):
                device.report("genOnOff", onOff=1)
            points = [*REAL.values(), *(f"binary_sensor.key_{number}" for number in range(1, 20)), "sensor.depth"]
            with sync.connect(self.house.address) as kv:
                return all(kv.point(f"home.{entity}").verdict.is_fresh for entity in points)

        self.hass.until(is_known)

    def press(self, number: int) -> None:
        self.knx.say(f"2/0/{number}", 1)
        self.house.until(f"home.binary_sensor.key_{number}", True)
        if number in (18, 19):
            self.knx.say(f"2/0/{number}", 0)

    def occasions(self) -> list[tuple[Callable[[], Any], str, str, Any]]:
        """Return the steps of the journey, with its triggers on the real wires."""
        triggers = {
            9: partial(self.call, "input_boolean/turn_on", "input_boolean.guests", {}),
            20: partial(self.contact.sense, True),
        }
        for number in (1, 2, 3, 7, *range(10, 20)):
            triggers[number] = partial(self.press, number)
        numbered = enumerate(steps(self.hass, self.house), 1)
        return [(triggers.get(n, step[0]), on_real_devices(step[1]), *step[2:]) for n, step in numbered]

    def play(self, number: int) -> None:
        trigger, entity, what, wanted = self.occasions()[number - 1]
        assert shown(self.hass, entity, what) != wanted, entity
        trigger()
        self.hass.until(lambda: shown(self.hass, entity, what) == wanted)

    def our_writes(self) -> list[str]:
        """Return all that the new house has sent on the three wires, except requests for a state."""
        knx = self.knx.third_party()
        topics = [topic for client, topic in self.broker.published() if client.startswith("kvnode")]
        mqtt = [topic for topic in topics if not topic.endswith("/get") and topic != "homeassistant/status"]
        received = re.findall(r"Received (\{.*'type': 'call_service'.*)", (self.hass.folder / "output.log").read_text())
        return [*knx, *mqtt, *(call for call in received if not re.search("'automation'|save_persistent", call))]

    def results(self) -> dict[str, Any]:
        rules = self.house.page("POST", "calls/trial.report", {})["rules"]
        return {rule["rule"].removeprefix("house."): rule for rule in rules}

    def differences(self) -> list[tuple[str, Any, Any]]:
        results = self.results().items()
        return sorted((name, one["house"], one["would"]) for name, result in results for one in result["differences"])

    def automations(self) -> dict[str, Any]:
        states = [state for state in self.hass.get("/api/states") if state["entity_id"].startswith("automation.")]
        return {state["entity_id"].partition(".")[2]: state for state in states}


def agree_on_all_twenty(both: TwoControllers) -> None:
    names = both.automations().keys()
    assert len(names) == 20
    assert both.house.kv("trial", "report").count(": untested") >= 20
    for number in range(1, 21):
        both.play(number)
    both.hass.until(lambda: names <= {name for name, result in both.results().items() if result["agreed"]})
    assert both.differences() == []


def name_three_planted_differences(both: TwoControllers) -> None:
    both.rest()
    both.edit(lambda text: text.replace("brightness_pct: 40", "brightness_pct: 60"))
    both.edit(lambda text: text.replace("above: 4", "above: 2"))
    both.edit(lambda text: text.replace("binary_sensor.key_15", "binary_sensor.key_5"))
    both.hass.post("/api/services/automation/reload", {})
    both.press(1)
    report(both.hass, "sensor.mains", 3, **KILOWATTS)
    both.press(15)
    both.hass.until(lambda: len(both.differences()) >= 3)
    assert both.differences() == [("a_scene", None, False), ("light_on", 60, 40), ("too_much_power", False, None)]


def act_once_after_the_hand_over(both: TwoControllers) -> None:
    for name in both.automations():
        both.house.kv("trial", "hand-over", name, "--yes")
    before = both.automations()
    assert {state["state"] for state in before.values()} == {"off"}
    assert both.our_writes() == []
    for number in range(1, 21):
        both.play(number)
        expected = sum(WRITES.get(n + 1, 1) for n in range(number))
        both.hass.until(lambda expected=expected: len(both.our_writes()) >= expected)  # its log lags behind its states
        assert len(both.our_writes()) == expected, both.our_writes()
    assert both.automations() == before


def test_a_trial_switches_nothing_finds_the_differences_and_hands_over(real_house: RealHouse, tmp_path: Path) -> None:
    house = real_house
    install(RELEASES["2027.1"])
    with ExitStack() as stack:
        stack.enter_context(only_loopback())
        both = TwoControllers(stack, house, tmp_path)
        with house.up():
            both.adopt_zigbee()
        with house.up(), ExitStack() as clues:
            clues.callback(lambda: print(house.kv("trial", "report"), house.kv("errors", code=None)))  # noqa: T201 - pytest shows it
            house.log_in()
            both.wait_until_ready()
            assert "this is a trial" in house.kv("set", "home.switch.plug", "false", code=None)
            agree_on_all_twenty(both)
            name_three_planted_differences(both)
            assert both.our_writes() == []

            both.rest()
            act_once_after_the_hand_over(both)

            writes = both.our_writes()
            house.kv("trial", "take-back", "too_much_power", "--yes")
            both.rest()
            both.play(4)
        assert both.our_writes() == writes
