"""From when a change counts, by the table in the docstring of ``gaps``. Times are minutes after noon."""

import pytest

from kvagents.rules.model.fact import MISSING, Fact
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.gaps import Gaps, distrust
from tests.unit.kvagents.rules.bench import DAY, HOUR, MINUTE, NOON, SECOND, home, rule_of, running_of, step_of

A = home("a")
OPENS = {"while": "a", "do": {"gate": 100}}


def t(minutes):
    return NOON + minutes * MINUTE


class Watch:
    def __init__(self, **values):
        self.facts = Facts()
        self.gaps = Gaps(self.facts)
        self.gaps.matter = True
        for name, value in values.items():
            self.see(0, Fact(value, NOON), name)

    def see(self, minute, fact, name="a"):
        path, now, change = home(name), t(minute), None
        before = self.facts[path] if path in self.facts else None  # it is no dict
        self.facts.take(path, fact, now)
        if before is not None and not fact.problem:
            change = self.gaps.note_change(path, before, fact, before.value, now)
        self.gaps.on_change(path, before, fact, now)
        return change

    def age(self, running, minute):
        conditions = [running.rule.condition] if running.rule.condition else []
        return self.gaps.age(running, "while", conditions, t(minute), {}) / MINUTE


@pytest.mark.parametrize(
    ("before", "report", "earliest"),
    [
        (Fact(0, t(5)), Fact(1, t(29)), t(29)),
        (Fact(0, t(5)), Fact(1, t(40)), t(30)),
        (Fact(0, t(5), problem="lost"), Fact(1, t(30)), t(10)),
        (Fact(0, t(5), problem="lost", problem_since=t(8)), Fact(1, t(30)), t(8)),
        (Fact(0, t(5), problem="lost", problem_since=t(12)), Fact(1, t(30)), t(10)),
        (Fact(0, t(5), problem="stale"), Fact(1, t(30)), t(5)),
        (Fact(0, t(15), problem="stale"), Fact(1, t(30)), t(10)),
        (Fact(0, t(5), problem="missing"), Fact(1, t(30)), t(30)),
        (Fact(None, problem="lost"), Fact(1, t(30)), t(30)),
        (Fact(0, problem="lost"), Fact(1, t(30), at_rest=False), t(30)),
        (Fact(0, remembered_since=t(20.1)), Fact(1, t(30)), t(10) - DAY),
        (Fact(0, remembered_since=t(20)), Fact(1, t(30)), t(30)),
        (Fact(0, remembered_since=t(25)), Fact(1, t(30), "rules/house.other"), t(30)),
        (Fact(0, problem="unknown", remembered_since=t(10)), Fact(1, t(30)), t(10) - DAY),
        (Fact(0, problem="lost", remembered_since=t(10)), Fact(1, t(30)), t(10)),
    ],
)
def test_a_change_counts_from_when_the_old_value_was_last_known(before, report, earliest):
    watch = Watch(a=0)
    watch.see(10, before)
    assert watch.see(30, report)[1:] == (before.value, earliest, min(report.time, t(30)))


def test_a_value_that_a_rule_has_set_late_keeps_its_age():
    watch = Watch(a=0)
    watch.facts.own_writes.note_due(A, 1, t(3), t(10))
    assert watch.see(10, Fact(1, t(10))).reported_at == t(3)


@pytest.mark.parametrize(
    ("watched", "awaits_server", "counted", "is_outage"),
    [
        (t(-1), False, t(-1), False),
        (NOON, False, NOON, False),
        (t(-1) - SECOND, False, t(-1) - SECOND, True),
        (None, False, NOON - DAY, True),
        (t(1), False, NOON - DAY, True),
        (t(-1), True, NOON - DAY, True),
    ],
)
def test_a_new_instance_counts_from_when_the_last_one_watched(watched, awaits_server, counted, is_outage):
    watch = Watch()
    watch.facts.awaits_time_server = awaits_server
    watch.gaps.begin(watched, NOON)
    assert watch.gaps.downtime == NOON - (watched or NOON)
    watch.see(0, Fact(0, problem="lost"))
    change = watch.see(5, Fact(1, t(5)))
    assert watch.gaps.changed_at(rule_of(OPENS), change, t(5)) == counted
    travels = rule_of(OPENS | {"stale": "expected"})
    assert watch.gaps.changed_at(travels, change, t(9.9)) == (counted if is_outage else t(5))
    assert watch.gaps.changed_at(travels, change, t(10)) == t(5)


@pytest.mark.parametrize(("after_s", "earliest"), [(14, t(2)), (15, t(5.25))])
def test_agents_get_fifteen_seconds_to_report_what_changed_in_a_standstill(after_s, earliest):
    watch = Watch(a=0)
    watch.gaps.stood_still(t(2), t(5))
    assert watch.see(5 + after_s / 60, Fact(1)).earliest == earliest
    watch.gaps.stood_still(t(5) + after_s * SECOND, t(8))
    assert watch.see(8, Fact(0)).earliest == earliest


def test_a_value_was_in_view_since_its_last_gap():
    watch = Watch(a=0)
    gaps = watch.gaps
    assert not gaps.absence(A, since=NOON, now=t(1))
    watch.see(2, Fact(0, problem="lost"))
    watch.see(3, Fact(0, problem="stale"))
    assert (gaps.was_in_view(A, t(3)), gaps.absence(A, since=NOON, now=t(4))) == (False, 2 * MINUTE)
    watch.see(5, Fact(0))
    watch.see(6, Fact(1))
    assert [gaps.was_in_view(A, t(minute)) for minute in (4.9, 5)] == [False, True]
    assert [gaps.absence(A, since=t(minute), now=t(9)) / MINUTE for minute in (0, 4, 6)] == [3, 1, 0]
    gaps.stood_still(t(6), t(7))
    assert [gaps.was_in_view(A, t(minute)) for minute in (6.9, 7)] == [False, True]


@pytest.mark.parametrize("is_first_setting", [False, True])
def test_a_step_of_the_clock_keeps_the_lengths_of_gaps(is_first_setting):
    watch = Watch(a=0, b=0)
    gaps = watch.gaps
    gaps.begin(t(-5), NOON)
    watch.see(0.1, Fact(0, problem="lost"))
    watch.see(0.1, Fact(0, problem="lost"), "b")
    watch.see(0.3, Fact(0))
    gaps.stood_still(t(0.4), t(0.5))
    gaps.shift(step_of(HOUR, t(60.5), NOON if is_first_setting else None))
    assert (gaps.downtime / MINUTE, gaps.watched_until(NOON)) == ((65, t(-5)) if is_first_setting else (5, t(55)))
    assert gaps.absence(A, since=NOON, now=t(61)) == 12 * SECOND
    assert [gaps.was_in_view(A, t(minute)) for minute in (60.4, 60.5)] == [False, True]
    assert watch.see(60.5, Fact(1)).earliest == t(60.4)
    change = watch.see(62, Fact(1), "b")
    assert gaps.changed_at(rule_of(OPENS | {"stale": "expected"}), change, t(62)) == t(60.1)


@pytest.mark.parametrize(("condition", "age"), [("a and b", 2), ("a or b", 20), ("a or b > 5", 20), ("b or a > 5", 2)])
def test_a_result_is_as_old_as_the_newest_change_that_it_needs(condition, age):
    watch, running = Watch(a=0, b=0), running_of(OPENS | {"while": condition})
    watch.see(30, Fact(1, t(10)))
    watch.see(30, Fact(1, t(28)), "b")
    assert watch.age(running, 30) == age
    watch.gaps.knows(running, "while", t(30))
    assert watch.age(running, 31) == 0


def test_a_result_that_no_change_explains_counts_from_the_last_evaluation():
    watch, running = Watch(a=1), running_of(OPENS)
    watch.gaps.knows(running, "while", t(10))
    assert [watch.age(running, minute) * 60 for minute in (11, 11 + 1 / 60, 11.5)] == [0, 0, 30]
    watch.gaps.doubts(running, "while", t(10.5))
    watch.gaps.doubts(running, "while", t(11))
    assert watch.age(running, 12) == 1.5
    distrust(running, "while", t(12))
    assert watch.age(running, 12) == 24 * 60
    watch.gaps.knows(running, "while", t(12))
    assert watch.age(running, 12) == 0


def test_ages_matter_only_to_rules_that_may_lead_to_a_door():
    watch, valve, gate = Watch(a=1), running_of(OPENS | {"do": {"valve": True}}), running_of(OPENS)
    for running, matter in [(valve, True), (gate, False)]:
        watch.gaps.matter = matter
        watch.gaps.doubts(running, "while", NOON)
        assert (watch.age(running, 30), running.state.undecided_since) == (0, {})


@pytest.mark.parametrize("cause", [{"while": "hour >= 12.5"}, {"during": "12:30-15:00"}])
def test_the_clock_is_a_change_too(cause):
    watch, running = Watch(), running_of({**cause, "late": "30 min", "do": {"gate": 0}})
    assert [watch.age(running, minute) for minute in (30.5, 42.5, 60)] == [0.5, 12.5, 30]
    assert watch.age(running, 62) == 61  # that is too long ago to look for, so it counts from the last evaluation


def test_a_first_value_and_a_press_are_needed_for_the_result():
    for first, report in [(MISSING, Fact(1, t(28))), (Fact(1), Fact(1, t(28), at_rest=False))]:
        watch, running = Watch(), running_of(OPENS)
        watch.see(0, first)
        watch.gaps.doubts(running, "while", NOON)
        watch.see(30, report)
        assert watch.age(running, 30) == 2
