"""A house with a fault ends where its twin does."""

from __future__ import annotations

from pathlib import Path

import pytest

from kvhouse.testing import twin
from kvhouse.testing.journal import Journal
from kvhouse.testing.twin.law import Period, differences
from kvhouse.testing.wiring import Channel, Move
from tests.houses.test_planted_bugs import Bug, plant, returns

STORY = (Path(__file__).parent / "stories/evening.txt").read_text()
WINDOW_OPEN = 3
BUGS = {
    "cut-long-old-clock": {"kvagents.rules.running.Running.recall": returns(None)},
    "standby-first": {"kvagents.rules.meetings._borrowed_notes": returns({})},
}


@pytest.mark.slow
def test_a_split_changes_nothing() -> None:
    assert list(twin.findings(STORY.replace("BUS", "mqtt"), ["split-across-an-input"], [WINDOW_OPEN])) == []


@pytest.mark.proof
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("bus", ["mqtt", "modbus"])
def test_no_fault_changes_anything(bus: str) -> None:
    assert list(twin.findings(STORY.replace("BUS", bus), gaps=[WINDOW_OPEN])) == []


@pytest.mark.proof
@pytest.mark.parametrize("fault", BUGS)
def test_the_law_catches_the_bug(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(Bug(0, "", BUGS[fault]), monkeypatch)
    assert list(twin.findings(STORY.replace("BUS", "modbus"), [fault], [WINDOW_OPEN]))


@pytest.mark.parametrize(
    ("role", "sound", "faulty", "finding"),
    [
        ("relay", {110: True}, {135: True}, None),
        ("relay", {110: True}, {300: True}, "is False instead of True"),
        ("relay", {50: True}, {50: True, 110: False, 115: True}, "makes a detour"),
        ("action", {110: True}, {}, None),
        ("action", {110: True}, {200: True}, "got True at 200 s"),
        ("action", {200: True}, {}, "did not get"),
    ],
)
def test_what_counts_as_a_difference(role, sound, faulty, finding) -> None:
    def house(writes):
        moves = [Move(0, False, "power"), *(Move(time, value, "agent") for time, value in writes.items())]
        return Journal({"x": Channel("x", role, "bus", 0, {}, moves)})

    found = list(differences(house(sound), house(faulty), Period(100, 130, 400)))
    assert [text.startswith(f"x {finding}") for text in found] == ([True] if finding else [])
