"""What `kv plan` says about the end of a safety hold, and when it warns of the return."""

from __future__ import annotations

from typing import Any

import pytest

from kvagents.framework import Config
from kvagents.rules.agent import Rules
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.rules.house import HOUSE, ROOT


def output(name: str, kind: str, **about: Any) -> dict[str, Any]:
    source = Source("mqtt/house", ROOT, kind=kind, set=Path.parse(f"home.{name}.set"), accepts="level").value()
    return {f"@.sources.home.{name}": source, f"@.about.home.{name}": {"kind": kind, **about}}


TREE = {
    **output("main", "switch"),
    **output("latch", "lock"),
    **output("gate", "cover", entrance=True),
    **{f"@.about.home.{kind}": {"kind": kind} for kind in ("leak", "smoke", "problem", "motion", "switch")},
}
SHUT = {"in": "home", "level": "safety", "while": "leak", "do": {"main": False}}


def read(changes: dict[str, Any]) -> tuple[list[str], list[str]]:
    entries = {ROOT: HOUSE, ROOT / ("shut",): SHUT | changes}
    config = Config(ROOT, entries, {Path.parse(path): value for path, value in TREE.items()})
    plan = Rules().plan(config)
    assert not plan.problems
    (rule,) = plan.bindings.values()
    ends = [line for line in Rules().meaning(rule) if line.startswith("when the hold ends")]
    return ends, [warning.message for warning in Rules().warnings(config, plan)]


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"while": "smoke"},
        {"while": "problem or motion"},
        {"while": "wet", "use": {"wet": "any home.+.leak"}},
        {"else": {"event": {"home.bell": True}}},
        {"else": {"home.main": False}},
    ],
)
def test_a_held_value_stays_after_an_alarm(changes):
    assert read(changes) == (["when the hold ends, home.main stays as it is"], [])


@pytest.mark.parametrize(
    ("changes", "end"),
    [
        ({"else": {"home.main": True}}, "home.main follows else"),
        ({"else": {"restore": "home.main"}}, "home.main returns"),
        ({"while": "motion"}, "home.main returns"),
        ({"do": {"latch": True}}, "home.latch stays as it is"),
        ({"do": {"gate": 100}}, "home.gate stays as it is"),
        ({"do": {"switch": False}}, "home.switch stays as it is"),
    ],
)
def test_any_other_end_is_named_without_a_warning(changes, end):
    (line,), warnings = read(changes)
    assert end in line
    assert not warnings


def test_an_ordinary_rule_has_no_hold_to_end():
    assert read({"level": "normal"}) == ([], [])
