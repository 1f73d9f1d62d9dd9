"""A trial in a simulated house. The test plays the old controller, by operating the devices."""

from __future__ import annotations

import json
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework import Failed, ask
from kvagents.framework.tree.reads import values_below
from kvagents.rules.trial.report import read_report
from kvagents.rules.trial.tally import Tally, tally_of
from kvhouse.testing import House, run_house
from kvnode.codec.values import from_json
from kvnode.core.path import Path
from kvnode.model.effects import INBOX
from kvnode.model.trial import HELD_BACK, TRIAL, HandOver, HouseTrial, hand_overs_in
from tests.houses.test_house import Diarist

RULE, LAMP = Path.parse("agent.rules.house.hall"), Path.parse("home.lamp")
TOGGLE = {"in": "home", "when": "key", "do": {"lamp": {"expr": "not lamp"}}, "hands": "1 h"}


async def build(house: House, rule: dict[str, Any], kind: str = "knx") -> None:
    await house.add_host("pi")
    await house.load({"@.trial": True})
    await house.add_device("bus", kind, "pi")
    await house.wire("relay", "home.lamp", "bus", {"fail_safe": True})
    await house.wire("contact", "home.key", "bus")
    await house.add_agent("rules", "house", "pi")
    await house.load({str(RULE): rule})
    await anyio.sleep(6)


async def tally(house: House) -> Tally:
    await anyio.sleep(12)
    async with house.client() as kv:
        return (await read_report(kv)).rules[0].tally


@pytest.mark.slow
def test_a_toggle_agrees_whichever_controller_is_faster_and_across_a_restart() -> None:
    async def story(house: House) -> None:
        await build(house, TOGGLE)
        assert str(await tally(house)) == "untested"
        for first, second in (("home.key", "home.lamp"), ("home.lamp", "home.key")):
            for value in (True, False):
                await house.turn(first, value)
                await anyio.sleep(0.2)
                await house.turn(second, value)
                await anyio.sleep(0.4)
            await anyio.sleep(2)
            await house.program("rules/house").stop()
            await house.start("rules/house")
            await anyio.sleep(3)
        assert str(await tally(house)) == "agreed 4 times of 4"

    run_house(story)


@pytest.mark.slow
def test_both_sorts_of_difference_are_told_from_a_person() -> None:
    async def story(house: House) -> None:
        await build(house, {"in": "home", "when": "key", "if": "value", "do": {"lamp": True}})
        await house.turn("home.key", True)
        await anyio.sleep(15)
        await house.turn("home.key", False)
        await house.turn("home.lamp", True)
        await anyio.sleep(5)
        await house.turn("home.lamp", False)
        result = await tally(house)
        assert str(result) == "agreed 0 times of 2; 1 other change of its devices"
        assert [(one.cause, one.house, one.would) for one in result.differences] == [
            ("when home.key", None, True),
            ("home.key = false", True, None),
        ]

    run_house(story)


@pytest.mark.slow
def test_a_faster_timer_of_the_old_controller_does_not_cancel_that_of_the_rule() -> None:
    async def story(house: House) -> None:
        await build(house, {"in": "home", "while": "lamp", "for": 5, "do": {"lamp": False}})
        await house.turn("home.lamp", True)
        await anyio.sleep(4.9)
        await house.turn("home.lamp", False)
        assert str(await tally(house)).startswith("agreed 1 time of 1")

    run_house(story)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["knx", "mqtt"])
def test_only_what_is_handed_over_acts_and_nothing_is_made_up_for(kind: str) -> None:
    async def story(house: House) -> None:
        await build(house, TOGGLE | {"hands": 0}, kind)
        storm = {"in": "home", "while": "key", "level": "safety", "do": {"lamp": False}}
        await house.load({"agent.rules.house.storm": storm})
        async with house.client() as kv:
            assert await kv.command(LAMP, True) == HELD_BACK
            for paths, writes in (((), []), ((LAMP,), []), ((LAMP, RULE), [True]), ((), [True])):
                await kv.set(TRIAL / RULE, HandOver(RULE, paths).value())
                await anyio.sleep(3)
                await house.turn("home.key", not house.channel("home.key").value)
                await anyio.sleep(3)
                assert [move.value for move in house.channel("home.lamp").writes] == writes
        await house.program(f"{kind}/bus").stop()
        await anyio.sleep(1)
        assert len(house.channel("home.lamp").writes) == 1

    run_house(story)


@pytest.mark.slow
def test_only_false_ends_a_trial() -> None:
    async def story(house: House) -> None:
        await build(house, TOGGLE)
        async with house.client() as kv:
            for typed in ("ture", "yes", "false", "", 1, 0, {"on": True}):
                await kv.set(TRIAL, typed)
                await anyio.sleep(3)
                assert await kv.command(LAMP, True) == HELD_BACK
            assert house.channel("home.lamp").writes == []
            await kv.set(TRIAL, False)
            await anyio.sleep(3)
            await kv.command(LAMP, True)
        assert house.channel("home.lamp").value is True

    run_house(story)


async def hand_over(house: House, *paths: Path) -> None:
    async with house.client() as kv:
        await kv.set(TRIAL / RULE, HandOver(RULE, paths).value())
    await anyio.sleep(3)


@pytest.mark.slow
@pytest.mark.parametrize("is_still_wanted", [False, True])
def test_a_second_hand_over_sets_only_what_the_rule_wants_now(is_still_wanted: bool) -> None:
    async def story(house: House) -> None:
        await build(house, {"in": "home", "while": "key", "do": {"lamp": True}})
        await hand_over(house, LAMP, RULE)
        await house.turn("home.key", True)
        await anyio.sleep(3)
        await hand_over(house, LAMP)
        await hand_over(house)
        await house.turn("home.key", is_still_wanted)
        await house.turn("home.lamp", False)
        await anyio.sleep(3)
        await hand_over(house, LAMP)
        assert house.channel("home.lamp").value is False
        await hand_over(house, LAMP, RULE)
        await anyio.sleep(5)
        assert house.channel("home.lamp").value is is_still_wanted

    run_house(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    "rule",
    [
        {"while": "lamp", "for": 60, "do": {"lamp": False}},
        {"when": [{"becomes": "lamp", "for": 60}], "do": {"lamp": False}},
        {"when": "lamp", "if": "value", "do": ["60 s", {"lamp": False}]},
    ],
)
def test_a_deadline_survives_the_hand_over(rule: dict[str, Any]) -> None:
    async def story(house: House) -> None:
        await build(house, {"in": "home"} | rule)
        await house.turn("home.lamp", True)
        await anyio.sleep(20)
        await hand_over(house, LAMP)
        await hand_over(house, LAMP, RULE)
        await anyio.sleep(30)
        assert house.channel("home.lamp").value is True
        await anyio.sleep(6)
        assert house.channel("home.lamp").value is False

    run_house(story)


@pytest.mark.slow
def test_the_start_of_a_trial_gives_an_output_that_kvnode_has_set_its_fail_safe_value() -> None:
    async def story(house: House) -> None:
        await house.add_host("pi")
        await house.add_device("bus", "knx", "pi")
        valve = await house.wire("relay", "home.valve", "bus", {"fail_safe": False})
        lamp = await house.wire("relay", "home.lamp", "bus", {"fail_safe": False})
        await anyio.sleep(6)
        await house.turn("home.lamp", True)
        await anyio.sleep(1)
        async with house.client() as kv:
            await kv.command("home.valve", True)
            await kv.set(TRIAL, True)
        await anyio.sleep(3)
        assert (valve.value, lamp.value) == (False, True)

    run_house(story)


@pytest.mark.slow
def test_messages_go_to_the_inbox_and_a_plug_in_waits_for_the_end_of_the_trial() -> None:
    async def story(house: House) -> None:
        await build(house, {"when": "home.key", "do": {"event": {"home.notify": "Ding"}, "mqtt.gong": "on"}})
        await house.add_device("phone", "notify", "pi")
        phone = await house.wire("inbox", "home.notify", "phone")
        plug_in = await house.add_agent(Diarist, "one", "pi")
        await anyio.sleep(3)
        await house.turn("home.key", True)
        async with house.client() as kv:
            await kv.send("home.notify", "Dong")
            await anyio.sleep(3)
            assert {entry["message"] for entry in (await values_below(kv, INBOX)).values()} == {"Ding", "Dong"}
            assert not (plug_in.data / "diary").exists()
            with pytest.raises(Failed, match="this is a trial"):
                async with ask(kv, "notify/phone", "test phone.home_notify", {}) as parts:
                    await anext(parts)
            await kv.delete(TRIAL)
            await anyio.sleep(5)
            assert await values_below(kv, Path.parse("mqtt")) == {}
        assert phone.writes == []
        assert (plug_in.data / "diary").exists()

    run_house(story)


def stored_entries(format: int) -> dict[Path, Any]:
    stored = json.loads((FilePath(__file__).parents[1] / f"fixtures/trial-{format}/entries.json").read_text())
    return {Path.parse(path): from_json(value) for path, value in stored.items()}


def test_the_entries_of_format_2_keep_their_meaning() -> None:
    entries = stored_entries(2)
    (record,) = hand_overs_in(entries).values()
    assert (record.automation, record.paths) == ("automation.stairs", ())
    tally = Tally.from_value(entries[tally_of(RULE)]).judged()
    assert str(tally) == "agreed 2 times of 25; 2 steps would have changed nothing"
    assert tally.apart_s(tally.written) == {"home.lamp": 1900}


def test_the_entries_of_format_1_keep_their_meaning() -> None:
    entries = stored_entries(1)
    trial = HouseTrial.of(entries)
    assert trial.holds_back(LAMP)
    assert not trial.holds_back(Path.parse("home.hall.lamp.brightness"))
    assert str(Tally.from_value(entries[tally_of(RULE)])) == "agreed 41 times of 43; 6 other changes of its devices"
