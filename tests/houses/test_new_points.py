"""A client that sees the first value of an output can command it."""

from __future__ import annotations

import anyio
import pytest

from kvagents.framework.tree import reporter
from kvhouse.testing import play
from kvhouse.testing.house import House, run_house
from kvnode.client import Change, Outcome

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("bus", ["mqtt", "modbus", "gpio"])
def test_the_first_value_waits_for_a_slow_declaration(bus: str, monkeypatch: pytest.MonkeyPatch) -> None:
    source_writes = reporter.source_writes

    async def slowly(*arguments):
        await anyio.sleep(4)
        return await source_writes(*arguments)

    async def story(house: House) -> None:
        await house.add_host("pi")
        await house.add_device("bus", bus, "pi")
        async with house.client() as kv, kv.watch("home.lamp") as items:
            lamp = await house.wire("relay", "home.lamp", "bus")
            with anyio.fail_after(30):
                while not isinstance(await anext(items), Change):
                    pass
            assert (await kv.hold("home.lamp", True, 60)).outcome is Outcome.DONE
        assert lamp.value is True

    monkeypatch.setattr(reporter, "source_writes", slowly)
    run_house(story)


@pytest.mark.parametrize(
    ("kind", "entry", "patience"),
    [
        ("pid", "{input: home.temp, goal: 21, output: home.valve, kp: 20}", ""),
        ("rules", "{while: home.temp < 21, do: {home.valve: 100}}", "within 5 s"),
    ],
)
def test_a_controller_that_starts_before_its_device_acts_once_that_is_declared(kind, entry, patience, monkeypatch):
    source_writes = reporter.source_writes

    async def slowly(*arguments):
        await anyio.sleep(3)
        return await source_writes(*arguments)

    monkeypatch.setattr(reporter, "source_writes", slowly)
    play(f"""
        hosts pi
        set home.temp 10
        device bus modbus on pi
        setpoint home.valve on bus
        entry agent.{kind}.house.floor {entry}
        agent {kind} house on pi
        within 15 s expect real home.valve = 100
        {patience} expect no errors
    """)
