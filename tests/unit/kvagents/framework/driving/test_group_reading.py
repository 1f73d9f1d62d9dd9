"""A group in a running agent: its reading follows its members, and a write to it spares those that are held."""

import anyio
import pytest

from tests.support.virtual_node import anyio_backend, running
from tests.unit.kvagents.framework.driving.wired import Wired, node_with, outcome, quality

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

ALL = {"members": ["home.a", "home.b"]}


async def reading(node, name="all"):
    await anyio.sleep(2)
    return node.at(f"home.{name}"), await quality(node, name)


@pytest.mark.parametrize("is_trial", [False, True])
@pytest.mark.parametrize("group", ["light", {"kind": "light", "state": "home.all"}], ids=["feed", "state"])
async def test_a_group_is_on_while_a_member_is_known_to_be_on(group, is_trial):
    node, agent = node_with({"a": "light", "b": "switch", "all": group}, all=ALL), Wired(a=False, b=False)
    node.put("@.trial", is_trial)
    async with running(agent, node):
        assert await reading(node) == (False, "fresh")
        agent.report(a=True)
        agent.links["b"].offline("offline", "it is away")
        assert await reading(node) == (True, "fresh")
        agent.report(a=False)
        assert await reading(node) == (True, "missing: its member home.b is lost")
        agent.links["b"].online()
        agent.report(b=False)
        assert await reading(node) == (False, "fresh")


async def test_blinds_show_their_mean_whatever_the_bus_says():
    node, agent = node_with(dict.fromkeys(("a", "b", "all"), "cover"), all=ALL), Wired(a=20, b=61, all=61)
    async with running(agent, node):
        assert await reading(node) == (40, "fresh")
        agent.report(b=100, all=100)
        assert await reading(node) == (60, "fresh")
        agent.links["a"].offline("offline", "it is away")
        assert await reading(node) == (60, "unknown: the position of home.a is not known")
        node.put("@.about.home.all", {})
        await anyio.sleep(1)
        agent.report(all=7)
        assert await reading(node) == (7, "fresh")


async def test_with_an_unread_member_a_write_counts_until_a_member_changes():
    points = {"a": "light", "b": {"kind": "light", "state": "home.b"}, "all": {"kind": "light", "state": "home.all"}}
    node, agent = node_with(points, all=ALL), Wired(a=False)
    async with running(agent, node):
        for change, expected in [(True, True), (False, False)]:
            node.put("home.all.set", not change)
            assert (await reading(node))[0] is not change
            agent.report(a=change)
            assert await reading(node) == (expected, "fresh")


async def test_a_write_goes_round_a_held_member_also_through_an_inner_group():
    about = {"all": {"members": ["home.inner", "home.c"]}, "inner": ALL}
    node = node_with(dict.fromkeys(("a", "b", "c", "inner", "all"), "light"), **about)
    agent = Wired(a=True, b=True, c=True)
    async with running(agent, node):
        node.put("home.a.set", True, author="eva [hold 600]")
        await anyio.sleep(10)
        agent.sent.clear()
        node.put("home.all.set", False, author="tom")
        await anyio.sleep(20)
        assert agent.sent == [("b", False), ("c", False)]
        assert outcome(node, "all") == "adjusted: held members were left out: home.a"
        assert [node.at(f"@.commands.wired.house.home.{name}.set")["by"] for name in "ab"] == ["eva", "tom"]


async def test_without_a_held_member_the_write_goes_to_the_group_and_is_no_wall_switch():
    node, agent = node_with(dict.fromkeys(("a", "b", "all"), "light"), all=ALL), Wired(a=False, b=False)
    async with running(agent, node):
        node.put("home.all.set", True, author="rules/house.evening")
        await anyio.sleep(1)
        agent.report(a=True, b=True)
        assert await reading(node) == (True, "fresh")
        assert (agent.sent, outcome(node, "all")) == ([("all", True)], "done")
        assert node.at("@.commands.wired.house.home.a.set")["choice"] is None


async def test_a_held_inner_group_is_left_out_with_its_members():
    about = {"all": {"members": ["home.inner", "home.c"]}, "inner": ALL}
    node = node_with(dict.fromkeys(("a", "b", "c", "inner", "all"), "light"), **about)
    async with running(agent := Wired(a=True, b=True, c=True), node):
        node.put("home.inner.set", True, author="eva [hold 600]")
        await anyio.sleep(20)
        node.put("home.all.set", False, author="tom")
        await anyio.sleep(20)
        assert agent.sent == [("inner", True), ("c", False)]
