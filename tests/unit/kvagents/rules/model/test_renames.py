"""Each path in a stored state follows ``kv rename``."""

from kvagents.rules.model.renames import Renamed, notes_in, notes_of
from tests.unit.kvagents.rules.bench import NOON, ROOT, home, rule_of

NOTE = Renamed(home("old"), home("new"))


def entry(name):
    path, timed = f"home.{name}", {"value": "home.old", "time": NOON}
    run = {"time": NOON, "did": "do", "why": "", "inputs": {}} | {key: {path: 1} for key in ("wrote", "sent", "held")}
    return {
        "active": True,
        **{key: {f"{path}.part": timed} for key in ("wants", "finish", "earlier", "heard", "seen_at", "past")},
        "owed": {path: {"value": 0, "due": NOON, "stage": "settled"}},
        "footprint": {path: {"command": f"{path}.set", "device": path, "source": "1", **timed}},
        "edges": {f"{path} and old 60": True},
        "undecided": {f"not {path} 0": NOON, "while": NOON},
        "unseen": {f"{path} 5": 3},
        "shut": [path, "home.older"],
        "runs": [run],
    }


def test_all_paths_follow_and_no_value_does():
    assert NOTE.state(entry("old")) == entry("new")
    assert NOTE.state({"wants": {"home.old": 1}}) == {"wants": {"home.old": 1}}


def test_a_rule_that_still_sets_an_old_path_does_not_follow():
    rules = [rule_of({"when": "old", "do": {name: 1}}) for name in ("new", "old", "home.old.part")]
    assert [NOTE.is_followed_by(rule) for rule in rules] == [True, False, False]


def test_an_agent_takes_its_own_notes_in_order():
    top = notes_of(ROOT)
    assert top == ("@", "rules", "house", "kv rename")
    entries = {top / "b": [NOTE.new, NOTE.old], top / "a": list(NOTE), top / "c": ["x", "y"], home("x"): list(NOTE)}
    assert list(notes_in(ROOT, entries).items()) == [(top / "a", NOTE), (top / "b", (NOTE.new, NOTE.old))]
