"""An edit that takes a device from its driver names it."""

from __future__ import annotations

import pytest

from kvagents.framework.running.consequences import consequences
from kvagents.framework.running.edits import Edit
from kvnode.core.path import Path
from kvnode.model.trial import TRIAL

READ = {"dest": "home.heater", "src": True}
SWITCH = {"platform": "switch", "state_topic": "a", "command_topic": "a/set"}
PROPERTY = {"service": "org.example.Shed", "object": "/a", "interface": "org.example.Plug", "property": "On"}
DRIVERS = [
    ("mqtt", READ | {"topic": "a", "command_topic": "a/set"}, {"command_topic": "b/set"}),
    ("mqtt", READ | {"entity": SWITCH}, {"entity": SWITCH | {"command_topic": "b/set"}}),
    ("knx", READ | {"host": "127.0.0.1", "address": "1/0/1", "dpt": "1.001"}, {"address": "1/0/2"}),
    ("modbus", READ | {"host": "127.0.0.1", "register": 1, "register_type": "coil"}, {"unit_id": 2}),
    ("gpio", {"chip": "gpiochip0", "line": 4, "mode": "write", "state": "home.heater", "src": True}, {"line": 5}),
    ("wago", READ | {"host": "127.0.0.1", "card": 1, "channel": 1, "mode": "write"}, {"card": 2}),
    ("onewire", READ | {"server": "127.0.0.1", "device": "29.67452301EF00", "attr": "PIO.0"}, {"attr": "PIO.1"}),
    ("dbus", READ | PROPERTY | {"bus": "system"}, {"object": "/b"}),
    ("hass", READ | {"url": "http://127.0.0.1:8123", "entity": "switch.a", "part": "state"}, {"entity": "switch.b"}),
]


def named(entries: dict, edit: Edit) -> list[str]:
    return [str(output.path) for user in consequences(entries, edit).affected for output in user.leaves]


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "entry", "correction"), DRIVERS, ids=[row[0] for row in DRIVERS])
def test_a_driver_names_the_device_that_it_lets_go(kind: str, entry: dict, correction: dict) -> None:
    path = Path(("agent", kind, "house", "adopted" if kind == "hass" else "shed", "heater"))
    server = {key: value for key, value in entry.items() if key == "url"}
    entry = {key: value for key, value in entry.items() if key not in server}
    entries = {path.parent: server, path: entry}
    assert named(entries, Edit({path: entry | correction})) == ["home.heater"]
    assert named(entries, Edit({path: entry | {"enabled": False}})) == ["home.heater"]
    assert named(entries, Edit({}, [path])) == ["home.heater"]
    assert named(entries, Edit({path: entry | {"command_age": 30}})) == []
    assert named(entries, Edit({path.parent / "renamed": entry}, [path])) == []
    assert named(entries | {TRIAL: True}, Edit({}, [path])) == []
