"""``record.py CONFIGURATION DAY`` plays a day to a real Home Assistant, in virtual time, and prints each action.

Run it with a Python that has ``homeassistant`` and ``time-machine``. The files of actions are from release 2026.11.0.
"""

import asyncio
import sys
import tempfile
from datetime import datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import time_machine
from homeassistant import bootstrap, config_entries, core, loader, setup
from homeassistant.components.automation.helpers import async_get_blueprints
from homeassistant.util import dt, yaml

HERE = Path(__file__).parent
START = datetime(2026, 6, 4, tzinfo=ZoneInfo("Europe/Berlin")).timestamp()
DAY = [line.split() for line in (HERE / sys.argv[2]).read_text().splitlines()]
SERVICES = """light.turn_on light.turn_off light.toggle fan.turn_on fan.turn_off switch.turn_on switch.turn_off
cover.set_cover_position button.press mqtt.publish notify.phone notify.tablet"""


class VirtualLoop(asyncio.SelectorEventLoop):
    now = 0.0

    def time(self):
        return self.now

    async def advance(self, until, clock):
        while True:
            for _ in range(50):
                await asyncio.sleep(0)
            if self.now >= until:
                return
            self.now = min([until, *(timer.when() + 0.001 for timer in self._scheduled if not timer.cancelled())])
            clock.move_to(START + self.now)


@core.callback
def record(call):
    entities = call.data.get("entity_id") or call.data.get("topic") or f"notify.{call.service}"
    for entity in [entities] if isinstance(entities, str) else entities:
        given = (call.data[key] for key in ("message", "position", "payload") if key in call.data)
        value = next(given, call.service.removeprefix("turn_"))
        if value == "toggle":
            value = "off" if call.hass.states.is_state(entity, "on") else "on"
            call.hass.states.async_set(entity, value)
        sys.stdout.write(f"{dt.now():%H:%M} {entity} {value}\n")
        if percent := call.data.get("brightness_pct", call.data.get("brightness", 0) / 2.55):
            sys.stdout.write(f"{dt.now():%H:%M} {entity}.brightness {round(percent)}\n")


async def main(folder, clock):
    hass = core.HomeAssistant(folder)
    hass.config.latitude, hass.config.longitude, hass.config.skip_pip = 52.5, 13.4, True
    await hass.config.async_set_time_zone("Europe/Berlin")
    loader.async_setup(hass)
    hass.config_entries = config_entries.ConfigEntries(hass, {})
    await bootstrap.async_load_base_functionality(hass)
    for service in SERVICES.split():
        hass.services.async_register(*service.split("."), record)
    for time, entity, state in DAY:
        if time == "00:00":
            hass.states.async_set(entity, state)
    hass.set_state(core.CoreState.running)
    await async_get_blueprints(hass).async_populate()
    config = yaml.load_yaml(HERE / sys.argv[1])
    config = config if isinstance(config, dict) else {"automation": config}
    if "scene" in config:
        config["scene"] = [{"platform": "homeassistant", "states": config["scene"]}]
    for domain in ("homeassistant", *config):
        assert await setup.async_setup_component(hass, domain, config)
    for domain in ("light", "switch"):  # a scene would load these in a thread, which virtual time does not wait for
        await (await loader.async_get_integration(hass, domain)).async_get_platform("reproduce_state")
    await hass.async_block_till_done()
    for time, entity, state in DAY:
        await hass.loop.advance(int(time[:2]) * 3600 + int(time[3:]) * 60, clock)
        if "." in entity:
            hass.states.async_set(entity, state)
        else:
            hass.bus.async_fire(entity, {"key": int(state), "battery": 90})
    await hass.loop.advance(86_399, clock)
    await hass.async_stop(force=True)


with tempfile.TemporaryDirectory() as config_folder, time_machine.travel(START, tick=False) as wall:
    asyncio.run(main(config_folder, wall), loop_factory=VirtualLoop)
