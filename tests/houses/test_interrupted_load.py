"""A dishwasher loses its power in the middle of a run."""

from __future__ import annotations

import pytest

from kvhouse.testing import play
from tests.houses.test_interrupted_run import blackout

pytestmark = pytest.mark.slow
each_bus = pytest.mark.parametrize("bus", ["mqtt", "modbus"])
CUT_SHORT = "run 45 s\nexpect real washer.on = false\nexpect error safe_state at ems.home"


def count_starts(bus: str, steps: str, seed: int = 0) -> int:
    journal = play(
        f"""
        hosts pi
        device plc modbus on pi
        device bus {bus} on pi
        sensor grid.power on plc {{heartbeat: 3}}
        relay washer.on on bus
        entry agent.ems.home {{dest: energy, zone: UTC}}
        entry agent.ems.home.grid {{type: grid, at: grid}}
        entry agent.ems.home.washer {{type: load, at: washer, profile: [9], by: "12:10", paths: {{set.on: washer.on}}}}
        entry washer.request true
        agent ems home on pi
        within 30 s expect real washer.on = true
        run 62 s
        {steps}
    """,
        seed=seed,
    )
    starts = 0
    was_on = False
    for move in journal.channels["washer.on"].moves:
        starts += move.value and not was_on and move.cause == "agent"
        was_on = move.value
    return starts


@each_bus
@pytest.mark.parametrize(
    "steps",
    [
        "turn washer.on false\nrun 20 s\nrestart ems/home",
        "cut bus\nrun 30 s\nturn washer.on false\nrun 10 s\nheal",
        "power off bus\nrun 2 min\npower on bus",
        blackout("14 h"),
        blackout("47.9 h"),
        blackout("12 min"),
        f"{blackout('14 h', '14 h behind')}\nrun 5 min",
    ],
    ids=["by hand", "by hand, unseen", "its fuse", "until the night", "two days", "long", "no clock"],
)
def test_a_run_in_doubt_is_cut_short(bus: str, steps: str) -> None:
    assert count_starts(bus, f"{steps}\n{CUT_SHORT}") == 1


@each_bus
@pytest.mark.parametrize(
    ("steps", "starts"),
    [
        (f"{blackout('2 min', '2 min behind')}\nclock of pi is right", 2),
        ("cut bus\nrun 60 s\nheal", 1),
        ("turn washer.on false\nrun 60 s\nturn washer.on true", 1),
    ],
    ids=["short blackout", "Wi-Fi", "on again by hand"],
)
def test_a_run_goes_on(bus: str, steps: str, starts: int) -> None:
    assert count_starts(bus, f"{steps}\nrun 60 s\nexpect real washer.on = true\nexpect no errors but max_age") == starts


@pytest.mark.parametrize("seed", [1, 4])
def test_a_renewal_just_after_the_return_starts_no_second_run(seed: int) -> None:
    """With these seeds, the switch is polled in the second before the controller renews its lease."""
    steps = "cut bus\nrun 30 s\nturn washer.on false\nrun 10 s\nheal"
    assert count_starts("modbus", f"{steps}\n{CUT_SHORT}", seed) == 1
