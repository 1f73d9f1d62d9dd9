"""Addresses that stop answering read requests, in virtual time."""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest
from xknx.telegram import Telegram
from xknx.telegram.apci import GroupValueRead, GroupValueResponse

from kvnode.core.path import Path
from kvnode.model.points import Points
from tests.agents.knx import test_points
from tests.agents.knx.test_points import ERROR, Wire, command, running, wire, write
from tests.support.virtual_node import VirtualNode, anyio_backend, wall

__all__ = ["anyio_backend", "wire"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]
READ_S = 100
BOUND_S = READ_S * 1.1 + 10
point = partial(test_points.point, read=READ_S)


class Device:
    """It answers read requests with its `state`, unless that is None. It misses the next `to_miss` of them."""

    def __init__(self, wire: Wire, state: Any) -> None:
        self.state = state
        self.to_miss = 0
        self._wire = wire
        wire.send_telegram = self._take

    async def _take(self, telegram: Telegram) -> None:
        self._wire.sent.append(telegram.payload)
        if not isinstance(telegram.payload, GroupValueRead) or self.state is None:
            return
        self.to_miss -= 1
        if self.to_miss < 0:
            answer = GroupValueResponse(self.state.value)
            self._wire.connection.take(Telegram(telegram.destination_address, payload=answer))


async def quality(kv: VirtualNode) -> str:
    points = Points()
    for path, value in kv.entries.items():
        points.take(path, value)
    return str(points.judge(Path(("v",)), await kv.get("v"), wall()).quality)


async def test_a_thermometer_that_stops_answering_is_lost_until_it_answers(wire: Wire):
    thermometer = Device(wire, write("9.001", 18))
    async with running(kv := point("9.001", dest="v")):
        await anyio.sleep(60)
        assert (await quality(kv), len(wire.sent)) == ("fresh", 1)
        thermometer.state = None
        await anyio.sleep(BOUND_S)
        assert (await quality(kv), kv.at(ERROR)["code"]) == ("lost", "no_answer")
        thermometer.state = write("9.001", 18)
        await anyio.sleep(60)
        assert (await quality(kv), kv.errors()) == ("fresh", [])


@pytest.mark.parametrize("entry", [{}, {"src": "set", "state_address": "1/0/2"}], ids=["input", "output"])
async def test_a_device_that_dies_while_the_agent_is_stopped_is_never_fresh(wire: Wire, entry: Any):
    device = Device(wire, write("9.001", 18))
    async with running(kv := point("9.001", dest="v", **entry)):
        await anyio.sleep(10)
    device.state = None
    for _ in range(2):
        await anyio.sleep(60)
        async with running(kv):
            for _ in range(30):
                assert await quality(kv) != "fresh"
                await anyio.sleep(1)
            assert await quality(kv) == "lost"


async def test_the_stored_addresses_are_expected_to_answer(wire: Wire):
    stored = json.loads((FilePath(__file__).parents[2] / "fixtures/house-entries/knx-answers.jsonl").read_text())
    kv = point("9.001", dest="v")
    kv.put(stored["path"], stored["value"])
    async with running(kv):
        await anyio.sleep(10)
        assert kv.errors() == ["1/0/1 has stopped answering read requests"]


async def test_two_missed_requests_are_no_loss(wire: Wire):
    thermometer = Device(wire, write("9.001", 18))
    async with running(kv := point("9.001", dest="v")):
        await anyio.sleep(10)
        thermometer.to_miss = 2
        await anyio.sleep(BOUND_S)
        assert (len(wire.sent), kv.written(ERROR)) == (4, [])


async def test_an_address_that_has_never_answered_stays_fresh(wire: Wire):
    async with running(kv := point("9.001", dest="v")):
        await wire.say("1/0/1", write("9.001", 18))
        await anyio.sleep(BOUND_S)
        assert (await quality(kv), len(wire.sent)) == ("fresh", 2)


async def test_a_device_that_sends_but_no_longer_answers_has_lost_its_read_flag(wire: Wire):
    thermometer = Device(wire, write("9.001", 18))
    async with running(kv := point("9.001", dest="v")):
        await anyio.sleep(10)
        thermometer.state = None
        await anyio.sleep(BOUND_S)
        await wire.say("1/0/1", write("9.001", 19))
        await anyio.sleep(2 * BOUND_S)
        assert (await quality(kv), kv.at("v")) == ("fresh", 19)
    async with running(kv):
        await anyio.sleep(60)
        assert await quality(kv) == "fresh"


async def test_a_command_or_a_key_does_not_revive_a_dead_actuator(wire: Wire):
    actuator = Device(wire, write("1.001", False))
    async with running(kv := point("1.001", dest="v", src="set")):
        await anyio.sleep(60)
        actuator.state = None
        await anyio.sleep(BOUND_S)
        await command(kv, True)
        await wire.say("1/0/1", write("1.001", True))
        assert (await quality(kv), write("1.001", True) in wire.sent) == ("lost", True)
        actuator.state = write("1.001", False)
        await anyio.sleep(60)
        assert (await quality(kv), kv.at("v")) == ("fresh", False)


async def test_a_display_keeps_getting_its_value_after_a_restart(wire: Wire):
    async with running(kv := point("9.001", src="set", repeat=60)):
        await command(kv, 21)
    await anyio.sleep(600)
    wire.sent.clear()
    async with running(kv):
        await anyio.sleep(130)
    assert wire.sent == [write("9.001", 21)] * 3
