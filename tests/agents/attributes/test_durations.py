"""Durations with a unit, outside the plain attributes that the sweep covers."""

from __future__ import annotations

import asyncclick as click
import pytest

from kvagents.framework import checker_for
from kvagents.modbus.descriptions import describe
from kvnode.cli.arguments.durations import Days, Seconds
from kvnode.node.config.load import load
from tests.agents.attributes.sweep import settings_of


def test_nested_durations_are_read():
    assert checker_for("agent-knx").durations({"travel": {"down": "1 min", "stop": "5"}}) == {
        "travel": {"down": 60, "stop": "5"}
    }


@pytest.mark.parametrize(("text", "expected"), [("1 h", "from 0 to 10, not '1 h'"), ("5 sek", "such as 500ms")])
def test_a_refusal_shows_the_duration_as_it_was_written(text, expected):
    (problem,) = next(settings_of("gpio")).plan({"debounce": text}).problems
    assert expected in problem.message


def test_a_modbus_description_takes_units():
    def described(time):
        parts = {
            "line": {"timeout": time},
            "defaults": {"interval": time},
            "points": {"a": {"register": 1, "heartbeat": time}},
            "keep_alive": [{"register": 2, "value": 1, "every": time}],
            "groups": {"g": {"device_timeout": time}},
        }
        return describe({"title": "T", "manual": "M", "revision": "1", **parts}, "test")

    assert described("1 min") == described(60)


@pytest.mark.parametrize("text", ["2000", "2s", "2000 ms"])
def test_a_setting_in_milliseconds_takes_units(text):
    settings = load(env={"KVNODE_LIMITS_MAX_SKEW_MS": text}, flags={"name": "a", "store": "memory"})
    assert settings.config.limits.max_skew_ms == 2000


@pytest.mark.parametrize(
    ("option", "text", "expected"),
    [(Seconds(0, 60), "1min", 60), (Seconds(0, 60), ".5", 0.5), (Days(1, 30), "2w", 14), (Days(1, 30), "3", 3)],
)
def test_an_option_takes_both_forms(option, text, expected):
    assert option.convert(text, None, None) == expected


@pytest.mark.parametrize(("option", "text"), [(Seconds(0, 60), "2min"), (Seconds(0), "soon"), (Days(1, 30), "36h")])
def test_an_option_keeps_its_range(option, text):
    with pytest.raises(click.BadParameter):
        option.convert(text, None, None)
