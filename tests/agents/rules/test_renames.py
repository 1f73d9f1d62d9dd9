"""Stored states follow the notes of ``kv rename``."""

from kvagents.rules.model.renames import notes_in
from kvagents.rules.model.state import State
from kvnode.core.path import Path
from tests.unit.test_house_entries import values_in

(NOTE,) = notes_in(Path.parse("agent.rules.house"), values_in("rename-note.jsonl")).values()


def test_the_state_of_an_earlier_release_follows() -> None:
    (stored,) = values_in("rule-footprint.jsonl").values()
    state = State.from_value(NOTE.state(stored))
    assert state.footprint[NOTE.new].command == NOTE.new
    assert "home.valve" not in str(state.value())


def test_only_paths_follow() -> None:
    stored = {
        "active": True,
        "earlier": {"home.valve.mode": "home.valve", "home.valves": 1},
        "edges": {"home.valve.flow > 2 60": True},
        "past": {"home.valve 600": {}},
    }
    assert NOTE.state(stored) == {
        "active": True,
        "earlier": {"home.lawn.mode": "home.valve", "home.valves": 1},
        "edges": {"home.lawn.flow > 2 60": True},
        "past": {"home.lawn 600": {}},
    }
