"""What kvnode says is true at the device, and the law catches it if it is not."""

from __future__ import annotations

import pytest

from kvhouse.testing import play
from kvhouse.testing.journal import Journal
from kvhouse.testing.scenario import LawsBroken
from tests.houses.test_planted_bugs import Bug, plant, returns, yields

pytestmark = pytest.mark.slow

FRAMEWORK = "kvagents.framework"
HOUSE = """
    hosts pi
    device bus mqtt on pi
    alarm home.leak on bus
    sensor home.temp on bus
    relay home.main on bus
    relay home.heater on bus
    relay home.lamp on bus
    setpoint home.valve on bus
    entry agent.rules.house.leak {in: home, level: safety, while: leak, do: {main: false}}
    entry agent.rules.house.heat {in: home, while: temp < 8, do: {heater: true}, else: {heater: false}}
    entry agent.pid.house.floor {input: home.temp, goal: 3, output: home.valve, kp: 20}
    agent rules house on pi
    agent pid house on pi
    run 10 s
    set home.main true
    turn home.leak true
    run 20 s
"""
TYPO = "change agent.rules.house.leak {while: leak or}"
DISABLED = "change agent.rules.house.leak {enabled: false}"
EDITS = {
    TYPO: "home.main stays off",
    DISABLED: "home.main stays off",
    "change agent.rules.house.heat {while: temp <}": "",
    "delete agent.rules.house.heat": "",
    "delete agent.pid.house.floor": "",
    "change agent.mqtt.bus.home_heater {enabled: false}": "",
    "replace home.heater": "",
    "set home.lamp true\nreplace home.lamp": "home.lamp stays on at the old address",
    "replace home.lamp": "",
    "delete agent.rules.house.leak": "home.main stays off",
}


def lived(steps: str) -> Journal:
    return play(f"{HOUSE}{steps}\nrun 40 s\nturn home.temp 20\nrestart rules/house\nrun 40 s\ncheck assurances")


@pytest.mark.parametrize(("edit", "warning"), EDITS.items())
def test_a_warning_comes_true(edit: str, warning: str) -> None:
    [(_, warnings)] = lived(edit).edits
    assert [warning in line for line in warnings if " stays " in line] == [True] * bool(warning)


LOSES_ITS_RIGHTS = {
    f"{FRAMEWORK}.driving.manual.keep_held_value": returns(None),
    "kvhouse.planning.roster.dormant_holds": returns(()),
    "kvhouse.planning.letting_go.holders": returns(set()),
}
LIES = {
    "a broken safety rule loses its rights": (TYPO, LOSES_ITS_RIGHTS, "home.main stays off"),
    "a disabled one does": (DISABLED, LOSES_ITS_RIGHTS, "home.main stays off"),
    "a command is only stored": (
        "set home.lamp true",
        {f"{FRAMEWORK}.driving.driver.OutputDriver.send": yields(True)},
        "home.(lamp|main) = True was called done",
    ),
    "a hold is only listed": (
        "turn home.main true",
        {f"{FRAMEWORK}.driving.safety.Safety.correct": returns(None)},
        "lists home.main as held",
    ),
    "a report is not replayed": (
        "stop mqtt/bus\nturn home.leak false\nstart mqtt/bus",
        {f"{FRAMEWORK}.tree.takeover.MissedEvents.is_due": returns(False)},
        "shows home.leak as a fresh True",
    ),
}


@pytest.mark.parametrize(("steps", "replacements", "finding"), LIES.values(), ids=LIES)
def test_the_law_catches_a_false_assurance(steps: str, replacements, finding: str, monkeypatch) -> None:
    if steps not in EDITS:
        lived(steps)
    plant(Bug(0, "assurances_hold", replacements), monkeypatch)
    with pytest.raises(LawsBroken, match=finding):
        lived(steps)
