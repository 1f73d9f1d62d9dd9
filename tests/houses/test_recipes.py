"""Each rule of docs/how-to/automate.md has a scenario in ``recipes``, where the line RECIPE starts it."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from kvnode.data.yaml_text import documents
from kvnode.testing.house import play

HERE = Path(__file__).parent
PAGE = (HERE.parents[1] / "docs/how-to/automate.md").read_text()
RULES = {
    name: rule
    for block in re.findall(r"```yaml\n(.*?)```", PAGE, re.DOTALL)
    for name, rule in next(documents(block)).items()
}


def test_each_scenario_has_a_recipe() -> None:
    assert {file.stem for file in (HERE / "recipes").iterdir()} == RULES.keys()


@pytest.mark.parametrize("name", RULES)
def test_recipe(name: str) -> None:
    start = f"""
        entry agent.rules.house {{zone: Europe/Berlin, place: [52.5, 13.4]}}
        entry agent.rules.house.{name} {json.dumps(RULES[name])}
        agent rules house on pi
        run 2 s
    """
    play((HERE / "recipes" / f"{name}.txt").read_text().replace("RECIPE", start))


def test_the_valves_of_the_zones_close_when_the_host_of_the_rules_dies() -> None:
    text = f"""
        date 2027-06-21T05:59:50Z
        hosts shed pi
        device board gpio on shed
        relay home.lawn.master on board {{fail_safe: false, renew_within: 1260}}
        relay home.lawn.front on board {{fail_safe: false, renew_within: 1260}}
        set home.lawn.meter 0
        set home.lawn.start 0
        entry agent.rules.house {{zone: UTC}}
        entry agent.rules.house.zones {json.dumps(RULES["zones"])}
        agent rules house on pi
        within 15 s expect real home.lawn.front = true
        power off pi
        run 1250 s
        expect real home.lawn.master = true
        within 15 s expect real home.lawn.master = false
        expect real home.lawn.front = false
    """
    play(text)
