"""Typed values in a secured house that runs by ``kv up``."""

from __future__ import annotations

import pytest

from kvhouse.host.hosts import SETTINGS_SUFFIX
from kvnode.client import sync
from kvnode.core.path import Path
from kvnode.model.applied import RECORD, record_of
from tests.house.test_following import open_errors
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]

VALUES = """\
values:
  home.den.rain: {kind: switch, initial: no}
  home.den.lamp: {kind: light, set: yes, mqtt: {command_topic: lamp/set, heartbeat: 5 min}}
  home.den.alarm: {kind: time_of_day, initial: "6:30"}
"""
RULES = "rules:\n  dry:\n    in: home.den\n    while: ! rain\n    do:\n      light in home: on\n"


def test_a_plan_shows_its_reading_and_helpers_get_a_first_value(real_house: RealHouse) -> None:
    house = real_house
    house.write(VALUES)
    with house.up(), sync.connect(house.address) as client:
        assert client.get("home.den.alarm").value == "06:30"
        client.set("home.den.alarm", "07:00")
        house.write(VALUES + RULES)
        shown = "+ agent.rules.house.dry\n    while not home.den.rain\n    do: home.den.lamp = true\n"
        planned = house.kv("plan", ".", code=1)
        assert shown in planned
        assert "1 to add" in planned
        applied = house.kv("apply", ".", "--yes")
        assert "applied: 1 added" in applied
        assert "to add" not in applied
        house.until("home.den.lamp.set", True)
        assert client.get("home.den.alarm").value == "07:00"


@pytest.mark.proof
@pytest.mark.parametrize(
    ("typed", "applied", "error"),
    [
        ("while: 'true'\n    do: {lamp: on, rain: of}", {"while": "true", "do": {"lamp": "on", "rain": "of"}}, "mean"),
        ("while: ! true or rain\n    do: {lamp: on}", {"while": "true or rain", "do": {"lamp": "on"}}, "without the !"),
    ],
)  # fmt: skip
def test_a_house_that_was_applied_unchecked_keeps_running(real_house: RealHouse, typed, applied, error) -> None:
    house, rule = real_house, Path.parse("agent.rules.house.old")
    house.write(VALUES + "rules:\n  old: {in: home.den, while: 'false', do: {lamp: on}}\n")
    with house.up(), sync.connect(house.address) as client:
        client.set(rule, {"in": "home.den", **applied})
        house.until("home.den.lamp.set", True)
        paths = [row.path for top in ("agent", "@.about") for row in client.tree(top)]
        client.set(RECORD, record_of({path: client.get(path).value for path in paths}))
    for saved in house.root.rglob(f"*{SETTINGS_SUFFIX}"):  # release 0.3 saved none
        saved.unlink()
    house.write(f"{VALUES}rules:\n  old:\n    in: home.den\n    {typed}\n")
    with house.up(), sync.connect(house.address) as client:
        wait_for(lambda: error in str(open_errors(house)), "the error")
        house.until("@.status.agent.rules.house", lambda status: status["state"] == "running")
        assert client.get("@.rules.house.old").value["active"]
