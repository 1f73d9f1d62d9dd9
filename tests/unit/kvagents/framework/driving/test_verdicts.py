"""How an attempt is judged, by the type of its device."""

import pytest

from kvagents.framework.driving import verdicts
from kvagents.framework.driving.target import Cause
from kvagents.framework.errors import Failed
from kvnode.model.outcomes import Outcome, Result
from tests.unit.kvagents.framework.driving.bench import RULE, traits
from tests.unit.kvagents.framework.driving.states import (
    BLIND,
    BUTTON,
    DOOR,
    GATE_RELAY,
    LOCK,
    NUMBER,
    SWITCH,
    THERMOSTAT,
    command,
    delivery_of,
    part_of,
)

COMMAND, WISH, SAFETY = Cause.COMMAND, Cause.WISH, Cause.SAFETY
ONCE = traits(sends_once=True)


def said(verdict):
    return f"{verdict.step.name} {verdict.result.outcome}"


def test_a_write_is_judged_by_its_read_back():
    for described, cause, before, value, answer, expected in [
        (SWITCH, COMMAND, False, True, True, "FINISH done"),
        (SWITCH, COMMAND, False, True, False, "FINISH failed"),
        (SWITCH, WISH, False, True, False, "RETRY failed"),
        (SWITCH, COMMAND, False, True, None, "AWAIT sent"),
        (traits(answers=False), COMMAND, None, True, None, "FINISH sent"),
        (BUTTON, COMMAND, None, True, True, "FINISH sent"),
        (DOOR, COMMAND, 0, 100, 0, "AWAIT sent"),
        (GATE_RELAY, WISH, False, True, False, "ABORT failed"),
        (ONCE, WISH, False, True, False, "FINISH failed"),
        (NUMBER, WISH, 10, 50, 40, "FINISH adjusted"),
        (NUMBER, WISH, 10, 50, 10, "FINISH adjusted"),
        (NUMBER, WISH, 10, 50, 9.5, "FINISH failed"),
        (NUMBER, WISH, 10, 9.5, 10.5, "FINISH failed"),
        (NUMBER, WISH, None, 50, 5, "FINISH adjusted"),
        (NUMBER, SAFETY, 10, 50, 40, "RETRY adjusted"),
        (BLIND, WISH, 0, 50, 40, "FINISH adjusted"),
        (BLIND, WISH, 0, 50, 39, "FINISH failed"),
        (THERMOSTAT, WISH, 18, 21.3, 21.5, "FINISH adjusted"),
        (THERMOSTAT, WISH, 18, 30, 25, "FINISH adjusted"),
        (THERMOSTAT, WISH, 18, 21, 23, "FINISH failed"),
    ]:
        delivery = delivery_of(value, cause, before=before)
        verdict = verdicts.of_write(part_of(described), delivery, answer, is_reached=answer == value)
        assert said(verdict) == expected, (described.profile, cause, value, answer)


def test_a_thermostat_names_its_limit_unless_it_has_only_rounded():
    part = part_of(THERMOSTAT)

    def result(answer):
        return verdicts.of_write(part, delivery_of(21.2, before=18), answer, is_reached=False).result

    assert result(21) == Result(Outcome.ADJUSTED, "was set to 21.2 but reports 21", 21)
    limited = "was set to 21.2 but reports 18; its mode or its limit may be the reason"
    assert result(18) == Result(Outcome.ADJUSTED, limited, 18)
    part.error = "read_back"
    assert [result(answer).outcome for answer in (18, 20)] == ["failed", "adjusted"]


def test_a_leased_number_may_go_any_way_and_a_read_back_after_a_person_is_not_judged():
    part, lease = part_of(NUMBER), command(50, "ems/house", lease_s=30)
    delivery = delivery_of(50, order=lease, before=10)
    part.watchdog.on_command(lease, 0)
    assert said(verdicts.of_write(part, delivery, 5, is_reached=False)) == "FINISH adjusted"
    part.overrule(lease, "it was changed at the device")
    assert verdicts.of_write(part, delivery, 5, is_reached=False).step is verdicts.Step.NONE
    assert said(verdicts.of_write(part, delivery, 50, is_reached=True)) == "FINISH done"


def test_a_wait_is_judged_by_the_reports_since():
    for described, value, reported, now, fields, expected in [
        (SWITCH, True, True, 3, {}, "FINISH done"),
        (SWITCH, True, True, 3, {"overtakes": False}, "RETRY sent"),
        (SWITCH, True, True, 3, {"overtakes": False, "attempts": 2}, "FINISH done"),
        (SWITCH, True, False, 3, {"has_reported": False}, "RETRY sent"),
        (SWITCH, True, False, 3, {"before": False}, "RETRY failed"),
        (SWITCH, True, False, 3, {"before": True}, "RETRY failed"),
        (SWITCH, "a", "c", 3, {"before": "b"}, "FINISH failed"),
        (SWITCH, "a", "c", 3, {"before": "b", "overtakes": "c"}, "RETRY failed"),
        (SWITCH, "a", "c", 3, {}, "RETRY failed"),
        (NUMBER, 50, 40, 3, {"before": 10}, "FINISH adjusted"),
        (NUMBER, 50, 10, 3, {"before": 10, "attempts": 2}, "RETRY adjusted"),
        (NUMBER, 50, 10, 3, {"before": 10, "attempts": 3}, "FINISH adjusted"),
        (THERMOSTAT, 21, 18, 3600, {"before": 18, "attempts": 3}, "RETRY adjusted"),
        (THERMOSTAT, 21, 18, 3601, {"before": 18, "attempts": 3}, "FINISH adjusted"),
        (THERMOSTAT, 21, 21.5, 3, {"before": 21, "attempts": 3}, "FINISH adjusted"),
        (THERMOSTAT, 21, 18, 3, {"before": 21, "attempts": 3, "overtakes": 18}, "RETRY adjusted"),
        (DOOR, 100, 0, 120, {"has_reported": False}, "ABORT failed"),
        (DOOR, 100, 95, 120, {"before": 0}, "FINISH adjusted"),
        (DOOR, 100, 94, 120, {"before": 0}, "ABORT failed"),
        (traits(sends_once=True, opens_a_way=True), True, False, 3, {"has_reported": False}, "FINISH sent"),
    ]:
        delivery = delivery_of(value, **{"attempts": 1, "has_reported": True, "begun": 1} | fields)
        assert said(verdicts.of_wait(part_of(described, reported), delivery, now)) == expected, (
            value,
            reported,
            fields,
        )


def test_an_old_report_confirms_nothing_after_a_silence():
    part = part_of(SWITCH, True)
    part.reports.on_timeout()
    result = verdicts.of_wait(part, delivery_of(True), 3).result
    assert result == Result(Outcome.SENT, "the device has not reported its new state")


def refusal(described, code, delivery=None, reported=None):
    return verdicts.of_refusal(part_of(described, reported), delivery or delivery_of(100), Failed(code, "why"), 0)


def test_the_code_of_a_refusal_says_whether_to_try_again():
    for codes, is_final, is_unreached, has_moved_door in [
        ("bad_value conversion out_of_range value", True, False, True),
        ("offline no_node unavailable", False, True, False),
        ("timeout no_answer not_found", False, True, True),
        ("stuck", False, False, True),
    ]:
        for code in codes.split():
            assert refusal(NUMBER, code) == (Result(Outcome.FAILED, "why"), True, False, is_final, is_unreached)
            door = refusal(DOOR, code)
            assert (door.may_have_acted, door.result.is_unsent) == (has_moved_door, not has_moved_door)
            assert not refusal(NUMBER, code).result.is_unsent


def test_a_command_is_not_retried_at_a_lock_or_after_a_change_at_the_device():
    for cause in (COMMAND, WISH):
        assert refusal(LOCK, "stuck", delivery_of(True, cause)).is_final is (cause is COMMAND)
        assert refusal(NUMBER, "stuck", delivery_of(9, cause, before=1), 2).is_final is (cause is COMMAND)
    assert not refusal(NUMBER, "stuck", delivery_of(9, before=1), 1).is_final


def test_an_unsent_door_needs_no_error_for_a_rule_or_for_a_person_who_was_only_too_early():
    for author, last_value, now, needs_error in [
        (RULE, 0, 0, False),
        ("eva", 100, 119, False),
        ("eva", 100, 120, True),
        ("eva", 0, 1, True),
        ("pid/house", 100, 1, True),
    ]:
        part = part_of(DOOR)
        part.applied, part.tried_at = delivery_of(last_value), 0
        found = verdicts.of_refusal(part, delivery_of(0, order=command(0, author)), Failed("unavailable", ""), now)
        assert found.needs_error is needs_error
    assert refusal(DOOR, "unavailable").needs_error
    assert refusal(DOOR, "stuck", delivery_of(0, order=command(0, RULE))).needs_error


@pytest.mark.parametrize(
    ("described", "reported", "value", "cause", "wait_s", "grace_s"),
    [
        (SWITCH, False, True, COMMAND, 3, 0),
        (SWITCH, False, True, SAFETY, 5, 0),
        (SWITCH, None, True, SAFETY, 3, 0),
        (BLIND, 0, 100, SAFETY, 5, 120),
        (DOOR, 0, 100, SAFETY, 120, 120),
        (THERMOSTAT, 18, 21, COMMAND, 30, 3600),
        (traits(answers=False), None, 1, COMMAND, 120, 0),
    ],
)
def test_a_safety_hold_waits_least(described, reported, value, cause, wait_s, grace_s):
    part, delivery = part_of(described, reported), delivery_of(value, cause)
    assert (verdicts.wait_s(part, delivery), verdicts.grace_s(part, delivery)) == (wait_s, grace_s)


def test_only_a_rules_unsent_command_would_vanish_without_an_error():
    retried = Result(Outcome.FAILED, is_retried=True)
    cases = [
        (SWITCH, RULE, retried),
        (SWITCH, "eva", retried),
        (DOOR, RULE, retried),
        (SWITCH, RULE, Result(Outcome.FAILED)),
    ]
    found = [
        verdicts.would_vanish(part_of(one), delivery_of(1, order=command(1, by)), known) for one, by, known in cases
    ]
    assert found == [True, False, False, False]
