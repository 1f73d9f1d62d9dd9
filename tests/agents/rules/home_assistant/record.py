"""Plays days to a real Home Assistant, in virtual time. It reads cases as JSON, and prints what each has commanded.

Run it with a Python that has ``homeassistant`` and ``time-machine``. Devices are stand-ins that obey at once.
"""

import asyncio
import json
import logging
import re
import sys
import tempfile
from types import SimpleNamespace

import time_machine
from homeassistant import bootstrap, config_entries, core, loader, setup
from homeassistant.components.automation.helpers import async_get_blueprints
from homeassistant.helpers import config_validation, group
from homeassistant.util import color

REAL = ("automation", "counter", "group", "homeassistant", "scene", "script", "timer")
SWITCHED = ("light", "switch", "fan", "input_boolean", "siren", "remote", "humidifier")
STATES = {"lock": "locked", "unlock": "unlocked", "open_valve": "open", "close_valve": "closed"}
POSITIONS = {"open_cover": 100, "close_cover": 0}
STATE_KEYS = ("value", "option", "hvac_mode")


class VirtualLoop(asyncio.SelectorEventLoop):
    now = 1.0
    """The day begins just after midnight, so that no time trigger coincides with the start."""
    is_playing = False

    def time(self):
        return self.now

    def run_in_executor(self, executor, function, *arguments):
        if not self.is_playing:
            return super().run_in_executor(executor, function, *arguments)
        future = self.create_future()  # virtual time would not wait for a thread
        try:
            future.set_result(function(*arguments))
        except Exception as error:
            future.set_exception(error)
        return future

    async def advance(self, until, set_clock):
        while True:
            await asyncio.sleep(0)
            while self._ready:  # noqa: ASYNC110  # until the loop is idle
                await asyncio.sleep(0)
            if self.now >= until:
                return
            self.now = min([until, *(timer.when() + 0.001 for timer in self._scheduled if not timer.cancelled())])
            set_clock(self.now)


class Devices:
    """Logs each call as ``[time, service, entity, data]``."""

    def __init__(self, hass):
        self.hass, self.log, self.listeners = hass, [], []

    def change(self, subject, value):
        domain, name, *attribute = subject.split(".")
        old = self.hass.states.get(f"{domain}.{name}")
        state, attributes = (old.state, dict(old.attributes)) if old else ("unknown", {})
        if attribute:
            attributes[attribute[0]] = value
        self.hass.states.async_set(f"{domain}.{name}", state if attribute else str(value), attributes)

    @core.callback
    def obey(self, call):
        data = dict(call.data)
        if "payload" in data:  # the schema of mqtt.publish takes the text of a template
            data["payload"] = getattr(data["payload"], "render_result", data["payload"])
        if "entity_id" not in data or call.domain == "notify":
            self.log.append([self.hass.loop.now, f"{call.domain}.{call.service}", None, data])
            return
        if "color_name" in data:
            data["rgb_color"] = color.color_name_to_rgb(data.pop("color_name"))
        for entity in group.expand_entity_ids(self.hass, config_validation.entity_ids(data.pop("entity_id"))):
            service = call.service
            if service == "toggle":
                service = "turn_off" if self.hass.states.is_state(entity, "on") else "turn_on"
            if service == "turn_on" and str(data.get("brightness", data.get("brightness_pct"))) == "0":
                service = "turn_off"
            if entity.startswith(f"{call.domain}."):
                self.log.append([self.hass.loop.now, f"{call.domain}.{service}", entity, data])
                self.follow(entity, service, data)

    def follow(self, entity, service, data):
        if entity.startswith(SWITCHED) and service in ("turn_on", "turn_off"):
            self.change(entity, service.removeprefix("turn_"))
        elif entity.startswith("climate.") and service == "turn_off":
            self.change(entity, "off")
        elif service in STATES:
            self.change(entity, STATES[service])
        elif service in (*POSITIONS, "set_cover_position"):
            self.change(entity, "open" if int(data.get("position", POSITIONS.get(service))) else "closed")
        for key, value in data.items():
            if key in (*STATE_KEYS, "temperature", "preset_mode", "source"):
                self.change(entity if key in STATE_KEYS else f"{entity}.{key}", value)

    @core.callback
    def helper_changed(self, event):
        if event.data["entity_id"].startswith(("counter.", "input_number.real")):
            data = {"value": event.data["new_state"].state}
            self.log.append([self.hass.loop.now, "counter.set_value", event.data["entity_id"], data])

    def stand_in_for_the_broker(self):
        from homeassistant.components.mqtt import trigger

        def subscribe(hass, topic, hear, **options):
            self.listeners.append((topic, hear))
            return lambda: None

        trigger.async_subscribe_internal = subscribe

    def publish(self, topic, payload):
        for wanted, hear in self.listeners:
            if wanted == topic:
                hear(SimpleNamespace(topic=topic, payload=payload, qos=0))


async def play(case, folder, clock):
    hass = core.HomeAssistant(folder)
    hass.config.latitude, hass.config.longitude, hass.config.skip_pip = 52.5, 13.4, True
    await hass.config.async_set_time_zone("Europe/Berlin")
    loader.async_setup(hass)
    hass.config_entries = config_entries.ConfigEntries(hass, {})
    await bootstrap.async_load_base_functionality(hass)
    devices, config = Devices(hass), case["config"]
    text = json.dumps(config)
    services = {*re.findall(r'"(?:action|service)": "(\w+)\.(\w+)"', text), ("cover", "set_cover_position")}
    services |= {(domain, name) for domain in (*SWITCHED, "media_player") for name in ("turn_on", "turn_off", "toggle")}
    services |= {("cover", "open_cover"), ("cover", "close_cover")}
    services |= set(re.findall(r"\b(notify)\.(\w+)", text))
    for domain, name in services:
        if domain not in (*REAL, *config):
            hass.services.async_register(domain, name, devices.obey)
    if re.search(r'"(trigger|platform)": "mqtt"', text):
        devices.stand_in_for_the_broker()
    for subject, value in case["values"].items():
        devices.change(subject, value)
    for entity, given in config.pop("homeassistant", {}).get("customize", {}).items():
        devices.change(f"{entity}.friendly_name", given["friendly_name"])
    hass.set_state(core.CoreState.running)
    if "use_blueprint" in text:
        await async_get_blueprints(hass).async_populate()
    if "scene" in config:
        config["scene"] = [{"platform": "homeassistant", "states": config["scene"]}]
    for domain in ("homeassistant", *["sun"] * ("sun.sun" in text), *sorted(config, key="automation".__eq__)):
        assert await setup.async_setup_component(hass, domain, config)
    await hass.async_block_till_done()
    assert all(one.state != "unavailable" for one in hass.states.async_all("automation")), "it refuses an automation"
    hass.bus.async_listen("state_changed", devices.helper_changed)
    hass.loop.is_playing = True
    for time, kind, subject, value in case["changes"]:
        await hass.loop.advance(time, lambda now: clock.move_to(case["start"] + now))
        {"state": devices.change, "event": hass.bus.async_fire, "message": devices.publish}[kind](subject, value)
    await hass.loop.advance(86_399, lambda now: clock.move_to(case["start"] + now))
    log, hass.loop.is_playing = list(devices.log), False
    for task in asyncio.all_tasks() - {asyncio.current_task()}:
        task.cancel()
    hass.import_executor.shutdown()
    return log


logging.disable(logging.WARNING)
logging.getLogger("homeassistant.components.sensor").disabled = True  # the sun adds its sensors too early
for each in json.load(sys.stdin):
    with tempfile.TemporaryDirectory() as config_folder, time_machine.travel(each["start"] + 1, tick=False) as wall:
        try:
            result = asyncio.run(play(each, config_folder, wall), loop_factory=VirtualLoop)
        except AssertionError as refusal:
            result = str(refusal)
        sys.stdout.write(json.dumps(result, default=str) + "\n")
