"""What is due when, and what answers mean: polling in virtual time. The schedule itself has tests of its own."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.onewire.bindings import Polled
from kvagents.onewire.config import DevicePlan, DeviceSettings
from kvagents.onewire.model import FAMILIES, Rom
from kvagents.onewire.poll import Poller, PollResult
from kvagents.onewire.simulated.chips import Thermocouple
from kvnode.core.path import Path

ROOT = Path.parse("agent.onewire.attic")
A = Rom.parse("28.67452301EF00")
B = Rom.parse("10.67452301EF01")
SWITCH = Rom.parse("29.67452301EF02")
OVEN = Rom.parse("3B.67452301EF03")
HUB = f"/bus.0/{Rom.parse('1F.67452301EF04')}/main"


def plan(rom: Rom, name: str = "temperature", **settings: Any) -> DevicePlan:
    quantity = FAMILIES[rom.family].quantity(name)
    assert quantity is not None
    return DevicePlan(ROOT / str(rom), rom, Path(("home", str(rom))), DeviceSettings(**settings), quantity)


def poller(*plans: DevicePlan, found: dict[Rom, str] | None = None, **polled: Any) -> Poller:
    """One that has searched its buses at 0."""
    made = Poller(Polled("127.0.0.1", 4304, **{"rescan_s": 1e6, **polled}), 0.0, lambda: 0.0)
    for each in plans:
        made.add(each)
    assert made.search_is_due(0.0)
    made.searched({each.rom: "/bus.0" for each in plans} if found is None else found, 0.0)
    assert not made.search_is_due(0.0)
    return made


def due(p: Poller, now: float) -> list[Rom]:
    return [device.plan.rom for device in p.cycle(now).devices]


def took(
    p: Poller, rom: Rom, raw: bytes, now: float, *, name: str = "temperature", measured: bool = False
) -> PollResult:
    return p.took(p.devices[rom, name], raw, now, now, measured=measured)


def test_devices_with_their_own_intervals_are_read_in_time():
    p, seen = poller(plan(A, interval_s=2), plan(B, interval_s=7)), []
    while (now := p.next_due) < 15:
        for rom in due(p, now):
            seen.append((rom, now))
            assert took(p, rom, b"20", now + 0.9).reading == 20
    assert [now for rom, now in seen if rom == A] == [0, 2, 4, 6, 8, 10, 12, 14]
    assert [now for rom, now in seen if rom == B] == [0, 7, 14]


def test_one_conversion_for_each_bus_takes_as_long_as_the_slowest():
    p = poller(plan(A, precision=9), plan(SWITCH, "sensed.3"), found={A: "/bus.0", SWITCH: "/bus.1"})
    cycle = p.cycle(0.0)
    assert (cycle.buses, cycle.conversion_s, len(cycle.devices)) == (("/bus.0",), pytest.approx(0.1), 2)
    both = poller(plan(A, precision=9), plan(B, precision=9), found={A: "/bus.0", B: "/bus.0/bus.1"}).cycle(0.0)
    assert both.buses == ("/bus.0", "/bus.0/bus.1")
    assert both.conversion_s >= 0.75, "a DS18S20 has one precision, and it is slow"
    assert poller(plan(SWITCH, "sensed.3")).cycle(0.0).conversion_s == 0


def test_who_has_to_measure_alone():
    p = poller(plan(A), plan(B), plan(SWITCH, "sensed.3"), found={A: HUB, B: "/bus.0", SWITCH: HUB})
    alone = {device.plan.rom: p.measures_alone(device) for device in p.cycle(0.0).devices}
    assert alone == {A: True, B: False, SWITCH: False}
    p.unpowered.add(B)
    assert p.measures_alone(p.devices[B, "temperature"])
    assert p.cycle(0.0).buses == ()


def test_the_power_on_value_is_measured_again_and_then_an_error():
    p = poller(plan(A))
    assert took(p, A, b"85", 0.0).measure_again
    failure = took(p, A, b"85", 1.0, measured=True).failure
    assert failure is not None
    assert (failure.code, failure.path) == ("power_on_value", ROOT / str(A))
    assert took(p, A, b"21.5", 2.0, measured=True).reading == 21.5
    assert took(p, A, b"85", 5.0).measure_again


def test_a_boiler_may_be_at_85():
    p = poller(plan(A))
    took(p, A, b"84.9375", 0.0)
    assert took(p, A, b"85", 5.0).reading == 85.0


def test_a_thermocouple_has_no_power_on_value():
    p, chip = poller(plan(OVEN), plan(OVEN, "cold_junction")), Thermocouple(OVEN, lambda: 85.0, lambda: 0.0)
    chip.junction = 22.5
    assert p.devices[OVEN, "temperature"].attribute == "scratchpad"
    assert took(p, OVEN, chip.memory, 0.0).reading == 85.0
    assert took(p, OVEN, chip.memory, 0.0, name="cold_junction").reading == 22.5
    chip.fault = 1
    failure = took(p, OVEN, chip.memory, 5.0).failure
    assert failure is not None
    assert failure.message == f"{OVEN}: no thermocouple is connected"
    assert took(p, OVEN, chip.memory, 5.0, name="cold_junction").reading == 22.5


def test_a_failing_device_leaves_the_other_alone_and_makes_the_next_search_come_soon():
    p, good = poller(plan(A), plan(B)), []
    while (now := p.next_due) < 12:
        if p.search_is_due(now):
            p.searched({A: "/bus.0", B: "/bus.0"}, now)
        for device in p.cycle(now).devices:
            if device.plan.rom == A:
                assert p.failed(device, "no_answer", "m", now, now).code == "no_answer"
                assert p.search_is_due(now + 2)
            else:
                good.append(now)
                p.took(device, b"20", now, now)
    assert good == [0, 5, 10]


def test_unplugging_and_replugging():
    p = poller(plan(A))
    took(p, A, b"20", 0.0)
    p.fresh.clear()
    p.unpowered.add(A)
    p.searched({}, 3.0)
    cycle = p.cycle(3.0)
    assert cycle.devices == ()
    assert [(f.code, f.path) for f in cycle.failures] == [("not_found", ROOT / str(A))]
    assert str(A) in cycle.failures[0].message
    assert p.cycle(3.1).failures == (), "told again only after the retry delay"
    p.searched({A: "/bus.1"}, 20.0)
    assert (due(p, 20.0), p.cycle(20.0).buses) == ([A], ("/bus.1",))
    assert (p.fresh, p.unpowered) == ({A}, set()), "it may be another one"


def test_what_is_dropped_or_exchanged_while_it_is_read():
    p = poller(plan(A, interval_s=2))
    (device,) = p.cycle(0.0).devices
    p.add(plan(A, interval_s=9))
    assert p.took(device, b"20", 0.0, 1.0).reading == 20
    assert due(p, 1.0) == [A], "the new one was not read yet"
    p.drop(p.devices[A, "temperature"].plan.key)
    assert (p.cycle(100.0).devices, p.next_due) == ((), 1e6)


def test_a_switch_has_a_reading_for_each_pin():
    p = poller(plan(SWITCH, "sensed.3"))
    assert p.devices[SWITCH, "sensed.3"].attribute == "sensed.3"
    assert took(p, SWITCH, b"1", 0.0, name="sensed.3").reading is True
    failure = took(p, SWITCH, b"7", 1.0, name="sensed.3").failure
    assert failure is not None
    assert failure.code == "bad_reading"


def test_what_is_in_alarm_is_due_at_once():
    p = poller(plan(A, interval_s=60), plan(B, interval_s=60), alarm_s=0.5)
    assert p.buses() == ["/bus.0"]
    for rom in due(p, 0.0):
        took(p, rom, b"20", 0.0)
    assert p.alarm_is_due(0.0)
    p.alarmed((), 0.0)
    assert not p.alarm_is_due(0.4)
    assert p.next_due == 0.5
    p.alarmed([A], 0.5)
    assert due(p, 0.5) == [A]
    assert not poller().alarm_is_due(1e9)


def test_what_is_set_when_a_device_is_found():
    settings = {"precision": 10, "low": 5, "high": 30, "set_alarm": "111"}
    p = poller(plan(A, **settings), plan(B, **settings), plan(SWITCH, "sensed.0", **settings))
    assert p.fresh == {A, B, SWITCH}
    assert {key[0]: device.wanted() for key, device in p.devices.items()} == {
        A: {"tempres": "10", "templow": "5", "temphigh": "30"},
        B: {"templow": "5", "temphigh": "30"},
        SWITCH: {"set_alarm": "111"},
    }


@given(st.lists(st.tuples(st.sampled_from(["ok", "fail", "gone", "85"]), st.floats(0, 10)), max_size=60))
def test_time_always_goes_on(steps: list[tuple[str, float]]):
    """Whatever happens, after a cycle nothing is due before now, and a device that is there is due in bounded time."""
    p, now = poller(plan(A), rescan_s=30), 0.0
    for what, pause in steps:
        now = max(now + pause, p.next_due)
        if p.search_is_due(now):
            p.searched({} if what == "gone" else {A: "/bus.0"}, now)
        for device in p.cycle(now).devices:
            if what == "ok":
                p.took(device, b"20", now, now)
            elif what == "85":
                p.took(device, b"85", now, now, measured=True)
            else:
                p.failed(device, "no_answer", "m", now, now)
        assert now < p.next_due <= now + 300
