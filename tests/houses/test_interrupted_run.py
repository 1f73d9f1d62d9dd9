"""A plug loses its value in the middle of a watering."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

WATERING = "do: [home.valve: true, 3 min, home.valve: false]"
ENDING = "run until 205 s\nexpect real home.valve = false\nrun until 290 s\nexpect no errors"
LIMITED = "{fail_safe: false, renew_within: 185}"


def cut(seconds: int, places: str = "bus") -> str:
    return f"power off {places}\nrun {seconds} s\npower on {places}"


def stop(seconds: int, meanwhile: str = "") -> str:
    return f"stop BUS/bus\nrun {seconds} s\n{meanwhile}\nstart BUS/bus"


def count_starts(bus: str, valve: str, rule: str, steps: str) -> int:
    journal = play(f"""
        hosts pi
        device bus {bus} on pi
        relay home.valve on bus {valve}
        set home.go false
        entry agent.rules.house.water {{{rule}}}
        agent rules house on pi
        run 20 s
        set home.go true
        run 20 s
        {steps.replace("BUS", bus)}
    """)
    return [write.value for write in journal.channels["home.valve"].writes].count(True)


@pytest.mark.parametrize("bus", ["mqtt", "modbus"])
@pytest.mark.parametrize("valve", ["", LIMITED], ids=["plain", "renew_within"])
@pytest.mark.parametrize("trigger", ["when", "while"])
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
def test_a_watering_goes_on_until_its_end(bus: str, valve: str, trigger: str, steps: str, starts: int) -> None:
    assert count_starts(bus, valve, f"{trigger}: home.go, {WATERING}", f"{steps}\n{ENDING}") == starts


@pytest.mark.parametrize("loss", [cut(5), "replace home.valve", stop(5)], ids=["power cut", "new plug", "stop"])
@pytest.mark.parametrize(("after_s", "starts"), [(10, 2), (200, 1)], ids=["in time", "after the limit"])
def test_an_active_rule_sets_a_limited_valve_again(loss: str, after_s: int, starts: int) -> None:
    steps = f"run {after_s} s\n{loss}\nrun 230 s\nexpect real home.valve = false"
    assert count_starts("mqtt", LIMITED, "while: home.go, do: {home.valve: true}", steps) == starts


@pytest.mark.parametrize("bus", ["mqtt", "modbus"])
@pytest.mark.parametrize(("trigger", "valve"), [("when", "{fail_safe: false}"), ("while", LIMITED)])
@pytest.mark.parametrize(
    ("steps", "starts"),
    [
        (stop(5), 2),
        (stop(100), 2),
        (stop(5, "replace home.valve"), 2),
        (f"turn home.valve false\nrun 10 s\n{stop(5)}", 1),
        (stop(170), 1),
    ],
    ids=["5 s", "100 s", "new plug", "stopped by hand", "past its end"],
)
def test_a_watering_goes_on_after_its_fail_safe_value(bus, trigger, valve, steps, starts) -> None:
    assert count_starts(bus, valve, f"{trigger}: home.go, {WATERING}", f"{steps}\n{ENDING}") == starts


@pytest.mark.parametrize(("trigger", "valve"), [("when", "{fail_safe: false}"), ("while", LIMITED)])
@pytest.mark.parametrize(("away_s", "starts"), [(50, 2), (170, 1)])
def test_a_watering_goes_on_when_the_node_is_back(trigger: str, valve: str, away_s: int, starts: int) -> None:
    steps = f"kill node@pi\nrun {away_s} s\nexpect real home.valve = false\nstart node@pi\n{ENDING}"
    assert count_starts("modbus", valve, f"{trigger}: home.go, {WATERING}", steps) == starts
