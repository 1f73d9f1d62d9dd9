"""``kv apply`` starts nothing, and leaves nothing on in silence, even if it removes an agent."""

from __future__ import annotations

import json

import pytest

from tests.house.plugs import plugs_at
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for
from tests.support.releases import environment_of, unpacked

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

HELPERS = "values:\n  home.cold: {kind: switch, initial: true}\n  home.leak: {kind: leak, initial: false}\n"
HEAT = {"in": "home", "while": "cold", "do": {"heater": True}, "else": {"heater": False}}
LEAK = {"in": "home", "level": "safety", "while": "leak", "do": {"heater": False}, "else": {"restore": "heater"}}
GUARD = {"in": "home", "while": "leak", "do": {"heater": False}, "else": {"heater": True}}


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


def test_the_error_of_the_last_rule_outlives_its_agent_until_a_command(real_house: RealHouse) -> None:
    house = real_house
    house.write(text(guard=GUARD))
    with house.up(), plugs_at(house) as plugs:
        plugs.names = {"plug": "heater"}
        house.kv("set", "home.heater", "true")
        house.kv("set", "home.leak", "true")
        house.until("home.heater", False)
        house.write(text())
        assert "home.heater stays off" in house.kv("apply", "--yes", code=None)
        wait_for(lambda: "rules" not in house.kv("agent", "status", code=None), "the end of the rules' agent")
        assert "home.heater stays off, as the rule house.guard has left it" in house.kv("doctor", code=None)
        assert plugs.commands == [b"true", b"false"]
        house.kv("set", "home.heater", "false")
        wait_for(lambda: "stays off" not in house.kv("errors", "list"), "the end of the error")


def test_an_apply_that_removes_the_last_calendar_ends_its_matches(real_house: RealHouse) -> None:
    house = real_house
    calendar = {
        "cal.house.family": {"zone": "UTC"},
        "cal.house.family.sauna": {"match": "Sauna", "dest": "home.heater"},
    }
    house.write(text() + f"agents: {json.dumps(calendar)}\n")
    with house.up(), plugs_at(house) as plugs:
        plugs.names = {"plug": "heater"}
        house.kv("cal", "add", "family", "Sauna", "now")
        house.until("home.heater", True)
        house.write(text())
        assert "home.heater goes off" in house.kv("apply", "--yes", code=None)
        house.until("home.heater", False)


@pytest.mark.proof
@pytest.mark.needs("git:history")
@pytest.mark.parametrize(("rule", "value"), [(GUARD, False), (HEAT | {"while": "leak"}, True)], ids=["guard", "heat"])
def test_the_upgrade_moves_nothing_for_a_disabled_rule(
    real_house: RealHouse, tmp_path, monkeypatch, rule, value
) -> None:
    house = real_house
    house.write(text(it=rule))
    with monkeypatch.context() as earlier:
        for name, setting in environment_of(unpacked("1.0.0", tmp_path)).items():
            earlier.setenv(name, setting)
        with house.up(), plugs_at(house) as plugs:
            plugs.names = {"plug": "heater"}
            house.kv("set", "home.leak", "true")
            house.until("home.heater", value)
            house.write(text(it=rule | {"enabled": False}))
            house.apply()
    with house.up():
        stays = f"home.heater stays {'on' if value else 'off'}"
        wait_for(lambda: stays in house.kv("errors", "list"), "the error")
        assert json.loads(house.kv("get", "home.heater.set", "--format", "json")) is value
