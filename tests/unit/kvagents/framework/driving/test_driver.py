"""The driver between the tree and a device, in virtual time."""

from unittest.mock import Mock

import anyio
import pytest

from kvagents.framework.driving.device_turns import FollowedTurns
from kvagents.framework.driving.drive import drive
from kvagents.framework.driving.turns import Turn
from kvagents.framework.errors import Failed
from kvnode.client import Change, Client, Put
from kvnode.client.errors import refused
from kvnode.core.path import Path
from tests.support.virtual_node import anyio_backend, running
from tests.unit.kvagents.framework.driving.wired import Wired, node_with, outcome, quality

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

RECORD = "@.commands.wired.house.home.x.set"
WISH = "rules/house.hall [wish]"


@pytest.mark.parametrize(
    ("kind", "value", "options", "times"),
    [
        ("switch", True, {}, [0, 7]),
        ("switch", True, {"patience_s": 5}, [0, 9]),
        ("switch", True, {"sends_once": True}, [0]),
        ("lock", True, {}, [0, 16]),
        ("lock", True, {"answer_s": 0}, [0]),
    ],
)
async def test_a_silent_device_is_asked_and_gets_the_value_again_after_the_time_of_its_kind(
    kind, value, options, times
):
    asked = []

    async def ask():
        asked.append(anyio.current_time())
        raise Failed("busy", "the value is sent again all the same")

    node, agent = node_with({"x": kind}), Wired(x=False)
    agent.ignores, agent.options = {("x", value)}, {"ask": ask, **options}
    async with running(agent, node):
        node.put("home.x.set", value, author=WISH)
        await anyio.sleep(times[-1] + 9 if len(times) == 1 else times[-1] + 1)
    assert [round(time - agent.times[0]) for time in agent.times] == times
    assert [round(time - agent.times[0]) for time in asked] == [time - 4 for time in times[1:]]


@pytest.mark.parametrize(("options", "errors"), [({}, 1), ({"sleeps": True}, 0)])
async def test_the_silence_of_a_device_that_sleeps_is_no_error(options, errors):
    node, agent = node_with({"x": "switch"}), Wired(x=False)
    agent.ignores, agent.options = {("x", True)}, options
    async with running(agent, node):
        node.put("home.x.set", True, author=WISH)
        await anyio.sleep(30)
        assert len(node.errors()) == errors


async def test_of_the_commands_during_a_cooldown_only_the_last_is_applied():
    node, agent = node_with({"x": "power"}), Wired(x=0)
    agent.options = {"cooldown_s": 10}
    async with running(agent, node):
        for value in (1, 2, 3):
            node.put("home.x.set", value)
            await anyio.sleep(1)
        await anyio.sleep(10)
    assert (agent.sent, round(agent.times[1] - agent.times[0])) == ([("x", 1), ("x", 3)], 10)


@pytest.mark.parametrize(
    ("options", "author", "sent"), [({}, WISH, 1), ({"forgets": True}, WISH, 2), ({"forgets": True}, "eva", 1)]
)
async def test_an_output_that_forgets_gets_its_wish_again_at_the_start(options, author, sent):
    node, agent = node_with({"x": "switch"}), Wired(x=False)
    agent.options = options
    async with running(agent, node):
        node.put("home.x.set", True, author=author)
        await anyio.sleep(1)
    async with running(agent, node, wait_s=10):
        assert agent.sent == [("x", True)] * sent


async def test_the_parts_of_one_step_go_out_in_one_message():
    messages = []

    async def join(values):
        messages.append(values)
        agent.report(switch=True, brightness=values["brightness"])

    node, agent = (
        node_with({"lamp.switch": "light", "lamp.brightness": "brightness"}),
        Wired(switch=False, brightness=9),
    )
    agent.options = {"join": join}
    async with running(agent, node), node.connect() as kv:
        await kv.batch([Put("home.lamp.switch.set", True), Put("home.lamp.brightness.set", 40)])
        await anyio.sleep(1)
        assert (messages, agent.sent) == ([{"": True, "brightness": 40}], [])
        assert [outcome(node, f"lamp.{name}") for name in ("switch", "brightness")] == ["done", "done"]


@pytest.mark.parametrize(("found", "state"), [(7, 7), (None, None), (Failed("busy", "not now"), None)])
async def test_the_state_of_an_earlier_run_is_replaced_by_what_the_device_says(found, state):
    async def read():
        if isinstance(found, Failed):
            raise found
        return found

    node, agent = node_with({"x": {"kind": "power", "state": "home.x"}}), Wired()
    node.put("home.x", 5)
    agent.options = {"read": read}
    async with running(agent, node):
        assert (node.at("home.x"), node.errors()) == (state, [])


async def test_a_fail_safe_value_gets_three_seconds_at_the_stop(caplog):
    node, agent = node_with({"x": {"kind": "switch", "fail_safe": False}}), Wired(x=True)
    async with running(agent, node):
        agent.takes_s = 3.1
    assert "home.x may not have been set to false: its fail-safe value was not confirmed in time" in caplog.messages
    async with running(agent, node):
        agent.takes_s = 2.9
    assert (agent.sent, node.at(RECORD)["sent"]) == ([("x", False)], False)


async def test_the_end_of_a_lease_is_logged(caplog):
    node, agent = node_with({"x": {"kind": "switch", "fail_safe": False}}), Wired(x=False)
    async with running(agent, node):
        node.put("home.x.set", True, lease_s=5)
        await anyio.sleep(10)
        assert agent.sent == [("x", True), ("x", False)]
        assert [one.path for one in caplog.records if one.message == "set to its fail-safe value"] == [
            "agent.wired.house.x"
        ]


async def test_a_door_is_withdrawn_when_its_annotation_goes():
    node = node_with({"garage.relay": "switch", "garage.contact": "open"}, garage={"type": "door"})
    async with running(Wired(relay=False, contact=False), node):
        for about, is_door in [({}, False), ({"type": "door"}, True)]:
            node.put("@.about.home.garage", about)
            await anyio.sleep(2)
            node.put("home.garage.position.set", 0)
            await anyio.sleep(1)
            assert (node.at("@.commands.wired.house.home.garage.position.set") is not None) is is_door
            assert (await quality(node, "garage.position") == "fresh") is is_door


async def test_a_button_that_moves_a_door_is_pressed_once_and_takes_no_position():
    node = node_with({"garage.relay": "button", "garage.contact": "open"}, garage={"type": "door"})
    async with running(agent := Wired(contact=False), node):
        node.put("home.garage.relay.set", 100)
        await anyio.sleep(1)
        why = "the relay of a door takes true: to open and close the door, give it a contact"
        assert outcome(node, "garage.relay") == f"failed: {why}"
        node.put("home.garage.position.set", 100)
        await anyio.sleep(5)
        assert agent.sent == [("relay", True)]


async def test_a_writer_follows_the_turns_at_its_path():
    follower, path, config = Mock(), Path.parse("turn"), Path.parse("agent.ems.house")
    with FollowedTurns(follower, path, config=config) as turns:
        ((followed, listener), more) = follower.subscribe.call_args
        assert (followed, more, turns.newest) == (path, {"config": config}, None)
        for place, number in [(path, 1), (config, 2)]:
            listener(Mock(spec=Change, path=place, value={"session": "s", "turn": number}))
        assert turns.newest == Turn("s", 1)
    follower.subscribe.return_value.assert_called_once_with()


@pytest.mark.parametrize(("patience_s", "expected"), [(6, "pending"), (6.5, "sent: the device may take a while")])
async def test_the_writer_of_a_slow_device_gets_an_interim_outcome_after_three_seconds(patience_s, expected):
    node, agent = node_with({"x": "switch"}), Wired(x=False)
    agent.ignores, agent.options = {("x", True)}, {"answer_s": 6, "patience_s": patience_s}
    async with running(agent, node):
        node.put("home.x.set", True)
        await anyio.sleep(3.5)
        assert outcome(node, "x") == expected


async def test_a_read_back_is_converted_and_a_later_one_that_differs_is_a_change_at_the_device():
    async def read():
        return 70

    node, agent = node_with({"x": {"kind": "power", "state": "home.x", "scale": 0.1}}), Wired()
    agent.options = {"read": read}
    async with running(agent, node):
        assert node.at("home.x") == 7
        driver = agent.links["x"].outputs.drivers[Path.parse("agent.wired.house.x")]
        for value, by in [(7, None), (8, "device")]:
            driver.read_again(value)
            await anyio.sleep(1)
            assert (node.at("home.x"), node.at(RECORD).get("by")) == (value, by)


@pytest.mark.parametrize("is_trial", [False, True])
async def test_an_output_without_a_feed_shows_the_fail_safe_value_that_it_is_left_at(is_trial):
    node = node_with({"x": {"kind": "switch", "state": "home.x", "fail_safe": False}})
    async with running(Wired(), node):
        node.put("home.x.set", True)
        await anyio.sleep(1)
        node.put("@.trial", is_trial)
        await anyio.sleep(1)
        assert node.at("home.x") is not is_trial
    assert node.at("home.x") is False


@pytest.mark.parametrize(
    ("name", "value", "is_marked"),
    [("gate", 0, True), ("blind", 0, False), ("opener", False, False), ("opener", True, True)],
)
async def test_a_write_that_moves_a_door_is_marked_while_it_is_on_its_way(name, value, is_marked):
    about = {"type": "door", "entrance": True}
    node = node_with({"gate": "cover", "blind": "cover", "opener": "switch"}, gate=about, opener={"entrance": True})
    async with running(agent := Wired(), node):
        agent.takes_s = 2
        moving = agent.links[name].outputs.moving_doors
        node.put(f"home.{name}.set", value)
        await anyio.sleep(1)
        assert moving == ({Path(("agent", "wired", "house", name))} if is_marked else set())
        await anyio.sleep(2)
        assert (moving, agent.sent) == (set(), [(name, value)])


async def test_a_device_with_repeat_gets_its_value_again_while_it_is_slow_to_obey():
    raws = []

    async def stays(raw):
        raws.append(raw)
        return 0

    async def run(path, spec, link):
        await drive(link, spec[1], stays, read_back=lambda raw: stays(("read", raw)))

    node, agent = node_with({"x": {"kind": "power", "state": "home.x", "scale": 0.1, "repeat": 2}}), Wired()
    agent.run = run
    async with running(agent, node):
        node.put("home.x.set", 5)
        await anyio.sleep(1.3)
        assert (raws, node.at("home.x")) == ([50, *[("read", 50)] * 4, 50], 0)


@pytest.mark.parametrize(("kind", "value"), [("cover", 0), ("button", True)])
async def test_a_command_whose_record_is_refused_is_not_sent_again_after_a_restart(monkeypatch, kind, value):
    async def batch(client, writes, *args, batch=Client.batch, **more):
        if any(str(write.path).startswith("@.commands") for write in writes):
            raise refused("memory_full", "the node is near its memory limit")
        return await batch(client, writes, *args, **more)

    monkeypatch.setattr(Client, "batch", batch)
    node = node_with({"gate": {"kind": kind, "action": kind == "button"}}, gate={"type": "door", "entrance": True})
    async with running(agent := Wired(), node):
        await anyio.sleep(1)
        node.put("home.gate.set", value)
        await anyio.sleep(1)
        assert agent.sent == [("gate", value)]
    async with running(agent := Wired(), node):
        await anyio.sleep(90)
        assert agent.sent == []
