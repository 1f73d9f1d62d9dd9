"""What an agent puts back after a stop of 2.0.0, whose record does not name the value from before."""

from dataclasses import replace

import pytest

from kvagents.framework.driving.machine import DeviceMachine
from tests.unit.kvagents.framework.driving.bench import RULE, relay


def upgraded(bench, away_s=5):
    (fail_safe,) = bench.tell("on", DeviceMachine.leave).values.values()
    bench._obey({"on": fail_safe})
    bench.tell("on", DeviceMachine.accepted, fail_safe)
    record = bench.records["on"]
    bench.records["on"] = replace(record, decision=replace(record.decision, before_stop=None))
    bench.now += away_s
    bench.sent.clear()
    bench.start()
    bench.run(10)
    return bench.written


@pytest.mark.parametrize("author", ["eva", RULE])
@pytest.mark.parametrize("safe", [False, True])
def test_the_last_command_is_put_back(author, safe):
    bench = relay(value=safe, fail_safe=safe)
    bench.command(author, on=not safe)
    assert upgraded(bench) == [not safe]


def test_nothing_is_put_back_after_a_minute():
    bench = relay(fail_safe=False)
    bench.command(on=True)
    assert upgraded(bench, away_s=61) == []


def test_a_command_that_a_wall_switch_has_undone_is_not_put_back():
    bench = relay(fail_safe=False)
    bench.command(on=True)
    bench.run(30)
    bench.at_the_wall(on=False)
    assert upgraded(bench) == []
