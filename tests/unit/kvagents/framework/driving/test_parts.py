"""Which command a record answers, what renews a value, and what a failed command leaves behind."""

from dataclasses import replace

import pytest

from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.verdicts import DONE, SENT
from kvnode.model.outcomes import Last
from kvnode.model.trial import HELD_BACK
from tests.unit.kvagents.framework.driving.bench import RULE, T0, Bench, lamp, relay
from tests.unit.kvagents.framework.driving.states import DOOR, LOCK, SWITCH, WISH, command, part_of, with_rules


def test_an_older_command_does_not_take_the_place_of_the_newest_ones_outcome():
    part, old, new = part_of(SWITCH), command(1, dot="old"), command(2, dot="new")
    part.received.on_write(new)
    for order, result, last in [
        (old, SENT, ("old", SENT)),
        (new, SENT, ("new", SENT)),
        (old, DONE, ("new", SENT)),
        (new, DONE, ("new", DONE)),
    ]:
        part.answer(order, result)
        assert part.records.current.last == Last(*last)


@pytest.mark.parametrize(("rules", "dot"), [({}, "2"), ({"restore": True}, "1"), ({"repeat_s": 5}, "1")])
def test_a_renewal_shares_its_outcome_and_is_recorded_only_if_it_must_not_be_repeated(rules, dot):
    part = part_of(with_rules(SWITCH, **rules))
    for lease in (command(1, "pid/house", number, lease_s=30) for number in "12"):
        part.note_executed(lease)
        part.answer(lease, DONE)
    assert part.records.current == Record(T0, dot, Last("1", DONE, "pid/house"))


def test_a_command_that_fails_renews_nothing():
    bench = relay("power", 0, fail_safe=0, renew_within_s=30, command_age_s=2)
    bench.command(on=5)
    bench.run(19)
    bench.refuses = True
    bench.command(on=6)
    bench.run(5)
    bench.refuses = False
    bench.run(60)
    assert bench.sent == [(0, {"on": 5}), (30, {"on": 0})]


@pytest.mark.parametrize(
    ("author", "lease_s", "dot", "is_sent"),
    [("eva", None, "1", False), ("eva", 60, "1", False), ("eva", 60, "0", True), ("pid/house", 60, "1", True)],
)
def test_of_the_commands_that_a_trial_has_refused_only_a_control_loops_is_carried_out(author, lease_s, dot, is_sent):
    bench = relay()
    bench.records["on"] = Record(last=Last(dot, HELD_BACK, lease_s and author))
    bench.put("on", True, author, lease_s=lease_s, is_heard=False)
    bench.start()
    bench.run(1)
    assert bench.written == [True] * is_sent


def test_a_command_without_effect_gives_the_device_back_to_the_manual_change_before_it():
    bench = relay()
    bench.command("eva [hold 600]", on=False)
    bench.takes = lambda _: False
    bench.command("tom", on=True)
    assert bench.decision().by == "tom"
    bench.run(100)
    found = bench.decision()
    assert (bench.outcome(), found.by, found.goal, found.sent, found.until) == (
        "failed",
        "eva",
        False,
        False,
        T0.replace(minute=10),
    )


def test_a_wish_that_is_granted_ends_the_manual_change_and_the_wishes_that_the_person_had_overruled():
    bench = lamp()
    bench.wish(brightness=30)
    bench.at_the_wall(brightness=70)
    bench.run(10)
    bench.at_the_wall(brightness=80)
    since = bench.decision().since
    bench.wish(on=True)
    found = bench.decision("brightness")
    assert (found.manual_change_id, found.since, found.outdated, bench.state["brightness"]) == (None, since, "1", 80)


@pytest.mark.parametrize(("value", "outcome"), [(True, "done"), (False, "expired")])
def test_an_old_wish_may_lock_but_not_unlock(value, outcome):
    bench = Bench(LOCK, on=not value)
    bench.command(WISH, age_s=100, on=value)
    assert bench.outcome() == outcome


@pytest.mark.parametrize("author", [RULE, WISH])
def test_a_door_whose_write_a_crash_has_cut_off_counts_as_sent(author):
    bench = Bench(DOOR, on=0)
    bench.put("on", 100, author)
    bench.tell("on", DeviceMachine.next)
    bench.start()
    bench.run(10)
    assert (bench.outcome(), bench.sent) == ("sent", [])


def test_a_wish_at_a_door_that_has_failed_is_outdated_for_good():
    bench = Bench(DOOR, on=0)
    bench.takes = lambda _: 0
    bench.command(WISH, on=100)
    bench.run(200)
    assert (bench.decision().outdated, bench.written) == ("1", [100])


def test_a_command_that_is_too_old_ends_the_one_before_it():
    bench = Bench(replace(SWITCH, resumes=True), on=False)
    bench.command(on=True)
    bench.command(age_s=100, on=False)
    bench.power(False)
    bench.power(True)
    bench.run(30)
    assert (bench.written, bench.outcome()) == ([True], "expired")


def test_a_retry_waits_for_the_first_reading_of_a_new_binding():
    bench = relay()
    bench.to_lose = 1
    bench.command(on=True)
    bench.run(4)
    bench.tell("on", lambda machine, part: machine.start(part.key, part.traits, part.records.current))
    bench.tell("on", DeviceMachine.caught_up)
    bench.run(20)
    assert [time for time, _ in bench.sent] == [0, 10]
