"""A house with a fault ends where its twin does."""

from __future__ import annotations

from functools import cache
from pathlib import Path

import pytest

from kvhouse.testing import twin
from kvhouse.testing.journal import Journal, Look
from kvhouse.testing.twin.law import Exceptions, Period, differences
from kvhouse.testing.wiring import Channel, Move
from tests.houses.recipe_stories import twin_houses
from tests.houses.test_planted_bugs import Bug, plant, returns

STORIES = Path(__file__).parent / "stories"
BUGS = [
    ("evening", "cut-long-old-clock", "kvagents.rules.engine.deadlines.recall", None),
    ("evening", "standby-first", "kvagents.rules.arbitration.borrowing.hidden_values", {}),
    ("people", "two-leads", "kvagents.framework.tree.follower.is_inferred", False),
    ("people", "two-leads-across-an-input", "kvagents.rules.engine.meetings.question_of", None),
    ("timetable", "device-lost", "kvagents.rules.arbitration.debts._is_debt", False),
    ("timetable", "device-lost-long", "kvagents.rules.arbitration.debts.Debts.error", None),
    ("airing", "renamed", "kvagents.rules.engine.endings.successors", {}),
    ("evening", "rooms-renamed", "kvagents.rules.model.renames.Renamed.is_followed_by", False),
    ("evening", "plugs-replaced", "kvagents.framework.driving.addresses.Addresses.start", False),
    ("people", "view-line-lost-and-cut", "kvagents.notify.missed.MissedMessages.take", ()),
    ("zones", "upgrade", "kvagents.rules.engine.footprints.note_undoing", None),
]


@cache
def houses(bus: str) -> dict[str, twin.Story]:
    texts = {file.stem: file.read_text().replace("BUS", bus) for file in sorted(STORIES.iterdir())}
    own = {name: twin.Story.parse(text) for name, text in texts.items() if f" {bus} on " in text}
    return twin_houses(bus) | own


def house_with(recipe: str, bus: str) -> twin.Story:
    return next(story for names, story in houses(bus).items() if recipe in names.split("+"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("recipe", "bus", "fault"),
    [
        ("people", "mqtt", "two-leads-across-an-input"),
        ("people", "modbus", "cut-1970"),
        ("airing", "mqtt", "standby-first"),
        ("timetable", "modbus", "device-lost"),
        ("gates", "mqtt", "cut-sleeping-contacts"),
        ("airing", "mqtt", "renamed"),
        ("evening", "modbus", "rooms-renamed"),
        ("evening", "modbus", "plugs-replaced"),
        ("gates", "mqtt", "upgrade"),
        ("people", "mqtt", "view-line-lost-and-cut"),
    ],
)
def test_a_fault_changes_nothing(recipe: str, bus: str, fault: str) -> None:
    assert list(twin.findings(house_with(recipe, bus), [fault])) == []


@pytest.mark.proof
@pytest.mark.timeout(3600)
@pytest.mark.parametrize(("names", "bus"), [(names, bus) for bus in ("mqtt", "modbus") for names in houses(bus)])
def test_no_fault_changes_anything(names: str, bus: str) -> None:
    assert list(twin.findings(houses(bus)[names])) == []


@pytest.mark.proof
@pytest.mark.parametrize(("story", "fault", "function", "result"), BUGS)
def test_the_law_catches_the_bug(story, fault, function, result, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(Bug(0, "", {function: returns(result)}), monkeypatch)
    assert list(twin.findings(house_with(story, "modbus"), [fault]))


@pytest.mark.parametrize(
    ("role", "sound", "faulty", "finding"),
    [
        ("relay", {110: True}, {135: True}, None),
        ("relay", {110: True}, {300: True}, "is False instead of True"),
        ("relay", {50: True}, {50: True, 110: False, 115: True}, "makes a detour"),
        ("action", {110: True}, {}, None),
        ("action", {125: True}, {}, "did not get True at 125 s, and no error"),
        ("door", {110: 0}, {}, "did not get 0 at 110 s, and no error"),
        ("action", {110: True}, {200: True}, "got True at 200 s"),
        ("action", {200: True}, {}, "did not get"),
        ("inbox", {101: "open", 120: "open"}, {175: "open (12:01)"}, None),
        ("inbox", {110: "open"}, {}, "did not get"),
        ("inbox", {110: "open"}, {110: "open", 130: "open"}, "got open at 130 s"),
    ],
)
def test_what_counts_as_a_difference(role, sound, faulty, finding) -> None:
    def house(writes):
        moves = [Move(0, False, "power"), *(Move(time, value, "agent") for time, value in writes.items())]
        return Journal({"x": Channel("x", role, "bus", 0, {}, moves)})

    found = list(differences(house(sound), house(faulty), [Period(100, 130, 400)], Exceptions()))
    assert [text.startswith(f"x {finding}") for text in found] == ([True] if finding else [])


@pytest.mark.parametrize(
    ("has_two_leads", "due_at", "copies", "is_wrong"),
    [
        (True, 110, 0, True),
        (True, 110, 1, False),
        (True, 110, 2, False),
        (True, 110, 3, True),
        (True, 140, 2, True),
        (False, 110, 2, True),
    ],
)
def test_each_of_two_leads_may_send_a_message(has_two_leads: bool, due_at: int, copies: int, is_wrong: bool) -> None:
    def inbox(count):
        return Journal({"x": Channel("x", "inbox", "phone", 0, {}, [Move(due_at, "leak", "agent")] * count)})

    period = Period(100, 130, 400, has_two_leads=has_two_leads)
    assert any(differences(inbox(1), inbox(copies), [period], Exceptions(may_come_twice=frozenset("x")))) == is_wrong


@pytest.mark.parametrize(
    ("sent_at", "is_wrong"),
    [((), True), ((105,), False), ((105, 130), False), ((105, 120, 130), True), ((99, 130), True)],
)
def test_a_message_that_slips_into_a_split_may_come_from_each_lead(sent_at: tuple[int, ...], is_wrong: bool) -> None:
    def inbox(*times):
        return Journal({"x": Channel("x", "inbox", "phone", 0, {}, [Move(time, "leak", "agent") for time in times])})

    period = Period(100, 130, 400, has_two_leads=True)
    exceptions = Exceptions(may_come_twice=frozenset("x"))
    assert any(differences(inbox(99), inbox(*sent_at), [period], exceptions)) == is_wrong


@pytest.mark.parametrize(("off_at", "is_detour"), [(133, False), (137, True)])
def test_a_rule_may_run_its_else_only_until_its_sensor_is_read_again(off_at: int, is_detour: bool) -> None:
    def lamp(*writes):
        return {"x": Channel("x", "relay", "bus", 0, {}, [Move(time, value, "agent") for time, value in writes])}

    looks = [Look(time, "pi", {}, frozenset(["motion"] if time >= 136 else []), {}) for time in range(130, 150)]
    faulty = Journal(lamp((50, True), (off_at, False), (138, True)), looks=looks)
    period = Period(100, 130, 400, lacks_sensors=True)
    assert any(differences(Journal(lamp((50, True))), faulty, [period], Exceptions())) == is_detour
