"""The devices of a real Home Assistant with ``demo:`` are read and commanded, through a rename and a restart."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

import pytest

from kvnode.client import Outcome, Quality, sync
from kvnode.testing.processes import NodeProcess, environment, run_kv
from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import only_loopback
from tests.agents.hass.proof.server import HomeAssistant

pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(1_800)]


@dataclass
class Demo:
    hass: HomeAssistant
    kv: Any
    paths: dict[str, str]

    def state(self, entity: str) -> dict[str, Any]:
        return self.hass.get(f"/api/states/{entity}")

    def has_quality(self, entity: str, quality: Quality) -> None:
        self.hass.until(lambda: self.kv.point(self.paths[entity]).verdict.quality == quality)


@pytest.fixture(scope="module")
def demo(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Demo]:
    release, folder = RELEASES["2026.11"], tmp_path_factory.mktemp("demo")
    install(release)
    with ExitStack() as stack:
        stack.enter_context(only_loopback())
        node = stack.enter_context(NodeProcess("attic", folder))
        hass = HomeAssistant(release, folder / "hass", "demo:\n")
        stack.enter_context(hass.running())
        hass.onboard()
        token = hass.command("auth/long_lived_access_token", client_name="kvnode", lifespan=1)
        secrets = folder / "secrets.yaml"
        secrets.touch(0o600)
        secrets.write_text(json.dumps({hass.url: {"token": token}}))
        common = ("--secrets", str(secrets), "--node", node.address)
        done = run_kv("hass", "adopt", "*", "--url", hass.url, "--format", "jsonl", *common)
        paths = {row["entity"]: row["path"] for row in map(json.loads, done.stdout.splitlines()) if row["path"]}
        command = [sys.executable, "-m", "kvnode", "agent", "run", "hass", "house", "--data", str(folder), *common]
        agent = stack.enter_context(subprocess.Popen([*command, "--allow", "media_player.*"], env=environment()))
        stack.callback(agent.terminate)
        made = Demo(hass, stack.enter_context(sync.connect(node.address)), paths)
        made.has_quality("sensor.outside_temperature", Quality.FRESH)
        yield made


def test_every_entity_with_a_state_is_read(demo: Demo):
    for entity, path in demo.paths.items():
        is_event = entity.startswith(("button.", "event.", "scene."))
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
    ],
)
def test_commands_are_confirmed_by_the_state(demo: Demo, entity: str, part: str, value: Any, shown: str, wanted: Any):
    assert demo.kv.command(demo.paths[entity] + part, value, timeout=30).outcome is Outcome.DONE
    state = demo.state(entity)
    assert {"state": state["state"], **state["attributes"]}[shown] == wanted


def test_a_value_that_home_assistant_refuses_fails(demo: Demo):
    assert demo.kv.command(demo.paths["light.bed_light"] + ".colour", "red", timeout=30).outcome is Outcome.FAILED


def test_an_allowed_service_is_called(demo: Demo):
    demo.kv.send("home.hass.call.media_player.media_pause", {"entity_id": "media_player.living_room"})
    demo.hass.until(lambda: demo.kv.get(demo.paths["media_player.living_room"]).value == "paused")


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
