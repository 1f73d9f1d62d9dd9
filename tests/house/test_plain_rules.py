"""An edit of a rule wakes the steward whenever it can change the agents or their rights, and otherwise does not."""

from __future__ import annotations

from itertools import count
from types import SimpleNamespace
from typing import Any

import pytest

from kvagents.framework.running.survey import survey
from kvhouse.planning import roster
from kvhouse.planning.tree import Tree
from kvhouse.programs.plain_rules import plain_rules
from kvhouse.programs.watcher import fingerprint
from kvhouse.upkeep import processes
from kvnode.client import sync
from kvnode.core.path import Path
from tests.house.edited_houses import RULES, EditedHouse
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for

__all__ = ["real_house"]
LIGHT = {"in": "Hall", "while": "temp + 0.5 > 20", "do": {"lamp": True}, "else": {"home.hall.lamp": False}}


def test_a_rule_is_not_plain_above_or_below_a_special_entry() -> None:
    entries = {
        "light": LIGHT,
        "upstairs": {"in": "Bath"},
        "upstairs.frost": LIGHT | {"level": "safety"},
        "upstairs.light": LIGHT,
        "raw": {"in": "mqtt.shed"},
        "raw.light": {"while": "door", "do": {"lamp": True}},
    }
    plain = plain_rules({RULES: {}} | {RULES / Path.parse(name): entry for name, entry in entries.items()})
    assert plain == {RULES / ("light",), RULES / ("upstairs", "light")}


class Host:
    """The watcher and the steward of a house, without a node."""

    def __init__(self, house: EditedHouse) -> None:
        self._house = house
        self._dots = count()
        self._rows: dict[Path, Any] = {}
        self.rights: dict[str, Any] = {}
        self.run_steward()

    def _tree(self) -> Tree:
        for path, value in self._house.entries.items():
            if path not in self._rows or self._rows[path].value is not value:
                self._rows[path] = SimpleNamespace(path=path, value=value, dot=next(self._dots), principal="owner")
        rows = {path: self._rows[path] for path in self._house.entries}
        return Tree(rows, None, [], held=self.rights, lacks_servers=False)

    def wanted_rights(self) -> dict[str, Any]:
        tree = self._tree()
        return roster.rights(survey(tree.values), tree, ())

    def run_steward(self) -> None:
        self.rights = self.wanted_rights()
        tree = self._tree()
        self._may_skip = roster.may_skip_plain_rules(survey(tree.values), tree)
        self._seen = fingerprint(tree.watched, skip_plain_rules=self._may_skip)

    def is_woken(self) -> bool:
        return fingerprint(self._tree().watched, skip_plain_rules=self._may_skip) != self._seen


@pytest.mark.parametrize(
    ("path", "entry"),
    [
        ("@.about.inv.lamp", {"kind": "light", "area": "Cellar"}),
        ("agent.knx.house.lamp", {"address": "1/0/1", "kind": "light", "dest": "home.cellar.lamp", "src": "mqtt.lamp"}),
    ],
)
def test_a_plain_rule_wakes_the_steward_if_it_can_find_a_special_path(path: str, entry: dict[str, Any]) -> None:
    house = EditedHouse(0)
    for rule in [rule for rule in house.entries if rule.is_below(RULES) and rule != RULES]:
        house.write(rule, None)
    host = Host(house)
    house.write(Path.parse(path), entry)
    assert host.is_woken()
    host.run_steward()
    house.write(RULES / ("cellar",), {"in": "Cellar", "while": "home.dark", "do": {"lamp": True}})
    assert host.wanted_rights() != host.rights
    assert host.is_woken()


@pytest.mark.slow
def test_an_edit_that_wakes_no_steward_changes_no_rights() -> None:
    skipped = 0
    for seed in range(30):
        house = EditedHouse(seed)
        for _ in range(seed % 3):
            house.edit_point()
            house.edit_label()
        host = Host(house)
        for step in range(12):
            before = house.entries
            house.edit_rule()
            if host.is_woken():
                host.run_steward()
            elif house.entries != before:
                skipped += 1
                assert host.wanted_rights() == host.rights, (seed, step)
    assert skipped > 50


@pytest.mark.integration
@pytest.mark.timeout(400)
def test_a_plain_rule_runs_without_a_steward_and_a_safety_rule_gets_its_rights(real_house: RealHouse) -> None:
    house = real_house
    house.write(
        "values: {home.wind: {kind: switch}, home.fan: {kind: switch}, home.lamp: {kind: switch}}\n"
        "rules: {airing: {while: home.wind, do: {home.fan: true}}}\n"
    )

    def watcher() -> float:
        """Each round of the steward restarts it."""
        return processes.load(house.address.removeprefix("unix:"), processes.GUESTS)["watcher"].started

    with house.up(), sync.connect(house.address) as client:
        first = watcher()
        client.set("home.wind", True)
        rule = {"while": "home.wind", "do": {"home.lamp": True}}
        client.set("agent.rules.house.light", rule)
        house.until("home.lamp", True)
        house.kv("may", "rules-house", "write", "@.holds.home.lamp.x", code=1)
        assert watcher() == first

        client.set("agent.rules.house.light", rule | {"level": "safety"})
        wait_for(lambda: watcher() != first, "a round of the steward")
        house.kv("may", "rules-house", "write", "@.holds.home.lamp.x")
