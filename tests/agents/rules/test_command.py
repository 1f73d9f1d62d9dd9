"""``kv rules`` as people use it, without a node."""

from __future__ import annotations

import codecs
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from pathlib import Path as FilePath
from typing import Any
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from kvagents.rules.model.state import State, TracedRun
from kvnode.client.points import read_point
from kvnode.core.path import Path
from kvnode.data.errors import ErrorBook
from kvnode.data.text.value_text import parse_json
from kvnode.model.sources import Source
from tests.agents.rules.house import ROOT, House
from tests.cli.fake import FakeClient, reading

Kv = Callable[..., Any]
HALL = {"in": "home.hall", "while": "motion", "do": {"lamp": True}, "else": {"lamp": False}}
FILE = "zone: Europe/Berlin\nhall: {in: home.hall, while: motion, do: {lamp: true}, else: {lamp: false}}\n"
TIME = datetime(2026, 1, 1, 12, tzinfo=UTC)


@pytest.fixture
def house(fake: FakeClient) -> FakeClient:
    """One rule, which is on."""
    motion = {"of": "home.hall.motion", "value": True, "time": TIME, "author": "onewire/house"}
    run = TracedRun(TIME, "do", "while motion", {"motion": motion}, {Path.parse("home.hall.lamp"): True})
    fake.put(reading("agent.rules.house", {"zone": "Europe/Berlin"}), reading("agent.rules.house.hall", HALL))
    return fake.put(reading("@.rules.house.hall", State(active=True, since=TIME, runs=[run]).value()))


def test_list_and_show(kv: Kv, house: FakeClient):
    (row,) = kv("rules", "list", "--format", "jsonl").lines
    assert (row["rule"], row["state"], row["cause"]) == ("house.hall", "on", "while motion")
    assert "while: motion" in kv("rules", "show", "hall").out
    done = kv("rules", "show", "hal")
    assert done.code == 2
    assert "there is no rule 'hal'; there are: house.hall" in done.err


def test_rules_of_a_stopped_agent_are_not_shown_as_on(kv: Kv, house: FakeClient):
    house.put(reading("@.status.agent.rules.house", {"state": "stopped"}))
    assert kv("rules", "list", "--format", "jsonl").lines[0]["state"] == "not running"


def test_a_rule_with_a_mistake_in_an_attribute_is_not_shown_as_working(kv: Kv, house: FakeClient):
    book = ErrorBook(Path(("rules", "house")))
    book.fail(Path.parse("hall.do"), "value", "home.lamp has no colour", TIME)
    house.put(*(reading(str(book.place(path)), value) for path, value in book.take_changed().items()))
    (row,) = kv("rules", "list", "--format", "jsonl").lines
    assert (row["state"], row["problem"]) == ("error", "home.lamp has no colour")


def test_the_trace_names_the_rule_that_has_held_a_value_back(kv: Kv, house: FakeClient, monkeypatch):
    monkeypatch.setattr("kvagents.rules.command._ask", AsyncMock(return_value=None))
    stored = parse_json((FilePath(__file__).parents[2] / "fixtures/house-entries/rule-held.jsonl").read_text())
    house.put(reading(stored["path"], stored["value"]))
    assert "set   home.hall.lamp = true, held back by film" in kv("rules", "trace", "hall").out


def test_a_rule_below_a_disabled_entry_is_shown_as_disabled(kv: Kv, house: FakeClient):
    house.put(reading("agent.rules.house", {"enabled": False}))
    assert kv("rules", "list", "--format", "jsonl").lines[0]["state"] == "disabled"


def test_pause_and_end(kv: Kv, house: FakeClient):
    path = Path.parse("agent.rules.house.hall")
    assert "house.hall is paused until" in kv("rules", "pause", "hall", "2h").out
    assert house.entries[path].value["paused"].endswith("Z")
    (row,) = kv("rules", "list", "--format", "jsonl").lines
    assert row["state"] == "paused"
    kv("rules", "pause", "hall", "--end")
    assert house.entries[path].value == HALL
    assert kv("rules", "pause", "hall").code == 2


@pytest.mark.parametrize(
    "data",
    [
        FILE.encode(),
        codecs.BOM_UTF8 + FILE.replace("\n", "\r\n").encode(),
        FILE.encode("utf-16"),
        b'{"zone": "Europe/Berlin", "hall": {"in": "home.hall", "while": "motion", "do": {"lamp": true}, '
        b'"else": {"lamp": false}}}',
        FILE.replace("hall:", "agent.rules.house.hall:").encode(),
        f"---\n{FILE}...\n".encode(),
    ],
    ids=["plain", "windows", "utf-16", "json", "whole path", "document"],
)
def test_import(kv: Kv, fake: FakeClient, tmp_path: FilePath, data: bytes):
    file = tmp_path / "rules.yaml"
    file.write_bytes(data)
    assert kv("rules", "import", str(file)).code == 0
    assert fake.entries[Path.parse("agent.rules.house.hall")].value == HALL
    assert fake.entries[Path.parse("agent.rules.house")].value == {"zone": "Europe/Berlin"}
    assert "nothing to change" in kv("rules", "import", str(file)).out


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("hall: {while: motion, do: {lamp: true}}", "unknown name motion"),
        ("hall: {in: home, at: 750, do: {lamp: true}}", 'write "07:50" or "12:30", in quotes'),
        ("hall: {in: home, while: motion, du: {lamp: true}}", "unknown key"),
        ("", "is empty"),
        ("zone:\xa0UTC\nhall: {}", "line 1 has a no-break space"),
        ("hall: {in: home", "line 1: "),
        ("- alias: x", "a list"),
    ],
)
def test_a_file_with_a_mistake_changes_nothing(kv: Kv, fake: FakeClient, tmp_path: FilePath, text: str, complaint: str):
    file = tmp_path / "rules.yaml"
    file.write_text(text)
    done = kv("rules", "import", str(file))
    assert done.code
    assert complaint in done.out + done.err
    assert fake.entries == {}


def test_the_check_knows_what_can_be_set(kv: Kv, house: FakeClient):
    assert kv("agent", "check", "rules", "house").code == 0
    source = Source("onewire/house", Path.parse("agent.onewire.house"))
    house.put(reading("@.sources.home.hall.lamp", source.value()))
    done = kv("agent", "check", "rules", "house")
    assert done.code == 1
    assert "home.hall.lamp is a reading of onewire/house, which takes no commands for it" in done.out


def test_an_ignored_attribute_does_not_prevent_an_import(kv: Kv, fake: FakeClient, tmp_path: FilePath):
    file = tmp_path / "rules.yaml"
    file.write_text(FILE + "alarms: {rank: 9}\n")
    done = kv("rules", "import", str(file))
    assert done.code == 0
    assert "alarms.rank: is not inherited" in done.err
    assert fake.entries[Path.parse("agent.rules.house.hall")].value == HALL


def test_an_import_names_what_it_leaves_on(kv: Kv, house: FakeClient, tmp_path: FilePath):
    hall = {"in": "home", "while": "motion", "do": {"lamp": True}}
    house.point = partial(read_point, house)
    house.put(replace(reading("home.lamp", True), author="rules/house.hall"))
    state = House({"hall": hall}, motion=True, lamp=False).engine.state(ROOT / "hall")
    house.put(reading("agent.rules.house.hall", hall), reading("@.rules.house.hall", state.value()))
    file = tmp_path / "rules.yaml"
    file.write_text(f"hall: {hall | {'enabled': False}}")
    assert "home.lamp stays on" in kv("rules", "import", str(file), "--dry-run").err
    assert "home.lamp stays on" in kv("rules", "import", str(file)).err
