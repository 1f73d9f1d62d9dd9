"""The agent as the clock of its bus, in virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

import anyio
import pytest
from xknx.telegram.apci import GroupValueRead, GroupValueResponse

from kvagents.framework import Config, checker_for
from kvagents.knx.clock import payload_of
from kvagents.knx.config import plan
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvnode.core.path import Path
from kvnode.data.clock import Clock, running_on
from kvnode.model.trial import TRIAL
from tests.agents.knx.test_points import Wire, running, wire
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend", "wire"]
pytestmark = pytest.mark.anyio
BUS = {"routing": True, "zone": "Europe/Berlin"}


@dataclass
class Host:
    kv: VirtualNode
    started_at: float
    lacks_source: bool = False


@asynccontextmanager
async def host(now: str, *, lacks_source: bool = False, trial: bool = False, **clock: Any) -> AsyncIterator[Host]:
    kv = VirtualNode({"agent.knx.t": {**BUS, "clock": clock}} | ({str(TRIAL): True} if trial else {}))
    made = Host(kv, datetime.fromisoformat(now).timestamp() - anyio.current_time(), lacks_source)
    with running_on(Clock(lambda: made.started_at + anyio.current_time(), lacks_source=lambda: made.lacks_source)):
        async with running(kv):
            yield made


def sent(wire: Wire) -> list[tuple[int, ...]]:
    return [payload.value.value for payload in wire.sent]


def codes(kv: VirtualNode) -> list[str]:
    records = [record for path, record in kv.entries.items() if path[:2] == ("@", "errors")]
    return [record["code"] for record in records if not record["resolved"]]


async def test_the_time_is_sent_at_the_start_and_when_summer_time_begins(wire: Wire):
    async with host("2026-03-29T00:58:00Z", time="0/0/1", date="0/0/2", datetime="0/0/3") as made:
        await anyio.sleep(150)
        assert made.kv.errors() == []
    sunday = 7 << 5
    assert sent(wire) == [
        *[(sunday | 1, 58, 0), (29, 3, 26), (126, 3, 29, sunday | 1, 58, 0, 0x20, 0xC0)],
        *[(sunday | 3, 0, 0), (29, 3, 26), (126, 3, 29, sunday | 3, 0, 0, 0x21, 0xC0)],
    ]


@pytest.mark.parametrize(("zone", "summer"), [("Europe/Dublin", [7]), ("Australia/Sydney", [1]), ("Asia/Kolkata", [])])
async def test_summer_time_in_other_zones(zone: str, summer: list[int]):
    flags = {month: payload_of("datetime", datetime(2026, month, 9, tzinfo=ZoneInfo(zone))).value for month in (1, 7)}
    assert [month for month, raw in flags.items() if raw[6] & 1] == summer


async def test_a_request_gets_the_present_time(wire: Wire):
    async with host("2026-07-06T10:00:00Z", time="0/0/1", date="0/0/2"):
        await anyio.sleep(125)
        await wire.say("0/0/1", GroupValueRead())
    assert sent(wire)[2:] == [(1 << 5 | 12, 2, 5)]
    assert isinstance(wire.sent[-1], GroupValueResponse)


@pytest.mark.parametrize(("time", "lacks_source"), [("1970-01-02T00:00:00Z", False), ("2026-07-01T00:00:00Z", True)])
async def test_nothing_is_sent_until_a_time_server_has_set_the_clock(wire: Wire, time: str, lacks_source: bool):
    async with host(time, lacks_source=lacks_source, date="0/0/2") as made:
        await wire.say("0/0/2", GroupValueRead())
        await anyio.sleep(100)
        assert (sent(wire), codes(made.kv)) == ([], ["clock"])
        made.started_at = datetime.fromisoformat("2026-07-06T10:00:00Z").timestamp()
        made.lacks_source = False
        await anyio.sleep(60)
        assert (sent(wire), codes(made.kv)) == ([(6, 7, 26)], [])


async def test_a_clock_that_jumps_is_not_passed_on_for_an_hour(wire: Wire):
    async with host("2026-07-06T10:00:00Z", date="0/0/2") as made:
        made.started_at += 86_400
        await anyio.sleep(3500)
        assert (sent(wire), codes(made.kv)) == ([(6, 7, 26)], ["clock"])
        await anyio.sleep(200)
        assert (sent(wire)[1:], codes(made.kv)) == ([(7, 7, 26)], [])


async def test_a_trial_leaves_the_time_to_the_old_controller(wire: Wire):
    async with host("2026-07-06T10:00:00Z", trial=True, time="0/0/1"):
        await anyio.sleep(60)
    assert wire.sent == []


@pytest.mark.parametrize(("clock", "zone"), [(", clock: {time: 0/0/1}", "Europe/Oslo"), ("", None)])
async def test_a_house_gives_its_zone_only_to_an_agent_with_a_clock(clock: str, zone: str | None):
    """An agent of release 1.0.0 would refuse the attribute."""
    house = compile_house(merge({"house.yaml": f"zone: Europe/Oslo\nagents: {{knx: {{routing: true{clock}}}}}"}))
    assert house.entries[Path.parse("agent.knx.house")].get("zone") == zone


@pytest.mark.parametrize(
    ("entry", "complaint"),
    [
        ({"routing": True, "clock": {"time": "0/0/1"}}, "give the agent a zone"),
        ({**BUS, "clock": {"time": "0/0/1", "date": "0/0/1"}}, "an address of their own"),
        ({**BUS, "clock": {"time": "noon"}}, "expected a group address"),
    ],
)
async def test_a_faulty_clock_is_reported(entry: dict[str, Any], complaint: str):
    root = Path.parse("agent.knx.t")
    (problem,) = plan(Config(root, {root: entry}), checker_for("agent-knx")).problems
    assert complaint in problem.message
