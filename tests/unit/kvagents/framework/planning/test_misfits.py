"""The values in ``fail_safe`` and ``table`` are read as their point needs them, or reported."""

from __future__ import annotations

import pytest

from kvagents.framework import Config, read_converter
from kvagents.framework.running import registry
from kvagents.framework.running.planned import planned
from kvnode.core.path import Path

ROOT = Path.parse("agent.gpio.house")


def relay(**attributes):
    entry = {"chip": "gpiochip0", "line": 4, "mode": "write", "state": "home.pump", "src": True, **attributes}
    kind = registry.load("gpio")
    plan = planned(kind, Config(ROOT, {ROOT / "pump": entry})).plan
    (output,) = (flow for spec in plan.bindings.values() for flow in kind.flows(spec) if flow is not None)
    return output, [str(problem) for problem in plan.problems]


@pytest.mark.parametrize("attributes", [{}, {"kind": "switch"}, {"table": {"0": "Off", "1": "On"}}])
def test_fail_safe_off_is_off(attributes):
    output, problems = relay(fail_safe="off", **attributes)
    assert problems == []
    assert output.converter.to_device(output.rules.fail_safe) == 0


@pytest.mark.parametrize(
    ("attributes", "line"),
    [
        ({"kind": "switch", "fail_safe": "flase"}, 'fail_safe: expected on or off, not "flase"; did you mean false?'),
        ({"kind": "open", "table": {"0": "shut", "1": "open"}}, 'table: expected open or closed, not "shut"'),
    ],
)
def test_a_misfit_is_reported_and_the_output_stays(attributes, line):
    assert relay(**attributes)[1] == [f"agent.gpio.house.pump.{line}"]


def test_the_words_of_a_table_are_booleans_for_a_switch():
    converter = read_converter({"kind": "switch", "table": {"1": "off", "2": "on"}}, both_ways=True)
    assert (converter.to_tree(1), converter.to_device(True), converter.to_device("off")) == (False, 2, 1)


@pytest.mark.parametrize(("takes_text", "sent"), [(True, "0xFF"), (False, 255)])
def test_a_hexadecimal_key(takes_text, sent):
    converter = read_converter({"table": {"0xFF": "fault", "1": "good"}}, both_ways=True, takes_text=takes_text)
    assert (converter.to_tree(255), converter.to_tree("0xFF"), converter.to_device("fault")) == ("fault", "fault", sent)
