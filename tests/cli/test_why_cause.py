"""``kv why`` from a lamp to the command, the rule behind it, and what that rule saw."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import msgspec
import pytest

from kvnode.client.history import History, Recorded
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.cli.fake import FakeClient, reading, sibling

Kv = Callable[..., Any]
LAMP = "home.hall.lamp"
TIME = datetime(2026, 1, 1, tzinfo=UTC)
RUN = {
    "time": TIME,
    "did": "do",
    "why": "while motion and lux < 20",
    "inputs": {"motion": {"of": "home.hall.motion", "value": True, "author": "onewire/house", "time": TIME}},
    "wrote": {LAMP: True},
}
OTHER = RUN | {"why": "until not motion", "wrote": {"home.hall.fan": False}}


def tree(fake: FakeClient, author: str, *, has_device: bool = True) -> None:
    """The lamp is on, by a command of this author."""
    written = msgspec.structs.replace(sibling(LAMP, True), author="knx/house" if has_device else author)
    fake.recalled = History(Path.parse(LAMP), None, (Recorded(written, {}),), (), "newest", None, False)
    fake.put(reading("@.rules.house.hall", {"active": True, "runs": [OTHER, RUN]}))
    if has_device:
        source = Source("knx/house", Path.parse("agent.knx.house"), set=Path.parse(f"{LAMP}.set"))
        fake.put(reading(f"@.sources.{LAMP}", source.value()))
        fake.put(msgspec.structs.replace(reading(f"{LAMP}.set", True), author=author))


def test_from_the_lamp_to_the_rule(kv: Kv, fake: FakeClient) -> None:
    tree(fake, "rules/house.hall")
    lines = kv("why", LAMP).out.splitlines()
    assert lines[0].startswith("home.hall.lamp = true: the rule house.hall set it at ")
    assert "(while motion and lux < 20)" in lines[0]
    command, outcome, rule, motion = lines[-4:]
    assert outcome.startswith("  outcome   sent")
    assert command.startswith("  command   home.hall.lamp.set = true  (by the rule house.hall, ")
    assert rule == "  rule      house.hall: while motion and lux < 20"
    assert motion.startswith("    motion = true  (home.hall.motion, onewire/house, ")


def test_for_scripts(kv: Kv, fake: FakeClient) -> None:
    tree(fake, "rules/house.hall", has_device=False)
    cause = kv("why", LAMP, "--format", "json").json["cause"]
    assert "command" not in cause
    assert cause["rule"]["name"] == "house.hall"
    assert cause["rule"]["run"]["inputs"]["motion"]["value"] is True


def test_what_people_command_has_no_rule(kv: Kv, fake: FakeClient) -> None:
    tree(fake, "kv")
    assert "rule" not in kv("why", LAMP, "--format", "json").json["cause"]


def test_a_run_that_is_too_long_ago(kv: Kv, fake: FakeClient) -> None:
    tree(fake, "rules/house.hall")
    fake.put(reading("@.rules.house.hall", {"active": True, "runs": [OTHER]}))
    assert "details of that run are not available" in kv("why", LAMP).out


def test_an_author_that_only_resembles_a_rule(kv: Kv, fake: FakeClient) -> None:
    tree(fake, "rules/")
    assert kv("why", LAMP).code == 0


def test_the_answer_is_in_the_zone_of_the_house(kv: Kv, fake: FakeClient) -> None:
    tree(fake, "eva")
    fake.put(reading("@.house", {"format": 1, "entries": {}, "zone": "America/New_York"}))
    first, written = kv("why", LAMP).out.splitlines()[:2]
    assert first.startswith("home.hall.lamp = true: eva set it at 19:00:00 EST")
    assert re.match(r"  written   2025-12-31T19:00:00\.\d+-05:00 ", written)


def test_a_value_that_no_command_has_caused_is_a_report(kv: Kv, fake: FakeClient) -> None:
    tree(fake, "rules/house.hall")
    fake.put(msgspec.structs.replace(reading(f"{LAMP}.set", False), author="rules/house.hall"))
    assert kv("why", LAMP).out.startswith("home.hall.lamp = true: knx/house reported it at ")


def recorded(fake: FakeClient, **record: Any) -> None:
    """The lamp is on, although the last command of `kv` was false, and that manual change is in force."""
    tree(fake, "kv")
    fake.put(msgspec.structs.replace(reading(f"{LAMP}.set", False), author="kv"))
    manual_change = {"choice": "1", "by": "kv", "since": TIME, "goal": True, "sent": True, "fail_safe": True}
    fake.put(reading(f"@.commands.knx.house.{LAMP}.set", manual_change | record))


def test_a_fail_safe_value_is_not_a_manual_change(kv: Kv, fake: FakeClient) -> None:
    recorded(fake, cause={"reason": "fail_safe_stop", "value": True, "time": TIME})
    out = kv("why", LAMP).out
    assert re.match(r"home.hall.lamp = true: it took its fail-safe value at .*, because its agent stopped", out)
    assert "chose" not in out
    cause = kv("why", LAMP, "--format", "json").json["cause"]
    assert cause["origin"] == {"reason": "fail_safe_stop", "value": True, "time": "2026-01-01T00:00:00.000Z"}
    assert "decision" not in cause


@pytest.mark.parametrize("record", [{}, {"cause": {"reason": "of a later version"}}], ids=["earlier", "later"])
def test_the_record_of_another_version_blames_nobody(kv: Kv, fake: FakeClient, record: dict[str, Any]) -> None:
    recorded(fake, **record)
    out = kv("why", LAMP).out
    assert "the cause is unknown" in out.splitlines()[0]
    assert bool(record) or "chose" not in out


def test_a_reading_from_before_a_stop_mentions_the_fail_safe_value(kv: Kv, fake: FakeClient) -> None:
    tree(fake, "eva")
    cause = {"reason": "fail_safe_stop", "value": False, "time": TIME}
    fake.put(reading(f"@.commands.knx.house.{LAMP}.set", {"choice": None, "cause": cause}))
    first = kv("why", LAMP).out.splitlines()[0]
    assert re.match(r"home.hall.lamp = true: eva set it at .*; its agent stopped .* fail-safe value false", first)


def test_the_reason_is_that_of_the_run_behind_the_value(kv: Kv, fake: FakeClient) -> None:
    recorded(fake, cause={"reason": "command", "value": True, "time": TIME, "by": "rules/house.hall"})
    later = RUN | {"time": TIME.replace(hour=1), "why": "lux < 20 is false", "wrote": {LAMP: False}}
    fake.put(reading("@.rules.house.hall", {"runs": [later, RUN]}))
    assert "(while motion and lux < 20)" in kv("why", LAMP).out.splitlines()[0]


def test_a_group_without_a_bus_follows_its_members(kv: Kv, fake: FakeClient) -> None:
    fake.recalled = History(Path.parse("home.all"), None, (), (), "newest", None, False)
    fake.put(reading("@.about.home.all", {"members": ["home.a"]}))
    fake.put(reading("@.about.home.a", {"kind": "light"}))
    fake.put(reading("home.a", True))
    lines = kv("why", "home.all").out.splitlines()
    assert lines[0].startswith("home.all = true: it follows its members")
    assert lines[-1] == "  member    home.a"
