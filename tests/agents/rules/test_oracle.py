"""Imported automations command what a real Home Assistant commands, on the same day."""

from __future__ import annotations

import json
from typing import Any

import pytest

from kvagents.rules.home_assistant.loading import load_file
from tests.agents.hass.proof.install import RELEASES
from tests.agents.rules.oracle import DATA, Day, differences, in_home_assistant, in_rules, line, random_day, written_day

FORMS = load_file(DATA / "forms.yaml")
SEEDS = range(4)
RECORDED = {
    "actions.txt": ("automations.yaml", "day.txt"),
    "everyday-actions.txt": ("everyday.yaml", "everyday-day.txt"),
}


def alone(automation: dict[str, Any]) -> dict[str, Any]:
    """Return a configuration with one automation, and the sections that it names."""
    text = json.dumps(automation).replace("binary_sensor.hatch", "homeassistant.")
    return {key: section for key, section in FORMS.items() if f"{key}." in text} | {"automation": [automation]}


def recorded_days(name: str) -> list[Day]:
    if name not in RECORDED:
        return [random_day(alone(one), 2, 9) for one in FORMS["automation"]]
    config, day = RECORDED[name]
    return [written_day(load_file(DATA / config), (DATA / day).read_text())]


@pytest.mark.slow
@pytest.mark.parametrize("name", [*RECORDED, "forms-actions.txt"])
def test_the_rules_do_what_home_assistant_has_done(name: str):
    found = [line(command) for day in recorded_days(name) for command in in_rules(day)]
    assert sorted(found) == sorted((DATA / name).read_text().splitlines())


@pytest.mark.proof
@pytest.mark.timeout(1_800)
@pytest.mark.parametrize("name", [*RECORDED, "forms-actions.txt"])
def test_the_recorded_actions_are_those_of_a_real_home_assistant(name: str):
    found = [line(command) for log in in_home_assistant(RELEASES["2027.1"], recorded_days(name)) for command in log]
    assert sorted(found) == sorted((DATA / name).read_text().splitlines())


@pytest.mark.proof
@pytest.mark.timeout(1_800)
@pytest.mark.parametrize("release", RELEASES)
def test_each_form_on_random_days(release: str):
    days = [random_day(alone(one), seed) for one in FORMS["automation"] for seed in SEEDS]
    found, acted = {}, set()
    for day, theirs in zip(days, in_home_assistant(RELEASES[release], days), strict=True):
        title = day.config["automation"][0]["alias"]
        assert not isinstance(theirs, str), f"{title}: {theirs}"
        acted |= {title} if theirs else set()
        if wrong := differences(theirs, in_rules(day)):
            found[title] = wrong[:4]
    assert found == {}
    assert acted == {one["alias"] for one in FORMS["automation"]}
