"""What a rule reads: aggregates, inputs that cannot be trusted, events, weeks and its own writes."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from kvagents.framework.planning.expression import Expression
from kvagents.rules.model.chains import Chains
from kvagents.rules.model.fact import MISSING, Explained, Fact, Undecided, Unknown
from kvagents.rules.model.facts import Facts
from kvagents.rules.model.own_writes import OwnWrites
from kvagents.rules.parsing.rule import Aggregate
from kvnode.client import ABSENT
from kvnode.core.path import Pattern
from kvnode.data.clock import AWAITS_SERVER
from kvnode.model.kinds import kind
from kvnode.model.literals import Domain
from tests.unit.kvagents.rules.bench import HOUR, MINUTE, NOON, SECOND, at, facts_of, home, rule_of, rules_of

LOST, STALE = Fact(1, problem="lost"), Fact(0, problem="stale")
UNSET = datetime(1970, 1, 2, tzinfo=UTC)


def combined(how, members, **more):
    aggregate = Aggregate(how, Pattern("home.+"), **more)
    facts = [one if isinstance(one, Fact) else Fact(one) for one in members]
    known = Facts()
    for name, fact in zip("abcd", facts, strict=False):
        known.take(home(name), fact, NOON)
        known.track(aggregate)
    return known[aggregate]


def test_an_aggregate_has_a_result_if_its_trusted_members_are_enough():
    for how, members, value, problem in [
        ("any", [0, 1], True, ""),
        ("any", [0, 0], False, ""),
        ("any", [1, STALE], True, ""),
        ("any", [0, LOST, STALE], None, "lost"),
        ("any", [0, MISSING], False, ""),
        ("all", [1, 1], True, ""),
        ("all", [0, LOST], False, ""),
        ("all", [1, STALE], None, "stale"),
        ("all", [MISSING], None, "missing"),
        ("count", [1, 0, 5], 2, ""),
        ("count", [1, LOST, STALE], 1, "lost"),
        ("min", [3, 2, STALE, "text"], 2, ""),
        ("max", [3, 2], 3, ""),
        ("mean", [1, 2, 6], 3, ""),
        ("mean", [LOST], None, "lost"),
        ("names", [1, 0, LOST, STALE], "a, c (lost)", ""),
    ]:
        assert combined(how, members) == Fact(value, problem=problem), (how, members)


def test_an_aggregate_is_as_new_as_its_newest_member():
    members = [Fact(1, NOON - HOUR), Fact(1, NOON), Fact(1)]
    for how in ("any", "all", "count", "min", "names"):
        assert combined(how, members).time == NOON
    assert combined("all", [Fact(1, NOON, problem="lost")]) == Fact(None, NOON, problem="lost")


def test_where_selects_the_members_that_count():
    above = Expression("value > 2")
    assert [combined(how, [1, 3, 5], where=above).value for how in ("min", "count", "all")] == [3, 2, False]
    assert combined("names", [3, None, 5], where=above, labels={home("a"): "Yard", home("c"): "attic"}).value == (
        "attic, Yard"
    )
    failed = combined("any", [Fact(0, NOON)], where=Expression("1 / value"))
    assert (failed.value, failed.time, failed.author, failed.problem) == (None, NOON, "", "fault")
    assert "zero" in failed.reason


def test_an_aggregate_needs_no_error_if_each_bad_member_has_one():
    explained = replace(LOST, is_explained=True)
    cases = [[explained, 0], [explained, LOST], [explained, MISSING], [replace(MISSING, is_explained=True)], [0]]
    assert [combined("any", members).is_explained for members in cases] == [True, False, True, True, False]


def test_a_text_is_read_as_the_number_or_the_boolean_that_belongs_there():
    number = Domain(kind("temperature"), "°C")
    assert combined("max", ["21,5", 3], domain=number).value == 21.5
    assert combined("max", ["warm"], domain=number).problem == "fault"
    assert combined("max", [Fact("warm", problem="lost")], domain=number).problem == "lost"
    assert combined("count", ["off", "on"], domain=Domain(kind("switch"))).value == 1


def test_a_complaint_has_a_reason_only_if_that_adds_something():
    facts = [Fact(problem=problem, reason="why") for problem in ("missing", "stale", "lost")] + [LOST]
    assert [fact.complaint for fact in facts] == ["missing", "stale", "lost (why)", "lost"]
    assert [fact.is_live for fact in (Fact(1), LOST, Fact(1, remembered_since=NOON))] == [True, False, False]


def holds(text, now=NOON, **known):
    rule = rule_of({"while": text, "do": {"x": 1}})
    return facts_of(**known).holds(rule, rule.condition, now, {})


@pytest.mark.parametrize(
    ("a", "b", "error", "code"),
    [
        (LOST, STALE, Unknown, "input"),
        (replace(LOST, is_explained=True), STALE, Unknown, "input"),
        (replace(LOST, is_explained=True), Fact(problem="unknown"), Explained, "explained"),
        (Fact(problem="unknown"), Fact(problem="unknown"), Undecided, "undecided"),
    ],
)
def test_a_missing_result_names_the_inputs_and_says_whether_it_needs_an_error(a, b, error, code):
    with pytest.raises(Unknown) as caught:
        holds("b + a > c", a=a, b=b, c=Fact(1))
    assert (caught.type, caught.value.code) == (error, code)
    assert str(caught.value) == f"home.a is {a.problem}; home.b is {b.problem}"


def test_the_names_of_the_time_are_local_and_need_a_clock():
    assert holds("hour == 0.5 and day_of_week == 'thu' and day_of_month == 4 and month_of_year == 6", at("00:30"))
    assert holds("50 < sun < 62 and 140 < azimuth < 170")
    with pytest.raises(Unknown, match=r"^the clock has not been set$"):
        holds("hour > 1", UNSET)
    assert holds("a", UNSET, a=Fact(1))


def test_only_a_door_waits_for_the_time_server():
    facts = Facts()
    facts.awaits_time_server = True
    facts.check_clock(rule_of({"while": "a", "do": {"valve": True}}), facts.first_date)
    facts.check_clock(rule_of({"while": "a", "level": "safety", "do": {"gate": 0}}), NOON)
    with pytest.raises(Undecided, match=AWAITS_SERVER):
        facts.check_clock(rule_of({"while": "a", "do": {"gate": 0}}), NOON)
    assert not facts.waited_for_clock(NOON)
    facts.clock_wait = NOON, NOON + 2 * MINUTE
    waits = [facts.waited_for_clock(NOON + minutes * MINUTE) / MINUTE for minutes in (-5, 1, 3)]
    assert waits == [2, 1, 0]


def test_a_week_reads_as_its_slot_since_the_later_of_the_slot_and_the_edit():
    rule, path = rule_of({"when": "week", "do": {"gate": 0}}), home("week")
    for written, time in [(None, at("08:00")), (at("07:00"), at("08:00")), (at("09:00"), at("09:00"))]:
        facts = facts_of(week=Fact("mon-sun 08:00 21, 22:00 17", written))
        fact, slot = facts.week(rule, path, NOON)
        assert (fact, slot.until) == (Fact(21, time), at("22:00"))
    assert facts.week(rule, path, UNSET) == (Fact(problem="fault", reason="the clock has not been set"), None)
    facts.awaits_time_server = True
    assert facts.week(rule, path, NOON) == (Fact(problem="unknown", reason=AWAITS_SERVER), None)
    assert facts_of(week=LOST).week(rule, path, NOON) == (LOST, None)
    fact, slot = facts_of(week=Fact("soon")).week(rule, path, NOON)
    assert (fact.value, fact.problem, slot) == ("soon", "fault", None)
    assert "not 'soon'" in fact.reason


def test_an_until_sees_only_the_presses_since_the_run_began():
    rule = rule_of({"while": "a", "until": "key", "do": {"x": 1}})
    press = Fact(True, NOON, at_rest=False)
    facts = facts_of(key=press)
    facts.take(home("key"), Fact(False, NOON + SECOND, problem="stale", at_rest=False), NOON)
    assert (facts.last_event(home("key")), facts.last_event(home("a"))) == (press, MISSING)
    assert [facts.is_reached(rule, rule.until, since, NOON, {}) for since in (NOON, NOON + SECOND)] == [True, False]
    facts.take(home("key"), replace(press, problem="lost"), NOON)
    assert facts.is_reached(rule, rule.until, NOON, NOON, {})
    with pytest.raises(Unknown, match="lost"):
        facts.is_reached(rule, rule.until, NOON + SECOND, NOON, {})


def test_a_press_from_before_the_end_of_a_rule_does_not_start_it_again():
    rule = rule_of({"while": "key and hour > 1", "until": "key and hour > 2", "do": {"x": 1}})
    facts = facts_of(key=Fact(True, NOON, at_rest=False))
    later = NOON + SECOND
    assert [facts.begins_again(rule, rule.condition, since, later) for since in (NOON, later)] == [True, False]
    assert facts.is_reached(rule, rule.until, later, later, {})


def test_the_fields_of_an_event_are_names():
    rule = rule_of({"when": "key", "if": "value.args.level", "do": {"x": 1}})

    def level(event):
        return Facts().evaluate(rule, rule.only_if, NOON, {"value": event, "old": None})

    assert [level({"args": {"level": one}}) for one in (0, ["a", 1], [NOON])] == [0, '["a", 1]', f'["{NOON}"]']
    for event in ({"args": 3}, {}, 7):
        with pytest.raises(Unknown, match=r"value\.args\.level"):
            level(event)


def test_an_action_takes_a_device_without_a_value_to_have_its_last_command():
    rule = rule_of({"when": "key", "do": {"valve": {"expr": "not valve"}}})
    facts, toggle = facts_of(**{"valve.set": Fact(True)}), rule.writes[0].value
    assert facts.evaluate(rule, toggle, NOON, {}, is_action=True) is False
    with pytest.raises(Unknown, match=r"home\.valve is missing"):
        facts.evaluate(rule, toggle, NOON, {})


def test_a_period_has_no_result_until_it_is_recorded():
    rule = rule_of({"when": "key", "if": "mean_over(a, 2 min) > 1", "do": {"x": 1}})
    (name,) = rule.recent
    for value, is_explained in [("text", False), (5, True)]:
        facts = facts_of(a=Fact(value, NOON))
        fact = facts.of_names(rule, [name], NOON)[name]
        assert fact == Fact(None, NOON, problem="not recorded for the whole period yet", is_explained=is_explained)
        assert facts.is_recording(rule, NOON)
    facts.take(home("a"), Fact(9, NOON + MINUTE), NOON + MINUTE)
    assert facts.of_names(rule, [name], NOON + 2 * MINUTE)[name].value == 7
    assert not facts.is_recording(rule, NOON + 2 * MINUTE)
    facts.drop_records(home("a"))
    assert facts.is_recording(rule, NOON + 2 * MINUTE)
    assert facts_of(a=LOST).of_names(rule, [name], NOON)[name] == Fact(problem="lost")


def test_a_rule_reads_its_own_writes_except_for_its_cause():
    rule = rule_of({"while": "a", "if": "b", "do": {"x": 1}})
    facts = facts_of(a=Fact(0), b=Fact(0))
    facts.own_writes.note(rule, {home("a"): 1, home("b"): 1}, NOON)
    assert facts.of_names(rule, "ab", NOON) == {"a": Fact(0), "b": Fact(1, NOON, "rules/house.it")}


def test_other_rules_see_a_write_once_it_is_shared_and_for_five_seconds():
    one, two = rules_of({name: {"when": "key", "do": {"x": 1}} for name in ("one", "two")}).values()
    writes, x = OwnWrites(), home("x")
    writes.note(one, {x: 1}, NOON)
    assert writes.get(two, x) is None
    for event, is_kept in [
        (lambda: writes.expire(NOON), True),
        (lambda: writes.expire(NOON + 4.9 * SECOND), True),
        (lambda: writes.expire(NOON + 5 * SECOND), False),
        (lambda: writes.expire(NOON - SECOND), False),
        (lambda: writes.on_change(x, two.author), True),
        (lambda: writes.on_change(x, "eva"), False),
        (lambda: writes.share(two, {x: ABSENT}, NOON), False),
    ]:
        writes.share(one, {x: 2}, NOON)
        event()
        assert writes.get(one, x) == writes.get(two, x) == ((2, NOON, one.author) if is_kept else None)


def test_a_late_write_passes_its_age_on_to_its_own_echo():
    writes, x = OwnWrites(), home("x")
    writes.note_due(x, 1, NOON - MINUTE, NOON)
    echoes = [(1, 5), (1, -5), (1, 6), (2, 0)]
    assert [writes.late_by(x, value, NOON + s * SECOND) / MINUTE for value, s in echoes] == [1, 1, 0, 0]
    writes.note_due(x, 1, NOON - 5 * SECOND, NOON)
    assert not writes.late_by(x, 1, NOON)


def test_a_change_belongs_to_a_chain_if_it_echoes_a_write_of_the_last_ten_seconds():
    chains, x = Chains(), home("x")
    chains.note(x, ("a",), NOON, 1)
    changes = [(10, 1), (11, 1), (0, 2)]
    assert [chains.leading_to(x, NOON + s * SECOND, value) for s, value in changes] == [("a",), (), ()]
    chains.note(x, ("b",), NOON)
    assert chains.leading_to(x, NOON, 2) == ("b",)


def test_a_rule_on_trial_reads_its_output_as_it_was_before_the_old_controller_reacted():
    rule = rule_of({"when": "key", "if": "a and b", "do": {"a": 1}})
    tried = replace(rule, is_on_trial=True)
    facts = facts_of(a=Fact(1, NOON), b=Fact(1))
    facts.before_race = lambda asking, path: 0 if (asking, path) == (tried, home("a")) else None
    assert facts.of_names(tried, "ab", NOON) == {"a": Fact(0, NOON), "b": Fact(1)}
    assert facts.of_names(rule, "a", NOON) == {"a": Fact(1, NOON)}


def test_the_value_of_a_trigger_is_read_in_the_domain_of_its_source():
    rule = rule_of({"when": "valve", "if": "value and not old", "do": {"x": 1}})
    assert Facts().holds(rule, rule.only_if, NOON, {"value": "on", "old": "off"})
    assert combined("all", ["on", "maybe"], domain=Domain(kind("switch"))).problem == "fault"


def test_a_condition_on_the_hour_waits_for_the_time_server_if_it_moves_a_door():
    rule, facts = rule_of({"while": "hour > 1", "do": {"gate": 0}}), Facts()
    facts.awaits_time_server = True
    with pytest.raises(Undecided):
        facts.holds(rule, rule.condition, NOON, {})
