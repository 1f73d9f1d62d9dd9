"""A person's choice and its hand hold, across restarts, steps of the clock and hosts."""

import math
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from kvagents.framework.driving.choices import Choices
from kvnode.core.path import Path
from kvnode.model.holds import DEVICE, Decision
from tests.unit.kvagents.framework.driving.bench import T0
from tests.unit.kvagents.framework.driving.states import SECOND, SWITCH, part_of

ON, LEVEL = Path.parse("on"), Path.parse("level")


def wall(seconds):
    return T0 + seconds * SECOND


def chosen(hold_s=0, by="eva"):
    choices = Choices()
    choices.make(by, "dot", ON, hold_s, 10, T0)
    return choices


def test_a_choice_is_made_once_and_its_id_is_the_same_on_each_host():
    choices = chosen(600)
    choices.make("eva", "dot", ON, 600, 50, wall(40))
    assert choices.current == Decision(chosen().current.choice, "eva", T0, 600, wall(600), via=ON)
    assert (len(choices.current.choice), choices.hold_due, choices.refusal) == (8, 310, "it is held by eva")
    assert (chosen().hold_due, chosen().refusal, chosen(60).hold_due) == (math.inf, None, 70)
    assert chosen(60, by="").refusal == "it is held by hand"
    choices.end(T0)
    assert (choices.current, choices.hold_due) == (Decision(since=T0), math.inf)


def test_a_hold_is_counted_down():
    choices = chosen(600)
    assert [choices.is_count_due(10 + s, wall(s)) for s in (299, 300)] == [False, True]
    assert not choices.count_hold(609.5, wall(599.5))
    assert (choices.current.hold, choices.current.until, choices.hold_due) == (0.5, wall(600), 610)
    assert choices.count_hold(610, wall(590))
    assert chosen(600).count_hold(600, wall(600))
    assert not chosen().count_hold(1000, wall(1000))


@pytest.mark.parametrize(("step_s", "left_s"), [(30, 500), (-30, 500), (3600, 500), (29, 471)])
def test_a_step_of_the_clock_leaves_a_hold_its_length(step_s, left_s):
    choices = chosen(600)
    assert choices.is_count_due(110, wall(100 + step_s)) is (abs(step_s) >= 30)
    assert not choices.count_hold(110, wall(100 + step_s))
    assert choices.current.hold == left_s


@pytest.mark.parametrize(
    ("until", "left_s"),
    [(wall(200), 200), (wall(900), 600), (T0, 0), (None, 600), (datetime(1970, 1, 2, tzinfo=UTC), 600)],
)
def test_time_without_power_counts_but_a_hold_never_grows(until, left_s):
    choices = Choices()
    choices.recall(Decision("c", "eva", wall(-9), 600, until), ON, 10, T0)
    assert choices.current == Decision("c", "eva", wall(-9), left_s, wall(left_s), via=ON)


def test_the_first_setting_of_the_clock_reveals_that_a_stored_hold_is_over():
    choices = Choices()
    choices.recall(Decision("c", "eva", T0, 600, wall(600)), ON, 10, T0)
    assert choices.count_hold(15, wall(7200))


def test_among_the_records_of_parts_a_hold_wins_and_otherwise_the_first_choice():
    choices = Choices()
    for saved, choice, via in [
        (Decision(since=T0), None, None),
        (Decision("a", since=T0, via=LEVEL), "a", LEVEL),
        (Decision("b", since=wall(1)), "a", LEVEL),
        (Decision("c", since=T0, hold=60, via=LEVEL, safety="fire"), "c", ON),
        (Decision("d", since=T0, hold=60), "c", ON),
    ]:
        choices.recall(saved, ON, 0, T0)
        assert (choices.current.choice, choices.current.since, choices.current.via) == (choice, T0, via)


def test_a_program_replaces_parts_of_a_choice_but_not_of_a_hold():
    choices = chosen()
    choices.note_replaced([ON])
    choices.merge_replaced(Decision("other", replaced=[LEVEL]))
    assert choices.current.replaced == [ON]
    choices.recall(replace(choices.current, replaced=[LEVEL, ON]), LEVEL, 0, T0)
    assert choices.current.replaced == [ON, LEVEL]
    for path, rest in [(ON, [LEVEL]), (LEVEL, None)]:
        choices.note_renewed(path)
        assert choices.current.replaced == rest
    for other in (chosen(60), Choices()):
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
        (Choices(), Decision("b", since=T0), True),
        (Choices(), Decision(), False),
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
    choices = chosen()
    choices.adopt(Decision("b", "tom", wall(-1), 60, until), LEVEL, 20, T0)
    assert choices.current == Decision("b", "tom", wall(-1), left_s, left_s and wall(left_s), via=LEVEL)
    assert choices.hold_due == 20 + (left_s or math.inf)
    choices.adopt(Decision(since=wall(5)), LEVEL, 20, T0)
    assert choices.current == Decision(since=wall(5))
