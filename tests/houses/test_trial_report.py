"""The report of a trial as evidence. The test plays the old controller, which runs pumps for 5 minutes."""

from __future__ import annotations

from typing import Any

import anyio
import pytest

from kvagents.rules.trial.report import RuleResult, read_report
from kvhouse.testing import House, run_house

pytestmark = pytest.mark.slow

RUN_S = 300
RULES = {
    "right": [{"pump": True}, "5 min", {"pump": False}],
    "long": [{"pump": True}, "20 min", {"pump": False}],
    "short": [{"pump": True}, "1 min", {"pump": False}],
    "endless": {"pump": True},
    "idle": ["10 min", {"pump": False}],
}


async def build(house: House, steps: dict[str, Any]) -> None:
    """Each rule has a room with a pump, and all share the key."""
    await house.add_host("pi")
    await house.load({"@.trial": True})
    await house.add_device("bus", "mqtt", "pi")
    await house.wire("contact", "home.key", "bus")
    for name, do in steps.items():
        await house.wire("relay", f"home.{name}.pump", "bus")
        rule = {"in": f"home.{name}", "when": "home.key", "if": "value", "do": do}
        await house.load({f"agent.rules.house.{name}": rule})
    await house.add_agent("rules", "house", "pi")
    await anyio.sleep(6)


async def run_pumps(house: House, names: list[str], run_s: float, pause_s: float) -> None:
    await house.turn("home.key", True)
    for name in names:
        await house.turn(f"home.{name}.pump", True)
    await anyio.sleep(1)
    await house.turn("home.key", False)
    await anyio.sleep(run_s - 1)
    for name in names:
        await house.turn(f"home.{name}.pump", False)
    await anyio.sleep(pause_s)


async def results(house: House) -> dict[str, RuleResult]:
    async with house.client() as kv:
        return {result.view.rule: result for result in (await read_report(kv)).rules}


def test_wrong_times_and_missing_steps_differ_and_a_step_without_effect_proves_nothing() -> None:
    async def story(house: House) -> None:
        await build(house, RULES)
        await run_pumps(house, list(RULES.keys() - {"idle"}), RUN_S, 1000)
        await house.program("rules/house").stop()
        await house.start("rules/house")
        await anyio.sleep(6)
        await run_pumps(house, list(RULES.keys() - {"idle"}), RUN_S, 1000)
        found = await results(house)
        assert {name: result.tally.verdict for name, result in found.items()} == {
            "right": "agrees",
            "long": "differs",
            "short": "differs",
            "endless": "differs",
            "idle": "untested",
        }
        assert list(found["right"].lines()) == ["house.right: agreed 4 times of 4"]
        assert list(found["idle"].lines()) == ["house.idle: untested; 2 steps would have changed nothing"]
        assert found["long"].value()["apart_s"] == {"home.long.pump": pytest.approx(2 * 900, abs=2)}
        assert found["short"].value()["apart_s"] == {"home.short.pump": pytest.approx(2 * 240, abs=2)}
        assert "the house regularly does this 15 min before the rule" in "\n".join(found["long"].lines())

    run_house(story)


def test_a_person_who_stops_the_pump_early_is_no_difference() -> None:
    async def story(house: House) -> None:
        await build(house, {"right": RULES["right"]})
        for run_s in (40, RUN_S, 40, 95, 130):
            await run_pumps(house, ["right"], run_s, 320 - run_s)
        tally = (await results(house))["right"].tally
        assert (tally.verdict, tally.others) == ("agrees", 4)

    run_house(story)


@pytest.mark.parametrize(("is_reported", "verdict"), [(False, "agrees"), (True, "differs")])
def test_a_part_that_the_house_never_reports_is_unknown(is_reported: bool, verdict: str) -> None:
    async def story(house: House) -> None:
        await house.add_host("pi")
        await house.load({"@.trial": True})
        await house.add_device("bus", "mqtt", "pi")
        await house.wire("contact", "home.key", "bus")
        await house.wire("relay", "home.lamp", "bus", {"kind": "light"})
        await house.wire("setpoint", "home.lamp.brightness", "bus", {"kind": "brightness"})
        await anyio.sleep(6)
        rule = {"in": "home", "when": "key", "if": "value", "do": {"lamp": True, "home.lamp.brightness": 40}}
        await house.load({"agent.rules.house.hall": rule})
        await house.add_agent("rules", "house", "pi")
        await anyio.sleep(6)
        await house.turn("home.key", True)
        await house.turn("home.lamp", True)
        if is_reported:
            await house.turn("home.lamp.brightness", 70)
        await anyio.sleep(15)
        assert (await results(house))["hall"].tally.verdict == verdict

    run_house(story)
