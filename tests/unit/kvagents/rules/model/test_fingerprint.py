"""What an edit changes in a rule's fingerprint, and which new rule goes on from which old one."""

import pytest

from kvagents.rules.model.fingerprint import Fingerprint, successors
from tests.unit.kvagents.rules.bench import home, rule_of

RULE = {"while": "a", "do": [{"x": 1}, "1 min", {"x": 2}], "else": {"x": 0}}
ACTIONS = "meaning written_actions"


@pytest.mark.parametrize(
    ("edit", "parts"),
    [
        ({"while": "b"}, "meaning wiring causes written_causes"),
        ({"while": "not a"}, "meaning causes written_causes"),
        ({"until": "not a"}, "meaning causes written_causes"),
        ({"during": "08:00-09:00"}, "meaning causes written_causes"),
        ({"rank": 1}, "meaning"),
        ({"do": [{"x": 3}, "1 min", {"x": 2}]}, ACTIONS),
        ({"do": [{"x": 1}, "2 min", {"x": 2}]}, ACTIONS),
        ({"do": [{"x": 1}, "1 s", {"x": 2}]}, ACTIONS),
        ({"do": {"x": 1}}, f"{ACTIONS} shape"),
        ({"else": ["1 min", {"x": 0}]}, f"{ACTIONS} shape"),
        ({"else": {"y": 0}}, f"{ACTIONS} wiring commands"),
    ],
)
def test_an_edit_changes_only_the_parts_that_describe_it(edit, parts):
    old, new = Fingerprint.of(rule_of(RULE)), Fingerprint.of(rule_of(RULE | edit))
    assert {name for name in old._fields if getattr(old, name) != getattr(new, name)} == set(parts.split())


def test_a_new_formula_is_a_new_cause_and_a_triggered_rule_is_wired_differently():
    one, two = (Fingerprint.of(rule_of({"compute": {"x": formula}})) for formula in ("a + 1", "a + 2"))
    assert (one.wiring == two.wiring, one.causes == two.causes) == (True, False)
    state, change = (Fingerprint.of(rule_of({key: "a", "do": {"x": 1}})) for key in ("while", "when"))
    assert state.wiring != change.wiring


def test_an_entry_that_does_not_run_is_known_by_what_was_typed():
    empty = Fingerprint.of_entry({})
    for keys, expected in [("while until during when at", (True, False)), ("in use do else compute", (False, True))]:
        for key in keys.split():
            one = Fingerprint.of_entry({key: "a"})
            assert (
                one.written_causes != empty.written_causes,
                one.written_actions != empty.written_actions,
            ) == expected
    assert Fingerprint.of_entry({"do": [{"a": 1, "b": 2}]}) == Fingerprint.of_entry({"do": [{"b": 2, "a": 1}]})
    assert Fingerprint.of_entry({"do": {"a": 1}}) != Fingerprint.of_entry({"do": {"b": 1}})
    assert Fingerprint.of_entry({"do": {"a": home("x")}}) != Fingerprint.of_entry({"do": {"a": home("y")}})


def test_unknown_parts_are_empty_and_digests_keep_their_stored_length():
    assert Fingerprint.of_commands([]) == Fingerprint.from_entry({}) == Fingerprint(*[""] * 7)
    assert Fingerprint.of_commands([home("x"), home("x")]).commands == Fingerprint.of(rule_of(RULE)).commands
    assert {len(digest) for digest in Fingerprint.of(rule_of(RULE))} == {10}


def pairs(old, new):
    found = successors(*({home(name): one for name, one in side.items()} for side in (old, new)))
    return {before[-1]: after[-1] for before, after in found.items()}


def test_a_rule_goes_on_under_the_name_that_has_its_meaning():
    one, two, three = (Fingerprint(meaning) for meaning in "123")
    assert pairs({"a": one, "b": two}, {"a": two, "b": one}) == {"a": "b", "b": "a"}
    assert pairs({"a": one}, {"a": two, "b": one}) == {"a": "b"}
    assert pairs({"a": one}, {"a": Fingerprint(), "b": one}) == {"a": "a"}
    assert pairs({"b": one}, {"a": one, "b": one}) == {"b": "b"}
    assert pairs({"b": one, "a": one}, {"e": one, "d": one, "c": one}) == {"a": "c", "b": "d"}
    assert pairs({"a": one, "b": two}, {"a": three, "c": Fingerprint()}) == {"a": "a"}


@pytest.mark.parametrize(
    ("part", "old_meaning", "new_meaning", "is_paired"),
    [
        ("wiring", "1", "2", True),
        ("causes", "1", "2", True),
        ("shape", "1", "2", False),
        ("commands", "", "2", True),
        ("commands", "1", "2", False),
        ("written_actions", "1", "", True),
        ("written_actions", "1", "2", False),
        ("written_causes", "1", "", True),
        ("written_causes", "1", "2", False),
    ],
)
def test_a_rename_with_an_edit_is_recognised_unless_a_third_rule_could_be_meant(
    part, old_meaning, new_meaning, is_paired
):
    old, new = (Fingerprint(meaning, **{part: "same"}) for meaning in (old_meaning, new_meaning))
    assert pairs({"a": old}, {"b": new}) == ({"a": "b"} if is_paired else {})
    assert pairs({"a": old}, {"b": new, "c": new}) == pairs({"a": old, "c": old}, {"b": new}) == {}
