"""Which outputs a new configuration leaves without an owner."""

from dataclasses import replace

import pytest

from kvagents.framework import Config
from kvagents.framework.toolbox.partings import last_value
from kvagents.rules.engine.endings import Outlook, by_rule, next_paths
from kvagents.rules.model.fingerprint import Fingerprint
from kvagents.rules.model.footprint import Setting
from kvagents.rules.model.state import Life, State, Want
from kvnode.core.path import Path
from kvnode.model.points import Point
from kvnode.model.trial import TRIED
from tests.unit.kvagents.rules.bench import IT, NOON, ROOT, home, rule_of

X, SET = home("x"), home("x.set")


def state(value=True, command=SET, want=None, source="", life=Life.RUNS, **fields):
    setting = Setting(command, X, value, NOON, source, **fields)
    wants = {X: Want(value, NOON, **want)} if want else {}
    return State(True, footprint={X: setting}, wants=wants, fingerprint=Fingerprint("1"), life=life)


def outcome(states, paths, rules):
    """The outputs that stay and are named, and those that move."""
    result = {}
    for partings in Outlook(states, paths, rules, NOON).partings().values():
        for parting in partings:
            if (end := last_value(parting, Point(parting.output))) is not None:
                result[parting.output] = f"goes {end}"
            elif parting.is_named and not parting.is_finished:
                result[parting.output] = "stays"
    return result


ALL = "deleted disabled edited tried"


@pytest.mark.parametrize(
    ("stored", "stays", "goes_off"),
    [
        (state(), ALL, ""),
        (state(21), "", ""),
        (state(21, is_temporary=True), ALL, ""),
        (state(is_temporary=True, end=False), "tried", "deleted disabled edited"),
        (state(False, is_temporary=True, end=True), ALL, ""),
        (state(is_temporary=True, end=False, is_undo=True), "", "deleted disabled edited"),
        (state(False, is_temporary=True, end=False), "", ""),
        (state(False, source="hold false"), ALL, ""),
        (state(source="hold true", needs_owner=True, end=False), "", "deleted disabled edited"),
        (state(want={"is_withheld": True}), "", ""),
        (state(command=TRIED / "x"), "", ""),
        (state(is_temporary=True, end=False, life=Life.ENDED), "tried", "edited"),
        (state(is_temporary=True, end=False, life=None), "disabled tried", "deleted edited"),
        (State(active=True, wants={X: Want(5, NOON), SET: Want(0, NOON)}), ALL, ""),
        (State(wants={X: Want(5, NOON)}), "", ""),
    ],
)
def test_an_output_goes_off_or_is_named(stored, stays, goes_off):
    fates = {
        "deleted": ({}, {}),
        "disabled": ({IT: IT}, {}),
        "edited": ({IT: IT}, {IT: rule_of({"while": "a", "do": {"y": 1}})}),
        "tried": ({IT: IT}, {IT: replace(rule_of({"while": "a", "do": {"x": 1}}), is_on_trial=True)}),
        "kept": ({IT: IT}, {IT: rule_of({"while": "a", "do": {"x": 1}})}),
    }
    for fate, (paths, rules) in fates.items():
        expected = {X: "stays"} if fate in stays else {X: "goes False"} if fate in goes_off else {}
        assert outcome({IT: stored}, paths, rules) == expected, fate


def test_an_agent_has_only_the_states_below_its_name():
    entries = {"@.rules.house.it": {"active": True}, "@.rules.house.note": [], "@.rules.garden.it": {}}
    assert by_rule(ROOT, {Path.parse(path): entry for path, entry in entries.items()}) == {IT: {"active": True}}


def test_each_rule_that_goes_on_keeps_its_outputs_from_being_left_on():
    names = [ROOT / name for name in ("one", "two", "gone")]
    rules = {names[0]: rule_of({"while": "a", "do": {"x": 1}}), names[1]: rule_of({"while": "a", "do": {"y": 1}})}
    assert outcome({name: state() for name in names}, {name: name for name in rules}, rules) == {}


def test_a_state_passes_to_a_renamed_a_disabled_or_a_broken_entry_but_not_to_a_folder():
    entry, new = {"in": "home", "while": "a", "do": {"x": 1}}, ROOT / "new"
    rule = rule_of(entry)
    stored = {IT: State(fingerprint=Fingerprint.of(rule)).value()}
    assert next_paths(stored, Config(ROOT, {new: entry | {"enabled": False}}), {}) == {IT: new}
    assert next_paths(stored, Config(ROOT, {IT: {"whle": "a"}}), {}) == {IT: IT}
    assert next_paths(stored, Config(ROOT, {IT: {"in": "home"}, IT / "below": {}}), {}) == {}
    for old, found in [({"sets": ["home.x"]}, {IT: new}), ({}, {})]:
        assert next_paths({IT: {"active": True, **old}}, Config(ROOT, {new: entry}), {new: rule}) == found
