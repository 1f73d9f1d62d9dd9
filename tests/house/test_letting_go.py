"""``kv apply`` leaves nothing on, even if it removes the last rule or the last device of an agent."""

from __future__ import annotations

import json

import pytest

from tests.house.plugs import plugs_at
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

HELPERS = "values:\n  home.cold: {kind: switch, initial: true}\n  home.leak: {kind: leak, initial: false}\n"
HEAT = {"in": "home", "while": "cold", "do": {"heater": True}, "else": {"heater": False}}
LEAK = {"in": "home", "level": "safety", "while": "leak", "do": {"heater": False}, "else": {"restore": "heater"}}


def text(*, topic: str | None = "heater", **rules: dict) -> str:
    topics = {"topic": f"zigbee2mqtt/{topic}", "command_topic": f"zigbee2mqtt/{topic}/set"}
    plug = f"  home.heater: {json.dumps({'kind': 'switch', 'set': True, 'mqtt': topics})}\n" if topic else ""
    return HELPERS + plug + (f"rules: {json.dumps(rules)}\n" if rules else "")


def test_an_apply_switches_off_what_loses_its_owner(real_house: RealHouse) -> None:
    house = real_house
    house.write(text())
    with house.up(), plugs_at(house) as plugs:
        plugs.names = {"plug": "heater"}
        for edited in (text(), text(topic="other", heat=HEAT), text(topic=None)):
            house.write(text(heat=HEAT))
            house.apply()
            wait_for(lambda: plugs.commands[-1:] == [b"true"], "the heater")
            house.until("home.heater", True)
            house.write(edited)
            assert " stays " not in house.kv("apply", "--yes", code=None)
            wait_for(lambda: plugs.commands[-1] == b"false", f"the end of the heater in {edited}")


def test_an_apply_that_removes_the_last_safety_rule_undoes_no_protection(real_house: RealHouse) -> None:
    house = real_house
    house.write(text(leak=LEAK))
    with house.up(), plugs_at(house) as plugs:
        plugs.names = {"plug": "heater"}
        house.kv("set", "home.heater", "true")
        house.kv("set", "home.leak", "true")
        house.until("home.heater", False)
        house.write(text())
        assert "home.heater stays off" in house.kv("apply", "--yes", code=None)
        assert "nothing is held" in house.kv("holds", code=None)
        assert "rule house.leak" in house.kv("why", "home.heater")
        house.kv("set", "home.heater", "true")
        assert plugs.commands.count(b"true") == 2
