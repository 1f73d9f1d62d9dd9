"""The words in which an output says what has become of a command."""

from dataclasses import replace

import pytest

from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.parts import ErrorUpdate
from kvagents.framework.errors import Failed
from kvnode.core.path import Path
from tests.unit.kvagents.framework.driving.bench import RULE, Bench, lamp, relay
from tests.unit.kvagents.framework.driving.states import BLIND, BUTTON, DOOR, LOCK, SWITCH, command, with_rules

STOPPED = "and send the command again"
OPENER = replace(BUTTON, profile=replace(BUTTON.profile, is_opener=True))
TOO_LATE_TO_OPEN = (
    "expired: a command 11 s old is not carried out, 10 s is the limit: send it again, or check the clocks"
)


class Told(Bench):
    """It keeps the text of each error."""

    def start(self, **more):
        super().start(**more)
        self.opened = []
        effects = self.machine.effects

        def noted():
            found = effects()
            self.opened += [
                (one.code, one.message, one.severity.name.lower())
                for one in found
                if isinstance(one, ErrorUpdate) and one.code
            ]
            return found

        self.machine.effects = noted


def result(bench, name="on"):
    return str(bench.records[name].last.result)


@pytest.mark.parametrize(
    ("described", "start", "value", "takes", "code", "message", "severity"),
    [
        (SWITCH, False, True, None, "no_answer", "the device does not confirm true", "error"),
        (SWITCH, False, True, False, "read_back", "was set to true but reports false", "error"),
        (BLIND, 0, 100, 40, "stopped", "was set to 100 but reports 40", "warning"),
        (
            DOOR,
            0,
            100,
            40,
            "stopped",
            f"was set to 100 but reports 40: check that nothing is in its way, {STOPPED}",
            "error",
        ),
        (
            DOOR,
            0,
            100,
            None,
            "stopped",
            f"the device has not reported its new state: check that it has power and a connection, {STOPPED}",
            "error",
        ),
    ],
)
def test_a_device_that_does_not_obey(described, start, value, takes, code, message, severity):
    bench = Told(described, on=start)
    bench.takes, bench.to_lose = lambda _: takes, 100 * (takes is None)
    bench.command(on=value)
    bench.run(200)
    assert (set(bench.opened), bench.outcome()) == ({(code, f"on: {message}", severity)}, "failed")
    bench.at_the_wall(on=value)
    assert (bench.errors, bench.outcome()) == ({}, "done")


def test_a_device_that_defies_a_safety_hold_is_tried_at_growing_intervals():
    bench = Told(SWITCH, on=True)
    bench.takes = lambda _: True
    bench.impose("on", False)
    bench.run(100)
    message = "on: the device does not take false, as the rule house.fire demands"
    assert set(bench.opened) == {("safety", message, "error")}
    assert [time for time, _ in bench.sent] == [0, 10, 25, 50, 95]
    bench.impose("on", None)
    assert bench.errors == {}


def test_a_wall_switch_against_a_safety_hold_is_undone_more_slowly_each_time():
    bench = relay()
    bench.impose("on", False)
    bench.run(99)
    for _ in range(130):
        bench.at_the_wall(on=True)
    times = [time for time, _ in bench.sent[1:]]
    assert [later - time for time, later in zip(times, times[1:8], strict=False)] == [1, 2, 4, 8, 16, 30, 30]


def test_a_door_is_turned_back():
    bench = Bench(DOOR, on=100)
    bench.to_lose = 1
    bench.command(on=0)
    for position in (40, 70, 100):
        bench.at_the_wall(on=position)
    assert (result(bench), bench.records["on"].last.result.took) == ("failed: was set to 0 but turned back at 40", 70)
    assert (bench.decision().by, bench.errors) == ("eva", {"on": "stopped"})


def test_a_refusal_is_reported_in_the_words_of_the_bus():
    bench = Told(LOCK, on=True)
    bench.refuses = True
    bench.command(on=False)
    assert (bench.opened, result(bench)) == ([("stuck", "it does not work", "error")], "failed: it does not work")


@pytest.mark.parametrize(
    ("described", "author", "age_s", "expected"),
    [
        (SWITCH, "eva", 59.9, "done"),
        (SWITCH, "eva", 61, "expired: a command 61 s old is not carried out, 60 s is the limit: send it again"),
        (SWITCH, "eva", -100, "done"),
        (with_rules(SWITCH, restore=True), "eva", 100, "done"),
        (with_rules(LOCK, restore=True, command_age_s=5), "eva", 6, "done"),
        (with_rules(SWITCH, renew_within_s=9, fail_safe=True), "eva", 100, "done"),
        (BUTTON, "eva", -60, "sent"),
        (BUTTON, "eva", -61, "expired: a command dated 61 s ahead is not carried out: check the clocks"),
        (OPENER, "eva", 9.9, "sent"),
        (OPENER, "eva", 11, TOO_LATE_TO_OPEN),
        (OPENER, "eva [late 6.0 s]", 5, TOO_LATE_TO_OPEN),
        (OPENER, "kim [program]", 11, TOO_LATE_TO_OPEN),
        (with_rules(OPENER, command_age_s=600), "eva", 11, TOO_LATE_TO_OPEN),
        (OPENER, "rules/house.a", 59, "sent"),
        (OPENER, "eva", -11, "expired: a command dated 11 s ahead is not carried out: check the clocks"),
        (BUTTON, "eva [hold 60]", 0, "overruled: an action cannot be held"),
        (SWITCH, "eva [release]", 60, "done"),
        (SWITCH, "eva [release]", 61, "expired: a release 61 s old is not carried out"),
        (SWITCH, "eva [hold 600]", 599, "done"),
        (
            SWITCH,
            "eva [hold 600]",
            600,
            "expired: a command 600 s old is not carried out, 60 s is the limit: send it again",
        ),
        (DOOR, "eva [hold 600]", 61, "expired: it is held where it is, because it was too late to move it"),
        (SWITCH, f"{RULE} [wish after ended]", 0, "expired: its rule has ended"),
    ],
)
def test_a_command_is_judged_by_its_age_and_its_mark(described, author, age_s, expected):
    bench = Bench(described, on=False)
    bench.command(author, age_s=age_s, on=True)
    assert result(bench) == expected


def test_a_hold_that_has_waited_for_the_agent_lasts_for_the_rest_of_its_time():
    bench = relay()
    bench.command("eva [hold 600]", age_s=100, on=True)
    assert (bench.decision().hold, bench.decision().by, bench.decision().goal) == (500, "eva", True)


def test_a_command_that_cannot_go_out_expires():
    bench = Told(replace(SWITCH, cooldown_s=100), on=False)
    bench.command(on=False)
    bench.command(age_s=20, on=True)
    bench.run(38.5)
    assert bench.outcome() == "pending"
    bench.run(1)
    why = "the command could not be carried out within 60 s: send it again"
    assert (result(bench), bench.opened) == (f"expired: {why}", [("stale_command", f"on: {why}", "warning")])


def test_a_command_that_is_overruled_says_by_what():
    for event, why in [
        (
            lambda bench: bench.command("tom [program]", brightness=0),
            "tom has set another part of the device against it",
        ),
        (lambda bench: bench.tell("on", DeviceMachine.operated), "it was changed at the device"),
        (lambda bench: bench.impose("on", False), "the safety rule house.fire holds it"),
        (lambda bench: bench.end_lease(), "it was withdrawn before the device had answered"),
    ]:
        bench = lamp()
        bench.to_lose = 1
        bench.command(RULE, lease_s=600 if "withdrawn" in why else None, on=True)
        event(bench)
        assert result(bench) == f"overruled: {why}"


def test_a_command_that_the_fail_safe_value_replaces_says_so():
    bench = relay(fail_safe=False, fail_safe_after_s=1)
    bench.to_lose = 1
    bench.connect(False)
    bench.command(on=True)
    assert result(bench) == "overruled: the output has taken its fail-safe value"


@pytest.mark.parametrize(
    ("by", "why"),
    [("tom", "tom chose otherwise"), ("", "a person chose otherwise"), ("tom [hold 60]", "it is held by tom")],
)
def test_an_overruled_wish_names_the_person(by, why):
    bench = lamp()
    bench.wish(on=True)
    bench.command(by, brightness=30)
    assert result(bench) == f"overruled: {why}"


def test_a_lease_that_has_ended_unseen_is_not_carried_out():
    bench = relay()
    bench.put("on", True, lease_s=5, is_heard=False)
    bench.end_lease()
    assert (result(bench), bench.sent) == ("expired: a command whose lease has ended is not carried out", [])


def test_an_output_with_turns_refuses_other_commands():
    bench = Bench(replace(SWITCH, turn=Path(("turn",))), on=False)
    bench.command(on=True)
    assert result(bench) == "overruled: the output obeys only a controller that answers the turns at turn"


@pytest.mark.parametrize(("described", "expected"), [(SWITCH, "overruled: too late"), (BUTTON, "sent")])
def test_a_deposed_writers_command_is_overruled_unless_it_was_an_action_that_has_gone_out(described, expected):
    bench = Bench(described, on=False)
    bench.command(on=True)
    bench.tell("on", DeviceMachine.fenced, command(True), "too late")
    assert (result(bench), bench.records["on"].last.dot) == (expected, "1")


@pytest.mark.parametrize(
    ("code", "is_explained", "is_retried"),
    [("offline", False, True), ("stuck", True, True), ("stuck", False, False), ("value", True, False)],
)
def test_a_failure_says_whether_the_command_may_still_act(code, is_explained, is_retried):
    bench = relay()
    bench.put("on", True)
    bench.tell("on", DeviceMachine.next)
    bench.tell("on", DeviceMachine.refused, Failed(code, "why"), is_explained)
    assert (bench.records["on"].last.result.is_retried, bench.errors) == (
        is_retried,
        {} if is_explained else {"on": code},
    )


def test_an_action_for_a_device_that_is_away_fails_at_once_and_for_good():
    bench = lamp()
    bench.tell("on", DeviceMachine.away, "it is offline")
    bench.command(fade={"brightness": 10, "seconds": 1})
    assert result(bench, "fade") == "failed: it is offline"
    bench.start()
    bench.run(10)
    assert bench.sent == []


@pytest.mark.parametrize(("takes", "errors"), [(None, {}), (False, {"on": "read_back"})])
def test_an_absence_explains_silence_but_no_other_error(takes, errors):
    bench = relay()
    bench.takes, bench.to_lose = lambda _: takes, 100 * (takes is None)
    bench.command(on=True)
    bench.run(100)
    bench.power(False)
    assert bench.errors == errors


def test_a_command_that_has_expired_stays_so_whatever_the_clock_of_the_next_run_says():
    bench = relay()
    bench.command(age_s=100, on=True)
    bench.tree["on"] = replace(bench.tree["on"], written=bench.wall)
    bench.start()
    bench.run(10)
    assert (bench.outcome(), bench.sent) == ("expired", [])
    bench.command(on=True)
    assert bench.outcome() == "done"


def test_the_answer_to_an_overtaken_write_is_no_refusal_of_the_next():
    """A valve that polls every two seconds takes one write each time."""
    bench = relay()
    bench.to_lose = 2
    bench.wish(on=False)
    bench.command(on=True)
    bench.at_the_wall(on=False)
    bench.run(1.5)
    assert (bench.outcome(), bench.errors) == ("sent", {})
    bench.at_the_wall(on=True)
    assert (result(bench), bench.errors, bench.written) == ("done", {}, [False, True])
