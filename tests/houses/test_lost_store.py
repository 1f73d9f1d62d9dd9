"""A node returns with an empty store while the other host is away, and its agents keep running."""

from __future__ import annotations

import pytest

from kvhouse.testing import play
from kvhouse.testing.house import House

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def start_with_an_empty_store(monkeypatch: pytest.MonkeyPatch) -> None:
    start = House.start

    async def forget_and_start(house: House, name: str) -> None:
        house.program(name).forget()
        await start(house, name)

    monkeypatch.setattr(House, "start", forget_and_start)


@pytest.mark.parametrize("kind", ["mqtt", "gpio"])
def test_rules_and_outputs_go_on_and_repeat_no_command(kind: str) -> None:
    play(f"""
        hosts attic cellar
        router
        device bus {kind} on attic
        device opener modbus on attic
        relay home.lamp on bus
        relay home.pump on bus
        contact home.motion on bus
        action home.gate on opener
        entry agent.rules.house.light {{in: home, while: motion, do: {{lamp: true}}, else: {{lamp: false}}}}
        agent rules house on attic
        run 20 s
        set home.gate true
        set home.pump true
        run 5 s
        cut cellar
        kill node@attic
        start node@attic
        run 40 s
        expect real home.pump = true
        turn home.motion true
        within 10 s expect real home.lamp = true
        heal
        run 60 s
        expect real home.lamp = true
        expect real home.pump = true
        turn home.motion false
        within 10 s expect real home.lamp = false
        expect 1 write to home.gate
        expect home.lamp is fresh
        expect no errors
    """)


@pytest.mark.parametrize("kind", ["mqtt", "gpio", "modbus", "knx"])
def test_commands_and_holds_reach_the_device(kind: str) -> None:
    play(f"""
        hosts attic cellar
        router
        device bus {kind} on attic
        relay home.fan on bus
        run 20 s
        set home.fan true
        run 130 s
        cut cellar
        kill node@attic
        start node@attic
        run 20 s
        expect home.fan = true
        set home.fan false
        expect real home.fan = false
        hold home.fan true for 1 h
        expect real home.fan = true
        heal
        run 60 s
        expect 3 writes to home.fan
        expect home.fan = true on cellar
        expect no errors
    """)
