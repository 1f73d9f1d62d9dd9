"""Group addresses at work, in virtual time. A list of telegrams takes the place of xknx."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

import anyio
import pytest
from xknx.exceptions import ConfirmationError
from xknx.telegram import GroupAddress, Telegram
from xknx.telegram.apci import GroupValueRead, GroupValueResponse, GroupValueWrite

from kvagents.knx import agent
from kvagents.knx.bus import KnxConnection
from kvagents.knx.config import Bus
from kvagents.knx.datapoints import Datapoint
from tests.support.virtual_node import VirtualNode, anyio_backend, running_agent

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio
running = partial(running_agent, agent.Knx)
ERROR = "@.errors.knx.t.x"


class Wire:
    current_address = "1.1.9"
    connection: KnxConnection

    def __init__(self) -> None:
        self.cemi_handler = self
        self.sent: list[Any] = []

    async def send_telegram(self, telegram: Telegram) -> None:
        self.sent.append(telegram.payload)

    async def say(self, address: str, payload: Any) -> None:
        self.connection.take(Telegram(GroupAddress(address), payload=payload))
        await anyio.sleep(0.1)


@pytest.fixture
def wire(monkeypatch: pytest.MonkeyPatch) -> Wire:
    made: Any = Wire()

    @asynccontextmanager
    async def connected(bus: Bus, secrets: Any) -> AsyncIterator[KnxConnection]:
        made.connection = KnxConnection(bus, made)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(made.connection.run)
            yield made.connection
            tasks.cancel_scope.cancel()

    monkeypatch.setattr("kvagents.knx.bus.connected", connected)
    return made


def point(dpt: str, **entry: Any) -> VirtualNode:
    return VirtualNode({"agent.knx.t": {"routing": True}, "agent.knx.t.x": {"address": "1/0/1", "dpt": dpt, **entry}})


def write(dpt: str, value: Any) -> GroupValueWrite:
    return GroupValueWrite(Datapoint(dpt).encode(value))


async def command(kv: VirtualNode, value: Any) -> None:
    kv.put("set", value)
    await anyio.sleep(0.1)


@pytest.mark.parametrize(("dpt", "value"), [("1.001", True), ("17.001", 3)])
async def test_every_press_is_written_but_not_the_answer_to_a_read(wire: Wire, dpt: str, value: Any):
    async with running(kv := point(dpt, dest="v")):
        press = write(dpt, value)
        for payload in (press, press, GroupValueResponse(press.value)):
            await wire.say("1/0/1", payload)
    assert [written for path, written in kv.writes if str(path) == "v"] == [value, value]


@pytest.mark.parametrize(("dpt", "is_event"), [("17.001", True), ("18.001", True), ("3.007", True), ("5.010", False)])
async def test_a_scene_key_is_declared_as_an_event(wire: Wire, dpt: str, is_event: bool):
    async with running(kv := point(dpt, dest="v")):
        assert kv.at("@.sources.v").get("event", False) is is_event


async def test_invert_applies_in_both_directions(wire: Wire):
    async with running(kv := point("1.001", dest="v", src="set", invert=True, read=False)):
        await command(kv, True)
        assert (wire.sent, kv.at("v")) == ([write("1.001", False)], True)
        await wire.say("1/0/1", write("1.001", True))
        assert kv.at("v") is False


async def test_a_command_without_a_status_shows_the_number_that_went_out(wire: Wire):
    async with running(kv := point("8.001", dest="v", src="set", read=False)):
        await command(kv, 7.7)
        (telegram,) = wire.sent
        written = Datapoint("8.001").decode(telegram.value)
        last = kv.at("@.commands.knx.t.set")["last"]
        assert (kv.written("v"), last["outcome"], last["took"]) == ([written], "sent", written)


async def test_respond_answers_from_the_tree(wire: Wire):
    async with running(kv := point("9.001", src="set", respond=True)):
        await command(kv, 21.5)
        await wire.say("1/0/1", GroupValueRead())
    assert wire.sent[1:] == [GroupValueResponse(write("9.001", 21.5).value)]


async def test_cooldown_sends_only_the_last_of_a_burst(wire: Wire):
    async with running(kv := point("7.001", src="set", cooldown=5)):
        for value in range(10):
            await command(kv, value)
        assert len(wire.sent) == 1
        await anyio.sleep(20)
    assert wire.sent == [write("7.001", 0), write("7.001", 9)]


async def test_reads_and_commands_are_repeated(wire: Wire):
    async with running(kv := point("7.001", src="set", dest="v", read=20, repeat=10)):
        await command(kv, 1)
        await anyio.sleep(25)
    assert (wire.sent.count(GroupValueRead()), wire.sent.count(write("7.001", 1))) == (2, 3)


async def test_a_command_overtakes_the_initial_reads(wire: Wire):
    kv = point("1.001", src="set")
    for number in range(40):
        kv.put(f"agent.knx.t.p{number}", {"address": f"2/0/{number}", "dpt": "9.001", "dest": f"v{number}"})
    async with running(kv):
        await command(kv, True)
        assert write("1.001", True) in wire.sent
        assert wire.connection.waiting > 10


@pytest.mark.parametrize(
    ("entry", "before", "reports", "outcome"),
    [
        pytest.param({}, 0, [33], "adjusted", id="rounded"),
        pytest.param({}, 0, [*range(3, 34, 3)], "done", id="fading"),
        pytest.param({}, 33, [], "done", id="already there"),
        pytest.param({"kind": "cover"}, 0, [], "sent", id="cover"),
        pytest.param({"confirm": False}, 0, [], "sent", id="unconfirmed"),
        pytest.param({}, 0, [], "failed", id="silent"),
        pytest.param({}, 0, [20], "adjusted", id="limited"),
    ],
)
async def test_confirmation(wire: Wire, entry: dict[str, Any], before: int, reports: list[int], outcome: str):
    async with running(kv := point("5.001", src="set", state_address="1/1/1", **entry)):
        await wire.say("1/1/1", write("5.001", before))
        await command(kv, 33.1 if reports == [33] else 33)
        for value in reports:
            await wire.say("1/1/1", write("5.001", value))
        await anyio.sleep(4)
        assert kv.at("@.commands.knx.t.set")["last"]["outcome"] == outcome
        assert (kv.at(f"{ERROR}.command") or {}).get("code") == ("no_answer" if outcome == "failed" else None)
        assert [one == GroupValueRead() for one in wire.sent] == (
            [False, True, False] if outcome == "failed" else [False]
        )


BLIND = {"cover": {"move": "2/0/1", "stop": "2/1/1", "position": "2/2/1", "position_state": "2/3/1"}, "confirm": True}


@pytest.mark.parametrize("stopped", ["at the wall", "in the tree", "not"])
async def test_a_position_is_not_sent_again_to_a_blind_that_was_stopped(wire: Wire, stopped: str):
    kv = VirtualNode({"agent.knx.t": {"routing": True, "dest": "home", "src": True}, "agent.knx.t.blind": BLIND})
    async with running(kv):
        kv.put("home.blind.position.set", 0)
        await anyio.sleep(1)
        if stopped == "at the wall":
            await wire.say("2/1/1", write("1.007", True))
        elif stopped == "in the tree":
            kv.put("home.blind.stop.set", True)
        await anyio.sleep(30)
        assert (wire.sent.count(write("5.001", 100)) == 1) == (stopped != "not")
        sources = [kv.at(f"@.sources.home.blind.{part}") for part in ("position", "move", "stop")]
        assert [source["accepts"] for source in sources] == ["level", "action", "action"]
        assert {(str(one["device"]["path"]), one["device"]["type"]) for one in sources} == {("home.blind", "cover")}


async def test_only_a_telegram_of_a_button_is_a_press(wire: Wire):
    async with running(kv := point("1.017", kind="button", dest="bell")):
        await wire.say("1/0/1", GroupValueResponse(Datapoint("1.017").encode(True)))
        for value in (True, True, False):
            await wire.say("1/0/1", write("1.017", value))
        assert [value for path, value in kv.writes if str(path) == "bell"] == [True] * 3


async def test_listening_addresses_share_a_task_and_change_one_by_one(wire: Wire):
    async with running(kv := point("7.001", dest="v")):
        await anyio.sleep(1)
        tasks = len(anyio.get_running_tasks())
        for number in range(30):
            kv.put(f"agent.knx.t.p{number}", {"address": f"2/0/{number}", "dpt": "7.001", "dest": f"v{number}"})
        await anyio.sleep(10)
        assert len(anyio.get_running_tasks()) <= tasks + 2
        assert wire.sent.count(GroupValueRead()) == 31
        kv.put("agent.knx.t.p0", {"address": "2/0/0", "dpt": "7.001", "dest": "moved"})
        kv.put("agent.knx.t.p1", {"address": "2/0/1", "dpt": "7.001", "dest": "v1", "src": "set"})
        await anyio.sleep(10)
        assert wire.sent.count(GroupValueRead()) == 33
        for number in range(3):
            await wire.say(f"2/0/{number}", write("7.001", number + 5))
        assert [kv.at(path) for path in ("moved", "v1", "v2")] == [5, 6, 7]
        assert kv.at("@.sources.moved")["agent"] == "knx/t"
        assert not [path for path, _ in kv.writes if str(path) == "v0"]


async def test_a_read_request_that_the_bus_does_not_confirm_is_reported_and_repeated(wire: Wire):
    async def unconfirmed(telegram: Telegram) -> None:
        raise ConfirmationError("no confirmation")

    wire.send_telegram = unconfirmed
    async with running(kv := point("7.001", dest="v")):
        await anyio.sleep(1)
        assert kv.at(ERROR)["code"] == "not_confirmed"
        del wire.send_telegram
        await anyio.sleep(60)
        assert wire.sent == [GroupValueRead()]


async def test_a_central_address_with_a_foreign_member_puts_a_held_one_back(wire: Wire) -> None:
    lamp = {"address": "1/0/1", "state_address": "1/1/1", "kind": "light", "dest": "home.lamp", "src": True}
    central = {"address": "0/0/1", "kind": "light", "state": "home.all", "src": True}
    entries = {"agent.knx.t": {"routing": True}, "agent.knx.t.lamp": lamp | {"read": False}, "agent.knx.t.all": central}
    async with running(kv := VirtualNode(entries | {"@.about.home.all": {"members": ["home.lamp", "home.far"]}})):
        await wire.say("1/1/1", write("1.001", True))
        kv.put("home.lamp.set", True, author="eva [hold 7200]")
        await anyio.sleep(10)
        kv.put("home.all.set", False, author="rules/house.night")
        await anyio.sleep(0.1)
        for state in (False, True):
            await wire.say("1/1/1", write("1.001", state))
        await anyio.sleep(100)
        assert wire.sent[:3] == [write("1.001", value) for value in (True, False, True)]
        assert kv.at("@.commands.knx.t.home.lamp.set")["hold"] > 0


async def test_the_relay_of_a_gate_gets_one_telegram_although_it_reports_nothing(wire: Wire) -> None:
    gate = point("1.001", state_address="1/1/1", kind="switch", dest="home.gate", src="set", read=False)
    async with running(gate):
        gate.put("set", True, author="rules/house.gate [wish]")
        await anyio.sleep(600)
        assert (wire.sent, gate.errors()) == ([write("1.001", True)], ["1/1/1 does not report a new state"])


@pytest.mark.parametrize("entry", [{}, {"dest": "v"}, {"dest": "v", "state_address": "1/0/2"}])
async def test_repeat_does_not_undo_a_wall_switch(wire: Wire, entry: Any):
    on = write("1.001", True)
    off = write("1.001", False)
    async with running(kv := point("1.001", src="set", repeat=10, **entry)):
        await command(kv, True)
        await wire.say("1/0/2", on)
        await anyio.sleep(25)
        assert wire.sent.count(on) == 3
        await wire.say("1/0/1", off)
        await wire.say("1/0/2", off)
        await anyio.sleep(100)
        assert wire.sent.count(on) == 3
    async with running(kv):
        await wire.say("1/0/2", off)
        await anyio.sleep(100)
        assert wire.sent.count(on) == 3
        assert off not in wire.sent
        await wire.say("1/0/1", off)
        await command(kv, True)
        await wire.say("1/0/2", on)
        await anyio.sleep(25)
        assert wire.sent.count(on) == 6
