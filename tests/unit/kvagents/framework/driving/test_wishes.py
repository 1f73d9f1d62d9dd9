"""When a wish goes out: after a start, after an outage, at a door, and once its rule has ended."""

from dataclasses import replace
from functools import partial

import pytest

from kvagents.framework.driving.machine import DeviceMachine
from kvnode.model.holds import DEVICE
from tests.unit.kvagents.framework.driving.bench import RULE, T0, Bench, lamp, relay
from tests.unit.kvagents.framework.driving.states import BLIND, DOOR, NUMBER, THERMOSTAT, WISH

LAPSED, MID_RUN, ENDED = (f"{RULE} [wish after {word}]" for word in ("lapse", "midrun", "ended"))


@pytest.mark.parametrize(("value", "age_s", "wait_s"), [(True, 10, 0.5), (True, 11, 5), (False, 0, 5)])
def test_after_a_start_a_wish_waits_for_the_first_reading_and_an_urgent_one_only_briefly(value, age_s, wait_s):
    bench = relay()
    bench.run(100)
    bench.put("on", value, WISH, age_s=age_s, is_heard=False)
    bench.start(is_silent=True)
    bench.run(6)
    assert bench.sent == [(100 + wait_s, {"on": value})]


@pytest.mark.parametrize(("age_s", "wait_s"), [(1, 0), (2, 10)])
def test_the_wish_of_a_lapsed_rule_waits_ten_seconds_if_it_has_waited_for_a_link(age_s, wait_s):
    bench = relay()
    bench.run(100)
    bench.command(LAPSED, age_s=age_s, on=True)
    bench.run(20)
    assert bench.sent == [(100 + wait_s, {"on": True})]


def test_the_wish_of_a_lapsed_rule_waits_at_three_returns_at_most():
    bench = relay()
    bench.run(100)
    bench.command(LAPSED, on=True)
    waits = []
    for _ in range(4):
        bench.run(60)
        bench.power(False)
        bench.power(True)
        returned_at = bench.now
        bench.run(20)
        waits.append(bench.sent[-1][0] - returned_at)
    assert waits == [10, 10, 10, 0]


@pytest.mark.parametrize(("age_s", "outcome"), [(59, "done"), (61, "expired"), (-61, "expired")])
def test_a_wish_for_a_door_has_an_age(age_s, outcome):
    bench = Bench(DOOR, on=0)
    bench.command(WISH, age_s=age_s, on=100)
    assert (bench.outcome(), bench.written) == (outcome, [100] * (outcome == "done"))


def test_a_wish_for_a_door_that_was_overruled_does_not_return():
    bench = Bench(DOOR, on=0)
    bench.impose("on", 0)
    bench.command(WISH, on=100)
    bench.impose("on", None)
    assert (bench.state["on"], bench.outcome()) == (0, "overruled")


@pytest.mark.parametrize(
    ("described", "takes", "is_sent_again"), [(BLIND, 40, False), (BLIND, None, True), (DOOR, None, False)]
)
def test_a_restart_repeats_an_unconfirmed_wish_but_not_one_that_was_stopped_on_its_way(described, takes, is_sent_again):
    bench = Bench(described, on=0)
    bench.takes, bench.to_lose = lambda _: takes, takes is None
    bench.command(WISH, on=100)
    bench.run(10 if takes is None else 200)
    bench.takes = lambda value: value
    bench.start()
    bench.run(10)
    assert bench.written == [100] * (1 + is_sent_again)


def test_a_wish_that_has_ended_keeps_its_outcome_and_is_not_put_back():
    bench = relay()
    bench.command(WISH, on=True)
    bench.command(ENDED, on=True)
    assert (bench.outcome(), bench.records["on"].dot) == ("done", "2")
    bench.power(False)
    bench.power(True)
    bench.run(60)
    assert bench.written == [True]


@pytest.mark.parametrize(("after_s", "is_late_answer"), [(0, True), (0, False), (4, False)])
def test_a_wish_that_has_ended_gets_no_further_attempt(after_s, is_late_answer):
    bench = relay()
    bench.delay_s, bench.to_lose = 2.5, not is_late_answer
    bench.command(WISH, on=True)
    bench.run(after_s)
    bench.command(ENDED, on=True)
    bench.run(100)
    assert (bench.written, bench.outcome() == "done") == ([True], is_late_answer)


def test_with_restore_the_value_of_a_wish_that_has_ended_returns_after_a_restart():
    bench = relay(restore=True)
    bench.command(WISH, on=True)
    bench.command(ENDED, on=True)
    bench.state["on"] = False
    bench.start()
    bench.run(10)
    assert bench.written == [True, True]


@pytest.mark.parametrize("author", [MID_RUN, RULE])
def test_a_step_or_a_command_that_the_device_has_lost_is_left_to_its_rule(author):
    bench = relay()
    bench.command(author, on=True)
    bench.run(10)
    bench.power(False)
    bench.power(True)
    bench.run(30)
    assert (bench.decision().lost, bench.decision().unexplained) == ("1", True)
    bench.start()
    bench.run(30)
    assert (bench.written, bench.decision().goal) == ([True], False)


def test_a_device_that_returns_in_silence_gets_its_wish_after_five_seconds():
    bench = relay()
    bench.command(WISH, on=True)
    bench.power(False)
    bench.run(99)
    bench.is_away = False
    bench.tell("on", DeviceMachine.away, None)
    bench.run(10)
    assert [time for time, _ in bench.sent] == [0, 105]


def test_a_change_by_a_host_whose_records_are_lost_ends_the_manual_change_and_leaves_the_device_to_the_rules():
    bench = relay()
    bench.command(on=True)
    bench.run(100)
    part = bench.parts["on"]
    bench.machine.start(part.key, part.traits, bench.records["on"], may_be_outdated=True)
    bench.tell("on", DeviceMachine.caught_up)
    bench.at_the_wall(on=False)
    found = bench.decision()
    assert (found.manual_change_id, found.since, found.goal, bench.written) == (None, T0, False, [True])


@pytest.mark.parametrize(("tells_absence", "by"), [(False, None), (True, DEVICE)])
def test_with_restore_a_device_that_cannot_announce_its_return_gets_its_wish_back(tells_absence, by):
    bench = relay(restore=True, tells_absence=tells_absence)
    bench.command(WISH, on=True)
    bench.run(100)
    bench.at_the_wall(on=False)
    assert (bench.decision().by, bench.state["on"]) == (by, not tells_absence)


@pytest.mark.parametrize(
    ("after_s", "second", "is_one"),
    [(4.9, {"brightness": 30}, True), (5, {"brightness": 30}, False), (2, {"on": False}, False)],
)
def test_one_touch_may_change_several_parts(after_s, second, is_one):
    bench = lamp()
    bench.at_the_wall(on=True)
    first = bench.decision().manual_change_id
    bench.run(after_s - 1)
    bench.at_the_wall(**second)
    assert (bench.decision().manual_change_id == first) is is_one


def test_a_controllers_lease_on_a_switch_that_is_on_waits_while_the_device_is_away():
    for author, is_tried in [("pid/house", False), ("eva", True)]:
        bench = relay(value=True)
        bench.tell("on", DeviceMachine.away, "offline")
        bench.command(author, lease_s=30, on=True)
        assert bool(bench.sent) is is_tried


def test_a_wish_that_never_reached_the_device_is_not_the_value_to_go_back_to():
    bench = Bench(replace(NUMBER, cooldown_s=100), on=0)
    bench.command(WISH, on=1)
    bench.command(WISH, on=2)
    bench.impose("on", 3)
    assert (bench.decision().goal, bench.decision().afterwards) == (1, 2)


@pytest.mark.parametrize(("rules", "lost"), [({}, "1"), ({"restore": True}, None)])
def test_a_command_that_the_fail_safe_value_has_replaced_is_marked_as_lost(rules, lost):
    bench = relay(fail_safe=False, **rules)
    bench.command(RULE, on=True)
    bench.connect(False)
    bench.run(40)
    assert (bench.sent[-1], bench.decision().lost, bench.decision().unexplained) == ((31, {"on": False}), lost, False)


def test_a_device_that_was_held_gets_its_fail_safe_value_afterwards():
    bench = relay("power", 0, fail_safe=2)
    bench.connect(False)
    bench.run(40)
    bench.impose("on", 1)
    bench.impose("on", None)
    assert bench.written == [2, 1, 2]


def test_a_hold_that_ends_after_its_controller_has_died_leads_to_the_fail_safe_value():
    bench = relay("power", 0, fail_safe=2)
    bench.command("eva [hold 60]", on=1)
    bench.command("ems/house", lease_s=5, on=5)
    bench.end_lease()
    bench.run(100)
    assert bench.sent == [(0, {"on": 1}), (60, {"on": 2})]


def test_a_hand_hold_is_in_force_although_its_device_refuses_it():
    bench = relay()
    bench.refuses = True
    bench.command("eva [hold 600]", on=True)
    found = bench.decision()
    assert (bench.outcome(), found.by, found.hold, found.goal, found.via) == ("failed", "eva", 600, True, None)
    bench.run(100)
    bench.refuses = False
    bench.run(100)
    assert (bench.written, bench.outcome()) == ([True], "done")


@pytest.mark.parametrize(("described", "is_awaited"), [(THERMOSTAT, True), (NUMBER, False)])
def test_only_a_thermostat_may_yet_change_a_value_that_it_already_has(described, is_awaited):
    bench = Bench(described, on=20)
    bench.to_lose = 1
    bench.command(WISH, on=20)
    bench.at_the_wall(on=21)
    assert (bench.decision().by is None) is is_awaited


def test_a_device_at_its_fail_safe_value_is_not_given_its_wish_when_it_returns():
    bench = relay("power", 0, fail_safe=1)
    bench.command(WISH, on=5)
    bench.connect(False)
    bench.run(40)
    bench.tell("on", DeviceMachine.away, "offline")
    bench.tell("on", DeviceMachine.away, None)
    bench.run(20)
    assert bench.written == [5, 1]


@pytest.mark.parametrize(("delay_s", "by"), [(9, DEVICE), (11, None)])
def test_a_late_report_overrules_a_wish_only_if_it_was_made_after_the_write(delay_s, by):
    bench = relay()
    bench.wish(on=True)
    bench.run(9)
    bench.tell("on", partial(DeviceMachine.reported, delay_s=delay_s), False, 0.0)
    assert bench.decision().by == by


@pytest.mark.parametrize(("delay_s", "is_done"), [(7, True), (9, False)])
def test_a_late_report_answers_any_attempt_that_went_out_before_it(delay_s, is_done):
    bench = relay()
    bench.to_lose = 10
    bench.wish(on=True)
    bench.run(7)
    assert len(bench.sent) > 1
    bench.tell("on", partial(DeviceMachine.reported, delay_s=delay_s), True, 0.0)
    assert (bench.outcome() == "done") == is_done
