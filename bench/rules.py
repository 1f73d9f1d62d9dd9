"""CPU time for one sensor change that switches one lamp, in the rule engine alone and in Home Assistant's.

    python -m bench.rules                    kvnode only
    python -m bench.rules /opt/ha/bin/python also with the Python that has Home Assistant

Both run the same automations in one process, keep a trace, and use neither network nor disk.
"""

from __future__ import annotations

import asyncio
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from importlib import import_module
from typing import Any

SIZES = (100, 1000)
CHANGES = 5000


def automations(size: int) -> list[dict[str, Any]]:
    """One for each sensor."""
    return [
        {
            "id": str(number),
            "triggers": {"trigger": "state", "entity_id": f"sensor.s{number}"},
            "conditions": {"condition": "numeric_state", "entity_id": "sensor.lux", "below": 20},
            "actions": {"action": "light.turn_on", "target": {"entity_id": f"light.l{number}"}},
        }
        for number in range(size)
    ]


def changes(size: int) -> Iterator[tuple[str, int]]:
    """Each sensor in turn gets a new value."""
    return ((f"s{number % size}", number + 1) for number in range(CHANGES))


def ours(size: int) -> float:
    """Microseconds for a change."""
    from kvagents.framework.planning.config import Config
    from kvagents.rules.checking.checks import read_plan
    from kvagents.rules.home_assistant import Entities, translate
    from kvagents.rules.simulation.virtual import VirtualHouse
    from kvnode.core.path import Path

    root, sensors = Path.parse("agent.rules.bench"), Path.parse("home.sensor")
    found = translate(automations(size), Entities({}))
    plan = read_plan(Config(root, {root / (name,): rule for one in found for name, rule in one.rules.items()}))
    house = VirtualHouse(datetime.now(UTC), {sensors / (name,): 0 for name in ("lux", *dict(changes(size)))})
    house.begin(plan.bindings.values())
    began = time.process_time()
    for name, value in changes(size):
        house.now += timedelta(seconds=1)
        house.tell(sensors / (name,), value)
        house.engine.changed()
    assert len(house.done) == CHANGES
    return (time.process_time() - began) / CHANGES * 1e6


async def theirs(size: int, folder: str) -> float:
    """The same, under Home Assistant's Python."""
    names = ("bootstrap", "config_entries", "core", "loader", "setup")
    bootstrap, config_entries, core, loader, setup = (import_module(f"homeassistant.{name}") for name in names)
    hass = core.HomeAssistant(folder)
    hass.config.skip_pip = True
    loader.async_setup(hass)
    hass.config_entries = config_entries.ConfigEntries(hass, {})
    await bootstrap.async_load_base_functionality(hass)
    calls: list[None] = []
    hass.services.async_register("light", "turn_on", core.callback(lambda _: calls.append(None)))
    for name in ("lux", *dict(changes(size))):
        hass.states.async_set(f"sensor.{name}", 0)
    hass.set_state(core.CoreState.running)
    await setup.async_setup_component(hass, "automation", {"automation": automations(size)})
    await hass.async_block_till_done()
    began = time.process_time()
    for name, value in changes(size):
        hass.states.async_set(f"sensor.{name}", value)
        await hass.async_block_till_done()
    took = time.process_time() - began
    await hass.async_stop(force=True)
    assert len(calls) == CHANGES
    return took / CHANGES * 1e6


def main(arguments: list[str]) -> None:
    """Print one line for each size."""
    if arguments[:1] == ["--theirs"]:
        with tempfile.TemporaryDirectory() as folder:
            print(asyncio.run(theirs(int(arguments[1]), folder)))
        return
    for size in SIZES:
        line = f"{size:5} rules: kvnode {(mine := ours(size)):.0f} us"
        if arguments:
            other = float(subprocess.check_output([arguments[0], "-I", __file__, "--theirs", str(size)]))
            line += f", Home Assistant {other:.0f} us, ratio {mine / other:.2f}"
        print(line)


if __name__ == "__main__":
    main(sys.argv[1:])
