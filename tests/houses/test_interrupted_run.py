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
        (cut(20, "bus pi"), 2),
        ("replace home.valve", 2),
        (f"turn home.valve false\nrun 10 s\n{cut(20)}", 1),
        (cut(170), 1),
        (cut(170, "bus pi"), 1),
    ],
    ids=["blackout", "new plug", "stopped by hand", "past its end", "long blackout"],
)
def test_a_watering_goes_on_until_its_end(bus: str, valve: str, trigger: str, steps: str, starts: int) -> None:
    assert count_starts(bus, valve, f"{trigger}: home.go, {WATERING}", f"{steps}\n{ENDING}") == starts


@pytest.mark.parametrize("loss", [cut(5), "replace home.valve", stop(5)], ids=["power cut", "new plug", "stop"])
@pytest.mark.parametrize("after_s", [10, 200], ids=["in time", "after the limit"])
def test_an_active_rule_sets_a_limited_valve_again(loss: str, after_s: int) -> None:
    steps = f"run {after_s} s\n{loss}\nrun 20 s\nfor 200 s expect real home.valve = true"
    assert count_starts("mqtt", LIMITED, "while: home.go, do: {home.valve: true}", steps) > 2


@pytest.mark.parametrize("bus", ["mqtt", "modbus"])
@pytest.mark.parametrize("outage", ["cut bus\nrun 30 s\nturn home.valve false\nrun 60 s\nheal", cut(900, "bus pi")])
def test_no_renewal_resumes_a_run_that_was_cut_short(bus: str, outage: str) -> None:
    rule = "when: home.go, do: [home.valve: true, 1 h, home.valve: false]"
    steps = f"{outage}\nrun 20 s\nfor 60 s expect real home.valve = false"
    assert count_starts(bus, "{fail_safe: false, renew_within: 30}", rule, steps)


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


BY_HAND = "cut bus\nrun 30 s\nturn home.valve false\nrun 10 s\nheal"
FIRST_STEP = "when: home.go, do: [home.valve: true, 20 min, home.valve: false]"
LATER_STEP = "when: home.go, do: [5 s, home.valve: true, 20 min, home.valve: false]"
CUT_SHORT = "expect real home.valve = false\nexpect error missed at rules.house"
each_step = pytest.mark.parametrize("rule", [FIRST_STEP, LATER_STEP], ids=["first step", "later step"])


def blackout(length: str, clock: str = "right") -> str:
    return f"power off bus pi\nrun {length}\nclock of pi is {clock}\npower on bus pi\nrun 30 s"


@each_step
@pytest.mark.parametrize("bus", ["mqtt", "modbus"])
@pytest.mark.parametrize("loss", [BY_HAND, cut(5)], ids=["by hand", "power cut"])
def test_a_run_is_cut_short_if_only_its_device_was_away(rule: str, bus: str, loss: str) -> None:
    steps = f"{loss}\nrun 60 s\n{CUT_SHORT}\n{blackout('20 s')}"
    assert count_starts(bus, "", rule, steps) == 1


@pytest.mark.parametrize("bus", ["mqtt", "modbus"])
@pytest.mark.parametrize("valve", ["", LIMITED], ids=["plain", "renew_within"])
@pytest.mark.parametrize("seconds", [1, 40])
def test_an_active_rule_resumes_its_run(bus: str, valve: str, seconds: int) -> None:
    assert count_starts(bus, valve, f"while: home.go, {WATERING}", f"{cut(seconds)}\n{ENDING}") == 2


@each_step
@pytest.mark.parametrize("bus", ["mqtt", pytest.param("modbus", marks=pytest.mark.proof)])
@pytest.mark.parametrize(
    "outage",
    [
        f"{blackout('9 h', '9 h behind')}\nrun 5 min",
        f"{blackout('9 h', '1970-01-01')}\nrun 5 min",
        f"shut down pi\n{blackout('9 h', '9 h behind')}\nrun 5 min",
        blackout("15 min"),
        f"{blackout('15 min', '15 min behind')}\nclock of pi is right\nrun 15 s",
    ],
    ids=["no clock", "1970", "shut down", "long", "clock set later"],
)
def test_a_run_is_cut_short_unless_the_blackout_is_known_to_be_short(rule: str, bus: str, outage: str) -> None:
    assert count_starts(bus, "", rule, f"{outage}\n{CUT_SHORT}") == 1


@each_step
@pytest.mark.parametrize("bus", ["mqtt", "gpio"])
def test_a_run_goes_on_after_a_short_blackout_late_in_it(rule: str, bus: str) -> None:
    steps = f"run 12 min\n{blackout('2 min', '2 min behind')}\nclock of pi is right\nrun 20 s\nexpect no errors"
    assert count_starts(bus, "", rule, steps) == 2
