"""The tree shows each reading of a counter. Code that adds up a meter skips its zeros."""

from __future__ import annotations

import random
from collections.abc import Sequence

import anyio
import pytest

from kvagents.knx.agent import Knx
from kvagents.modbus.agent import Modbus
from kvagents.rules.model.recent import Record
from kvagents.rules.parsing.recent import Recent
from kvagents.web.meter_totals import MeterTotals
from tests.agents.hass.house import P, entities, show, source
from tests.agents.hass.test_components import render
from tests.agents.knx.test_points import Wire, point, wire, write
from tests.agents.modbus.in_memory import Device, device
from tests.support.meters import STORIES, MeterStory
from tests.support.virtual_node import VirtualNode, anyio_backend, running_agent
from tests.unit.kvagents.rules.model.test_recent import note

__all__ = ["anyio_backend", "device", "wire"]
pytestmark = pytest.mark.anyio
METERS = [name for name, story in STORIES.items() if story.kind != "count"]
CHANGE = Recent("change_over", P("total"), 3600, is_counter=True, is_meter=True)


def polled(kind: str) -> VirtualNode:
    total = {"register": 0, "type": "u32", "scale": 0.1, "digits": 1, "kind": kind, "dest": "total", "heartbeat": 10}
    return VirtualNode({"agent.modbus.t": {"host": "127.0.0.1"}, "agent.modbus.t.x": total})


async def assert_tree_follows(device: Device, kind: str, readings: Sequence[float]) -> None:
    async with running_agent(Modbus, kv := polled(kind)):
        for reading in readings:
            device.put(0, round(reading * 10), "u32")
            await anyio.sleep(30)  # in virtual time
            assert kv.at("total") == reading
        assert kv.errors() == []


def change_over(readings: Sequence[float]) -> float | None:
    """The rules restart before each reading."""
    record = Record.from_entry(CHANGE, None)
    for minute in range(61):
        newest = min(minute, len(readings) - 1)
        record = Record.from_entry(CHANGE, record.entry() if minute else None)
        note(record, readings[newest], newest * 60, minute * 60)
    return record.result("change_over")


def home_assistant_states(kind: str, readings: Sequence[float]) -> list[float | None]:
    template = entities(show({"total": source(kind)}))["total"].get("val_tpl", "{{ value }}")
    states = [render(template, str(reading)) for reading in readings]
    return [None if state == "None" else float(state) for state in states]


def prometheus_samples(readings: Sequence[float]) -> list[float]:
    totals = MeterTotals()
    samples = [totals.export(P("total"), reading) for reading in readings]
    return [sample for sample in samples if sample is not None]


def lifetime_total(rng: random.Random) -> list[float]:
    """Its readings mostly rise, and now and then dip a little."""
    readings = [round(rng.uniform(200, 50_000), 1)]
    for _ in range(rng.randrange(1, 20)):
        readings.append(round(readings[-1] + rng.choice((-0.1, 0, 0.1, 0.4, 7)), 1))
    return readings


def with_zeros(rng: random.Random, readings: Sequence[float]) -> list[float]:
    mixed = list(readings)
    for _ in range(rng.randrange(1, 15)):
        mixed.insert(rng.randint(0, len(mixed)), 0)
    return mixed


@pytest.mark.parametrize("story", STORIES.values(), ids=STORIES)
async def test_the_tree_shows_each_polled_reading(device: Device, story: MeterStory):
    await assert_tree_follows(device, story.kind, story.readings)


async def test_the_tree_shows_a_zero_that_is_reported_only_once(wire: Wire):
    async with running_agent(Knx, kv := point("13.013", dest="total", read=False)):
        for reading in (12_000, 0):
            await wire.say("1/0/1", write("13.013", reading))
            assert kv.at("total") == reading


@pytest.mark.parametrize("name", METERS)
def test_change_over_adds_up_a_meter(name: str):
    assert change_over(STORIES[name].readings) == pytest.approx(STORIES[name].gain)


@pytest.mark.parametrize(("readings", "gain"), [((0, 4), 4), ((0, 12_000, 12_000.4), 0.4)], ids=["rain", "inverter"])
def test_change_over_that_begins_at_a_zero(readings: Sequence[float], gain: float):
    assert change_over(readings) == pytest.approx(gain)


def test_only_the_change_of_a_meter_skips_its_zeros():
    record = Record.from_entry(CHANGE, None)
    for minute in range(61):
        note(record, 2 if minute in (10, 20) else 0, minute * 60)
    assert [record.result(how) for how in ("sum_over", "min_over", "max_over")] == [4, 0, 2]


@pytest.mark.parametrize("kind", ["energy", "gas", "water", "rain"])
def test_home_assistant_gets_a_meters_zero_as_unknown(kind: str):
    assert home_assistant_states(kind, [10.2, 0, 0.0, 0.5]) == [10.2, None, None, 0.5]


@pytest.mark.parametrize("kind", ["count", "power"])
def test_home_assistant_gets_any_other_zero(kind: str):
    assert home_assistant_states(kind, [1, 0]) == [1, 0]


@pytest.mark.parametrize("seed", range(3))
async def test_the_tree_holds_the_last_report(device: Device, seed: int):
    rng = random.Random(seed)
    readings = with_zeros(rng, [*lifetime_total(rng), *lifetime_total(rng)])
    await assert_tree_follows(device, rng.choice(("energy", "gas", "water", "rain", "count")), readings)


@pytest.mark.parametrize("seed", range(20))
def test_zeros_in_a_lifetime_total_change_no_sum(seed: int):
    rng = random.Random(seed)
    readings = lifetime_total(rng)
    mixed = with_zeros(rng, readings)
    assert change_over(mixed) == pytest.approx(readings[-1] - readings[0])
    assert [state for state in home_assistant_states("energy", mixed) if state is not None] == readings
    samples = prometheus_samples(mixed)
    assert samples == prometheus_samples(readings) == sorted(samples)
    assert samples[-1] == max(readings)
