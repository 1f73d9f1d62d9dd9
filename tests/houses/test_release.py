"""A release succeeds, although the rule that gets the output back replaces its outcome."""

from __future__ import annotations

import anyio

from kvhouse.testing import House, run_house
from kvnode.client import Outcome
from kvnode.client.outcomes import outcomes


def test_a_release_is_done_even_if_the_rule_is_quicker_than_the_client(monkeypatch):
    async def late_outcomes(*arguments):
        await anyio.sleep(5)
        return await outcomes(*arguments)

    async def story(house: House):
        await house.add_host("pi")
        await house.add_device("box", "gpio", "pi")
        await house.wire("relay", "home.lamp", "box")
        rule = {"while": "home.dark", "do": {"home.lamp": True}}
        await house.load({"home.dark": True, "agent.rules.house.dusk": rule})
        await house.add_agent("rules", "house", "pi")
        await anyio.sleep(9)
        async with house.client() as kv:
            await kv.hold("home.lamp", False, 3600)
            return (await kv.release("home.lamp")).outcome, house.channel("home.lamp").value

    monkeypatch.setattr("kvnode.client.holds.outcomes", late_outcomes)
    assert run_house(story) == (Outcome.DONE, True)
