"""A real Home Assistant as a client of the contract, set up as the manual says."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Any

from tests.agents.hass.proof.install import RELEASES
from tests.agents.hass.proof.server import HomeAssistant
from tests.failover.lan import ADDRESS, until
from tests.family.devices import ZIGBEE
from tests.family.things import modes, rows
from tests.family.things.clients import NO_CONTROL, Outcomes
from tests.family.things.rows import ROWS, Row
from tests.family.things.world import THERMOSTAT, World, value_in
from tests.family.views import ABSENT

RELEASE = RELEASES["2027.1"]
_STATES = {"on": True, "off": False, "locked": True, "unlocked": False, "open": 100, "closed": 0}
_TARGETS = {"setpoint": "temperature", "setpoint_low": "target_temp_low", "setpoint_high": "target_temp_high"}
_MODES = (f"{THERMOSTAT}.climate.mode", "home.bath_radiator.climate.mode")


def connect(world: World, hass: HomeAssistant) -> None:
    """Show it every row through kvnode, including those that Zigbee2MQTT announces itself."""
    announced = [row.point for row in ROWS if row.name in ZIGBEE or row.mode]
    values = {point: {"hass": True} for point in (*announced, *_MODES)}
    world.apply("hass", agents={"hass": {"pattern": "home.#"}}, values=values)
    password = re.search(r"Password +(\S+)", world.home.kv("mqtt", "login", "homeassistant"))[1]
    hass.onboard()
    hass.add_mqtt(ADDRESS, 1883, username="homeassistant", password=password)


def _entity_path(row: Row) -> str:
    if row in (rows.DIMMED_GROUP, rows.STOPPED_GROUP):
        return row.point.rpartition(".")[0]
    return f"{row.path}.climate.mode" if row.sort == "climate" else row.point


class Hass:
    """It calls the services of its dashboard. A refusal is in the entity's attribute ``outcome``."""

    name = rows.HASS

    def __init__(self, world: World, hass: HomeAssistant) -> None:
        self._world = world
        self._hass = hass

    def read(self, row: Row) -> Any:
        entity = self._hass.state(_entity_path(row))
        if entity["state"] is None:
            return ABSENT
        if row == modes.ROW:
            return entity["state"]
        if row.sort == "climate":
            return entity["attributes"].get(_TARGETS[row.point.rpartition(".")[2]])
        if row == rows.DIMMED_GROUP:
            return round((entity["attributes"].get("brightness") or 0) / 2.55)
        if "current_position" in entity["attributes"]:
            return entity["attributes"]["current_position"]
        return _STATES.get(entity["state"], value_in(entity["state"]))

    def command(self, row: Row, value: Any) -> str | None:
        path = _entity_path(row)
        until(lambda: self._hass.entity(path), f"an entity for {path}")
        domain = self._hass.entity(path).partition(".")[0]
        if domain in ("sensor", "binary_sensor", "event"):
            return NO_CONTROL
        if row.sort == "door":  # its buttons go to the part that moves it
            row = replace(row, outputs=(f"{row.point}.move",))
        outcomes = Outcomes(self._world, row)
        service, data = self._service(domain, row, value)
        self._hass.call(f"{domain}.{service}", path, **data)
        return outcomes.refusal(lambda: self._hass.state(path)["attributes"])

    def _service(self, domain: str, row: Row, value: Any) -> tuple[str, dict[str, Any]]:
        if row == modes.ROW:
            return "set_hvac_mode", {"hvac_mode": value}
        if row == rows.STOPPED_GROUP:
            return "stop_cover", {}
        if domain == "climate":
            shown = self._hass.state(_entity_path(row))["attributes"]
            targets = {name: shown[name] for name in _TARGETS.values() if shown.get(name) is not None}
            return "set_temperature", targets | {_TARGETS[row.point.rpartition(".")[2]]: value}
        if row == rows.DIMMED_GROUP:
            return "turn_on", {"brightness_pct": value}
        services = {
            "cover": ("open_cover" if value else "close_cover", {}),
            "lock": ("lock" if value else "unlock", {}),
            "button": ("press", {}),
            "select": ("select_option", {"option": value}),
        }
        return services.get(domain, ("turn_on" if value else "turn_off", {}))
