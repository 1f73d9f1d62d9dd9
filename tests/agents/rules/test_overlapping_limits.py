"""A rule whose ``while`` and ``until`` hold at the same time does not begin and end without a pause."""

from __future__ import annotations

from tests.agents.rules.house import House

PUMP = {"in": "home", "while": "dry", "until": "empty", "do": {"pump": True}, "else": {"pump": False}}


def test_a_rule_stays_ended_while_its_until_holds():
    home = House({"water": PUMP}, dry=True, empty=False)
    home.set("00:10", "home.empty", True)
    home.set("00:20", "home.empty", False)
    assert home.log() == ["00:00:00 home.pump = True", "00:10:00 home.pump = False", "00:20:00 home.pump = True"]


def test_a_rule_does_not_begin_while_its_until_holds():
    home = House({"water": PUMP}, dry=False, empty=True)
    home.set("00:10", "home.dry", True)
    assert home.log() == []


def test_a_safety_rule_does_not_end_while_its_cause_lasts():
    rule = {"in": "home", "while": "wind > 12", "until": "calm", "level": "safety", "do": {"awning": 0}}
    home = House({"storm": rule | {"else": {"over": True}}}, wind=20, calm=False)
    home.set("00:10", "home.calm", True)
    home.set("00:20", "home.wind", 3)
    assert [line for line in home.log() if "home.over" in line] == ["00:20:00 home.over = True"]
