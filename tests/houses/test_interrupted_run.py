"""A plug loses its value in the middle of a watering."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow


def cut(seconds: int, places: str = "bus") -> str:
    return f"power off {places}\nrun {seconds} s\npower on {places}"


@pytest.mark.parametrize("bus", ["mqtt", "modbus"])
@pytest.mark.parametrize(
    ("steps", "starts"),
    [
        (cut(1), 2),
        (cut(5), 2),
        (cut(40), 2),
        (cut(20, "bus pi"), 2),
        ("replace home.valve", 2),
        (f"turn home.valve false\nrun 10 s\n{cut(20)}", 1),
        (cut(170), 1),
        (cut(170, "bus pi"), 1),
    ],
    ids=["1 s", "5 s", "40 s", "blackout", "new plug", "stopped by hand", "past its end", "long blackout"],
)
def test_a_watering_goes_on_until_its_end(bus: str, steps: str, starts: int) -> None:
    journal = play(f"""
        hosts pi
        device bus {bus} on pi
        relay home.valve on bus
        entry agent.rules.house.water {{when: home.go, do: [home.valve: true, 3 min, home.valve: false]}}
        agent rules house on pi
        run 20 s
        send home.go 1
        run 20 s
        {steps}
        run until 205 s
        expect real home.valve = false
        run until 290 s
        expect no errors
    """)
    assert [write.value for write in journal.channels["home.valve"].writes].count(True) == starts
