"""``kv why`` and the logbook name the true cause of each change, and the law catches them if they do not."""

from __future__ import annotations

from itertools import groupby

import pytest

from kvhouse.testing import injection, play
from kvhouse.testing.explanation_laws import explanations_are_true
from kvhouse.testing.journal import OVERRULED
from kvhouse.testing.scenario import LawsBroken
from kvhouse.testing.search import breaches
from kvnode.model.causes import Reason
from tests.houses.test_planted_bugs import DRIVING, Bug, plant, returns

pytestmark = pytest.mark.slow

LAW = "explanations_are_true"
HOUSE = """
    hosts pi
    device bus {bus} on pi
    relay home.valve on bus {{fail_safe: false, fail_safe_after: 5}}
    contact home.dry on bus
    contact home.leak on bus
    rule home.valve follows home.dry
    rule home.valve is locked while home.leak
    agent rules house on pi
    agent series house on pi
    run 16 s
"""
STOP = "set home.valve true; run 10 s; stop BUS/bus; run 80 s; start BUS/bus"
HOLD = "turn home.dry true; run 10 s; hold home.valve false for 20 s; run 30 s"
STORIES = {
    "a stop": (STOP, ["person", "fail-safe at a stop"]),
    "a short stop": (STOP.replace("80 s", "10 s"), ["person", "fail-safe at a stop", "restore"]),
    "a lease": ("set home.valve true for 20 s; run 30 s", ["person", "fail-safe without a writer"]),
    "a hold": (HOLD, ["rule", "hold", "end of a hold"]),
    "a release": (f"{HOLD.replace('20 s', '60 s')}; release home.valve", ["rule", "hold", "end of a hold"]),
    "a leak": (
        "set home.valve true; run 10 s; turn home.leak true; run 10 s; turn home.leak false",
        ["person", "safety rule"],
    ),
    "a wall switch": ("set home.valve true; run 10 s; turn home.valve false", ["person", "device"]),
    "a power cut": (
        "turn home.dry true; run 10 s; hold home.valve true for 200 s; power off bus; run 40 s; power on bus",
        ["rule", "outage", "restore"],
    ),
}


def house(steps: str, bus: str) -> str:
    return HOUSE.format(bus=bus) + steps.replace("; ", "\n").replace("BUS", bus) + "\nrun 20 s\ncheck laws"


def logged(text: str, path: str) -> list[str]:
    """Return the causes in the logbook, without that of the first reading."""
    lines = sorted(told for told in play(text).logbook if told.path == path)
    return [told.cause for told in lines[1:]]


@pytest.mark.parametrize(
    ("story", "bus"),
    [*((story, "mqtt") for story in STORIES), ("a stop", "gpio"), ("a hold", "modbus"), ("a wall switch", "knx")],
)
def test_each_change_is_logged_with_its_cause(story: str, bus: str) -> None:
    steps, causes = STORIES[story]
    assert logged(house(steps, bus), "home.valve") == causes


def test_an_agent_without_a_node_records_why_it_has_fallen_back() -> None:
    journal = play(house("set home.valve true; run 10 s; stop node@pi; run 20 s; start node@pi", "modbus"))
    causes = (told.cause for look in journal.looks for told in look.told if told.cause not in ("choice", OVERRULED))
    assert [cause for cause, _ in groupby(causes)][-2:] == ["person", "fail-safe without a node"]


def test_a_lease_stays_the_cause_when_its_agent_is_killed() -> None:
    steps = "set home.valve true for 600 s; run 10 s; kill gpio/bus; start gpio/bus; run 20 s"
    journal = play(house(steps, "gpio"))
    assert {told.cause for look in journal.looks for told in look.told if told.value is True} <= {"person", "choice"}


def test_the_late_answers_of_a_slow_device_are_not_called_a_wall_switch() -> None:
    flicker = "turn home.dry false; turn home.dry true; turn home.dry false"
    assert "device" not in logged(
        house(f"turn home.dry true; run 10 s; bus lags; {flicker}; run 20 s", "mqtt"), "home.valve"
    )


def test_a_command_for_a_group_is_the_cause_of_its_members() -> None:
    text = """
        hosts pi
        device bus mqtt on pi
        relay home.den.left on bus {kind: light}
        relay home.den.right on bus {kind: light}
        group home.den.all on bus
        entry @.about.home.den.all {members: [home.den.left, home.den.right]}
        agent series house on pi
        run 16 s
        set home.den.all true
        run 30 s
        turn home.den.left false
        check laws
    """
    assert logged(text, "home.den.left") == ["person", "device"]


def test_outputs_that_share_a_command_path_each_get_the_cause() -> None:
    twins = "relay home.lamp on bus {src: home.lamps}; relay home.twin on bus {src: home.lamps}"
    journal = play(house(f"{twins}; run 10 s; set home.lamp true", "modbus"))
    assert {told.path for told in journal.logbook if told.cause == "person"} == {"home.lamp", "home.twin"}


def test_a_setpoint_that_stops_at_the_limit_of_its_device(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvhouse.testing.devices.Modbus.most", 16)
    text = house("setpoint home.current on bus; run 10 s; set home.current 32; run 20 s", "modbus")
    try:
        journal = play(text)
    except LawsBroken as error:  # the other laws expect devices to obey
        journal = error.journal
    assert list(explanations_are_true(journal)) == []
    told = [*journal.looks[-1].told, *journal.logbook]
    assert [one.cause for one in told if (one.path, one.value) == ("home.current", 16)] == ["limit", "limit"]


def test_no_other_cause_passes_in_a_sound_house() -> None:
    leak = "set home.valve true; run 10 s; turn home.leak true; run 30 s"
    share = injection.false_explanations([play(house(leak, "mqtt"))])
    assert share.caught == share.tried > 50


def calls_all(reason: Reason):
    return lambda original: lambda *args: original(*args)._replace(reason=reason, by="user")


OF_WRITE = f"{DRIVING}.attribution.of_write"
BUGS = {
    "a fail-safe value is a person's": ("a stop", Bug(0, LAW, {OF_WRITE: calls_all(Reason.COMMAND)})),
    "its manual change is still shown": (
        "a stop",
        Bug(0, LAW, {"kvnode.client.rows._has_lost_manual_change": returns(False)}),
    ),
    "a write is a wall switch": ("a hold", Bug(0, LAW, {OF_WRITE: calls_all(Reason.DEVICE)})),
    "a wall switch goes unexplained": (
        "a wall switch",
        Bug(0, LAW, {f"{DRIVING}.attribution.note_origin": returns(None)}),
    ),
    "the logbook ignores the record": (
        "a leak",
        Bug(0, LAW, {"kvagents.series.logbook.Logbook._noted": returns(None)}),
    ),
}


@pytest.mark.parametrize(("story", "bug"), BUGS.values(), ids=BUGS)
def test_the_law_catches_a_false_explanation(story: str, bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(bug, monkeypatch)
    assert [broken.law for broken in breaches(house(STORIES[story][0], "mqtt"))] == [LAW]


GUST = """
    blind home.blind.position on bus
    entry agent.rules.house.storm {level: safety, while: home.dry, do: {home.blind.position: 100}}
    run 10 s; set home.blind.position 20; run 40 s; turn home.dry true; run 35 s; turn home.dry false; run 40 s
"""


def test_a_line_that_is_taken_for_a_step_of_a_travel_breaks_a_law(monkeypatch: pytest.MonkeyPatch) -> None:
    def broken() -> set[str]:
        return {breach.law for breach in breaches(house(GUST, "mqtt"))}

    assert "changes_are_logged" not in broken()
    monkeypatch.setattr("kvagents.series.logbook_reader.continues", lambda line, *_: line.cause == "hold_ended")
    assert "changes_are_logged" in broken()


def test_an_agreeing_off_that_is_called_overruled_breaks_a_law(monkeypatch: pytest.MonkeyPatch) -> None:
    leak = "set home.valve true; run 10 s; turn home.leak true; run 10 s; set home.valve false; run 20 s"
    assert breaches(house(leak, "mqtt")) == []
    monkeypatch.setattr(f"{DRIVING}.safety.Safety.agrees", lambda *_: False)
    assert "agreement_is_not_overruled" in {breach.law for breach in breaches(house(leak, "mqtt"))}
