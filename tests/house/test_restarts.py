"""An apply restarts only what needs it, and the plan says beforehand what that is."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from kvhouse.upkeep import processes
from kvnode.cli.processes.ports import free_port
from tests.house.plugs import Plugs, plugs_at
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = [pytest.mark.slow, pytest.mark.integration]

HEATER = {"path": "home.heater", "fail_safe": False}
PUMP = {"path": "home.pump", "fail_safe": True}
BOTH = [{"path": "home.heater"}, {"path": "home.pump"}]


def plug(name: str, **more: Any) -> dict[str, Any]:
    topics = {"topic": f"zigbee2mqtt/{name}", "command_topic": f"zigbee2mqtt/{name}/set"}
    return {"kind": "switch", "set": True, "mqtt": topics | more}


class EditedHouse:
    """A house with a heater and a pump, whose `files` a test edits. `host` is the part of its host."""

    def __init__(self, house: RealHouse) -> None:
        self.house = house
        self.host: dict[str, Any] = {name: {"listen": f"127.0.0.1:{port}"} for name, port in house.ports.items()}
        values = {"home.heater": plug("heater", fail_safe=False), "home.pump": plug("pump", fail_safe=True)}
        self.files: dict[str, Any] = {"hosts": {house.host: self.host}, "values": values}

    def save(self) -> None:
        self.house.write("".join(f"{key}: {json.dumps(part)}\n" for key, part in self.files.items()))

    @contextmanager
    def heating(self) -> Iterator[Plugs]:
        """Run the house, with the heater on and the pump off."""
        self.save()
        with self.house.up("--host", self.house.host), plugs_at(self.house) as plugs:
            for name in ("heater", "pump"):
                plugs.announce(name, name)
                self.house.until(f"home.{name}", False)
            self.house.kv("set", "home.heater", "true")
            assert plugs.commands == [b"true"]
            plugs.commands.clear()
            plugs.switched.clear()
            yield plugs

    def starts(self) -> dict[str, float]:
        """Return when each program has started."""
        socket = self.house.address.removeprefix("unix:")
        states = processes.load(socket, processes.GUESTS) | processes.load(socket, processes.SUPERVISED)
        return {name: state.started for name, state in states.items() if name != "watcher"}

    def apply(self) -> dict[str, Any]:
        """Apply the files, and return the devices of each announced restart. Exactly those programs must restart."""
        self.save()
        before = self.starts()
        restarts = json.loads(self.house.kv("apply", ".", "--yes", "--format", "json"))["restarts"]
        after = self.starts()
        programs = {restart["program"] for restart in restarts if "binding" not in restart}
        assert programs == {name for name, started in before.items() if after[name] != started}
        return {restart.get("binding", restart["program"]): restart["devices"] for restart in restarts}


def test_edits_restart_what_the_plan_names_and_no_device_notices(real_house: RealHouse) -> None:
    edited = EditedHouse(real_house)
    host = edited.host
    with edited.heating() as plugs:
        host["node"] |= {"log-level": "debug", "log-format": "text"}
        host["broker"]["log-level"] = "error"
        host["web"]["log-level"] = "info"
        host["mqtt"] = {"log-level": "warning"}
        edited.files["values"]["home.lamp"] = plug("lamp")
        edited.files |= {"zone": "Europe/Berlin", "backup": False}
        broker = host["broker"]["listen"]
        user, password = real_house.mqtt_login("garden", "garden")
        edited.files["agents"] = {"mqtt.house.garden": {"bridge": broker, "topics": ["garden/# in 0 far/"]}}
        real_house.write(json.dumps({"mqtt": {broker: {"user": user, "password": password}}}), "secrets.yaml")
        assert edited.apply() == {}

        logged = len(real_house.log)
        host["node"]["limits-max-connections"] = 300
        del edited.files["values"]["home.lamp"]
        edited.save()
        assert "restart node on house\n    interrupts commands to home.heater" in real_house.kv("plan", code=1)
        assert list(edited.apply()) == ["node"]
        wait_for(lambda: "INFO    house  ready" in real_house.log[logged:], "the node's line in the new format")
        assert "INFO    mqtt" not in real_house.log[logged:]

        host["broker"]["will-grace"] = 5
        host["web"]["listen"] = f"127.0.0.1:{free_port()}"
        edited.files["values"]["home.pump"]["mqtt"]["stale_after"] = 7200
        assert edited.apply() == {"broker": BOTH, "web": [], "agent.mqtt.house.home-pump": BOTH[1:]}
        assert "INFO    web  ending" in real_house.log[logged:]

        wait_for(lambda: real_house.kv("errors", code=None) == "no errors", "the bridge's connection")
        real_house.write(json.dumps({"mqtt": {broker: {"user": user, "password": "wrong"}}}), "secrets.yaml")
        assert edited.apply() == {"agent.mqtt.house.garden": []}
        wait_for(lambda: "check the user and password" in real_house.kv("errors", code=None), "the refused login")
        real_house.kv("set", "home.pump", "false")
        assert b"true" not in plugs.commands
        assert plugs.switched == {"pump"}


def test_an_agent_that_an_edit_moves_leaves_its_devices_as_they_were(real_house: RealHouse) -> None:
    attic = EditedHouse(RealHouse(real_house.root / "a", "attic"))
    cellar = EditedHouse(RealHouse(real_house.root / "b", "cellar"))
    cellar.host["node"]["peer"] = attic.host["node"]["listen"]
    attic.host["mqtt"] = {}
    attic.files["hosts"]["cellar"] = cellar.host
    cellar.files = attic.files
    cellar.save()
    invitation = real_house.root / "invitation"
    with attic.heating() as plugs:
        attic.house.kv("cluster", "invite", "cellar", "--file", invitation)
        with cellar.house.up("--host", "cellar", "--invitation", invitation):
            cellar.host["mqtt"] = attic.host.pop("mqtt")
            cellar.host["node"]["log-level"] = "warning"
            cellar.host["web"]["listen"] = f"127.0.0.1:{free_port()}"
            attic.save()
            before = cellar.starts()
            assert json.loads(attic.house.kv("apply", ".", "--yes", "--format", "json"))["restarts"] == [
                {"program": "mqtt/house", "host": "attic", "moves": True, "devices": [HEATER, PUMP]},
                {"program": "web", "host": "cellar", "moves": False, "devices": []},
            ]
            assert [name for name, started in before.items() if cellar.starts()[name] != started] == ["web"]
            wait_for(lambda: len(plugs.commands) >= 4, "the fail-safe values, and the former ones")
            assert plugs.states == {"heater": b"true", "pump": b"false"}
