"""An output on its way to where it should be: retries, leases that ended meanwhile, renewing, repeating."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from kvagents.framework.driving.output_control import Control
from kvagents.framework.driving.output_policy import Apply, Command, OutputRules, Refuse

T0 = datetime(2026, 3, 1, 12, tzinfo=UTC)
SAFE = Apply(False, is_fail_safe=True)


def at(second: float) -> datetime:
    return T0 + timedelta(seconds=second)


def control(executed: datetime | None = None, **rules: Any) -> Control:
    return Control(OutputRules(**{"fail_safe": False, **rules}), executed, random=lambda: 0.0)


def test_what_fails_is_tried_again_while_the_command_is_young():
    pump = control()
    pump.hear(Command(True, at(0)), 10, at(10))
    what = pump.next(10)
    assert what == Apply(True)
    pump.failed(what, 10)
    assert pump.next(10.4) is None
    assert pump.deadline() == 10.5
    assert pump.next(10.5) == Apply(True)
    refused = pump.next(60)
    assert isinstance(refused, Refuse)
    assert "within 60 s" in refused.message
    assert pump.next(1000) is None


def test_a_fail_safe_value_is_tried_until_it_stands():
    pump = control(executed=at(-5))
    pump.found_all(0)
    for now in (0, 100, 10_000):
        what = pump.next(now)
        assert what == SAFE
        pump.failed(what, now)
    pump.stands(SAFE, 20_000)
    assert pump.next(30_000) == SAFE, "that was another one"
    what = pump.next(30_000)
    assert isinstance(what, Apply)
    pump.stands(what, 30_000)
    assert pump.next(40_000) is None


def test_at_the_start_only_an_output_that_was_driven_and_has_no_command_is_made_safe():
    new, driven, commanded = control(), control(at(0)), control(at(0))
    commanded.hear(Command(True, at(-10)), 0, at(100))
    for pump in (new, driven, commanded):
        pump.found_all(0)
    assert (new.next(0), driven.next(0), commanded.next(0)) == (None, SAFE, None)


def test_a_command_that_comes_while_another_is_carried_out_is_next():
    pump = control()
    pump.hear(Command(1, at(0)), 0, at(0))
    first = pump.next(0)
    pump.hear(Command(2, at(1)), 1, at(1))
    assert isinstance(first, Apply)
    pump.stands(first, 2)
    assert pump.next(2) == Apply(2)


def test_a_lease_that_ends_before_its_command_could_be_carried_out_ends_the_attempts():
    pump = Control(OutputRules(), None, random=lambda: 0.0)
    pump.hear(Command(True, at(0)), 0, at(0), leased=True)
    what = pump.next(0)
    assert isinstance(what, Apply)
    pump.failed(what, 0)
    pump.hear(Command(True, at(0), over=True), 1, at(1))
    assert (pump.next(2), pump.deadline()) == (None, float("inf"))


def test_a_command_that_nobody_renews_ends_by_the_running_clock():
    pump = control(renew_within_s=30)
    pump.hear(Command(True, at(-3600)), 0, at(-3600))
    what = pump.next(0)
    assert isinstance(what, Apply)
    pump.stands(what, 0)
    pump.hear(Command(True, at(20)), 20, at(20))
    what = pump.next(20)
    assert isinstance(what, Apply)
    pump.stands(what, 20)
    assert pump.deadline() == 50
    assert pump.next(49.9) is None
    assert pump.next(50) == SAFE


def test_what_stands_is_sent_again():
    pump = control(repeat_s=60)
    pump.hear(Command(True, at(0)), 0, at(0))
    for now in (0, 60, 120):
        assert pump.next(now - 0.1) is None or now == 0
        what = pump.next(now)
        assert what == Apply(True)
        assert isinstance(what, Apply)
        pump.stands(what, now)
        assert pump.deadline() == now + 60


STEPS = st.one_of(
    st.tuples(st.just("command"), st.integers(0, 3)),
    st.tuples(st.just("over"), st.just(0)),
    st.tuples(st.just("node"), st.booleans()),
    st.tuples(st.just("device"), st.booleans()),
    st.tuples(st.just("wait"), st.integers(1, 100)),
)


@settings(derandomize=True)
@given(st.lists(STEPS, max_size=30), st.booleans())
def test_when_all_is_well_again_the_output_is_where_it_should_be(steps: list[tuple[str, Any]], restore: bool):
    """Whatever node and device do: in the end nothing stays switched on that nobody stands behind."""
    pump = control(restore=restore)
    pump.found_all(0)
    now, device_is_there, output, last = 0.0, True, None, None
    for what, more in [*steps, ("node", True), ("device", True), ("wait", 1000)]:
        if what == "command":
            last = Command(more, at(now))
            pump.hear(last, now, at(now))
        elif what == "over" and last is not None:
            pump.hear(Command(last.value, last.written, over=True), now, at(now))
        elif what == "node":
            pump.connection(more)
        elif what == "device":
            device_is_there = more
        until = now + (more if what == "wait" else 0.01)
        while True:
            act = pump.next(now)
            if isinstance(act, Apply):
                if device_is_there:
                    output = act.value
                    pump.stands(act, now)
                else:
                    pump.failed(act, now)
            elif act is None:
                if pump.deadline() > until:
                    break
                now = max(pump.deadline(), now)
        now = until
        if what == "over" and last is not None:
            last = None
    if last is None and output is not None:
        assert output is False


def test_an_expired_lease_is_not_repeated_so_that_the_device_can_time_out():
    inverter = Control(OutputRules(repeat_s=10), None, random=lambda: 0.0)
    inverter.hear(Command(3000, at(0)), 0, at(0), leased=True)
    for now in (0, 10):
        what = inverter.next(now)
        assert what == Apply(3000)
        inverter.stands(what, now)
    inverter.hear(Command(3000, at(0), over=True), 15, at(15), leased=True)
    assert inverter.next(20) is None


def switched_on(*, leased: bool = False, **rules: Any) -> Control:
    pump = control(**rules)
    pump.hear(Command(True, at(0)), 0, at(0), leased=leased)
    what = pump.next(0)
    assert isinstance(what, Apply)
    pump.stands(what, 0)
    return pump


def test_a_refused_command_does_not_renew_the_one_before():
    pump = switched_on(renew_within_s=30, command_age_s=5)
    pump.hear(Command(False, at(10)), 20, at(20))
    assert isinstance(pump.next(20), Refuse)
    assert pump.next(30) == SAFE


def test_a_lease_that_a_refused_command_replaces_ends_safely():
    pump = switched_on(leased=True, command_age_s=5)
    pump.hear(Command(False, at(10)), 20, at(20))
    assert isinstance(pump.next(20), Refuse)
    assert pump.next(20) == SAFE
