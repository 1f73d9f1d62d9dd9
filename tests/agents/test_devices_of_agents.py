"""Each agent declares its points so that they become the devices that their owner knows."""

from __future__ import annotations

from typing import Any

import aioesphomeapi as api

from kvagents.framework.running.survey import survey
from kvagents.hass.adopted.entries import Entity
from kvagents.hass.adopted.parts import EntityState
from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.model.device_model import Devices, find_devices
from tests.agents.esphome.test_mapping import PORCH, points
from tests.agents.hass.test_adopted import KITCHEN, ROOT, adopted, plug
from tests.support.adopted import points_of

P = Path.parse


def devices_of(entries: dict[Path, Any]) -> Devices:
    found = survey(entries)
    assert not found.problems
    return find_devices(points_of(entries | {SOURCES / path: source.value() for path, source in found.points.items()}))


def summary(devices: Devices) -> set[str]:
    return {f"{one.type.name} {one.name} in {one.room}: {one.main and one.main.path}" for one in devices.values()}


def test_home_assistant():
    def entity(name: str, title: str, **attributes: Any) -> Entity:
        return Entity(name, EntityState("on", {"friendly_name": title, **attributes}), {"id": name}, {}, KITCHEN)

    entries = adopted(
        plug("switch.s", "Kitchen plug", device_class="outlet"),
        plug("sensor.p", "Kitchen plug Power", device_class="power", unit_of_measurement="W"),
        entity("cover.west", "West", device_class="garage", supported_features=11),
        entity("light.spot", "Spot", supported_color_modes=["brightness"]),
        entity("light.all", "All", entity_id=["light.spot"]),
        Entity("person.ann", EntityState("home", {"friendly_name": "Ann"})),
    ).entries
    devices = devices_of(entries | {ROOT: {"url": "http://127.0.0.1:8123"}})
    assert summary(devices) == {
        "plug Kitchen plug in Kitchen: home.kitchen.plug",
        "door West in Kitchen: home.kitchen.west.position",
        "light Spot in Kitchen: home.kitchen.spot",
        "light All in Kitchen: home.kitchen.all",
        "person Ann in None: home.ann",
    }
    assert devices[P("home.kitchen.all")].members == (P("home.kitchen.spot"),)


def test_esphome():
    infos = [api.SwitchInfo(name="Pump"), api.SwitchInfo(name="Heater"), api.LockInfo(name="Shed")]
    infos += [api.ButtonInfo(name="Restart", device_class="restart"), api.SensorInfo(name="Wi-Fi", entity_category=2)]
    sources = points({"porch": PORCH}, *infos)
    assert summary(find_devices(points_of({SOURCES / P(path): one.value() for path, one in sources.items()}))) == {
        "other Porch in None: None",
        "switch Porch pump in None: home.porch.pump",
        "switch Porch heater in None: home.porch.heater",
        "lock Porch shed in None: home.porch.shed",
    }


def test_knx_and_modbus():
    blind = {"cover": {"move": "1/0/1", "stop": "1/0/2", "position": "1/0/3"}, "dest": "home.den.blind", "src": True}
    entries = {
        "agent.knx.house": {"host": "127.0.0.1"},
        "agent.knx.house.blind": blind,
        "agent.modbus.house.grid": {"host": "127.0.0.1", "device": "eastron-sdm630", "dest": "home.grid"},
    }
    assert summary(devices_of({P(path): entry for path, entry in entries.items()})) == {
        "cover Blind in Den: home.den.blind.position",
        "meter Grid in None: home.grid.power",
    }
