"""The devices of a real Home Assistant with ``demo:`` are read and commanded, through a rename and a restart."""

from __future__ import annotations

import json
import queue
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path as FilePath
from typing import Any

import pytest
from paho.mqtt.client import CallbackAPIVersion, Client

from kvnode.client import Outcome, Quality, sync
from kvnode.testing.processes import NodeProcess, environment, run_kv
from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import only_loopback
from tests.agents.hass.proof.server import HomeAssistant

pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(1_800)]

CONFIGURATION = """
demo:
input_text: {log: {initial: "-"}}
script:
  note:
    mode: parallel
    sequence:
      - delay: "{{ seconds }}"
      - action: input_text.set_value
        data: {entity_id: input_text.log, value: "{{ states('input_text.log') ~ letter }}"}
"""


@dataclass
class Demo:
    hass: HomeAssistant
    kv: Any
    paths: dict[str, str]
    node: str
    folder: FilePath
    stack: ExitStack

    def start(self, *words: str) -> subprocess.Popen[bytes]:
        """Run a program of kvnode until the last test has ended."""
        command = [sys.executable, "-m", "kvnode", *words, "--node", self.node]
        program = self.stack.enter_context(subprocess.Popen(command, env=environment()))
        self.stack.callback(program.terminate)
        return program

    def state(self, entity: str) -> dict[str, Any]:
        return self.hass.get(f"/api/states/{entity}")

    def has_quality(self, entity: str, quality: Quality) -> None:
        self.hass.until(lambda: self.kv.point(self.paths[entity]).verdict.quality == quality)

    def hears_calls(self) -> bool:
        """Try a harmless call. A starting agent publishes its first values before it listens for events."""
        player = "media_player.kitchen"
        self.kv.send("home.hass.call.media_player.volume_mute", {"entity_id": player, "is_volume_muted": True})
        return self.state(player)["attributes"]["is_volume_muted"]


@pytest.fixture(scope="module", params=RELEASES)
def demo(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Demo]:
    release, folder = RELEASES[request.param], tmp_path_factory.mktemp("demo")
    install(release)
    with ExitStack() as stack:
        stack.enter_context(only_loopback())
        node = stack.enter_context(NodeProcess("attic", folder))
        hass = HomeAssistant(release, folder / "hass", CONFIGURATION)
        stack.enter_context(hass.running())
        hass.onboard()
        token = hass.command("auth/long_lived_access_token", client_name="kvnode", lifespan=1)
        secrets = folder / "secrets.yaml"
        secrets.touch(0o600)
        secrets.write_text(json.dumps({hass.url: {"token": token}}))
        common = ("--secrets", str(secrets), "--node", node.address)
        done = run_kv("hass", "adopt", "*", "--url", hass.url, "--format", "jsonl", *common)
        paths = {row["entity"]: row["path"] for row in map(json.loads, done.stdout.splitlines()) if row["path"]}
        made = Demo(hass, stack.enter_context(sync.connect(node.address)), paths, node.address, folder, stack)
        allowed = ("--allow", "media_player.*", "--allow", "script.note")
        made.start("agent", "run", "hass", "house", "--data", str(folder), *common[:2], *allowed)
        made.has_quality("sensor.outside_temperature", Quality.FRESH)
        hass.until(made.hears_calls)
        yield made


def test_every_entity_with_a_state_is_read(demo: Demo):
    for entity, path in demo.paths.items():
        is_event = entity.startswith(("button.", "event.", "scene.", "script."))
        if not is_event and demo.state(entity)["state"] not in ("unknown", "unavailable", "jammed"):
            demo.has_quality(entity, Quality.FRESH)
        assert demo.kv.point(path).point.source is not None
    assert demo.kv.get(demo.paths["sensor.outside_temperature"]).value == 15.6


@pytest.mark.parametrize(
    ("entity", "part", "value", "shown", "wanted"),
    [
        ("switch.ac", "", True, "state", "on"),
        ("light.bed_light", ".brightness", 40, "brightness", 102),
        ("light.bed_light", ".colour_temp", 3000, "color_temp_kelvin", 3000),
        ("light.bed_light", "", False, "state", "off"),
        ("cover.hall_window", "", 30, "current_position", 30),
        ("cover.garage_door", "", 100, "state", "open"),
        ("climate.hvac", "", "heat", "state", "heat"),
        ("lock.front_door", "", False, "state", "unlocked"),
        ("fan.living_room_fan", ".speed", 100, "percentage", 100),
        ("valve.front_garden", "", False, "state", "closed"),
        ("number.volume", "", 17, "state", "17.0"),
        ("select.speed", "", "light_speed", "state", "light_speed"),
        ("light.bed_light", ".effect", "rainbow", "effect", "rainbow"),
        ("media_player.walkman", ".volume", 35, "volume_level", 0.35),
        ("media_player.walkman", ".power", False, "state", "off"),
        ("media_player.lounge_room", ".source", "youtube", "source", "youtube"),
        ("climate.ecobee", ".preset", "eco", "preset_mode", "eco"),
        ("climate.hvac", ".fan_mode", "auto_low", "fan_mode", "auto_low"),
    ],
)
def test_commands_are_confirmed_by_the_state(demo: Demo, entity: str, part: str, value: Any, shown: str, wanted: Any):
    path = demo.paths[entity].removesuffix(".mode") + part if part else demo.paths[entity]
    assert demo.kv.command(path, value, timeout=30).outcome is Outcome.DONE
    state = demo.state(entity)
    assert {"state": state["state"], **state["attributes"]}[shown] == wanted


def test_a_value_that_home_assistant_refuses_fails(demo: Demo):
    assert demo.kv.command(demo.paths["light.bed_light"] + ".colour", "red", timeout=30).outcome is Outcome.FAILED


def test_an_allowed_service_is_called(demo: Demo):
    demo.kv.send("home.hass.call.media_player.media_pause", {"entity_id": "media_player.living_room"})
    demo.hass.until(lambda: demo.kv.get(demo.paths["media_player.living_room"]).value == "paused")


def test_the_calls_of_a_rule_take_effect_in_order(demo: Demo):
    for letter, seconds in (("a", 2), ("b", 1), ("c", 0)):
        demo.kv.send("home.hass.call.script.note", {"letter": letter, "seconds": seconds}, author="rules/house.radio")
    demo.hass.until(lambda: len(demo.state("input_text.log")["state"]) == 4)
    assert demo.state("input_text.log")["state"] == "-abc"


def test_a_cleaner_is_started_and_a_title_read(demo: Demo):
    cleaner = next(entity for entity in demo.paths if entity.endswith("0_ground_floor"))
    demo.kv.command(demo.paths[cleaner] + ".start", True)
    demo.hass.until(lambda: demo.kv.get(demo.paths[cleaner]).value == "cleaning")
    title = demo.state("media_player.bedroom")["attributes"]["media_title"]
    assert demo.kv.get(demo.paths["media_player.bedroom"] + ".title").value == title


def announce(demo: Demo, mqtt: Client) -> tuple[str, str]:
    """Give Home Assistant a lamp in the area Den, and a remote without entities. Return the ids of remote and lamp."""
    lamp = {"schema": "json", "command_topic": "lamp/set", "supported_color_modes": ["brightness"], "unique_id": "l"}
    lamp |= {"name": None, "device": {"identifiers": "l", "name": "Lamp", "suggested_area": "Den"}}
    remote = {"automation_type": "trigger", "topic": "remote", "type": "button_short_press", "subtype": "button_1"}
    remote |= {"device": {"identifiers": "r", "name": "Remote"}}
    mqtt.publish("homeassistant/light/l/config", json.dumps(lamp), retain=True)
    mqtt.publish("homeassistant/device_automation/r/config", json.dumps(remote), retain=True)
    demo.hass.add_mqtt("127.0.0.1", 1883)

    def found(registry: str, key: str, value: str) -> str:
        rows = lambda: demo.hass.command(f"config/{registry}_registry/list")  # noqa: E731  # used once
        return demo.hass.until(lambda: next((one["id"] for one in rows() if one[key] == value), None))

    return found("device", "name", "Remote"), found("entity", "unique_id", "l")


def test_an_imported_automation_sends_a_lamp_what_home_assistant_sends(demo: Demo):
    """It has the forms that need the registries: a remote's trigger, a device condition, and an area as the target."""
    demo.start("mqtt", "serve", "--listen", "127.0.0.1:1883", "--insecure")
    demo.hass.until(lambda: run_kv("mqtt", "pub", "-t", "up", "-n", check=False).returncode == 0)
    mqtt, heard = Client(CallbackAPIVersion.VERSION2), queue.Queue[Any]()
    mqtt.on_message = lambda _, __, message: heard.put(json.loads(message.payload))
    mqtt.connect("127.0.0.1")
    mqtt.subscribe("lamp/set")
    mqtt.loop_start()
    demo.stack.callback(mqtt.loop_stop)
    demo.stack.callback(mqtt.disconnect)
    remote, lamp = announce(demo, mqtt)
    options = ("--secrets", str(demo.folder / "secrets.yaml"), "--node", demo.node)
    run_kv("hass", "adopt", "--area", "Den", "--device", "Remote", *options)
    data, entity = {"brightness_pct": 40, "transition": 2.5}, {"domain": "light", "entity_id": lamp, "device_id": "l"}
    demo.hass.post("/api/services/light/turn_on", {"area_id": "den", **data})
    theirs = heard.get(timeout=30)
    press = {"domain": "mqtt", "device_id": remote, "type": "button_short_press", "subtype": "button_1"}
    automation = {
        "triggers": {"trigger": "device", **press},
        "conditions": {"condition": "device", "type": "is_on", **entity},
        "actions": {"action": "light.turn_on", "target": {"area_id": "den"}, "data": data},
    }
    (demo.folder / "automation.json").write_text(json.dumps([automation]))
    demo.hass.until(lambda: demo.kv.point("home.den.lamp").verdict.quality == Quality.FRESH)
    assert "warning" not in run_kv("rules", "import", str(demo.folder / "automation.json"), *options[2:]).stdout
    demo.start("agent", "run", "rules", "house", "--data", str(demo.folder / "rules"))
    demo.hass.until(lambda: (mqtt.publish("remote", "press"), not heard.empty())[1])
    assert heard.get() == theirs == {"state": "ON", "brightness": 102, "transition": 2.5}


def test_a_rename_and_a_restart_break_nothing_and_press_nothing(demo: Demo):
    button, lamp = demo.paths["button.push"], demo.paths["light.ceiling_lights"]
    demo.kv.command(button, True)
    demo.has_quality("button.push", Quality.FRESH)
    pressed = demo.kv.get(button).dots
    demo.hass.command("config/entity_registry/update", entity_id="light.ceiling_lights", new_entity_id="light.top")
    demo.kv.command(lamp, False, timeout=30)
    demo.hass.until(lambda: demo.state("light.top")["state"] == "off")
    demo.hass.stop()
    demo.has_quality("light.ceiling_lights", Quality.LOST)
    demo.hass.start()
    demo.has_quality("light.ceiling_lights", Quality.FRESH)
    assert demo.kv.get(button).dots == pressed


def test_a_call_waits_for_a_start_unless_it_is_stale(demo: Demo):
    def error() -> dict[str, Any] | None:
        rows = list(demo.kv.tree("@.errors.hass.house.adopted.services"))
        return next((row.value for row in rows if row.path[-1] == "media_player.turn_off"), None)

    demo.hass.stop()
    demo.has_quality("sensor.outside_temperature", Quality.LOST)
    demo.kv.send("home.hass.call.media_player.turn_off", {"entity_id": "media_player.bedroom"})
    demo.hass.until(error, 120)
    for letter in "xy":
        demo.kv.send("home.hass.call.script.note", {"letter": letter, "seconds": 0})
    demo.hass.start()
    demo.hass.until(lambda: demo.state("input_text.log")["state"] == "-xy")
    assert demo.state("media_player.bedroom")["state"] == "playing"
    assert (error()["code"], error().get("resolved")) == ("not_sent", None)
