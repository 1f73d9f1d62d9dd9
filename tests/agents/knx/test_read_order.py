"""The pace and the order of the reads after connecting, in virtual time."""

from __future__ import annotations

from typing import Any

import anyio
import pytest
from xknx.telegram import GroupAddress, Telegram
from xknx.telegram.apci import GroupValueRead, GroupValueResponse

from kvagents.framework.running.rights import rights_from
from kvnode.building.access.agent_rights import agent_rules
from kvnode.model.needs import NEEDS
from tests.agents.knx.test_points import Wire, running, wire, write
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend", "wire"]
pytestmark = pytest.mark.anyio
LIST = "@.buses.needs.rules.t"
OFF = write("1.001", False)


def answered_reads(wire: Wire) -> list[int]:
    """Answer every read request, and return the list that collects their subgroups."""
    reads: list[int] = []

    async def answer(telegram: Telegram) -> None:
        if isinstance(telegram.payload, GroupValueRead):
            reads.append(telegram.destination_address.raw & 255)
            wire.connection.take(Telegram(telegram.destination_address, payload=GroupValueResponse(OFF.value)))

    wire.send_telegram = answer
    return reads


def building(points: int, **last: Any) -> VirtualNode:
    """Return a node with that many points, of which the last has more attributes."""
    entries = [{"address": f"2/0/{number}", "dpt": "1.001", "dest": f"home.r{number}.v"} for number in range(points)]
    entries[-1] |= last
    named = {f"agent.knx.t.p{number:03}": entry for number, entry in enumerate(entries)}
    return VirtualNode({"agent.knx.t": {"routing": True}, **named})


@pytest.mark.parametrize(("others_per_s", "reads_per_s"), [(0, 16), (10, 11), (60, 8)])
async def test_reads_leave_a_fifth_of_the_line_free_but_never_stop(wire: Wire, others_per_s: int, reads_per_s: int):
    reads = answered_reads(wire)
    async with running(building(80)):
        reads.clear()
        for _ in range(30):
            for _ in range(others_per_s // 10):
                wire.connection.take(Telegram(GroupAddress("9/0/0"), payload=OFF))
            await anyio.sleep(0.1)
        assert len(reads) == pytest.approx(3 * reads_per_s, abs=1)


async def test_the_values_of_safety_rules_are_read_first_and_then_those_of_other_rules(wire: Wire):
    reads = answered_reads(wire)
    kv = building(10)
    kv.put(LIST, {"safety": ["home.r9.v"], "other": ["home.r7.+", "home.r8.v", "home.r9.v"]})
    async with running(kv):
        await anyio.sleep(2)
    assert sorted(reads) == list(range(10))
    reads.remove(0)  # it may leave before the list has arrived
    assert reads[:4] == [9, 7, 8, 1]


async def test_rules_that_start_later_reorder_the_waiting_reads(wire: Wire):
    reads = answered_reads(wire)
    async with running(kv := building(40)):
        reads.clear()
        kv.put(LIST, {"other": ["home.r39.v"]})
        await anyio.sleep(0.2)
        assert 39 in reads


async def test_a_state_that_was_sent_before_its_point_started_is_read_next(wire: Wire):
    reads = answered_reads(wire)
    kv = building(160)
    kv.put(LIST, {"safety": ["home.#"]})
    async with running(kv):
        await wire.say("2/0/199", OFF)
        await anyio.sleep(6)
        kv.put("agent.knx.t.late", {"address": "2/0/199", "dpt": "1.001", "dest": "late"})
        await anyio.sleep(5)
    assert reads.index(199) < reads.index(159)


@pytest.mark.parametrize(("delay_s", "written"), [(1, [False]), (6, [])])
async def test_a_press_waits_briefly_for_its_point(wire: Wire, delay_s: int, written: list[bool]):
    kv = building(1)
    button = {"address": "2/0/99", "dpt": "1.001", "read": False}
    async with running(kv):
        await wire.say("2/0/99", OFF)
        await anyio.sleep(delay_s)
        for name in ("button", "again"):
            kv.put(f"agent.knx.t.{name}", button | {"dest": name})
            await anyio.sleep(1)
    assert (kv.written("button"), kv.written("again")) == (written, [])


@pytest.mark.parametrize("hold", [{"hold": 3600.0}, {"safety": "rules/t.storm"}])
async def test_a_held_output_is_read_first(wire: Wire, hold: dict[str, Any]):
    reads = answered_reads(wire)
    kv = building(10, src="set")
    kv.put("@.commands.knx.t.set", {"choice": None, **hold})
    kv.put(LIST, {"other": [f"home.r{number}.v" for number in range(9)]})
    kv.put("agent.knx.t.a", {"address": "2/0/99", "dpt": "1.001", "dest": "free", "src": True})
    async with running(kv):
        await anyio.sleep(2)
    assert 9 in reads[:2]


async def test_a_needed_value_that_is_read_often_does_not_starve_the_others(wire: Wire):
    kv = building(5, read=1)
    kv.put("agent.knx.t", {"routing": True, "rate": 0.5})
    kv.put(LIST, {"safety": ["home.r4.v"]})
    reads = answered_reads(wire)
    async with running(kv):
        await anyio.sleep(30)
    assert set(reads) == set(range(5))


@pytest.mark.parametrize("entry", [7, {"safety": "home"}, {"other": [None, "a..b", "#.#"]}])
async def test_a_malformed_list_is_ignored(wire: Wire, entry: Any):
    reads = answered_reads(wire)
    kv = building(3)
    kv.put(LIST, entry)
    async with running(kv):
        await anyio.sleep(2)
        assert (reads, kv.errors()) == ([0, 1, 2], [])


def test_the_list_needs_no_grant():
    assert rights_from(agent_rules("rules", "t")).may(NEEDS / ("rules", "t"), "write")
    assert rights_from(agent_rules("knx", "t")).may(NEEDS / ("rules", "t"), "read")
