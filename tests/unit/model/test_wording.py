"""Errors in the words of a household."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from kvnode.core.path import Path
from kvnode.data.errors import ErrorRecord, Severity
from kvnode.model.points import Points
from kvnode.model.sources import Source
from kvnode.model.wording import Wording, detail_of
from kvnode.transport.names import unresolved

P = Path.parse
NOW = datetime(2027, 1, 5, 17, 40, tzinfo=UTC)


def record(entry: str, code: str, message: str = "") -> ErrorRecord:
    return ErrorRecord(
        "/".join(entry.split(".")[:2]), P(f"agent.{entry}"), code, message, Severity.ERROR, 1, NOW, NOW, NOW
    )


def explained(error: ErrorRecord, now: datetime = NOW) -> tuple[str, str]:
    points = Points()
    for name, path, kind in (
        ("Freezer", "home.a", "switch"),
        ("{Pump}", "home.b", "switch"),
        ("Eva", "home.people.eva", "presence"),
    ):
        agent = "inv" if kind == "presence" else "mqtt"
        points.take(
            P(f"@.sources.{path}"), Source(f"{agent}/house", P(f"agent.{agent}.house.{P(path)[-1]}"), kind=kind).value()
        )
        points.take(P(f"@.about.{path}"), {"name": name, "area": "Cellar"})
    explanation = Wording(points).explain(error)
    return explanation.text(error, now, ZoneInfo("Europe/Berlin")), f"{explanation.page}/{explanation.subject}"


@pytest.mark.parametrize(
    ("error", "start", "link"),
    [
        (record("mqtt.house.a", "offline"), "Freezer (Cellar) has not answered since 18:40. Check", "value/home.a"),
        (record("mqtt.house.b.command", "refused"), "{Pump} (Cellar) has not carried out", "value/home.b"),
        (record("mqtt.house", "unreachable"), "Freezer (Cellar), {Pump} (Cellar) have not", "agents/mqtt/house"),
        (record("mqtt.house.a", "offline", "Zigbee2MQTT is offline"), "The gateway Zigbee2MQTT has not", "setup/"),
        (record("mqtt.house.x", "withdrawn", "0x1 no longer announces home.a; remove"), "Freezer", "value/home.a"),
        (record("inv.house.eva.source", "source"), "It is not known whether Eva is", "value/home.people.eva"),
        (
            record(
                "rules.house.alarm.if", "unprovided", "agent.rules.house.alarm.if: nothing provides home.helpers.on"
            ),
            "The rule “Alarm” cannot act without On.",
            "rules/house.alarm",
        ),
        (
            record("rules.house.off", "missed", "home.a was not set to false for off, and is still on: it is offline"),
            "Freezer (Cellar) is still on. A rule could not",
            "value/home.a",
        ),
        (
            record("rules.house.cold", "missed", "home.a was not set to -18 for cold, and is still 4: it is offline"),
            "Freezer (Cellar) has not been set.",
            "value/home.a",
        ),
        (record("node.attic", "host_down", "shed is down or cut off"), "There has been no contact with shed", "nodes/"),
        (record("notify.house.phone", "unreachable"), "Messages to “Phone”", "setup/"),
    ],
)
def test_an_error_names_its_subject_and_where_to_mend_it(error: ErrorRecord, start: str, link: str) -> None:
    text, place = explained(error)
    assert (text[: len(start)], place) == (start, link)


def test_an_old_error_has_its_date_and_a_resolved_one_no_advice() -> None:
    error = record("mqtt.house.a", "offline")
    assert "since 5 Jan, 18:40." in explained(error, NOW + timedelta(hours=6))[0]
    assert explained(replace(error, resolved=NOW))[0] == "The problem with Freezer (Cellar) is over."


def test_the_detail_has_no_python_in_it() -> None:
    error = record("knx.house", "internal", "OSError: [Errno 111] Connect call failed ('10.0.0.2', 3671)")
    assert detail_of(error) == "internal error: Connect call failed 10.0.0.2:3671"


@pytest.mark.parametrize(
    ("code", "advice"),
    [
        ("no_answer", "power or battery"),
        ("offline", "power or battery"),
        ("illegal_value", "The value was refused"),
        ("bad_value", "The value was refused"),
        ("busy", "is busy"),
        ("gateway", "the gateway has power"),
        ("internal", "The fault is in the program"),
        ("stopped", "in its way"),
        ("read_back", "Try again"),
        ("a_plug_ins_own", "Try again"),
    ],
)
def test_only_silence_is_blamed_on_power_or_battery(code: str, advice: str) -> None:
    text, _ = explained(record("mqtt.house.a.command", code))
    assert advice in text
    assert ("battery" in text) == ("battery" in advice)


@pytest.mark.parametrize("entry", ["mqtt.house", "mqtt.house.a", "mqtt.house.a.command", "notify.house.phone"])
@pytest.mark.parametrize(("host", "advice"), [("plug.lan", "the name server"), ("plug.local", "If the device is on")])
def test_a_name_that_does_not_resolve_is_not_blamed_on_the_power(entry: str, host: str, advice: str) -> None:
    text, _ = explained(record(entry, "unreachable", unresolved(host, "no such host")))
    assert "does not resolve" in text
    assert advice in text
    assert "power" not in text
