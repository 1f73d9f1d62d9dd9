"""``kv plan``, the page's Save and the running agent say the same about a rule."""

from __future__ import annotations

import json

import pytest

from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = pytest.mark.integration

HOUSE = """
zone: Europe/Berlin
values:
  home.door: {kind: open, initial: false}
  home.lamp: {kind: light, initial: false}
  home.scene.film: {}
rules:
  film: {when: home.scene.film, do: {home.lamp: false}}
  bell: {when: home.door, do: {event: {home.notify: Ring}}}
  morning: {at: "07:00", do: {home.lamp: true}}
"""
FAULTY = {
    "typo": ({"when": "home.dor", "do": {"home.lamp": True}}, "nothing provides home.dor; did you mean home.door?"),
    "unheard": ({"when": "home.door", "do": {"event": {"home.notify": "Hi"}}}, "no channel takes the messages at"),
}
FOLLOW = {"in": "home", "while": "door", "do": {"lamp": True}, "else": {"lamp": False}}
INVERT = {"in": "home", "while": "lamp", "do": {"door": False}, "else": {"door": True}}


def problems(house: RealHouse) -> dict[str, str]:
    rows = map(json.loads, house.kv("--format", "jsonl", "rules", "list").splitlines())
    return {row["rule"].removeprefix("house."): row["problem"] for row in rows if row["state"] == "error"}


def test_all_three_say_the_same(real_house: RealHouse) -> None:
    house = real_house
    house.write(HOUSE)
    with house.up():
        house.log_in()
        for name, (rule, _) in FAULTY.items():
            house.kv("set", f"agent.rules.house.{name}", json.dumps(rule))
        wait_for(lambda: problems(house).keys() == {*FAULTY, "bell"}, "the warnings of the agent")
        running = problems(house)
        house.write(HOUSE.replace("07:00", "07:30").replace("open, initial: false", "open, initial: true"))
        planned = house.kv("plan", ".", code=1)
        for name, (rule, message) in FAULTY.items():
            tried = house.page("POST", "calls/rules.replay", {"path": f"agent.rules.house.{name}", "entry": rule})
            assert all(message in said for said in (running[name], planned, tried["warnings"][0]))
        assert 'at changes from "07:00" to "07:30"' in planned
        assert "initial has no effect on a helper that has a value: change home.door with kv set" in planned

        house.kv("set", "agent.rules.house.zebra", json.dumps(FOLLOW))
        house.write(f"{HOUSE}  back: {json.dumps(INVERT)}\n")
        assert "part of a loop: zebra -> back -> zebra" in house.kv("plan", ".", code=2)
