"""A plan that starts from an earlier one equals a plan from nothing, and parses only what has changed."""

from __future__ import annotations

import gc
import weakref
from collections import Counter
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from kvagents.framework.planning.config import Config
from kvagents.framework.planning.memo import Memo
from kvagents.framework.running.survey import Survey, survey
from kvagents.knx import config as knx
from kvagents.rules.agent import Rules
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.parsing import language
from kvagents.rules.parsing.catalogue import catalogue_of
from kvhouse.editing.moving import plan_move
from kvhouse.editing.renaming import Rename
from kvhouse.planning import applying, checks
from kvhouse.planning.tree import Tree
from kvnode.core.path import Path
from kvnode.model.applied import RECORD, hashes_in, record_of
from tests.house.edited_houses import KNX, RULES, EditedHouse, P, in_full
from tests.house.test_exporting import house_of
from tests.support.virtual_node import VirtualNode, anyio_backend

__all__ = ["anyio_backend"]
NOON = datetime(2026, 6, 1, 12, tzinfo=UTC)
LIGHT = {"in": "home.hall", "while": "motion", "do": {"lamp": True}}
HOUSE = """
agents: {knx: {host: gateway.lan}}
values:
  home.hall.lamp: {kind: light, set: true, knx: {address: 1/0/1}}
  home.hall.fan: {kind: switch, set: true, knx: {address: 1/0/2}}
  home.hall.motion: {kind: motion, knx: {address: 1/0/3}}
rules:
  light: {while: home.hall.motion, do: {home.hall.lamp: true}}
  airing: {while: home.hall.motion, do: {home.hall.fan: true}}
"""


def result_of(found: Survey) -> Any:
    return in_full([found.plans, found.problems, found.points, found.uses, found.awaiting])


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_a_survey_after_any_edits_equals_one_from_nothing(seed: int) -> None:
    house, last = EditedHouse(seed), None
    for step in range(80):
        house.edit()
        last = survey(house.entries, earlier=last)
        assert not [problem for problem in last.problems if problem.code == "internal"]
        assert result_of(last) == result_of(survey(house.entries)), step


@pytest.fixture
def parsed(monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """Count how often each rule and each KNX point is parsed, by the last element of its path."""
    counts = Counter[str]()
    parse_rule, read_point = language._parse, knx.read_point

    def counting(parse: Any) -> Any:
        def read(config: Config, path: Path) -> Any:
            counts[str(path[-1])] += 1
            return parse(config, path)

        return read

    monkeypatch.setattr(language, "_parse", counting(parse_rule))
    monkeypatch.setattr(knx, "read_point", counting(read_point))
    return counts


def test_only_the_changed_entries_are_parsed_again(parsed: Counter[str]) -> None:
    entries = house_of(HOUSE).entries
    first = survey(entries | {RECORD: record_of(entries)})
    parsed.clear()
    fan = KNX / ("home-hall-fan",)
    entries |= {RULES / ("light",): LIGHT, fan: entries[fan] | {"address": "2/0/2"}}
    survey(entries | {RECORD: record_of(entries)}, earlier=first)
    assert parsed == {"light": 1, "home-hall-fan": 1}


def test_an_apply_without_a_deleted_helper_makes_it_a_plain_value_again() -> None:
    entries = {RULES / ("light",): {"when": "home.motion", "if": "home.guests", "do": {"home.lamp": True}}}
    last = None
    for in_files, helpers in (({P("@.about.home.guests"): {}}, (P("home.guests"),)), ({}, ())):
        last = survey(entries | {RECORD: record_of(entries | in_files)}, earlier=last)
        assert last.plans[RULES].plan.bindings[RULES / ("light",)].helpers == helpers


def test_a_rule_that_is_written_again_gets_its_new_time() -> None:
    path, memo = RULES / ("light",), Memo()
    for time in (NOON, NOON + timedelta(hours=1)):
        memo = Memo(memo)
        assert read_plan(Config(RULES, {path: LIGHT}, {}, {path: time}, memo=memo)).bindings[path].written == time


def test_a_memo_holds_no_more_than_two_plans() -> None:
    memo, catalogues = Memo(), []
    for number in range(5):
        memo = Memo(memo)
        config = Config(RULES, {RULES / (number,): LIGHT}, {P(f"@.about.home.x{number}"): {}}, memo=memo)
        read_plan(config)
        catalogues.append(weakref.ref(catalogue_of(config)))
    gc.collect()
    assert [catalogue() is not None for catalogue in catalogues] == [False, False, False, True, True]


async def applied(entries: dict[Path, Any], record: Any) -> Tree:
    node = VirtualNode({str(path): value for path, value in (entries | {RECORD: record}).items()})
    async with node.connect() as kv:
        rows = {path: await kv.get(path) for path in entries}
        return Tree(rows, await kv.get(RECORD), [hashes_in(record)], held=None, lacks_servers=False)


@pytest.mark.anyio
async def test_apply_parses_each_rule_once_and_rename_before_and_after(parsed: Counter[str]) -> None:
    house = house_of(HOUSE)
    first = applying.make_plan(house, Tree({}, None, [], held=None, lacks_servers=False))
    tree = await applied(house.entries, applying.record_in(applying.entry_writes(first)))
    parsed.clear()
    plan = applying.make_plan(house_of(HOUSE.replace("fan: true", "fan: false")), tree)
    assert (plan.size, applying.left_behind(plan)) == (1, [])
    assert set(parsed.values()) == {1}

    parsed.clear()
    move = plan_move(Rename(P("home.hall.lamp"), P("home.hall.ceiling")), tree, house, {}, taken=False)
    assert P("home.hall.ceiling") in move.after.points
    assert (parsed["light"], parsed["airing"], parsed["home-hall-fan"]) == (2, 2, 1)


def test_the_check_of_an_edited_rule_parses_only_that_one_twice(parsed: Counter[str]) -> None:
    entries = {RULES / (name,): LIGHT for name in ("light", "other")}
    assert Rules().breakage(RULES / ("light",), LIGHT | {"for": 5}, entries, {}) == []
    assert parsed == {"light": 2, "other": 1}


def test_warnings_are_looked_for_only_on_demand_and_once(monkeypatch: pytest.MonkeyPatch) -> None:
    surveys: list[Survey] = []
    monkeypatch.setattr(checks, "lint", lambda found, known: surveys.append(found) or [])
    checked = checks.check(house_of(HOUSE))
    assert surveys == []
    checked.warnings += ["a further one"]
    assert (checked.warnings, surveys) == (["a further one"], [checked.survey])
