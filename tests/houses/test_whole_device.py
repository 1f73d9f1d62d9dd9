"""``kv why`` explains all parts of a device, now and at an earlier time."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime

import anyio
import pytest

from kvhouse.testing.house import House, run_house
from kvnode.cli.commands.why import _logged, _past_lines
from kvnode.cli.commands.why_answer import answer
from kvnode.cli.commands.why_cause import cause_of
from kvnode.cli.errors import CliError
from kvnode.core.path import Path

pytestmark = pytest.mark.slow

LAMP, LEVEL, VALVE = "home.lamp", "home.lamp.brightness", "home.valve"
RULES = {
    "agent.rules.house.night": {"while": "home.dark", "do": {LEVEL: 20}},
    "agent.rules.house.fire": {"level": "safety", "while": "home.fire", "do": {LAMP: False}},
    "agent.rules.house.leak": {"level": "safety", "while": "home.leak", "do": {VALVE: False}, "else": {VALVE: False}},
}


def lived(story: Callable[[House], Awaitable[None]]) -> None:
    async def whole(house: House) -> None:
        await house.add_host("pi")
        await house.add_device("bus", "mqtt", "pi", None)
        await house.wire("relay", LAMP, "bus", {"kind": "light"})
        await house.wire("setpoint", LEVEL, "bus", {"kind": "brightness"})
        await house.wire("relay", VALVE, "bus", {"kind": "switch"})
        await house.wire("contact", "home.dark", "bus", {})
        await house.wire("contact", "home.leak", "bus", {"kind": "leak"})
        await house.wire("contact", "home.fire", "bus", {})
        await house.load(RULES | {"@.about.home.all": {"members": [Path.parse(LAMP), Path.parse(VALVE)]}})
        for kind in ("rules", "series"):
            await house.add_agent(kind, "house", "pi")
        await anyio.sleep(20)
        await story(house)

    run_house(whole)


async def command(house: House, path: str, value: object) -> str:
    async with house.client() as kv:
        result = await kv.command(path, value)
    await anyio.sleep(10)
    return str(result.outcome)


async def turn(house: House, path: str, value: object) -> None:
    await house.turn(path, value)
    await anyio.sleep(10)


def without_times(text: str) -> str:
    return re.sub(r" at \d\d:\d\d:\d\d UTC( on [\d-]+)?", "", text)


async def why(house: House, text: str) -> str:
    async with house.client() as kv:
        version = (await kv.get(text)).siblings[0]
        return without_times(answer(version, await cause_of(kv, Path.parse(text), version), house.now, UTC))


async def details(house: House, text: str) -> str:
    async with house.client() as kv:
        cause = await cause_of(kv, Path.parse(text), (await kv.get(text)).siblings[0])
    return "\n".join(cause.lines(house.now))


async def why_at(house: House, text: str, time: datetime) -> str:
    async with house.client() as kv:
        return without_times(_past_lines(await _logged(kv, Path.parse(text), time), UTC)[0])


def test_a_lamp_that_a_rule_has_dimmed():
    dimmed = "user set it; its brightness is 21: the rule house.night set it (while home.dark)"  # one step off

    async def story(house: House) -> None:
        await command(house, LAMP, True)
        assert await why(house, LAMP) == "user set it"
        await turn(house, "home.dark", True)
        assert await why(house, LAMP) == dimmed
        assert (
            await why(house, LEVEL) == "the rule house.night set it (while home.dark); its switch is true: user set it"
        )
        then = house.now
        await anyio.sleep(1)
        await command(house, LAMP, False)
        assert await why(house, LAMP) == "user set it", "the brightness of a dark lamp explains nothing"
        assert await why_at(house, LAMP, then) == f"{LAMP} = true: {dimmed}"

    lived(story)


def test_a_hold_on_another_part_is_not_the_reason_for_this_one():
    async def story(house: House) -> None:
        await turn(house, "home.dark", True)
        await turn(house, "home.fire", True)
        own, other = (await why(house, LEVEL)).split("; ", 1)
        assert own == "the rule house.night set it (while home.dark)"
        assert other.startswith("its switch is false: the safety rule house.fire holds it at false")
        assert "the safety rule house.fire holds it, by keeping home.lamp.set at false" in await details(house, LEVEL)

    lived(story)


def test_a_group_is_explained_by_its_members():
    async def story(house: House) -> None:
        async with house.client() as kv:
            cause = await cause_of(kv, Path.parse("home.all"), None)
        assert cause.row() == {"origin": {"reason": "members"}, "members": [LAMP, VALVE]}
        with pytest.raises(CliError, match=f"one of them: {LAMP}, {VALVE}"):
            await why_at(house, "home.all", house.now)

    lived(story)


def test_one_act_is_named_once():
    async def story(house: House) -> None:
        async with house.client() as kv:
            await kv.command(LAMP, True)
        await command(house, LEVEL, 70)
        assert await why(house, LAMP) == "user set it"

    lived(story)


def test_nothing_that_agrees_with_a_safety_rule_is_called_overruled():
    async def story(house: House) -> None:
        await command(house, VALVE, True)
        await turn(house, "home.leak", True)
        assert await command(house, VALVE, True) == "overruled"
        refused = await why(house, VALVE)
        assert refused.endswith("(overruled: the safety rule house.leak holds it)")
        assert "rules/" not in await details(house, VALVE)
        assert await command(house, VALVE, False) == "done"
        assert "overruled" not in await why(house, VALVE)
        await turn(house, "home.leak", False)
        assert "overruled" not in await why(house, VALVE)
        async with house.client() as kv:
            assert str((await kv.point(VALVE)).result) == "done"

    lived(story)
