"""The laws of readings, late changes, chatter and restarts hold in random houses, and each catches a planted bug."""

from __future__ import annotations

import math

import anyio
import pytest

from kvhouse.testing import ScenarioError, generate_chatter, generate_gaps, generate_meters, generate_restarts, play
from kvhouse.testing.conditions import Span, parse_condition
from kvhouse.testing.scenario import DEFAULT_LAWS
from kvhouse.testing.search import breaches
from kvhouse.testing.wiring import Channel, Move
from tests.houses.test_planted_bugs import DRIVING, Bug, plant, returns

FAMILIES = {
    "meters": generate_meters.generate,
    "gaps": generate_gaps.generate,
    "chatter": generate_chatter.generate,
    "restarts": generate_restarts.generate,
}
METER = """
    sensor home.meter on bus {kind: energy}
    turn home.meter 40
    run 1 s
    add up home.meter over 60 s as home.used
    agent rules house on pi
    run 70 s
    turn home.meter 0
    run 9 s
    turn home.meter 41
    run 9 s
"""
ALARM = """
    contact home.door on bus
    relay home.siren on bus
    entry home.armed false
    set home.armed {armed}
    rule home.siren becomes true while home.door and home.armed
    agent rules house on pi
    run 9 s
    stop rules/house
    turn home.door true
    run 2 s
    turn home.door false
    run 2 s
    set home.armed {then}
    recover
    run 1 s
"""
CHATTER = """
    contact home.float on bus
    contact home.leak on bus
    relay home.pump on bus
    relay home.main on bus
    rule home.pump becomes true while home.float, else false
    rule home.main becomes true while home.leak
    agent rules house on pi
    run 9 s
    latency 5 ms
    bounce home.float 21 times every 30 ms
    turn home.leak true
    run 12 s
"""
RESTART = """
    relay home.heater on bus {{fail_safe: false}}
    run 2 s
    set home.heater true
    run 9 s
    stop mqtt/bus
    run {away} s
    start mqtt/bus
    run 26 s
"""
STORIES = {
    "meter": METER,
    "owner": ALARM.format(armed="false", then="true"),
    "disarmed": ALARM.format(armed="true", then="false"),
    "chatter": CHATTER,
    "short stop": RESTART.format(away=1),
    "long stop": RESTART.format(away=75),
}
RULES = "kvagents.rules"


def withholds_zeros(original):
    return lambda feed, value, *more, **options: original(feed, value, *more, **options) if value else None


def counts_from_zero(original):
    return lambda record, before, value: value if value < before else value - before


def loses_waiting_values(original):
    def add(outbox, act):
        if not outbox._rules[act.rule.path].rests_until:
            original(outbox, act)

    return add


def rests_in_line(original):
    async def write_together(outbox, parcels):
        await original(outbox, parcels)
        if any(pending.rests_until for pending, _ in parcels):
            await anyio.sleep(2)

    return write_together


BUGS = {
    "a zero is withheld": (
        "meter",
        Bug(0, "tree_holds_last_report", {"kvagents.framework.readings.feed.Feed._queue": withholds_zeros}),
    ),
    "a zero is taken for a reset": (
        "meter",
        Bug(0, "zeros_change_no_sum", {f"{RULES}.model.recent.Record._count_step": counts_from_zero}),
    ),
    "a past state meets the present": (
        "owner",
        Bug(0, "starts_need_true_states", {f"{RULES}.model.facts.Facts.moment_for": returns(None)}),
    ),
    "a change is dropped in silence": (
        "disarmed",
        Bug(0, "missed_changes_act", {f"{RULES}.runtime.recall.Recall.report": returns(None)}),
    ),
    "an output never rests": (
        "chatter",
        Bug(0, "followers_command_slowly", {f"{RULES}.runtime.outbox.REST_S": lambda _: 0.0}),
    ),
    "the newest value is not sent after a rest": (
        "chatter",
        Bug(0, "followers_end_with_newest", {f"{RULES}.runtime.outbox.Outbox.add": loses_waiting_values}),
    ),
    "a rest holds up the other rules": (
        "chatter",
        Bug(0, "nothing_waits_behind_chatter", {f"{RULES}.runtime.outbox.Outbox._write_together": rests_in_line}),
    ),
    "a stop is not undone": (
        "short stop",
        Bug(0, "restarts_put_back", {f"{DRIVING}.restarts._may_return": returns(False)}),
    ),
    "a long stop is undone": (
        "long stop",
        Bug(0, "late_returns_stay_safe", {f"{DRIVING}.restarts.BACK_WITHIN_S": lambda _: 3600.0}),
    ),
}


def broken_in(story: str) -> list[str]:
    return [broken.law for broken in breaches(f"hosts pi\ndevice bus mqtt on pi\n{STORIES[story]}\ncheck defaults")]


def test_each_law_has_a_bug() -> None:
    assert {bug.law for _, bug in BUGS.values()} == {law.__name__ for law in DEFAULT_LAWS}


@pytest.mark.slow
@pytest.mark.parametrize("story", STORIES)
def test_the_laws_hold_without_a_bug(story: str) -> None:
    assert broken_in(story) == []


@pytest.mark.slow
@pytest.mark.parametrize(("story", "bug"), BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(story: str, bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    plant(bug, monkeypatch)
    assert bug.law in broken_in(story)


@pytest.mark.slow
@pytest.mark.parametrize("family", FAMILIES)
@pytest.mark.parametrize("seed", [9, *(pytest.param(seed, marks=pytest.mark.proof) for seed in range(10, 40))])
def test_the_laws_hold_in_random_houses(family: str, seed: int) -> None:
    assert breaches(FAMILIES[family](seed), seed) == []


@pytest.mark.parametrize(
    ("text", "spans"),
    [
        ("door and key", [Span(2, 3)]),
        ("door and not key", [Span(1, 2)]),
        ("door or key", [Span(1, math.inf)]),
        ("not door", [Span(0, 1), Span(3, math.inf)]),
    ],
)
def test_a_condition_knows_when_it_was_true(text: str, spans: list[Span]) -> None:
    changes = {"door": [(0, False), (1, True), (3, False)], "key": [(0, False), (2, True)]}
    inputs = {}
    for path, values in changes.items():
        inputs[path] = Channel(path, "contact", "bus", 0, {}, [Move(time, value, "hand") for time, value in values])
    assert parse_condition("siren", True, "while", text, None, is_safety=False).spans(inputs) == spans


@pytest.mark.parametrize("rule", ["while a and b or c", "when a or b", "when a, else false"])
def test_a_condition_that_the_laws_cannot_read_is_refused(rule: str) -> None:
    with pytest.raises(ScenarioError, match="works only after 'while'"):
        play(f"hosts pi\ndevice bus gpio on pi\nrelay home.out on bus\nrule home.out becomes true {rule}")
