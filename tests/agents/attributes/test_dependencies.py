"""The dependencies in the schemas agree with what the agents do."""

from __future__ import annotations

import pytest

from kvagents.framework.planning.dependencies import attributes_of, declared_dependencies
from kvnode.data.schemas import schema_file
from kvnode.model.literals import UNUSED
from tests.agents.attributes.sweep import KINDS, settings_of

SCHEMAS = sorted(file.name.partition(".")[0] for file in schema_file("kinds.json").parent.glob("agent-*.json"))
NOT_IN_THE_PLAN = {
    "esphome": "announced domain",  # they count once the board has described itself
    "hass": "area_id device_id hass_name hass_unit members",  # for imports, and for groups with adopted members
    "inv": "kind",  # its only value is the default
    "knx": "unit setpoints scale offset digits",  # implied by the kind; for imports; for a light's parts with numbers
    "modbus": "type",  # a coil is a bit anyway
    "mqtt": "entity_id",  # for imports
    "rules": "in",  # these rules name their values in full
    "schedule": "home place",  # the framework reads one, and a house fills in the other
}
"""Attributes that may leave a plan as it is, and get no warning."""
CARRIED_IN_VAIN = {
    "all": "fail_safe_after renew_within inverse",
    "cal": "interval user",
    "dbus": "args interval signature",
    "ems": "ramp",
    "gpio": "debounce drive gap idle interval long period src t_off t_on",
    "http": "current fill site step timing",
    "inv": "region silence",
    "job": "late retries",
    "knx": "confirm cooldown",
    "modbus": "flash max min optional src writes",
    "mqtt": "field template",
    "notify": "after resolved",
    "pid": "filter",
    "wago": "idle src t_off t_on",
}
"""Attributes that a plan copies even where the running agent never looks at them."""


def test_the_sweep_has_every_schema():
    swept = {setting.schema for kind in KINDS for setting in settings_of(kind)}
    assert swept == set(SCHEMAS) - {"agent-binding"}


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_an_attribute_gets_a_warning_exactly_if_it_changes_nothing(kind):
    may_be_silent = NOT_IN_THE_PLAN.get(kind, "").split()
    may_warn = f"{CARRIED_IN_VAIN['all']} {CARRIED_IN_VAIN.get(kind, '')}".split()
    wrong = []
    for setting in settings_of(kind):
        assert setting.warnings({}) == [], str(setting)
        for key, value, outcome in setting.outcomes():
            is_warned = any((warning.key, warning.code) == (key, UNUSED) for warning in setting.warnings({key: value}))
            if outcome == "idle" and not is_warned and key not in may_be_silent:
                wrong.append(f"{setting}: {key} changes nothing; list it under x-needs in the schema")
            if outcome == "acts" and is_warned and key not in may_warn:
                wrong.append(f"{setting}: {key} has an effect, and gets a warning")
    assert wrong == []


@pytest.mark.parametrize("schema", SCHEMAS)
def test_dependencies_name_attributes_and_values_of_their_schema(schema):
    rules = attributes_of(schema)
    for dependency in declared_dependencies(schema):
        for term in (*dependency.attributes, *dependency.in_force, *dependency.beside, *dependency.excluded):
            key, _, value = term.partition(": ")
            assert key in rules
            assert not value or value in rules[key].get("enum", [value])


@pytest.mark.parametrize("schema", SCHEMAS)
def test_every_number_of_seconds_takes_a_unit(schema):
    for key, rule in attributes_of(schema).items():
        if "seconds" in rule["x-expected"]:
            assert "x-duration" in rule or "string" in rule["type"], key


@pytest.mark.parametrize("kind", KINDS)
def test_a_duration_with_a_unit_gives_the_same_plan_as_seconds(kind):
    for setting in settings_of(kind):
        for key, rule in setting.attributes.items():
            if "x-duration" in rule:
                seconds = min(rule.get("maximum", 120), 120)
                assert setting.plan({key: f"{seconds * 1000} ms"}) == setting.plan({key: seconds}), (str(setting), key)
