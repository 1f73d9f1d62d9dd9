"""A door of a relay and contacts, run by the relay's agent. It takes 20 s from one end to the other."""

from itertools import pairwise

import anyio
import pytest

from kvagents.framework.errors import Failed
from tests.support.virtual_node import anyio_backend, running
from tests.unit.kvagents.framework.driving.wired import Wired, node_with, outcome

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

PULSE = [("relay", True), ("relay", False)]
POINTS = {"garage.relay": "switch", "garage.contact": "open"}


def garage(**contacts):
    about = {"type": "door", "travel": 20}
    if contacts:
        about["contacts"] = ["home.garage.contact", "home.garage.top"]
    node = node_with(POINTS | {f"garage.{name}": "open" for name in contacts}, garage=about)
    return node, Wired(relay=False, contact=False, **contacts)


def door(node):
    return node.at("home.garage.position"), node.at("home.garage.movement")


async def send(node, goal, wait_s=1, author="eva"):
    node.put("home.garage.position.set", goal, author=author)
    await anyio.sleep(wait_s)
    return outcome(node, "garage.position")


async def test_a_pulse_is_given_only_while_the_door_rests_at_the_other_end():
    node, agent = garage()
    async with running(agent, node):
        assert door(node) == (0, "stopped")
        assert (await send(node, 0), agent.sent) == ("done", [])
        await send(node, 100)
        assert (agent.sent, door(node)) == (PULSE, (0, "opening"))
        assert agent.times[1] - agent.times[0] == pytest.approx(0.5)
        agent.report(contact=True)
        assert await send(node, 0, 19.5) == "failed: home.garage: the door is still opening, and a pulse would stop it"
        assert door(node) == (100, "opening")
        await anyio.sleep(1)
        assert door(node) == (100, "stopped")
        await send(node, 0, 15)
        assert (agent.sent, door(node)) == (2 * PULSE, (100, "closing"))
        agent.report(contact=False)
        await anyio.sleep(1)
        assert (outcome(node, "garage.position"), door(node), node.errors()) == ("done", (0, "stopped"), [])
        assert await send(node, 40) == "failed: home.garage: this door takes open or closed, 100 or 0, not 40"


async def test_a_door_that_does_not_arrive_has_failed_and_gets_no_second_pulse():
    node, agent = garage()
    async with running(agent, node):
        assert await send(node, 100, 60) == "failed: was set to 100 but reports 0"
        assert (agent.sent, door(node)) == (PULSE, (0, "stopped"))
        hint = "check that nothing is in its way, and send the command again"
        assert node.errors() == [f"home.garage.position.set: was set to 100 but reports 0: {hint}"]


async def test_a_travel_outlasts_a_restart():
    node, agent = garage()
    async with running(agent, node):
        await send(node, 100, 5)
    async with running(agent, node, wait_s=14):
        assert door(node) == (0, "opening")
        await anyio.sleep(3)
        assert (outcome(node, "garage.position"), agent.sent) == ("failed: was set to 100 but reports 0", PULSE)
        assert "check that nothing is in its way" in node.errors()[0]


async def test_with_two_contacts_a_door_may_be_half_open_or_in_doubt():
    node, agent = garage(top=True)
    async with running(agent, node):
        agent.report(contact=True)
        await anyio.sleep(1)
        assert door(node) == (50, "opening")
        await anyio.sleep(20)
        half = "the door has stopped half way, and might go either way: use its own button"
        assert await send(node, 0) == f"failed: home.garage: {half}"
        agent.report(contact=False, top=False)
        await anyio.sleep(1)
        doubt = "the door's state is unknown, because both of its contacts are closed"
        assert (await send(node, 100), agent.sent) == (f"failed: home.garage: {doubt}", [])


@pytest.mark.parametrize(
    ("name", "reason"), [("relay", "it is away"), ("contact", "home.garage.contact is lost: it is away")]
)
async def test_a_door_is_lost_with_its_relay_or_its_contact(name, reason):
    node, agent = garage()
    async with running(agent, node):
        agent.links[name].offline("offline", "it is away")
        await anyio.sleep(2)
        assert await send(node, 100) == f"failed: home.garage: the door's state is unknown, because {reason}"
        agent.links[name].online()
        agent.report(contact=False)
        await anyio.sleep(10)
        assert (agent.sent, node.errors()) == ([], [])
        await send(node, 100)
        assert agent.sent == PULSE


async def test_after_an_outage_only_a_person_may_pulse_until_the_contact_has_reported():
    node, agent = garage()
    async with running(agent, node):
        agent.links["contact"].offline("offline", "it is away")
        await anyio.sleep(2)
        agent.links["contact"].online()
        agent.feeds["contact"].tell(False, is_cached=True)
        await anyio.sleep(1)
        why = "home.garage.contact has not reported since an outage, so a pulse might move it the wrong way"
        assert await send(node, 100, author="rules/house.car") == f"failed: home.garage: {why}"
        await send(node, 100)
        assert agent.sent == PULSE


@pytest.mark.parametrize("is_command", [False, True])
async def test_a_pulse_from_elsewhere_sets_the_door_moving(is_command):
    node, agent = garage()
    async with running(agent, node):
        if is_command:
            node.put("home.garage.relay.set", True)
        else:
            agent.report(relay=True)
        await anyio.sleep(1)
        assert door(node) == (0, "opening")


async def test_a_relay_that_sticks_is_released_five_times_and_before_the_next_pulse():
    node, agent = garage()
    agent.ignores = {("relay", False)}
    async with running(agent, node):
        await send(node, 100)
        agent.report(contact=True)
        await anyio.sleep(30)
        assert agent.sent == [("relay", True), *[("relay", False)] * 5]
        assert [round(b - a, 1) for a, b in pairwise(agent.times)] == [0.5, 3, 3, 3, 3]
        assert node.errors() == ["home.garage.relay does not switch off after its pulse"]
        assert node.at("@.errors.wired.house.relay.command")["code"] == "read_back"
        agent.ignores, agent.sent = set(), []
        await send(node, 0, 5)
        assert (agent.sent, node.errors()) == ([("relay", False), *PULSE], [])


@pytest.mark.parametrize(
    ("code", "movement", "result"),
    [
        ("offline", "stopped", "failed"),
        ("value", "stopped", "failed"),
        ("stuck", "opening", "failed"),
        ("no_answer", "opening", "sent"),
    ],
)
async def test_a_refused_pulse_counts_unless_it_has_certainly_not_gone_out(code, movement, result):
    node, agent = garage()
    agent.faults = {"relay": Failed(code, "why")}
    async with running(agent, node):
        assert (await send(node, 100, 4)).partition(":")[0] == result
        assert door(node) == (0, movement)


async def test_in_a_trial_the_door_is_shown_and_moves_only_after_its_hand_over():
    node, agent = garage()
    node.put("@.trial", True)
    async with running(agent, node):
        assert await send(node, 100) == "overruled: this is a trial, so nothing was sent; see kv trial report"
        assert (door(node), agent.sent) == ((0, "stopped"), [])
        node.put("@.trial", False)
        await anyio.sleep(2)
        assert agent.sent == []
        await send(node, 100)
        assert agent.sent == PULSE
