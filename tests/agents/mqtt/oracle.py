"""Gives the real Home Assistant and kvnode the same messages, and compares their states and their commands.

    python -m tests.agents.mqtt.oracle [FILE...]

A file holds ``{"discovery": {TOPIC: PAYLOAD}, "states": [[TOPIC, PAYLOAD]]}``. Without one, the messages are those of
:mod:`.announcements`. It needs root, for a network of its own, and the Home Assistant of the ``hass`` proof.
"""

from __future__ import annotations

import json
import os
import queue
import subprocess
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack, suppress
from datetime import datetime
from pathlib import Path
from typing import Any

from paho.mqtt.client import CallbackAPIVersion, Client

from kvagents.framework.errors import Failed
from kvagents.mqtt.discovery import Entity, entities, entity_id_of, parts_in
from kvagents.mqtt.fields import NOTHING
from kvagents.mqtt.platforms import AnnouncedPart, Context, NotUnderstood
from kvagents.mqtt.session.topics import fits
from kvagents.mqtt.templates.renderer import Renderer
from kvnode.model.device_classes import meaning_of
from tests.agents.hass.proof.install import RELEASES
from tests.agents.hass.proof.server import HomeAssistant
from tests.agents.mqtt.announcements import ENTITIES, announcement, text_of
from tests.agents.mqtt.other_broker import OtherBroker

RELEASE = RELEASES["2027.1"]
ATTRIBUTES = {
    "brightness": "brightness", "colour_temp": "color_temp_kelvin", "colour": "rgb_color",
    "tilt": "current_tilt_position",
    "position": "current_position", "setpoint": "temperature", "setpoint_low": "target_temp_low",
    "setpoint_high": "target_temp_high", "temperature": "current_temperature", "humidity": "current_humidity",
    "target_humidity": "humidity", "preset": "preset_mode", "action": "hvac_action", "speed": "percentage",
    "oscillation": "oscillating", "latest": "latest_version", "update.state": "installed_version",
    "cover.state": "current_position", "event.state": "event_type", "humidifier.mode": "mode",
}  # fmt: skip
"""The attribute that shows a part, if it has another name."""
ACTIONS = {
    "brightness": ("turn_on", "brightness_pct"), "colour_temp": ("turn_on", "color_temp_kelvin"),
    "colour": ("turn_on", "rgb_color"), "effect": ("turn_on", "effect"),
    "cover.state": ("set_cover_position", "position"),
    "tilt": ("set_cover_tilt_position", "tilt_position"), "position": ("set_valve_position", "position"),
    "setpoint": ("set_temperature", "temperature"), "climate.mode": ("set_hvac_mode", "hvac_mode"),
    "water_heater.mode": ("set_operation_mode", "operation_mode"), "preset": ("set_preset_mode", "preset_mode"),
    "speed": ("set_percentage", "percentage"), "oscillation": ("oscillate", "oscillating"),
    "target_humidity": ("set_humidity", "humidity"), "number.state": ("set_value", "value"),
    "text.state": ("set_value", "value"), "select.state": ("select_option", "option"),
}  # fmt: skip
"""The action that sets a part, and its argument."""
PRESSES = {
    "button.state": "press",
    "scene.state": "turn_on",
    "lock.open": "open",
    "update.install": "install",
    "cover.stop": "stop_cover",
}
SWITCHES = {
    "lock.state": ("lock", "unlock"),
    "valve.state": ("open_valve", "close_valve"),
    "cover.move": ("close_cover", "open_cover"),
}
UNWANTED = (
    "availability",
    "availability_topic",
    "availability_mode",
    "avty",
    "avty_t",
    "avty_mode",
    "enabled_by_default",
    "en",
)
"""Settings that would keep Home Assistant from showing a state."""


def shown(entity: Entity, part: AnnouncedPart, state: dict[str, Any]) -> Any:
    """Return Home Assistant's value for a part, in kvnode's terms; None if it shows none."""
    attributes = state["attributes"]
    name = ATTRIBUTES.get(f"{entity.component}.{part.name}", ATTRIBUTES.get(part.name))
    value = (
        attributes.get(name or part.name) if name or part.name not in ("state", "mode", "status") else state["state"]
    )
    if value in (None, "unknown", "unavailable", ""):
        return None
    if part.name == "brightness":
        return value / 2.55
    if entity.component in ("sensor", "number") and (part.kind not in (None, "text", "time") or part.unit):
        unit = attributes.get("unit_of_measurement") or ""
        return meaning_of(attributes.get("device_class", ""), unit).to_tree(float(value))
    return value


def agrees(ours: Any, theirs: Any, part: AnnouncedPart) -> bool:
    if isinstance(ours, bool):
        return ours == (theirs in (True, "on", "locked", "open"))
    if isinstance(ours, dict):
        return all(abs(one - other) <= 1 for one, other in zip(ours.values(), theirs, strict=True))
    if isinstance(ours, datetime):
        return abs((ours - datetime.fromisoformat(theirs)).total_seconds()) < 600  # some templates use now()
    if isinstance(ours, (int, float)):
        return abs(ours - float(theirs)) <= (0.7 if part.name == "brightness" else 1e-6)
    return ours == theirs or (ours, theirs) in (("stopped", "open"), ("stopped", "closed"))


def commands(entity: Entity, part: AnnouncedPart) -> list[tuple[Any, str, dict[str, Any]]]:
    """Return commands for a part, each with the action that means the same."""
    key = f"{entity.component}.{part.name}"
    if key == "light.fade":
        on = ({"seconds": 2.5, "brightness": 40}, "turn_on", {"transition": 2.5, "brightness_pct": 40})
        return [on, ({"seconds": 2.5, "switch": False}, "turn_off", {"transition": 2.5})]
    if key in PRESSES:
        return [(True, PRESSES[key], {})]
    if key not in ACTIONS and (key in SWITCHES or part.name == "state"):
        on, off = SWITCHES.get(key, ("turn_on", "turn_off"))
        return [(True, on, {}), (False, off, {})]
    action, argument = ACTIONS.get(key) or ACTIONS.get(part.name) or (f"set_{part.name}", part.name)
    value: Any = {"colour": [255, 64, 0], "oscillation": True}.get(part.name, "abc" if part.kind == "text" else 40)
    if part.options:
        value = part.options[-1]
    elif part.min is not None and part.max is not None:
        value = (part.min + part.max) / 2
    given = int(value) if part.name in ("colour_temp", "target_humidity") else value
    if key == "number.state":
        settings = entity.settings
        given = meaning_of(str(settings.get("device_class")), settings.get("unit_of_measurement") or "").to_device(
            value
        )
    return [(value, action, {argument: given})]


class Comparison:
    def __init__(self, hass: HomeAssistant, port: int, renderer: Renderer) -> None:
        self.hass, self.renderer, self.heard = hass, renderer, queue.Queue()
        self.client = Client(CallbackAPIVersion.VERSION2)
        self.client.on_message = lambda _, __, message: self.heard.put((message.topic, message.payload.decode()))
        self.client.connect("127.0.0.1", port)
        self.client.loop_start()
        self.client.subscribe("#")

    def published(self) -> list[tuple[str, str]]:
        """Return all messages since the last call."""
        self.hass.post("/api/services/mqtt/publish", {"topic": "end", "payload": "end"})
        found = iter(lambda: self.heard.get(timeout=60), ("end", "end"))
        return [message for message in found if message[0] != "homeassistant/status"]

    def run(self, discovery: dict[str, str], states: list[tuple[str, str]]) -> tuple[Counter[str], list[str]]:
        """Return counts of entities, and a line for each difference."""
        for topic, payload in discovery.items():
            settings = {key: value for key, value in json.loads(payload).items() if key not in UNWANTED}
            self.client.publish(topic, json.dumps(settings), retain=True)
        self.settle(discovery, states)
        ids = {
            f"{one['entity_id'].partition('.')[0]} {one['unique_id']}": one["entity_id"]
            for one in self.hass.command("config/entity_registry/list")
        }
        known = {state["entity_id"]: state for state in self.hass.get("/api/states")}
        counts, lines = Counter(), []
        self.published()
        for entity in (one for topic, payload in discovery.items() for one in entities(topic, payload)):
            if (state := known.get(ids.get(entity.id))) is None:
                counts["no entity in Home Assistant"] += 1
                continue
            try:
                results = [
                    one for part in parts_in(entity).values() for one in self.compare(entity, part, state, states)
                ]
            except NotUnderstood as error:
                results = [("read", str(error))]
            for what in {what for what, _ in results}:
                differs = any(why for one, why in results if one == what)
                counts[f"{what} {'differently' if differs else 'alike'}"] += 1
            counts["entity id alike" if entity_id_of(entity) == state["entity_id"] else "other entity id"] += 1
            lines += [f"{state['entity_id']}: {why}" for _, why in results if why]
        return counts, lines

    def settle(self, discovery: dict[str, str], states: list[tuple[str, str]]) -> None:
        """Publish the states, and wait until Home Assistant has read them, as a last entity shows."""
        name = f"last_{len(discovery)}"
        self.client.publish(
            f"homeassistant/sensor/{name}/config", json.dumps({"name": name, "stat_t": name}), retain=True
        )
        for turn in ("1", "2", "3"):
            for topic, payload in states if turn != "1" else ():
                self.client.publish(topic, payload)

            def has_arrived(turn: str = turn) -> bool:
                self.client.publish(name, turn)
                return any(
                    one["entity_id"] == f"sensor.{name}" and one["state"] == turn
                    for one in self.hass.get("/api/states")
                )

            self.hass.until(has_arrived, 120)

    def compare(
        self, entity: Entity, part: AnnouncedPart, state: dict[str, Any], states: list[tuple[str, str]]
    ) -> list[tuple[str, str]]:
        context, ours, results = Context(self.renderer.render), None, []
        for reader in (*part.notes, *part.readers):
            for payload in (payload for topic, payload in states if fits(tuple(reader.filter.split("/")), topic)):
                with suppress(Failed):
                    value = reader.read(payload, context)
                    ours = ours if value is NOTHING else value
        if part.readers and (theirs := shown(entity, part, state)) is not None:
            is_derived = ours is None and part.name in ("colour", "status")  # Home Assistant infers these from others
            is_alike = is_derived or (ours is not None and agrees(ours, theirs, part))
            results.append(("read", "" if is_alike else f"{part.name} is {ours!r}, not {theirs!r}"))
        for value, action, data in commands(entity, part) if part.write else ():
            try:
                self.hass.post(f"/api/services/{entity.component}/{action}", {"entity_id": state["entity_id"], **data})
            except AssertionError:
                results.append(("refused by Home Assistant,", ""))
                continue
            expected = self.published()
            try:
                sent = part.write(value, context)
            except Failed as error:
                sent = error.message
            results.append(
                ("commanded", "" if sent == expected else f"{part.name} {value!r} sends {sent}, not {expected}")
            )
        return results


def main(files: list[str]) -> int:
    own = {
        "discovery": dict(map(announcement, ENTITIES)),
        "states": [(f"things/{name}", text_of(one[2])) for name, one in ENTITIES.items()],
    }
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    broker, renderer, differences = OtherBroker(), Renderer(), 0
    broker.start()
    with tempfile.TemporaryDirectory() as folder, renderer.in_use(), ExitStack() as stack:
        stack.callback(broker.stop)
        hass = HomeAssistant(RELEASE, Path(folder))
        with hass.running():
            hass.onboard()
            hass.add_mqtt("127.0.0.1", broker.port)
            comparison = Comparison(hass, broker.port, renderer)
            for messages in [json.loads(Path(file).read_text()) for file in files] or [own]:
                counts, lines = comparison.run(**messages)
                sys.stdout.write("\n".join([*lines, json.dumps(counts, sort_keys=True), ""]))
                sys.stdout.flush()
                differences += len(lines)
    return bool(differences)


if __name__ == "__main__":
    if sys.argv[1:2] != ["--isolated"]:
        os.execvp("unshare", ["unshare", "--net", sys.executable, "-m", __spec__.name, "--isolated", *sys.argv[1:]])
    sys.exit(main(sys.argv[2:]))
