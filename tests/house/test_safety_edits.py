"""In a secured house, a safety hold lasts until its rule ends it or is deleted, whatever else is edited."""

from __future__ import annotations

import json

import pytest

from kvagents.framework.running.rights import rights_from
from kvagents.framework.running.survey import survey
from kvhouse.files.placing import hosts_of
from kvhouse.planning import letting_go, roster
from kvhouse.planning.tree import Tree
from kvnode.core.path import Path
from tests.house.plugs import plugs_at
from tests.house.test_exporting import house_of
from tests.support.houses import RealHouse, real_house

__all__ = ["real_house"]
RULES = Path.parse("agent.rules.house")
HOLD = Path(("@", "holds", "home", "main", "set", "rules/house.leak"))
LEAK = {"in": "home", "level": "safety", "while": "wet", "do": {"main": False}}
VALUES = """
values:
  home.wet: {kind: switch, initial: false}
  home.main:
    kind: switch
    set: true
    mqtt: {topic: zigbee2mqtt/main, command_topic: zigbee2mqtt/main/set}
"""


def text_with(rule: dict) -> str:
    return f"{VALUES}rules:\n  leak: {json.dumps(rule)}\n"


@pytest.mark.parametrize(
    ("edit", "may_hold"),
    [
        ({RULES / "leak": LEAK | {"while": "wet or"}}, True),
        ({RULES / "leak": LEAK | {"level": "safty"}}, True),
        ({RULES / "leak": LEAK | {"enabled": False}}, True),
        ({RULES / "leak": "{while: wet"}, True),
        ({RULES: {"enabled": False}}, True),
        ({RULES: {"zone": "Europe/Berlim"}}, True),
        ({RULES / "leak": {key: value for key, value in LEAK.items() if key != "level"}}, False),
    ],
)
def test_a_rule_that_does_not_run_keeps_its_right_to_hold(edit: dict, may_hold: bool) -> None:
    house = house_of(text_with(LEAK))

    def rights(entries: dict, held: dict) -> dict:
        return roster.rights(survey(entries), Tree({}, None, [], held, False), house.agents)

    after = rights(house.entries | edit, rights(house.entries, {}))
    assert rights_from(after["rules-house"]).may(HOLD, "write") == may_hold
    assert rights(house.entries | edit, after) == after


def test_a_renamed_rule_owns_the_holds_of_its_former_name() -> None:
    states = {Path.parse("@.rules.house.flood"): {"active": True, "holder": "rules/house.leak"}}
    assert "rules/house.leak" in letting_go.holders([RULES / "flood"], states)
    assert not letting_go.holders([], states)


def test_a_disabled_rule_is_placed_like_a_running_one() -> None:
    hosts = "hosts:\n  attic: {}\n  cellar: {mqtt: {}}\n"
    for rule in (LEAK, LEAK | {"enabled": False}):
        house = house_of(hosts + text_with(rule))
        assert hosts_of(house, RULES) == ["cellar"]


@pytest.mark.integration
@pytest.mark.timeout(400)
def test_the_water_main_stays_shut_until_its_rule_is_deleted(real_house: RealHouse) -> None:
    house = real_house
    house.write(text_with(LEAK))
    with house.up(), plugs_at(house) as plugs:
        plugs.names = {"valve": "main"}
        house.kv("set", "home.main", "true")
        house.kv("set", "home.wet", "true")
        house.until("home.main", False)

        binding = "agent.mqtt.house.home-main"
        for path, entry in ((RULES / "leak", LEAK | {"while": "wet or"}), (binding, {"topik": "main"})):
            house.kv("set", path, json.dumps(entry))
            house.kv("apply", "--yes", code=None)  # this waits until the host has derived the rights again
            house.kv("apply", "--yes", "--force")
        house.write(text_with(LEAK | {"enabled": False}))
        assert "home.main stays off" in house.kv("apply", "--yes", code=None)
        house.kv("plan")
        assert "rule house.leak" in house.kv("set", "home.main", "true", code=4)
        assert plugs.commands.count(b"true") == 1

        house.write(VALUES)
        house.apply()
        house.kv("set", "home.main", "true")
        assert plugs.commands[-1] == b"true"


@pytest.mark.integration
@pytest.mark.timeout(400)
def test_the_water_main_stays_shut_while_its_rule_moves_to_another_agent(real_house: RealHouse) -> None:
    values = VALUES + "".join(f"  home.{name}: {{kind: switch, initial: false}}\n" for name in ("checked", "runs"))
    rule = json.dumps(LEAK | {"until": "checked"})
    house = real_house
    house.write(f"{values}rules:\n  leak: {rule}\n")
    with house.up(), plugs_at(house) as plugs:
        plugs.names = {"valve": "main"}
        house.kv("set", "home.main", "true")
        house.kv("set", "home.wet", "true")
        house.until("home.main", False)
        house.kv("set", "home.wet", "false")

        witness = "agent.rules.cellar.witness: {while: not home.checked, do: {home.runs: true}}"
        moved = f"agents:\n  rules.cellar: {{}}\nentries:\n  agent.rules.cellar.leak: {rule}\n  {witness}\n"
        house.write(values + moved)
        house.apply()
        house.until("home.runs", True)
        assert "rule cellar.leak" in house.kv("set", "home.main", "true", code=4)
        assert plugs.commands.count(b"true") == 1

        house.kv("set", "home.checked", "true")
        house.until("home.main", True)
