"""Outcomes of commands, and the declarations of points. In virtual time."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import timedelta
from typing import Any

import anyio
import pytest

from kvagents.framework.planning.attributes import Input, Output
from kvagents.framework.planning.config import Config, Plan, Problem
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.model.points import Points
from kvnode.model.sources import PartOf, Source
from tests.support.virtual_node import VirtualNode
from tests.unit.kvagents.framework.driving.test_drive import (
    COMMAND_ERROR,
    ERROR,
    Pump,
    on_trio,
    running,
    tree,
    wall,
)

__all__ = ["on_trio"]
pytestmark = pytest.mark.anyio

ENTRY = "agent.pump.t"
POINT = {"dest": "pump", "src": True}


@dataclass
class Planned(Pump):
    """Names its flows in the plan, and reports the key ``typo`` as a mistake."""

    def plan(self, config: Config) -> Plan[tuple[Input | None, Output | None]]:
        if "typo" in config.own(config.root):
            return Plan({}, (Problem(config.root, "unknown key", "typo"),))
        return super().plan(config) if config.own(config.root) else Plan({})

    def flows(self, spec: tuple[Input | None, Output | None]) -> tuple[Input | None, Output | None]:
        return spec


def agents_tree(entry: dict[str, Any]) -> VirtualNode:
    kv = tree({ENTRY: entry})
    kv.author = "pump/t"
    return kv


async def verdict(kv: VirtualNode, path: str = "pump") -> str:
    await anyio.sleep(0.5)
    points = Points()
    for place, value in kv.entries.items():
        points.take(place, value)
    return str(points.judge(Path.parse(path), None if kv.at(path) is None else await kv.get(path), wall()))


async def command(kv: VirtualNode, value: Any, src: str = "pump.set") -> dict[str, Any]:
    kv.put(src, value)
    await anyio.sleep(0.1)
    last = kv.at(f"@.commands.pump.t.{src}")["last"]
    assert last.pop("dot") == str((await kv.get(src)).dot)
    return last


async def test_a_point_is_declared_while_its_device_is_away():
    kv = agents_tree(POINT | {"kind": "switch", "category": "setting"})
    async with running(kv, Planned(is_gone=True)):
        source = kv.at("@.sources.pump")
        assert (str(source["set"]), source["accepts"], source["category"]) == ("pump.set", "level", "setting")
        assert await verdict(kv) == "lost: the pump is gone"


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Planned, Pump], ids=["from the plan", "by a plug-in that names no flows"])
@pytest.mark.parametrize("while_stopped", [False, True])
async def test_a_value_whose_dest_has_moved_stays_but_is_not_a_reading(kind, while_stopped):
    kv, pump = agents_tree(POINT), kind()
    async with running(kv, pump):
        pump.feed.tell(7)
        assert await verdict(kv) == "fresh"
        if not while_stopped:
            kv.put(ENTRY, POINT | {"dest": "other"})
            await anyio.sleep(6)
            assert await verdict(kv) == "missing: the agent pump/t no longer provides it"
    kv.put(ENTRY, POINT | {"dest": "other"})
    async with running(kv, pump):
        await anyio.sleep(6)
        assert (kv.at("pump"), await verdict(kv)) == (7, "missing: the agent pump/t no longer provides it")
        assert kv.at("@.sources.other")["agent"] == "pump/t"
    kv.put("pump", ABSENT)
    async with running(kv, pump):
        assert kv.at("@.sources.pump") is None


async def test_a_typo_makes_a_point_lost_but_does_not_withdraw_it():
    kv, pump = agents_tree(POINT), Planned()
    async with running(kv, pump):
        pump.feed.tell(7)
        kv.put(ENTRY, POINT | {"typo": "secret"})
        assert await verdict(kv) == "lost: its configuration has a mistake"


async def test_a_point_that_another_agent_has_taken_over_is_not_withdrawn():
    kv = agents_tree(POINT)
    async with running(kv, Planned()):
        kv.put("@.sources.pump", theirs := kv.at("@.sources.pump") | {"agent": "pump/other"})
        kv.put(ENTRY, ABSENT)
        await anyio.sleep(1)
        assert kv.at("@.sources.pump") == theirs


async def test_a_failed_command_and_the_readings_do_not_affect_each_other():
    kv, pump = agents_tree(POINT | {"command_age": 5}), Planned(broken=True)
    async with running(kv, pump):
        pump.feed.tell(16)
        assert await command(kv, 6) == {"outcome": "failed", "message": "the pump does not answer"}
        for _ in range(20):
            pump.feed.tell(16)
            assert await verdict(kv) == "fresh"
        assert kv.at(COMMAND_ERROR)["resolved"] is None
        assert "the pump does not answer" in kv.at(COMMAND_ERROR)["message"]
        assert kv.at("@.commands.pump.t.pump.set")["last"]["outcome"] == "failed"
        pump.broken = False
        assert await command(kv, 6) == {"outcome": "done"}
        assert (kv.at(COMMAND_ERROR)["resolved"] is not None, kv.at(ERROR)) == (True, None)


async def test_another_number_is_final_and_no_error():
    kv, pump = agents_tree(POINT), Planned(sticks=True, raw=80)
    async with running(kv, pump):
        last = await command(kv, 100)
        await anyio.sleep(60)
        assert (last["outcome"], last["took"], pump.done, kv.at(COMMAND_ERROR)) == ("adjusted", 80, [100], None)


@pytest.mark.parametrize(("at_the_wall", "done"), [(None, [100]), (40, [])])
async def test_a_level_is_retried_but_not_over_a_change_at_the_device(at_the_wall, done):
    kv, pump = agents_tree(POINT), Planned(broken=True)
    async with running(kv, pump):
        pump.feed.tell(0)
        await command(kv, 100)
        pump.feed.tell(at_the_wall or 0)
        pump.broken = False
        await anyio.sleep(10)
    async with running(kv, pump):
        await anyio.sleep(10)
        assert pump.done == done


@pytest.mark.parametrize("fault", ["not_found", "timeout", "unreachable", "no_answer"])
async def test_a_command_to_an_absent_device_says_that_it_may_still_act(fault):
    kv, pump = agents_tree(POINT), Planned(broken=True, fault=fault)
    async with running(kv, pump):
        last = await command(kv, 100)
        pump.broken = False
        await anyio.sleep(10)
        assert (last["outcome"], last.get("retried"), pump.done) == ("failed", True, [100])


async def test_a_late_answer_fulfils_a_failed_command():
    kv, pump = agents_tree(POINT), Planned(broken=True)
    async with running(kv, pump):
        await command(kv, 100)
        pump.feed.tell(100)
        await anyio.sleep(1)
        assert kv.at("@.commands.pump.t.pump.set")["last"]["outcome"] == "done"
        assert kv.at(COMMAND_ERROR)["resolved"] is not None


async def test_an_action_is_sent_once():
    kv, pump = agents_tree(POINT | {"action": True, "restore": True, "repeat": 5}), Planned(sticks=True)
    async with running(kv, pump):
        assert kv.at("@.sources.pump")["accepts"] == "action"
        assert await command(kv, 1) == {"outcome": "sent"}
        pump.broken = True
        assert (await command(kv, 2))["outcome"] == "failed"
        pump.broken = False
        await anyio.sleep(20)
    async with running(kv, pump):
        await anyio.sleep(20)
        assert pump.done == [1]


async def test_an_old_command_has_expired():
    kv = agents_tree(POINT)
    kv.put("pump.set", 1)
    await anyio.sleep(100)
    async with running(kv, Planned()):
        assert kv.at("@.commands.pump.t.pump.set")["last"]["outcome"] == "expired"


async def test_an_output_with_turns_says_why_it_ignores_a_person():
    kv, pump = agents_tree(POINT | {"turn": "turn"}), Planned()
    async with running(kv, pump):
        assert ((await command(kv, 1))["outcome"], pump.done) == ("overruled", [])


async def test_a_state_that_cannot_be_read_is_unknown_after_a_start():
    kv, pump = agents_tree({"state": "pump", "src": True}), Planned()
    async with running(kv, pump):
        await command(kv, 1)
        assert (kv.at("pump"), await verdict(kv)) == (1, "fresh")
    async with running(kv, pump):
        await anyio.sleep(10)
        assert await verdict(kv) == "missing: the device has not reported it yet"


async def test_not_available_is_a_fault_without_an_error():
    kv, pump = agents_tree(POINT), Planned()
    async with running(kv, pump):
        pump.feed.tell(1)
        pump.feed.unavailable()
        assert (await verdict(kv), kv.at(ERROR)) == ("fault: the device says that the value is not available", None)
        pump.feed.tell(1)
        assert await verdict(kv) == "fresh"


@pytest.mark.slow
async def test_a_steady_value_stays_fresh_and_silence_opens_an_error():
    kv, pump = agents_tree({"dest": "pump", "stale_after": 100}), Planned()
    async with running(kv, pump):
        for _ in range(30):
            pump.feed.tell(1)
            await anyio.sleep(10)
            assert await verdict(kv) == "fresh"
        assert kv.at(f"{ERROR}.silence") is None
        await anyio.sleep(200)
        assert kv.at(f"{ERROR}.silence")["message"] == "no reading of pump for more than 100 s"
        pump.feed.tell(1)
        assert await verdict(kv) == "fresh"
        assert kv.at(f"{ERROR}.silence")["resolved"] is not None


async def test_a_polled_button_is_written_only_when_it_changes():
    kv, pump = agents_tree({"dest": "pump", "kind": "button", "heartbeat": 1}), Planned()
    async with running(kv, pump):
        for level in (True, True, True, False):
            pump.feed.tell(level)
            await anyio.sleep(5)
    assert [value for path, value in kv.writes if str(path) == "pump"] == [True, False]


async def test_an_action_is_recorded_before_it_is_sent():
    kv, pump, recorded = agents_tree(POINT | {"action": True}), Planned(), []

    async def apply(raw: Any) -> None:
        recorded.append(kv.at("@.commands.pump.t.pump.set")["dot"])

    pump.set = apply
    async with running(kv, pump):
        await command(kv, 1)
        assert recorded == [str((await kv.get("pump.set")).dot)]


async def test_an_action_from_the_future_has_expired():
    kv, pump = agents_tree(POINT | {"action": True}), Planned()
    async with running(kv, pump):
        kv.wall = lambda: wall() + timedelta(hours=1)
        assert ((await command(kv, 1))["outcome"], pump.done) == ("expired", [])


@pytest.mark.parametrize(("away_s", "written"), [(5, True), (100, None)])
async def test_a_press_does_not_wait_long_for_a_node(away_s, written):
    kv, pump = agents_tree({"dest": "pump", "kind": "button"}), Planned()
    async with running(kv, pump):
        kv.away = True
        pump.feed.tell(True)
        await anyio.sleep(away_s)
        kv.away = False
        await anyio.sleep(10)
        assert kv.at("pump") is written


def test_a_command_for_a_device_goes_to_its_main_part_or_is_refused():
    points = Points()
    for device, type in (("blind", "cover"), ("plug", None)):
        source = Source("old/t", Path(("t",)), set=Path(("to", device)), device=PartOf(Path((device,)), type))
        points.take(Path.parse(f"@.sources.{device}.position"), source.value())
    assert str(points.commanded(Path(("blind",)))) == "blind.position"
    mistakes = [points.misdirected(Path.parse(path)) for path in ("plug", "blind.tilt", "blind.note")]
    assert mistakes == ["plug is a device: set one of plug.position", "blind has no tilt", None]
