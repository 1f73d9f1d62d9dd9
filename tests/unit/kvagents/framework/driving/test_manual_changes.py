"""A manual change and its hand hold, across restarts, steps of the clock and hosts."""

import math
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from kvagents.framework.driving.manual_changes import ManualChanges
from kvnode.core.path import Path
from kvnode.model.holds import DEVICE, Decision
from tests.unit.kvagents.framework.driving.bench import T0
from tests.unit.kvagents.framework.driving.states import SECOND, SWITCH, part_of

ON, LEVEL = Path.parse("on"), Path.parse("level")


def wall(seconds):
    return T0 + seconds * SECOND


def chosen(hold_s=0, by="eva"):
    manual_changes = ManualChanges()
    manual_changes.make(by, "dot", ON, hold_s, 10, T0)
    return manual_changes


def test_a_manual_change_is_made_once_and_its_id_is_the_same_on_each_host():
    manual_changes = chosen(600)
    manual_changes.make("eva", "dot", ON, 600, 50, wall(40))
    assert manual_changes.current == Decision(chosen().current.manual_change_id, "eva", T0, 600, wall(600), via=ON)
    assert len(manual_changes.current.manual_change_id) == 8
    assert (manual_changes.hold_due, manual_changes.refusal) == (310, "it is held by eva")
    assert (chosen().hold_due, chosen().refusal, chosen(60).hold_due) == (math.inf, None, 70)
    assert chosen(60, by="").refusal == "it is held by hand"
    manual_changes.end(T0)
    assert (manual_changes.current, manual_changes.hold_due) == (Decision(since=T0), math.inf)


def test_a_hold_is_counted_down():
    manual_changes = chosen(600)
    assert [manual_changes.is_count_due(10 + s, wall(s)) for s in (299, 300)] == [False, True]
    assert not manual_changes.count_hold(609.5, wall(599.5))
    assert (manual_changes.current.hold, manual_changes.current.until, manual_changes.hold_due) == (0.5, wall(600), 610)
    assert manual_changes.count_hold(610, wall(590))
    assert chosen(600).count_hold(600, wall(600))
    assert not chosen().count_hold(1000, wall(1000))


@pytest.mark.parametrize(("step_s", "left_s"), [(30, 500), (-30, 500), (3600, 500), (29, 471)])
def test_a_step_of_the_clock_leaves_a_hold_its_length(step_s, left_s):
    manual_changes = chosen(600)
    assert manual_changes.is_count_due(110, wall(100 + step_s)) is (abs(step_s) >= 30)
    assert not manual_changes.count_hold(110, wall(100 + step_s))
    assert manual_changes.current.hold == left_s


@pytest.mark.parametrize(
    ("until", "left_s"),
    [(wall(200), 200), (wall(900), 600), (T0, 0), (None, 600), (datetime(1970, 1, 2, tzinfo=UTC), 600)],
)
def test_time_without_power_counts_but_a_hold_never_grows(until, left_s):
    manual_changes = ManualChanges()
    manual_changes.recall(Decision("c", "eva", wall(-9), 600, until), ON, 10, T0)
    assert manual_changes.current == Decision("c", "eva", wall(-9), left_s, wall(left_s), via=ON)


def test_the_first_setting_of_the_clock_reveals_that_a_stored_hold_is_over():
    manual_changes = ManualChanges()
    manual_changes.recall(Decision("c", "eva", T0, 600, wall(600)), ON, 10, T0)
    assert manual_changes.count_hold(15, wall(7200))


def test_among_the_records_of_parts_a_hold_wins_and_otherwise_the_first_manual_change():
    manual_changes = ManualChanges()
    for saved, manual_change_id, via in [
        (Decision(since=T0), None, None),
        (Decision("a", since=T0, via=LEVEL), "a", LEVEL),
        (Decision("b", since=wall(1)), "a", LEVEL),
        (Decision("c", since=T0, hold=60, via=LEVEL, safety="fire"), "c", ON),
        (Decision("d", since=T0, hold=60), "c", ON),
    ]:
        manual_changes.recall(saved, ON, 0, T0)
        current = manual_changes.current
        assert (current.manual_change_id, current.since, current.via) == (manual_change_id, T0, via)


def test_a_program_replaces_parts_of_a_manual_change_but_not_of_a_hold():
    manual_changes = chosen()
    manual_changes.note_replaced([ON])
    manual_changes.merge_replaced(Decision("other", replaced=[LEVEL]))
    assert manual_changes.current.replaced == [ON]
    manual_changes.recall(replace(manual_changes.current, replaced=[LEVEL, ON]), LEVEL, 0, T0)
    assert manual_changes.current.replaced == [ON, LEVEL]
    for path, rest in [(ON, [LEVEL]), (LEVEL, None)]:
        manual_changes.note_renewed(path)
        assert manual_changes.current.replaced == rest
    for other in (chosen(60), ManualChanges()):
        other.note_replaced([ON])
        assert other.current.replaced is None


def test_the_later_decision_wins_unless_it_is_only_the_effect_of_a_hold():
    part = part_of(SWITCH, True)
    part.slots.remember(True)
    hold = Decision("b", "tom", wall(-1), 60, wall(60), goal=True)
    switch = Decision("b", DEVICE, wall(1), found=True)
    for own, other, gives_way in [
        (chosen(), Decision("b", since=wall(1)), True),
        (chosen(), Decision("b", since=T0), False),
        (ManualChanges(), Decision("b", since=T0), True),
        (ManualChanges(), Decision(), False),
        (chosen(), replace(chosen().current, since=wall(1)), False),
        (chosen(60), switch, False),
        (chosen(60), replace(switch, found=False), True),
        (chosen(60), replace(switch, by="tom"), True),
        (chosen(), switch, True),
        (chosen(by=DEVICE), hold, True),
        (chosen(by=DEVICE), replace(hold, goal=False), False),
        (chosen(by=DEVICE), replace(hold, until=T0), False),
        (chosen(), hold, False),
    ]:
        assert own.gives_way(other, part, T0) is gives_way, other


@pytest.mark.parametrize(("until", "left_s"), [(wall(0.5), 0.5), (wall(900), 60), (T0, None), (None, None)])
def test_an_adopted_hold_lasts_for_what_is_left_of_it(until, left_s):
    manual_changes = chosen()
    manual_changes.adopt(Decision("b", "tom", wall(-1), 60, until), LEVEL, 20, T0)
    assert manual_changes.current == Decision("b", "tom", wall(-1), left_s, left_s and wall(left_s), via=LEVEL)
    assert manual_changes.hold_due == 20 + (left_s or math.inf)
    manual_changes.adopt(Decision(since=wall(5)), LEVEL, 20, T0)
    assert manual_changes.current == Decision(since=wall(5))
