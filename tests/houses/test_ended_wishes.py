"""A rule that ends marks its wish as ended. That mark does not replace what a person has sent meanwhile."""

from __future__ import annotations

import anyio
import anyio.lowlevel
import pytest

from kvhouse.testing import House, run_house
from kvhouse.testing.observe import look_at
from kvnode.client import Client, Outcome

pytestmark = pytest.mark.slow

LAMP = "home.lamp"
NIGHT_ENDS_AFTER = 30
"""A number of turns of the event loop. The presses come both earlier and later."""


async def pass_turns(turns: int) -> None:
    for _ in range(turns):
        await anyio.lowlevel.checkpoint()


async def end_night(kv: Client) -> None:
    await pass_turns(NIGHT_ENDS_AFTER)
    await kv.set("home.night", False)


def test_a_press_at_the_moment_at_which_a_rule_ends_is_reported_as_done() -> None:
    async def story(house: House) -> None:
        await house.add_host("pi")
        await house.add_device("bus", "mqtt", "pi")
        lamp = await house.wire("relay", LAMP, "bus")
        await house.load({"agent.rules.house.bedtime": {"while": "home.night", "do": {LAMP: False}}})
        await house.add_agent("rules", "house", "pi")
        async with house.client() as kv:
            for turns in range(0, 2 * NIGHT_ENDS_AFTER, 3):
                await kv.set("home.night", True)
                await anyio.sleep(10)
                assert lamp.value is False
                async with anyio.create_task_group() as tasks:
                    tasks.start_soon(end_night, kv)
                    await pass_turns(turns)
                    result = await kv.command(LAMP, True)
                await anyio.sleep(5)
                assert (result.outcome, lamp.value) == (Outcome.DONE, True), turns
                assert not (await look_at(house, "pi")).errors

    run_house(story)
