"""The whole move: ``kv init --from`` a real Home Assistant, the printed command, ``kv up``, and twenty automations."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path as FilePath
from typing import Any

import pytest

from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import only_loopback
from tests.agents.hass.proof.server import CONFIGURATION, HomeAssistant
from tests.support.houses import RealHouse, end_trial, real_house

__all__ = ["real_house"]
pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(1_800)]

MORE = """
demo:
notify:
input_boolean:
automation: !include automations.yaml
scene: [{name: Office, entities: {light.office_rgbw_lights: "off"}}]
script:
  louder:
    sequence:
      - delay: 1
      - {action: number.set_value, entity_id: number.volume, data: {value: "{{ states('number.volume') | float + 1 }}"}}
"""
KILOWATTS = {"device_class": "power", "unit_of_measurement": "kW"}


def furnish(hass: HomeAssistant) -> None:
    """Do what people do in the user interface, and write the automations."""
    hass.command("config/core/update", internal_url=hass.url)
    hass.command("input_boolean/create", name="Guests")
    area = hass.command("config/area_registry/create", name="Cellar")["area_id"]
    registered = {one["entity_id"]: one for one in hass.command("config/entity_registry/list")}
    for light in ("light.kitchen_lights", "light.ceiling_lights"):
        hass.command("config/device_registry/update", device_id=registered[light]["device_id"], area_id=area)
    text = (FilePath(__file__).parent / "journey.yaml").read_text()
    ac = registered["switch.ac"]
    (hass.folder / "automations.yaml").write_text(
        text.replace("AC_DEVICE", ac["device_id"]).replace("AC_ENTITY", ac["id"])
    )


def report(hass: HomeAssistant, entity: str, state: Any, **attributes: Any) -> None:
    hass.post(f"/api/states/{entity}", {"state": state, "attributes": attributes})


def steps(hass: HomeAssistant, house: RealHouse) -> list[tuple[Callable[[], Any], str, str, Any]]:
    """Return what triggers each automation, and the state or attribute that it gives to an entity."""

    def key(number: int, *, is_released: bool = False) -> Callable[[], Any]:
        def press() -> None:
            report(hass, f"binary_sensor.key_{number}", "on")
            house.until(f"home.binary_sensor.key_{number}", True)
            if is_released:
                report(hass, f"binary_sensor.key_{number}", "off")

        return press

    return [
        (key(1), "light.bed_light", "brightness", 102),
        (key(2), "light.kitchen_lights", "state", "off"),
        (key(3), "cover.hall_window", "current_position", 30),
        (lambda: report(hass, "sensor.mains", 4.5, **KILOWATTS), "switch.decorative_lights", "state", "off"),
        (lambda: report(hass, "sensor.depth", 30), "valve.front_garden", "state", "closed"),
        (lambda: hass.post("/api/events/remote", {"key": 2}), "select.speed", "state", "light_speed"),
        (key(7), "switch.ac", "state", "on"),
        (
            lambda: hass.post("/api/services/switch/turn_off", {"entity_id": "switch.ac"}),
            *("fan.living_room_fan", "percentage", 100),
        ),
        (lambda: house.kv("set", "home.input_boolean.guests", "true"), "climate.heatpump", "temperature", 23),
        (key(10), "climate.hvac", "state", "heat"),
        (key(11), "lock.kitchen_door", "state", "locked"),
        (key(12), "cover.garage_door", "state", "open"),
        (key(13), "number.volume", "state", "43.0"),
        (key(14), "number.volume", "state", "44.0"),
        (key(15), "light.office_rgbw_lights", "state", "off"),
        (key(16), "humidifier.humidifier", "humidity", 55),
        (key(17), "notification", "state", ["4.5 kW"]),
        (key(18, is_released=True), "light.bed_light", "state", "off"),
        (key(19, is_released=True), "media_player.walkman", "state", "paused"),
        (lambda: report(hass, "binary_sensor.leak", "on"), "valve.orchard", "state", "open"),
    ]


def shown(hass: HomeAssistant, entity: str, what: str) -> Any:
    if entity == "notification":
        return [one["message"] for one in hass.command("persistent_notification/get") if "kW" in one["message"]]
    state = hass.get(f"/api/states/{entity}")
    return state["state"] if what == "state" else state["attributes"].get(what)


def test_each_of_twenty_automations_acts_at_its_device(real_house: RealHouse, tmp_path: FilePath) -> None:
    house, release = real_house, RELEASES["2027.1"]
    install(release)
    with ExitStack() as stack:
        stack.enter_context(only_loopback())
        hass = HomeAssistant(release, tmp_path / "hass")
        (hass.folder / "configuration.yaml").write_text(CONFIGURATION + MORE)
        (hass.folder / "automations.yaml").write_text("[]")
        with hass.running():  # it writes its registries when it stops
            hass.onboard()
            furnish(hass)
            token = hass.command("auth/long_lived_access_token", client_name="kvnode", lifespan=1)
        house.kv("init", house.folder, "--from", hass.folder)
        text = (house.folder / "import-report.txt").read_text()
        assert text.startswith("Of 20 automations, 0 work now, 20 work while Home Assistant runs, 0 need"), text

        stack.enter_context(hass.running())
        hass.post("/api/services/automation/turn_off", {"entity_id": "all"})
        automations = [one["state"] for one in hass.get("/api/states") if one["entity_id"].startswith("automation.")]
        assert automations == ["off"] * 20
        for number in range(1, 20):
            report(hass, f"binary_sensor.key_{number}", "off")
        report(hass, "binary_sensor.leak", "unknown", device_class="moisture")
        report(hass, "sensor.mains", 1, **KILOWATTS)
        report(hass, "sensor.depth", 3)
        house.write(json.dumps({"hass": {hass.url: {"token": token}}}), "secrets.yaml")
        (house.folder / "secrets.yaml").chmod(0o600)
        house.kv(*shlex.split(re.search("kv (hass adopt --url .*)", text)[1]))

        end_trial(house.folder)
        stack.enter_context(house.up())
        house.until("home.sensor.mains", 1)
        house.until("home.sensor.depth", 3)
        house.until("@.status.agent.hass.house", lambda status: "allows" in status)
        house.until("@.rules.house.a_template", lambda state: "edges" in state)
        planned = steps(hass, house)
        assert len(planned) == 20
        for trigger, entity, what, wanted in planned:
            assert shown(hass, entity, what) != wanted, entity
            trigger()
            try:
                hass.until(lambda it=(entity, what), wanted=wanted: shown(hass, *it) == wanted)
            except AssertionError:
                pytest.fail(f"{entity} has {shown(hass, entity, what)}, not {wanted}\n{house.kv('errors', code=None)}")
        assert shown(hass, "light.ceiling_lights", "state") == "off"
        assert ".rules." not in house.kv("errors", "list", "--format", "jsonl", code=None)
        assert "unconnected.yaml" not in house.kv("plan", ".", code=None)
