"""A helper that is set while the rules are stopped takes effect later, so the node must know its effects throughout."""

from functools import partial

import anyio
import pytest

from kvhouse.testing.house import run_house
from kvnode.client import Change

STATUS = "@.status.agent.rules.house"
VALUES = """
zone: UTC
agents: {rules: {}}
values:
  home.party: {kind: switch, initial: false}
  home.lock: {kind: lock}
  home.fan: {kind: fan}
  home.times: {kind: week}
"""
RULES = """
rules:
  party: {while: home.party, do: {home.lock: false}}
  fan: {when: home.times, do: {home.fan: {expr: home.times}}}
"""


@pytest.mark.slow
def test_effects_outlast_the_agent_but_not_their_rule():
    async def story(house):
        await house.apply(VALUES + RULES)
        await anyio.sleep(60)
        statuses = []

        async def collect(kv):
            async with kv.watch(STATUS) as changes:
                async for change in changes:
                    if isinstance(change, Change):
                        statuses.append(change.value)

        async with house.client() as kv:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(collect, kv)
                for step in (house.program("rules/house").stop, partial(house.start, "rules/house")):
                    await step()
                    await anyio.sleep(60)
                tasks.cancel_scope.cancel()
            await house.apply(VALUES)
            await anyio.sleep(60)
            return statuses, (await kv.get(STATUS)).value

    statuses, last = run_house(story)
    assert {status["state"] for status in statuses} == {"running", "stopped"}
    for status in statuses:
        assert [effect["sets"][0][0] for effect in status["effects"]] == ["home.fan", "home.lock"]
    assert "effects" not in last
