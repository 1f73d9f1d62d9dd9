"""In which order the parts of a device are written, and which of two commands against each other wins."""

import pytest

from kvagents.framework.driving.machine import DeviceMachine
from tests.unit.kvagents.framework.driving.bench import RULE, Bench, lamp, relay
from tests.unit.kvagents.framework.driving.states import BLIND, MOVE, STOP, THERMOSTAT, TILT, WISH


@pytest.mark.parametrize(("first", "begins_s"), [({"on": 100}, 20), ({"move": False}, 20)])
def test_a_tilt_waits_for_the_travel_of_its_step(first, begins_s):
    bench = Bench(TILT, BLIND, MOVE, on=0, tilt=0)
    bench.to_lose = 1
    bench.command(tilt=30, **first)
    assert (bench.sent, str(bench.records["tilt"].last.result)) == ([(0, first)], "sent: the device may take a while")
    bench.run(begins_s - 1)
    bench.at_the_wall(on=100)
    assert bench.sent[1:] == [(begins_s, {"tilt": 30})]


def test_a_tilt_does_not_expire_during_a_long_travel():
    bench = Bench(TILT, BLIND, on=0, tilt=0)
    bench.to_lose = 1
    bench.command(on=100, tilt=30)
    bench.run(100)
    bench.at_the_wall(on=100)
    assert (bench.state["tilt"], bench.outcome("tilt")) == (30, "done")


@pytest.mark.parametrize(("after_s", "tilts"), [(4, 2), (5, 1)])
def test_a_travel_within_five_seconds_undoes_a_tilt_which_is_then_sent_again(after_s, tilts):
    bench = Bench(TILT, BLIND, on=0, tilt=0)
    bench.command(WISH, tilt=30)
    bench.run(after_s - 1)
    bench.command(WISH, on=100)
    bench.run(200)
    assert bench.written.count(30) == tilts


def test_a_part_waits_five_seconds_for_the_binding_of_another_but_a_stop_does_not():
    for name, wait_s in [("tilt", 5), ("stop", 0)]:
        bench = Bench(BLIND, TILT, STOP, on=0, tilt=0)
        bench.run(100)
        bench.tell("on", lambda machine, part: machine.start(part.key, part.traits, part.records.current))
        bench.command(**{name: 1})
        bench.run(10)
        assert bench.sent == [(100 + wait_s, {name: 1})]


@pytest.mark.parametrize(("second", "messages"), [("eva", 1), ("tom", 2)])
def test_only_the_commands_of_one_step_share_a_message(second, messages):
    bench = lamp(joins=True)
    bench.put("on", True)
    bench.command(second, brightness=40)
    assert (len(bench.sent), bench.written) == (messages, [True, 40])


@pytest.mark.parametrize(("on_age_s", "is_on"), [(1, False), (9, True)])
def test_after_a_start_the_newer_of_two_contradicting_commands_wins(on_age_s, is_on):
    bench = lamp()
    bench.put("on", False, age_s=on_age_s, is_heard=False)
    bench.put("brightness", 40, "tom", age_s=5, is_heard=False)
    bench.start()
    bench.run(10)
    assert (bench.state["on"], bench.outcome("brightness" if not is_on else "on")) == (is_on, "overruled")


@pytest.mark.parametrize(
    ("person", "program", "outdated"),
    [
        ("on", {"brightness": 40}, "1"),
        ("on", {"brightness": 0}, "1"),
        ("brightness", {"on": False}, "1"),
        ("brightness", {"on": True}, None),
    ],
)
def test_a_program_outdates_the_unknown_wish_behind_a_persons_command_if_it_may_contradict_it(
    person, program, outdated
):
    bench = lamp()
    bench.command(**{person: {"on": True, "brightness": 70}[person]})
    bench.command(RULE, **program)
    assert bench.decision(person).outdated == outdated


def test_a_programs_command_replaces_the_parts_of_a_manual_change_that_it_sets_or_switches():
    for author, replaced in [(RULE, ["brightness", "on"]), ("eva", None)]:
        bench = lamp()
        bench.command(on=False)
        bench.command(author, brightness=40)
        assert bench.decision().replaced == (replaced and [(name,) for name in replaced])


def test_a_persons_command_is_a_manual_change_as_soon_as_the_device_reacts():
    for described, before, value, by in [(BLIND, 0, 100, "eva"), (BLIND, 100, 100, None)]:
        bench = Bench(described, on=before)
        bench.put("on", value)
        bench.tell("on", DeviceMachine.next)
        bench.tell("on", DeviceMachine.reported, value, 0.0)
        assert bench.decision().by == by


def test_a_press_is_a_manual_change_only_at_a_device_with_other_parts():
    for parts, by in [((STOP,), None), ((STOP, BLIND), "eva")]:
        bench = Bench(*parts)
        bench.command(stop=True)
        assert bench.machine.manual_changes.current.by == by


@pytest.mark.parametrize(("author", "by"), [("eva", None), ("eva [hold 60]", "eva")])
def test_a_slow_write_to_a_thermostat_gives_way_to_a_newer_wish_unless_it_is_a_hold(author, by):
    bench = Bench(THERMOSTAT, on=18)
    bench.put("on", 21, author)
    bench.tell("on", DeviceMachine.next)
    bench.put("on", 19, WISH)
    bench.tell("on", DeviceMachine.accepted, 21)
    assert bench.decision().by == by


@pytest.mark.parametrize(("is_read_first", "wait_s"), [(False, 1), (True, 0)])
def test_at_its_return_a_device_gets_a_waiting_command_after_a_second_and_a_wish_at_once(is_read_first, wait_s):
    bench = relay()
    bench.power(False)
    bench.command(WISH if is_read_first else "eva", on=True)
    bench.run(29)
    bench.power(True)
    bench.run(5)
    assert bench.sent == [(30 + wait_s, {"on": True})]


def test_a_wish_replaces_the_fail_safe_value_only_once_missed_commands_have_arrived():
    bench = relay(fail_safe=False)
    bench.command(WISH, on=True)
    bench.connect(False)
    bench.run(39)
    bench.tell("on", DeviceMachine.lag, True)
    bench.connect(True)
    bench.run(10)
    bench.tell("on", DeviceMachine.lag, False)
    bench.run(1)
    assert bench.sent == [(0, {"on": True}), (31, {"on": False}), (50, {"on": True})]


def test_a_command_that_was_too_old_does_not_extend_the_time_for_a_renewal():
    bench = relay("power", 0, fail_safe=0, renew_within_s=30)
    bench.command(on=5)
    bench.run(19)
    bench.command(age_s=100, on=6)
    bench.run(60)
    assert bench.sent == [(0, {"on": 5}), (30, {"on": 0})]


def test_noise_is_no_manual_change_but_a_slow_drift_adds_up():
    bench = Bench(THERMOSTAT, on=20)
    for value, by in [(20.5, None), (21, "device")]:
        bench.tell("on", DeviceMachine.reported, value, 0.5)
        assert (bench.decision().by, bench.decision().found) == (by, value if by else 20)
