"""A hand-over and the end of a trial turn off the right automations of a real Home Assistant, and they stay off."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import only_loopback
from tests.agents.hass.proof.server import HomeAssistant
from tests.agents.hass.proof.test_journey import report, shown
from tests.support.houses import RealHouse, end_trial, real_house

__all__ = ["real_house"]
pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(900)]


def toggles(target: str, **more: object) -> dict[str, object]:
    trigger = {"trigger": "state", "entity_id": "binary_sensor.basement_floor_wet", "to": "on"}
    return {"triggers": [trigger], "actions": {"action": "homeassistant.turn_on", "entity_id": target}, **more}


AUTOMATIONS = [
    toggles("switch.ac"),
    toggles("light.bed_light"),
    toggles("light.kitchen_lights", alias="Stubborn", initial_state=True),
    toggles("light.ceiling_lights", alias="Broken"),
]


def states(hass: HomeAssistant) -> list[str]:
    return [
        shown(hass, f"automation.{name}", "state") for name in ("automation_0", "automation_1", "stubborn", "broken")
    ]


def test_automations_are_turned_off_and_stay_off(real_house: RealHouse, tmp_path: Path) -> None:
    house, release = real_house, RELEASES["2027.1"]
    install(release)
    hass = HomeAssistant(release, tmp_path, f"demo:\nautomation: {json.dumps(AUTOMATIONS)}\n")
    with only_loopback():
        with hass.running():
            hass.onboard()
            token = hass.command("auth/long_lived_access_token", client_name="kvnode", lifespan=1)
        house.kv("init", ".", "--from", tmp_path)
        house.write(json.dumps({"hass": {hass.url: {"token": token}}}), "secrets.yaml")
        (house.folder / "secrets.yaml").chmod(0o600)
        with hass.running():
            house.kv("hass", "adopt", "--url", hass.url, "--into", ".")
            with house.up():
                hand_over_and_end(hass, house)


def hand_over_and_end(hass: HomeAssistant, house: RealHouse) -> None:
    house.until("home.switch.ac", False)
    house.until("@.rules.house.automation_0", lambda state: "switch.ac" in str(state["sets"]))
    report(hass, "binary_sensor.basement_floor_wet", "on", device_class="moisture")
    house.until("@.tried.house.rules.automation_0", lambda tally: tally["agreed"] == 1)
    assert "house.automation_0: agreed 1 time of 1" in house.kv(
        "trial", "hand-over", "automation_0", "--yes", code=None
    )
    house.kv("trial", "hand-over", "stubborn", "--yes")
    assert states(hass) == ["off", "on", "off", "on"]

    hass.kill()
    hass.start()
    assert states(hass)[0] == "off"
    hass.until(lambda: states(hass) == ["off", "on", "off", "on"])

    rules = house.folder / "rules.yaml"
    rules.write_text(rules.read_text().replace("  broken:\n", "  broken:\n    use: {idle: home.switch.ac}\n"))
    house.apply()
    house.until("@.errors.rules.house.broken.use", bool)
    refusal = house.kv("trial", "hand-over", "broken", "--yes", code=None)
    assert "house.broken has an error, and would replace automation.broken" in refusal
    house.kv("trial", "hand-over", "broken", "--yes", "--force")
    house.kv("trial", "take-back", "broken", "--yes")
    assert states(hass) == ["off", "on", "off", "on"]

    end_trial(house.folder)
    ended = house.kv("apply", ".", "--yes", code=None)
    assert "still on in Home Assistant: automation.automation_1, automation.broken" in ended
    assert states(hass) == ["off"] * 4
    assert house.kv("plan", ".") == "no changes"
    hass.stop()
    hass.start()
    hass.until(lambda: states(hass) == ["off"] * 4)
    hass.post("/api/services/automation/turn_on", {"entity_id": "automation.stubborn"})
    hass.until(lambda: "automation.stubborn is on in Home Assistant" in house.kv("errors", code=None))
