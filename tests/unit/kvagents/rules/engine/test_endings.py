"""Which outputs a new configuration leaves without an owner."""

from dataclasses import replace

import pytest

from kvagents.framework import Config
from kvagents.rules.engine.endings import by_rule, left_on, next_paths
from kvagents.rules.model.fingerprint import Fingerprint
from kvagents.rules.model.footprint import Setting
from kvagents.rules.model.state import State, Want
from kvnode.core.path import Path
from kvnode.model.trial import TRIED
from tests.unit.kvagents.rules.bench import IT, NOON, ROOT, home, rule_of

X, SET = home("x"), home("x.set")


def state(value=True, command=SET, want=None, undo_values=None, source="", **fields):
    setting = Setting(command, X, value, NOON, source, **fields)
    wants = {X: Want(value, NOON, **want)} if want else {}
    undo_values = undo_values or {}
    return State(True, footprint={X: setting}, wants=wants, undo_values=undo_values, fingerprint=Fingerprint("1"))


@pytest.mark.parametrize(
    ("stored", "after"),
    [
        (state(), "deleted disabled edited tried"),
        (state(21), ""),
        (state(21, is_temporary=True), "deleted disabled edited tried"),
        (state(is_temporary=True, end=False), "tried"),
        (state(is_temporary=True, end=False, undo_values={SET: False}), ""),
        (state(False, is_temporary=True, end=False), ""),
        (state(False, source="hold false"), "deleted disabled edited tried"),
        (state(source="hold true", needs_owner=True), ""),
        (state(want={"is_withheld": True}), ""),
        (state(command=TRIED / "x"), ""),
        (State(active=True, wants={X: Want(5, NOON), SET: Want(0, NOON)}), "deleted disabled tried"),
        (State(wants={X: Want(5, NOON)}), ""),
    ],
)
def test_an_output_is_left_on_if_nothing_will_set_it_back(stored, after):
    value = stored.footprint[X].value if stored.footprint else 5
    fates = {
        "deleted": ({}, {}),
        "disabled": ({IT: IT}, {}),
        "edited": ({IT: IT}, {IT: rule_of({"while": "a", "do": {"y": 1}})}),
        "tried": ({IT: IT}, {IT: replace(rule_of({"while": "a", "do": {"x": 1}}), is_on_trial=True)}),
        "kept": ({IT: IT}, {IT: rule_of({"while": "a", "do": {"x": 1}})}),
    }
    for fate, (paths, rules) in fates.items():
        assert left_on({IT: stored.value()}, paths, rules) == ({IT: {X: value}} if fate in after else {}), fate


def test_an_agent_has_only_the_states_below_its_name():
    entries = {"@.rules.house.it": {"active": True}, "@.rules.house.note": [], "@.rules.garden.it": {}}
    assert by_rule(ROOT, {Path.parse(path): entry for path, entry in entries.items()}) == {IT: {"active": True}}


def test_each_rule_that_goes_on_keeps_its_outputs_from_being_left_on():
    names = [ROOT / name for name in ("one", "two", "gone")]
    rules = {names[0]: rule_of({"while": "a", "do": {"x": 1}}), names[1]: rule_of({"while": "a", "do": {"y": 1}})}
    assert left_on({name: state().value() for name in names}, {name: name for name in rules}, rules) == {}


def test_a_state_passes_to_a_renamed_a_disabled_or_a_broken_entry_but_not_to_a_folder():
    entry, new = {"in": "home", "while": "a", "do": {"x": 1}}, ROOT / "new"
    rule = rule_of(entry)
    stored = {IT: State(fingerprint=Fingerprint.of(rule)).value()}
    assert next_paths(stored, Config(ROOT, {new: entry | {"enabled": False}}), {}) == {IT: new}
    assert next_paths(stored, Config(ROOT, {IT: {"whle": "a"}}), {}) == {IT: IT}
    assert next_paths(stored, Config(ROOT, {IT: {"in": "home"}, IT / "below": {}}), {}) == {}
    for old, found in [({"sets": ["home.x"]}, {IT: new}), ({}, {})]:
        assert next_paths({IT: {"active": True, **old}}, Config(ROOT, {new: entry}), {new: rule}) == found
