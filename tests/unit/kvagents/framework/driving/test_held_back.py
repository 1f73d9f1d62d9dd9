"""A trial refuses all commands but the one with which a rule switches off what its run has switched on."""

import anyio
import pytest

from kvagents.framework.errors import Failed
from tests.support.virtual_node import anyio_backend, running
from tests.unit.kvagents.framework.driving.bench import RULE
from tests.unit.kvagents.framework.driving.wired import Wired, node_with, outcome

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

HELD_BACK = "overruled: this is a trial, so nothing was sent; see kv trial report"


async def put(node, path, value, author=RULE):
    node.put(path, value, author=author)
    await anyio.sleep(1)


@pytest.mark.parametrize(
    ("was_on", "commands", "outcomes"),
    [
        (True, [(RULE, False), (RULE, False)], ["sent", HELD_BACK]),
        (True, [("eva", False), (RULE, False)], [HELD_BACK, HELD_BACK]),
        (True, [(RULE, True)], [HELD_BACK]),
        (False, [(RULE, False)], [HELD_BACK]),
    ],
)
async def test_only_a_rules_first_off_is_carried_out(was_on, commands, outcomes):
    node, agent = node_with({"valve": "switch"}), Wired(valve=False)
    async with running(agent, node):
        if was_on:
            await put(node, "home.valve.set", True)
        await put(node, "@.trial", True)
        agent.sent.clear()
        for (author, value), expected in zip(commands, outcomes, strict=True):
            await put(node, "home.valve.set", value, author)
            assert outcome(node, "valve") == expected
            assert "choice" not in node.at("@.commands.wired.house.home.valve.set")
        await put(node, "@.trial", False)
        assert agent.sent == [("valve", False)] * outcomes.count("sent")


async def test_an_off_that_fails_is_an_error_until_the_trial_ends():
    node, agent = node_with({"valve": "switch"}), Wired(valve=False)
    async with running(agent, node):
        await put(node, "home.valve.set", True)
        await put(node, "@.trial", True)
        agent.faults = {"valve": Failed("stuck", "it is stuck")}
        await put(node, "home.valve.set", False)
        assert node.error("wired.house.valve.trial") == "home.valve.set may not have been set back: it is stuck"
        assert node.at("@.errors.wired.house.valve.trial")["code"] == "stuck"
        await put(node, "@.trial", False)
        assert node.errors() == []


@pytest.mark.parametrize(("is_by_hand", "sent"), [(False, [True, False]), (True, [])])
async def test_a_trial_leaves_an_output_at_its_fail_safe_value_only_if_the_agent_had_set_it(is_by_hand, sent):
    node, agent = node_with({"valve": {"kind": "switch", "fail_safe": False}}), Wired(valve=False)
    async with running(agent, node):
        if is_by_hand:
            agent.report(valve=True)
        else:
            await put(node, "home.valve.set", True)
        await put(node, "@.trial", True)
    assert [value for _, value in agent.sent] == sent


async def test_a_fail_safe_value_that_is_refused_at_the_stop_is_logged(caplog):
    node, agent = node_with({"valve": {"kind": "switch", "fail_safe": False}}), Wired(valve=True)
    async with running(agent, node):
        agent.faults = {"valve": Failed("stuck", "it is stuck")}
    assert [text for text in caplog.messages if "may not" in text] == [
        "home.valve may not have been set to false: it is stuck"
    ]


@pytest.mark.parametrize(("author", "writes"), [("pid/house", 1), ("eva", 3)])
async def test_a_control_loop_in_a_trial_does_not_wear_out_the_disk(author, writes):
    node = node_with({"valve": "switch"})
    node.put("@.trial", True)
    async with running(Wired(valve=False), node):
        node.writes.clear()
        for _ in range(3):
            node.put("home.valve.set", True, author=author, lease_s=30)
            await anyio.sleep(1)
        assert len(node.written("@.commands.wired.house.home.valve.set")) == writes
