"""The importer's reading of a real Home Assistant's files, and helpers that both halves of the house use."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from kvagents.rules.home_assistant.folder import load_folder
from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import only_loopback
from tests.agents.hass.proof.server import HomeAssistant
from tests.agents.hass.proof.test_journey import shown
from tests.support.houses import RealHouse, real_house

__all__ = ["real_house"]
pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(1_800)]

DAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
READ = {
    "home.water_heater.demo_water_heater.setpoint": ("water_heater.demo_water_heater", "temperature"),
    "home.humidifier.humidifier.humidity": ("humidifier.humidifier", "current_humidity"),
    "home.humidifier.humidifier.target_humidity": ("humidifier.humidifier", "humidity"),
    "home.schedule.heat.temperature": ("schedule.heat", "temperature"),
}


def automation(alias: str, entity: str, service: str, target: str, **more: Any) -> dict[str, Any]:
    trigger = {"trigger": "state", "entity_id": entity}
    return {"alias": alias, "triggers": [trigger], "actions": {"action": service, "entity_id": target}, **more}


COUNT = ("input_boolean.key", "counter.increment", "counter.moved")
LIMITS = [
    {"trigger": "numeric_state", "entity_id": name, "attribute": key, "above": 999} for name, key in READ.values()
]
NOT_IMPORTED = "{{ states.light | map(attribute='state') | unique | list != [] }}"
SECTIONS = {
    "demo": {},
    "input_boolean": {"key": {}, "away": {}},
    "counter": {"moved": {}},
    "schedule": {
        "heat": {"name": "Heat"}
        | {day: [{"from": "00:00:00", "to": "24:00:00", "data": {"temperature": 21}}] for day in DAYS}
    },
    "automation": [
        automation("Count", *COUNT),
        automation("Leave", "input_boolean.key", "input_boolean.toggle", "input_boolean.away"),
        automation("Alarm", "input_boolean.away", "switch.toggle", "switch.ac", conditions=NOT_IMPORTED),
        automation("Limits", *COUNT, triggers=LIMITS),
        automation("No id", *COUNT),
        automation("With id", *COUNT, id="1"),
        automation("Disabled", *COUNT, id="2"),
    ],
}


def test_the_import_is_true_and_each_helper_has_one_value(real_house: RealHouse, tmp_path: Path) -> None:
    house, release = real_house, RELEASES["2027.1"]
    install(release)
    hass = HomeAssistant(release, tmp_path, "".join(f"{key}: {json.dumps(value)}\n" for key, value in SECTIONS.items()))
    with only_loopback():
        with hass.running():
            hass.onboard()
            hass.post("/api/services/automation/turn_off", {"entity_id": ["automation.no_id", "automation.with_id"]})
            hass.command("config/entity_registry/update", entity_id="automation.disabled", disabled_by="user")
            hass.command("config/entity_registry/update", entity_id="light.bed_light", name="Left")
            token = hass.command("auth/long_lived_access_token", client_name="kvnode", lifespan=1)
            names = {one["entity_id"]: one["attributes"].get("friendly_name") for one in hass.get("/api/states")}
        folder = load_folder(tmp_path)
        titles = {entity: title for entity, title in folder.definitions.titles.items() if entity in names}
        assert titles == {entity: names[entity] for entity in titles}
        assert (titles["light.bed_light"], folder.warnings) == ("Bed Light Left", ())
        assert "1 works now, 2 work while Home Assistant runs" in house.kv("init", ".", "--from", tmp_path)
        house.write(json.dumps({"hass": {hass.url: {"token": token}}}), "secrets.yaml")
        (house.folder / "secrets.yaml").chmod(0o600)
        with hass.running():
            house.kv("hass", "adopt", "--url", hass.url, "--into", ".")
            with house.up():
                share_helpers(hass, house)


def share_helpers(hass: HomeAssistant, house: RealHouse) -> None:
    def press(count: int, alarm: str) -> None:
        hass.post("/api/services/input_boolean/toggle", {"entity_id": "input_boolean.key"})
        hass.until(lambda: shown(hass, "counter.moved", "state") == str(count))
        hass.until(lambda: shown(hass, "switch.ac", "state") == alarm)
        house.until("home.counter.moved", count)

    for path, (entity, attribute) in READ.items():
        house.until(path, shown(hass, entity, attribute))
    house.until("@.rules.house.leave", lambda state: "tried" in str(state["sets"]))
    press(1, "on")
    for rule in ("count", "leave"):
        house.until(f"@.tried.house.rules.{rule}", lambda tally: tally["agreed"] == 1)
        house.kv("trial", "hand-over", rule, "--yes")
        assert shown(hass, f"automation.{rule}", "state") == "off"
    press(2, "off")
