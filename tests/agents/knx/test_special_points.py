"""Sensors that reset, shifted setpoints, timed blinds and single telegrams, in virtual time."""

from __future__ import annotations

from typing import Any

import anyio
import pytest
from xknx.dpt.payload import DPTArray, DPTBinary
from xknx.telegram.apci import GroupValueRead, GroupValueResponse, GroupValueWrite

from kvagents.framework import Failed
from kvagents.knx.bus import KnxConnection
from tests.agents.knx.test_points import Wire, command, point, running, wire, write
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend", "wire"]
pytestmark = pytest.mark.anyio
UP, DOWN, STOP = (GroupValueWrite(DPTBinary(bit)) for bit in (0, 1, 1))


def commands(wire: Wire) -> list[Any]:
    return [payload for payload in wire.sent if not isinstance(payload, GroupValueRead)]


def messages(kv: VirtualNode) -> str:
    return str([value for path, value in kv.entries.items() if path[:2] == ("@", "errors")])


async def test_a_sensor_that_only_sends_on_is_reset_after_its_last_telegram(wire: Wire):
    async with running(kv := point("1.002", dest="v", reset_after=2)):
        for pause_s in (1.5, 1.5, 1):
            assert kv.at("v") is not False
            await wire.say("1/0/1", write("1.002", True))
            await anyio.sleep(pause_s)
        assert kv.at("v") is True
        await anyio.sleep(1)
        await wire.say("1/0/1", GroupValueResponse(DPTBinary(1)))
        assert (kv.at("v"), wire.sent) == (False, [])


async def test_each_telegram_is_an_event_on_request(wire: Wire):
    async with running(kv := point("5.010", dest="v", each_telegram=True)):
        for _ in range(2):
            await wire.say("1/0/1", write("5.010", 4))
        assert (kv.written("v"), kv.at("@.sources.v")["event"]) == ([4, 4], True)


@pytest.mark.parametrize(
    ("dpt", "shift", "wanted", "sent"), [("6.010", 2, 22.5, 5), ("9.002", 1.0, 22.5, 2.5), ("9.002", 1.0, 30, 3)]
)
async def test_a_setpoint_is_set_through_its_shift(wire: Wire, dpt: str, shift: float, wanted: float, sent: float):
    given = {"state_address": "1/0/3", "step": 0.5, "max": 3}
    async with running(kv := point("9.001", dest="v", src="set", state_address="1/0/2", shift=given)):
        await wire.say("1/0/2", write("9.001", 21))
        await wire.say("1/0/3", write(dpt, shift))
        await command(kv, wanted)
        assert commands(wire) == [write(dpt, sent)]


async def test_a_shift_is_not_guessed(wire: Wire):
    entry = point("9.001", dest="v", src="set", state_address="1/0/2", shift={"state_address": "1/0/3", "dpt": "9.002"})
    async with running(kv := entry):
        await wire.say("1/0/2", write("9.001", 21))
        await command(kv, 22)
        await anyio.sleep(30)
        assert commands(wire) == []
        assert "until 1/0/3 has reported" in messages(kv)


def blind(**travel: Any) -> VirtualNode:
    return point("5.001", kind="cover", dest="v", src="set", travel={"down": 20, "up": 40, **travel})


async def test_a_blind_without_a_position_is_stopped_after_its_time(wire: Wire):
    async with running(kv := blind(stop="1/0/2")):
        await command(kv, 0)
        await anyio.sleep(21)
        assert (kv.at("v"), wire.sent) == (0, [DOWN])
        await command(kv, 25)
        await anyio.sleep(9)
        assert wire.sent == [DOWN, UP]
        await anyio.sleep(2)
        assert (kv.at("v"), wire.sent) == (25, [DOWN, UP, STOP])
        await wire.say("1/0/1", UP)  # a wall switch
        await anyio.sleep(9.9)
        await wire.say("1/0/2", STOP)
        await anyio.sleep(120)
        assert (kv.at("v"), wire.sent, kv.errors()) == (50, [DOWN, UP, STOP], [])


async def test_a_short_press_at_the_wall_stops_a_blind_too(wire: Wire):
    async with running(kv := blind(stop="1/0/2", step="1/0/3")):
        await command(kv, 0)
        await anyio.sleep(21)
        await wire.say("1/0/1", UP)
        await anyio.sleep(9.9)
        await wire.say("1/0/3", UP)
        await anyio.sleep(60)
        assert kv.at("v") == 25


async def test_a_blind_whose_stop_cannot_be_sent_has_no_position(wire: Wire, monkeypatch: pytest.MonkeyPatch):
    async def refuse(*_: Any, **__: Any) -> None:
        raise Failed("not_confirmed", "the bus does not confirm telegrams")

    async with running(kv := blind(stop="1/0/2")):
        await command(kv, 0)
        await anyio.sleep(21)
        await command(kv, 25)
        monkeypatch.setattr(KnxConnection, "write", refuse)
        await anyio.sleep(120)
        assert kv.at("v") is None
        await wire.say("1/0/1", UP)
        await anyio.sleep(41)
        assert kv.at("v") == 100


@pytest.mark.parametrize(("travel", "reason"), [({}, "only opens and closes"), ({"stop": "1/0/2"}, "not known yet")])
async def test_a_position_that_cannot_be_reached_is_refused(wire: Wire, travel: Any, reason: str):
    async with running(kv := blind(**travel)):
        await command(kv, 50)
        await anyio.sleep(30)
        assert wire.sent == []
        assert reason in messages(kv)


async def test_single_telegrams_are_reported_and_sent(wire: Wire):
    bus = {"routing": True, "events": {"5/1/*": True, "4/0/1": "temperature"}, "sends": ["5/2/1"]}
    state = {"address": "5/2/1", "dpt": "5.010", "dest": "v", "read": False}
    async with running(kv := VirtualNode({"agent.knx.t": bus, "agent.knx.t.x": state})):
        for address, payload in (("5/1/7", write("1.001", True)), ("5/3/7", UP), ("4/0/1", write("9.001", 21))):
            await wire.say(address, payload)
        fields = ("destination", "data", "value", "direction", "telegramtype")
        assert [[event[key] for key in fields] for path, event in kv.sent if path == "home.knx.event"] == [
            ["5/1/7", 1, None, "Incoming", "GroupValueWrite"],
            ["4/0/1", [12, 26], 21, "Incoming", "GroupValueWrite"],
        ]
        for request in ({"payload": [3]}, {"payload": 100, "type": "percent"}, {"address": "5/2/2", "payload": 1}):
            await kv.send("home.knx.send", {"address": "5/2/1"} | request)
            await anyio.sleep(1)
        assert wire.sent == [GroupValueWrite(DPTArray(3)), GroupValueWrite(DPTArray(255))]
        assert (kv.at("v"), len(kv.errors())) == (255, 1)
