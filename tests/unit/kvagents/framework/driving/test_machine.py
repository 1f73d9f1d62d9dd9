"""The state machine of a device, one behaviour at a time."""

from __future__ import annotations

import math
from dataclasses import replace
from datetime import timedelta
from itertools import pairwise, permutations

import pytest

from kvagents.framework.driving import groups
from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.parts import SharedWrite
from kvagents.framework.planning.profiles import MAIN, Profile, place_of
from kvagents.framework.planning.stored_times import FIRST_DATE
from kvnode.core.path import Path
from kvnode.model.holds import Decision, SafetyHold
from kvnode.model.sources import PartOf
from tests.unit.kvagents.framework.driving.bench import RULE, T0, Bench, lamp, relay, traits

HOLD, RELEASE = "eva [hold 600]", "eva [release]"

# -- the age of commands, leases, and the fail-safe value ------------------------------------------------------------


@pytest.mark.parametrize(
    ("age_s", "rules", "outcome"),
    [
        (59, {}, "done"),
        (-10, {}, "done"),
        (3600, {}, "expired"),
        (1e8, {"command_age_s": math.inf}, "done"),
        (99_999, {"restore": True}, "done"),
    ],
)
def test_a_command_has_an_age(age_s, rules, outcome):
    pump = relay(**rules)
    pump.command(on=True, age_s=age_s)
    assert (pump.outcome(), pump.state["on"]) == (outcome, outcome == "done")
    assert pump.errors == ({} if outcome == "done" else {"on": "stale_command"})


@pytest.mark.parametrize(("age_s", "written"), [(100, []), (0, [True])])
def test_a_record_of_release_0_2_dates_the_last_command(age_s, written):
    pump = relay()
    pump.records["on"] = Record(T0 - timedelta(seconds=50))
    pump.put("on", True, age_s=age_s, is_heard=False)
    pump.start()
    pump.run(5)
    assert (pump.written, pump.errors) == (written, {})


def test_a_command_that_is_heard_again_is_neither_repeated_nor_stale():
    pump = relay()
    pump.command(on=True)
    pump.run(3600)
    pump.tell("on", DeviceMachine.commanded, pump.tree["on"])
    pump.run(5)
    assert (pump.written, pump.outcome()) == ([True], "done")


@pytest.mark.parametrize(("broken_s", "written"), [(20, [True]), (60, [])])
def test_a_refused_command_is_tried_again_while_it_is_young(broken_s, written):
    pump = relay()
    pump.refuses = True
    pump.command(on=True, age_s=10)
    pump.run(broken_s)
    pump.refuses = False
    pump.run(1000)
    assert pump.written == written


def test_a_fail_safe_value_is_tried_until_it_stands():
    pump = relay(fail_safe=False)
    pump.command(on=True, lease_s=5)
    pump.refuses = True
    pump.end_lease()
    pump.run(20_000)
    pump.refuses = False
    pump.run(20_000)
    assert (pump.written, pump.errors) == ([True, False], {})


@pytest.mark.parametrize(("was_driven", "is_deleted", "written"), [(0, 0, []), (1, 1, [True, False]), (1, 0, [True])])
def test_at_the_start_only_an_output_whose_command_is_gone_is_made_safe(was_driven, is_deleted, written):
    pump = relay(fail_safe=False)
    if was_driven:
        pump.command(on=True)
    if is_deleted:
        del pump.tree["on"]
    pump.start()
    pump.run(100)
    assert pump.written == written


def test_a_command_that_comes_during_a_write_is_next():
    pump = relay(value=0)
    pump.put("on", 1)
    assert pump.tell("on", DeviceMachine.next) is not None
    pump.put("on", 2)
    pump.tell("on", DeviceMachine.accepted, 1)
    pump.run(1)
    assert (pump.written, pump.outcome()) == ([2], "done")


@pytest.mark.parametrize("restore", [False, True])
def test_the_end_of_a_lease_ends_its_attempts(restore):
    pump = relay(restore=restore)
    pump.refuses = True
    pump.command(on=True, lease_s=5)
    pump.end_lease()
    pump.refuses = False
    pump.run(1000)
    assert pump.written == []


@pytest.mark.parametrize(("rules", "written"), [({}, [True]), ({"fail_safe": False, "restore": True}, [True, False])])
def test_after_its_lease_a_value_is_not_restored(rules, written):
    pump = relay(**rules)
    pump.command(on=True, lease_s=5)
    pump.end_lease()
    pump.end_lease()
    pump.connect(False)
    pump.run(100)
    pump.connect(True)
    pump.run(100)
    assert pump.written == written


def test_a_command_that_nobody_renews_ends_by_the_running_clock():
    pump = relay(fail_safe=False, renew_within_s=30, command_age_s=5)
    pump.command(on=True)
    pump.run(19)
    pump.command(on=True)
    pump.run(9)
    pump.command(on=True, age_s=10)  # too old to count
    pump.run(100)
    assert pump.sent == [(0, {"on": True}), (20, {"on": True}), (50, {"on": False})]


def test_a_lease_that_an_expired_command_replaces_ends_safely():
    pump = relay(fail_safe=False, command_age_s=5)
    pump.command(on=True, lease_s=100)
    pump.command(on=True, age_s=10)
    assert pump.written == [True, False]


def test_a_lease_that_the_hold_of_another_host_has_replaced_ends_without_an_error():
    pump = relay()
    pump.command(on=True, lease_s=100)
    hold = Decision("c1", "bob", pump.wall + timedelta(seconds=1), 600, pump.wall + timedelta(seconds=600), goal=False)
    pump.tell("on", DeviceMachine.merge, Record(decision=hold))
    pump.run(10)
    pump.at_the_wall(on=True)
    pump.end_lease()
    assert (pump.written, pump.errors) == ([True, False], {})


def test_a_value_is_repeated_until_its_lease_ends():
    inverter = relay(value=0, repeat_s=60)
    inverter.command(on=3000, lease_s=1000)
    inverter.run(130)
    inverter.end_lease()
    inverter.run(1000)
    assert [time for time, _ in inverter.sent] == [0, 60, 120]


@pytest.mark.parametrize(
    ("rules", "outages_s", "written"),
    [
        ({"fail_safe": False}, [29, 29], [True]),
        ({"fail_safe": False}, [31, 200], [True, False]),
        ({"fail_safe": False, "restore": True}, [31], [True, False, True]),
        ({"fail_safe": None, "answers": False}, [31], [True, None]),
        ({}, [1e6], [True]),
    ],
)
def test_without_a_node_the_output_is_made_safe_once(rules, outages_s, written):
    pump = relay(**rules)
    pump.command(on=True)
    for outage_s in outages_s:
        pump.connect(False)
        pump.run(outage_s)
        pump.connect(True)
        pump.run(5)
    assert pump.written == written


# -- the unit is the device ------------------------------------------------------------------------------------------


def test_a_hold_covers_every_part_and_outlasts_a_restart():
    hall = lamp()
    hall.command(HOLD, on=False)
    hall.start()
    hall.wish(brightness=20)
    hall.command(RULE, fade={"seconds": 2, "brightness": 50})
    assert (hall.written, hall.outcome("brightness"), hall.outcome("fade")) == ([False], "overruled", "overruled")
    assert hall.decision("brightness").hold == hall.decision().hold is not None
    hall.run(600)
    assert hall.state == {"on": True, "brightness": 20}


@pytest.mark.parametrize(("until", "is_held"), [(FIRST_DATE - timedelta(seconds=1), True), (FIRST_DATE, False)])
def test_the_recorded_end_of_a_hold_counts_only_if_the_clock_was_set(until, is_held):
    pump = relay()
    pump.command(HOLD, on=True)
    pump.records["on"] = replace(pump.records["on"], decision=replace(pump.decision(), until=until))
    pump.start()
    pump.run(5)
    assert (pump.decision().hold is not None) == is_held


@pytest.mark.parametrize(("held", "other"), [("on", "brightness"), ("brightness", "on")])
def test_a_hold_outlasts_a_crash_before_the_record_of_another_part_is_saved(held, other):
    hall = lamp()
    hall.at_the_wall(on=True, brightness=70)
    with_the_manual_change = hall.records[other]
    hall.run(60)
    hall.command("eva [hold 3600]", **{held: hall.state[held]})
    hall.records[other] = with_the_manual_change
    hall.start()
    hall.wish(on=False)
    hall.run(3500)
    assert hall.state == {"on": True, "brightness": 70}
    hall.run(200)
    assert hall.state["on"] is False


@pytest.mark.parametrize("delay_s", [0.1, 8])
def test_the_effect_of_dimming_on_the_switch_is_not_a_manual_change(delay_s):
    hall = lamp()
    hall.delay_s = delay_s
    for brightness in (20, 0):
        hall.wish(brightness=brightness)
        hall.run(30)
        assert (hall.state["on"], hall.outcome("brightness")) == (brightness > 0, "done")
        assert hall.decision().manual_change_id is None


def test_a_wall_switch_right_after_dimming_is_a_manual_change():
    hall = lamp()
    hall.wish(brightness=20)
    hall.at_the_wall(on=False)
    hall.run(1000)
    assert (hall.state["on"], hall.decision("brightness").by) == (False, "device")


def chosen_parts(bench):
    return {name for name in bench.state if bench.decision(name).is_manual(traits(name).src)}


def test_a_rules_command_replaces_a_manual_change_without_reviving_an_older_wish():
    pump = relay()
    pump.wish(on=True)
    pump.command(on=False)
    pump.command(RULE, on=False)
    pump.start()
    pump.run(60)
    assert (pump.state["on"], chosen_parts(pump)) == (False, set())
    pump.at_the_wall(on=True)
    assert chosen_parts(pump) == {"on"}


@pytest.mark.parametrize("is_on", [True, False])
def test_a_rule_that_dims_replaces_the_manual_change_at_the_switch_only_if_it_switches(is_on):
    hall = lamp()
    hall.command(on=is_on)
    hall.command(RULE, brightness=30)
    assert chosen_parts(hall) & {"on", "brightness"} == ({"on"} if is_on else set())


def test_a_rules_command_without_effect_replaces_no_manual_change():
    pump = relay()
    pump.command(on=True)
    pump.to_lose = 1000
    pump.command(RULE, on=False)
    pump.run(200)
    assert (pump.state["on"], chosen_parts(pump)) == (True, {"on"})


def test_a_rules_command_to_a_group_replaces_the_manual_change_at_a_member():
    member = relay()
    member.at_the_wall(on=True)
    group = relay(value=True)
    group.put("on", False, RULE)
    assert chosen_parts(member) == {"on"}
    member.tell("on", DeviceMachine.group_has_written, SharedWrite(group.traits["on"], group.parts["on"].delivery))
    assert chosen_parts(member) == set()


def test_a_manual_change_stays_replaced_when_another_host_adopts_it():
    here = relay()
    there = relay()
    there.at_the_wall(on=True)
    there.command(RULE, on=False)
    here.tell("on", DeviceMachine.merge, there.records["on"])
    assert (here.decision().by, chosen_parts(here)) == ("device", set())


def test_a_persons_lease_is_a_manual_change_again_when_it_is_renewed():
    pump = relay()
    pump.command(on=True, lease_s=600)
    pump.command(RULE, on=False)
    pump.command(on=True, lease_s=600)
    assert chosen_parts(pump) == {"on"}


def test_one_touch_that_changes_two_parts_is_one_manual_change():
    hall = lamp()
    hall.at_the_wall(on=True)
    first = hall.decision().manual_change_id
    hall.at_the_wall(brightness=70)
    assert hall.decision().manual_change_id == hall.decision("brightness").manual_change_id == first is not None


@pytest.mark.parametrize("values", [dict(one) for one in permutations({"on": False, "brightness": 60}.items())])
@pytest.mark.parametrize("is_wish", [False, True])
def test_off_with_a_brightness_is_off(values, is_wish):
    hall = lamp()
    hall.at_the_wall(on=True)
    (hall.wish if is_wish else hall.command)(**values)
    hall.start()
    hall.run(100)
    assert (hall.written, hall.outcome(), hall.outcome("brightness")) == ([False], "done", "overruled")


@pytest.mark.parametrize(
    ("joins", "messages"), [(True, [{"on": True, "brightness": 60}]), (False, [{"on": True}, {"brightness": 60}])]
)
def test_one_step_is_one_message_or_else_the_switch_goes_first(joins, messages):
    hall = lamp(joins=joins)
    hall.command(brightness=60, on=True)
    assert [values for _, values in hall.sent] == messages
    assert (hall.outcome(), hall.outcome("brightness")) == ("done", "done")


@pytest.mark.parametrize("last", [{"on": False}, {"brightness": 20}])
@pytest.mark.parametrize("is_heard", [True, False], ids=["live", "while the agent is down"])
def test_after_a_hold_only_the_newest_wish_returns(last, is_heard):
    hall = lamp()
    for values in ({"brightness": 20}, {"on": False}, last):
        hall.wish(**values, is_heard=is_heard)
    hall.start()
    hall.run(10)
    hall.command(HOLD, on=False)
    hall.sent.clear()
    hall.run(700)
    assert (hall.written, hall.state["on"]) == ([*last.values()], "brightness" in last)


def test_a_wish_for_one_part_does_not_bring_back_what_a_person_has_overruled_at_another():
    hall = lamp()
    hall.wish(brightness=20)
    hall.run(10)
    hall.at_the_wall(brightness=90)
    hall.wish(on=True)
    hall.run(100)
    assert hall.state == {"on": True, "brightness": 90}


def test_off_is_not_restored_once_a_wish_for_a_brightness_has_followed_the_hold():
    hall = lamp(restore=True)
    hall.command(HOLD, on=False)
    hall.wish(brightness=20)
    hall.run(600)
    hall.impose("brightness", 100)
    hall.impose("brightness", None)
    hall.run(60)
    assert hall.state == {"on": True, "brightness": 20}


def test_a_safety_hold_covers_every_part_and_the_lamp_goes_back():
    hall = lamp()
    hall.wish(brightness=20)
    hall.impose("on", False)
    hall.command(brightness=80)
    assert (hall.state["on"], hall.outcome("brightness")) == (False, "overruled")
    hall.impose("on", None)
    assert hall.state == {"on": True, "brightness": 20}


def test_a_lamp_that_was_off_is_off_again_after_a_safety_hold_on_its_brightness():
    hall = lamp()
    hall.impose("brightness", 100)
    assert hall.state["on"]
    hall.impose("brightness", None)
    assert hall.written == [100, False]


def test_a_safety_hold_leaves_the_error_of_a_broken_device_open():
    pump = relay()
    pump.refuses = True
    pump.command(on=True)
    assert pump.errors == {"on": "stuck"}
    pump.tell("on", DeviceMachine.impose, SafetyHold(Path(("on",)), "rules/house.fire", False, 0))
    assert pump.errors == {"on": "stuck"}


def test_safety_holds_on_two_parts_do_not_fight():
    hall = lamp()
    hall.impose("brightness", 100)
    hall.impose("on", False, "rules/house.gas", rank=1)
    hall.run(1000)
    assert hall.written == [100, False]


@pytest.mark.parametrize(("author", "outcome"), [("eva", "sent"), (RULE, "overruled")])
def test_only_a_person_may_stop_a_blind_during_a_storm(author, outcome):
    blind = Bench(traits("on", "cover"), traits("stop", "button", is_action=True), on=0)
    blind.impose("on", 100, "rules/house.storm")
    blind.command(author, stop=True)
    assert blind.outcome("stop") == outcome


@pytest.mark.parametrize(("is_switched_here", "afterwards"), [(False, False), (True, True)])
def test_after_a_safety_hold_that_began_on_another_host_the_last_decision_counts(is_switched_here, afterwards):
    there = relay()
    there.impose("on", True)
    there.run(10)
    here = relay(value=not is_switched_here)
    here.run(60)
    here.at_the_wall(on=True)
    here.tell("on", DeviceMachine.merge, there.records["on"])
    here.impose("on", True)
    here.run(600)
    here.impose("on", None)
    here.run(10)
    assert here.state["on"] is afterwards


@pytest.mark.parametrize(("name", "value", "is_undone"), [("brightness", 80, True), ("color_temp", 2700, False)])
def test_only_the_same_part_of_a_group_undoes_the_held_brightness_of_a_member(name, value, is_undone):
    member = lamp()
    member.command(HOLD, brightness=20)
    group = Bench(traits(name, name), **{name: 50})
    group.put(name, value)
    write = SharedWrite(group.traits[name], group.parts[name].delivery)
    assert groups.is_against(write, member.parts["brightness"]) is is_undone


def test_stopping_a_blind_ends_the_retries_of_its_position():
    blind = Bench(traits("on", "cover"), traits("stop", "button", is_action=True), on=0)
    blind.to_lose = 1
    blind.wish(on=80)
    blind.command(stop=True)
    blind.run(1000)
    assert blind.written == [80, True]


@pytest.mark.parametrize(
    ("point", "kind", "type", "place"),
    [
        ("home.lamp", "light", None, ("home.lamp", MAIN)),
        ("home.lamp.brightness", "brightness", None, ("home.lamp", "brightness")),
        ("home.lamp.switch", "light", "light", ("home.lamp", MAIN)),
        ("home.lamp.colour", None, "light", ("home.lamp", "colour")),
        ("home.lamp.limit", "current", "charger", ("home.lamp.limit", MAIN)),
        ("home.hall.lamp", "light", None, ("home.hall.lamp", MAIN)),
    ],
)
def test_the_parts_of_a_device(point, kind, type, place):
    device, name = place_of(Path.parse(point), kind, type and PartOf(Path.parse("home.lamp"), type))
    assert (str(device), name) == place


# -- sent is not reached, and failed is final ------------------------------------------------------------------------


def test_a_wish_that_is_lost_is_asked_for_and_sent_again_with_growing_pauses():
    heater = relay(value=True)
    heater.to_lose = 12
    heater.wish(on=False)
    heater.run(100)
    assert (heater.errors, heater.outcome()) == ({"on": "no_answer"}, "sent")
    heater.run(1000)
    pauses = [after - before for (before, _), (after, _) in pairwise(heater.sent)]
    assert (heater.state["on"], heater.errors, heater.outcome(), heater.asked) == (False, {}, "done", 12)
    assert pauses == sorted(set(pauses))


def test_a_lost_wish_is_sent_again_after_a_crash():
    heater = relay(value=True)
    heater.to_lose = 1
    heater.wish(on=False)
    heater.run(3)
    heater.start()
    heater.run(1)
    assert heater.state["on"] is False


@pytest.mark.parametrize(("before", "wanted"), [(True, False), (50, 20)])
def test_a_report_of_the_old_value_does_not_end_the_attempts(before, wanted):
    heater = relay(value=before)
    heater.to_lose = 1
    heater.wish(on=wanted)
    heater.report()
    heater.run(20)
    assert (heater.state["on"], heater.outcome(), heater.errors) == (wanted, "done", {})


def test_a_late_answer_to_the_command_before_is_not_a_manual_change():
    heater = relay()
    heater.delay_s = 8
    heater.wish(on=True)
    heater.to_lose = 2
    heater.wish(on=False)
    heater.run(100)
    assert (heater.state["on"], heater.decision().manual_change_id) == (False, None)


def test_a_command_that_stays_unanswered_fails_and_is_not_sent_any_more():
    heater = relay()
    heater.to_lose = 1000
    heater.command(on=True)
    heater.run(1000)
    assert (heater.outcome(), heater.errors) == ("failed", {"on": "no_answer"})
    assert 3 < len(heater.sent) < 10
    assert heater.sent[-1][0] < 60
    heater.report()
    assert heater.errors == {}


def test_an_action_is_not_repeated_nor_sent_to_a_device_that_is_away():
    door = Bench(traits("open", is_action=True))
    door.to_lose = 1
    door.command(open=1)
    door.power(False)
    door.command(open=2)
    door.state = {}
    door.power(True)
    door.start()
    door.run(1000)
    assert (door.written, door.outcome("open"), door.errors) == ([1], "failed", {})


@pytest.mark.parametrize(("kind", "written"), [("lock", []), ("switch", [True])])
def test_a_lock_does_not_move_after_its_command_has_failed(kind, written):
    door = relay(kind)
    door.power(False)
    door.command(on=True)
    assert (door.outcome(), door.errors) == ("failed", {})
    door.power(True)
    door.run(10)
    door.start()
    door.run(100)
    assert door.written == written


# -- a return is not a wall switch -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("author", "restore", "is_on"),
    [(None, False, True), (HOLD, False, True), ("eva", False, False), ("eva", True, True)],
)
def test_a_device_that_returns_gets_the_wish_or_hold_in_force(author, restore, is_on):
    heater = relay(restore=restore)
    heater.wish(on=True) if author is None else heater.command(author, on=True)
    before = heater.decision().manual_change_id
    heater.power(False)
    heater.run(100)
    heater.power(True)
    heater.run(10)
    assert (heater.state["on"], heater.decision().manual_change_id) == (is_on, before)


@pytest.mark.parametrize(("tells_absence", "restore", "is_on"), [(1, 1, False), (0, 0, False), (0, 1, True)])
def test_where_the_bus_cannot_know_restore_says_that_a_change_is_a_return(tells_absence, restore, is_on):
    heater = relay(restore=restore, tells_absence=tells_absence)
    heater.wish(on=True)
    heater.run(10)
    heater.at_the_wall(on=False)
    assert heater.state["on"] == is_on


@pytest.mark.parametrize("reads_first", [False, True])
@pytest.mark.parametrize("author", ["eva", HOLD, RULE, f"{RULE} [wish]"])
def test_restore_sets_a_device_again_that_lost_power_together_with_its_agent(author, reads_first):
    heater = relay(restore=True)
    heater.command(author, on=True)
    heater.run(100)
    heater.state["on"] = False
    heater.start(reads_first=reads_first)
    heater.run(10)
    assert heater.written == [True, True]


@pytest.mark.parametrize("is_heard", [False, True])
@pytest.mark.parametrize("wish", [{"on": True}, {"brightness": 20}, {"on": True, "brightness": 20}])
def test_after_a_start_a_rule_switches_a_lamp_that_has_not_reported(wish, is_heard):
    hall = lamp()
    if is_heard:
        hall.start(is_silent=True)
        hall.wish(**wish)
    else:
        hall.wish(is_heard=False, **wish)
        hall.start(is_silent=True)
        hall.run(1)
    assert hall.state == {"on": True, "brightness": 100} | wish


@pytest.mark.parametrize(
    ("wish", "down_s", "answer_s"), [({"on": False}, 0, 0.3), ({"on": False}, 60, 4), ({"brightness": 20}, 0, 4)]
)
def test_after_a_start_a_wish_gives_way_to_a_manual_change_that_the_first_report_reveals(wish, down_s, answer_s):
    hall = lamp()
    hall.wish(on=True)
    hall.wish(is_heard=False, **wish)
    hall.run(down_s)
    hall.start(is_silent=True)
    hall.run(answer_s)
    hall.at_the_wall(brightness=50)
    hall.run(30)
    assert hall.state == {"on": True, "brightness": 50}


@pytest.mark.parametrize(("is_on", "written"), [(True, [True]), (False, [True, True])])
def test_a_device_that_returns_has_some_seconds_for_its_first_report(is_on, written):
    heater = relay()
    heater.wish(on=True)
    heater.power(False)
    heater.run(100)
    heater.is_away = False
    heater.tell("on", DeviceMachine.away, None)
    heater.run(2)
    assert heater.written == [True]
    heater.at_the_wall(on=is_on)
    heater.run(10)
    assert (heater.written, heater.decision().manual_change_id) == (written, None)


def test_a_wall_switch_soon_after_a_return_is_a_manual_change():
    heater = relay()
    heater.wish(on=False)
    heater.power(False)
    heater.power(True)
    heater.run(6)
    heater.at_the_wall(on=True)
    heater.run(100)
    assert heater.written == [False]


# -- patience and tolerance ------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("kind", "before", "wanted", "takes_s", "writes"),
    [("lock", False, True, 10, 1), ("cover", 0, 80, 100, 1), ("setpoint", 17, 21, 900, 2)],
)
def test_a_slow_device_has_not_failed(kind, before, wanted, takes_s, writes):
    device = relay(kind, before)
    device.delay_s = takes_s
    device.command(on=wanted)
    for _ in range(9):
        device.run((takes_s - 2) / 9)
        device.report()
        assert (device.errors, device.outcome() in ("pending", "sent")) == ({}, True)
    device.run(2)
    assert (device.outcome(), device.decision().by, len(device.sent)) == ("done", "eva", writes)


@pytest.mark.parametrize(
    ("name", "wanted", "found", "is_close"),
    [
        ("brightness", 50, 49, True),
        ("brightness", 50, 47, False),
        ("brightness", 0, 1, False),
        ("colour_temp", 6500, 6535, True),
        ("colour_temp", 2700, 2800, False),
        ("colour", {"red": 255, "green": 120}, {"red": 254, "green": 121}, True),
        ("colour", {"red": 255, "green": 120}, {"red": 255, "green": 0}, False),
        (MAIN, 16, 15, False),
    ],
)
def test_a_rounded_value_is_reached(name, wanted, found, is_close):
    assert Profile(name).is_close(wanted, found) == is_close


@pytest.mark.parametrize(("before", "writes"), [(50, 1), (80, 3)])
def test_a_dimmer_at_its_limit_is_left_alone(before, writes):
    dimmer = relay("percent", before)
    dimmer.takes = lambda value: min(value, 80)
    dimmer.wish(on=100)
    dimmer.run(1000)
    assert (len(dimmer.sent), dimmer.outcome(), dimmer.errors) == (writes, "adjusted", {})


# -- a wish that lost inputs have caused -----------------------------------------------------------------------------

LAPSED = f"{RULE} [wish after lapse]"


@pytest.mark.parametrize(("age_s", "written_at"), [(0, 100), (30, 110)])
def test_a_lapse_waits_for_the_inputs_only_if_it_arrives_late(age_s, written_at):
    heater = relay(value=True)
    heater.run(100)
    heater.put("on", False, LAPSED, age_s=age_s)
    heater.run(20)
    assert heater.sent == [(written_at, {"on": False})]


def test_a_lapse_waits_after_a_return_but_reaches_a_device_that_keeps_dropping_out():
    siren = relay()
    siren.power(False)
    siren.run(100)
    siren.put("on", True, LAPSED)
    for _ in range(4):
        assert siren.written == []
        siren.power(False)
        siren.run(20)
        siren.power(True)
        siren.run(5)
    assert siren.state["on"] is True


@pytest.mark.parametrize(("after_s", "is_on"), [(1, True), (6, False)])
def test_a_change_just_after_a_return_is_undone(after_s, is_on):
    heater = relay()
    heater.wish(on=True)
    heater.power(False)
    heater.power(True)
    heater.run(after_s)
    heater.at_the_wall(on=False)
    assert heater.state["on"] is is_on


@pytest.mark.parametrize(("is_on", "written"), [(False, []), (True, [True])], ids=["lost its power", "ran on"])
def test_a_controllers_renewal_waits_for_the_first_reading_after_a_return(is_on, written):
    washer = relay()
    washer.command("ems/home", lease_s=30, on=True)
    washer.power(False)
    washer.run(10)
    washer.sent.clear()
    washer.is_away = False
    washer.tell("on", DeviceMachine.away, None)
    washer.command("ems/home", lease_s=30, on=True)
    washer.at_the_wall(on=is_on)
    washer.run(15)
    assert washer.written == written
