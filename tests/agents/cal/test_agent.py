"""Escalation and matches in virtual time. The clock starts at 12:00, and the alarm is due a minute later."""

from contextlib import asynccontextmanager
from datetime import datetime, timedelta

import anyio
import pytest
from anyio import sleep_until

from kvagents.cal.agent import Cal
from kvagents.framework.planning.config import Config
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM, Clock, running_on
from tests.agents.cal.samples import alarm, source
from tests.support import virtual_node
from tests.support.virtual_node import VirtualNode, anyio_backend, running, wall

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

ENTRY, BASE = "agent.cal.house.family", "home.cal.family"
STEPS = [{"set": "bell", "state": "rang", "timeout": 10, "delay": 60}, {"set": "siren", "send": "notify"}]
PILLS = "DTSTART:20260301T120100Z" + alarm()


@pytest.fixture
async def tree():
    made = VirtualNode({"agent.cal.house": {"zone": "Europe/Berlin", "steps": STEPS}, ENTRY: {}})
    made.put(f"{BASE}.source.a", source(PILLS))
    return made


@pytest.fixture
def set_clock(monkeypatch):
    def set_to(utc):
        start = datetime.fromisoformat(f"2026-{utc}Z") - timedelta(seconds=anyio.current_time())
        monkeypatch.setattr(virtual_node, "T0", start)

    return set_to


def records(tree):
    return {path[-1]: one for path, one in tree.entries.items() if path.is_below(Path.parse(f"{BASE}.alarm"))}


def states(tree):
    return [record["state"] for record in records(tree).values()]


def ack(tree, index=0, **value):
    tree.put(f"{BASE}.ack.{list(records(tree))[index]}", value)


async def outputs(tree, second):
    await sleep_until(second)
    return [name for name in ("bell", "siren") if tree.at(name)]


async def test_it_escalates_until_acknowledged_and_a_crash_repeats_no_step(tree):
    async with running(Cal(), tree, crash=True):
        assert await outputs(tree, 59) == []
        assert await outputs(tree, 61) == ["bell"]
        tree.put("rang", True)
        assert await outputs(tree, 119) == ["bell"]
        assert await outputs(tree, 121) == ["bell", "siren"]
    async with running(Cal(), tree):
        assert await outputs(tree, 200) == ["bell", "siren"]
        ack(tree)
        assert await outputs(tree, 201) == []
    assert tree.written("bell") == tree.written("siren") == [True, False]
    assert [value["message"] for _, value in tree.sent] == ["Pills"]
    assert states(tree) == ["acknowledged"]


async def test_a_silent_device_is_passed_over_and_a_snooze_starts_again(tree):
    async with running(Cal(), tree):
        assert await outputs(tree, 71) == ["bell", "siren"]
        ack(tree, until=wall() + timedelta(seconds=30))
        assert await outputs(tree, 100) == []
        assert await outputs(tree, 102) == ["bell"]


async def test_a_forbidden_output_does_not_stop_the_next_step(tree):
    tree.refuses.add(Path(("bell",)))
    async with running(Cal(), tree):
        assert await outputs(tree, 71) == ["siren"]
        assert "bell" in tree.error("cal.house.family.steps")


@pytest.mark.parametrize("first", ["family", "work"])
async def test_shared_outputs_stay_on_until_the_last_alarm_ends(tree, first):
    tree.put("agent.cal.house.work", {})
    tree.put("home.cal.work.source.a", source(PILLS))
    tree.put(f"{BASE}.source.b", source(PILLS, "Drops"))
    async with running(Cal(), tree):
        await sleep_until(61)
        ack(tree)
        assert await outputs(tree, 62) == ["bell"]
        assert sorted(states(tree)) == ["acknowledged", "ringing"]
        tree.put(f"home.cal.{first}.ack.all", True)
        assert await outputs(tree, 63) == ["bell"]
        tree.put(f"home.cal.{'work' if first == 'family' else 'family'}.ack.all", True)
        assert await outputs(tree, 64) == []


@pytest.mark.parametrize(
    ("path", "value", "on"),
    [
        (f"{BASE}.source.a", ABSENT, []),
        (ENTRY, ABSENT, []),
        (ENTRY, {"steps": []}, []),
        (ENTRY, {"days": 3}, ["bell"]),
        ("bell", False, []),
        (f"{BASE}.ack.all", False, ["bell"]),
    ],
)
async def test_changes_while_it_rings(tree, path, value, on):
    async with running(Cal(), tree):
        assert await outputs(tree, 61) == ["bell"]
        tree.put(path, value)
        assert await outputs(tree, 68) == on


async def test_a_delay_on_the_last_step_ends_the_alarm(tree):
    tree.put(ENTRY, {"steps": [{"set": "bell", "value": 80, "else": 0, "delay": 5}]})
    async with running(Cal(), tree):
        await sleep_until(66)
    assert (tree.written("bell"), states(tree)) == ([80, 0], ["expired"])


async def test_it_rings_when_the_node_is_back(tree):
    async with running(Cal(), tree):
        tree.away = True
        await sleep_until(90)
        tree.away = False
        await sleep_until(130)
    assert tree.written("bell") == [True]


@pytest.mark.parametrize(("back", "state"), [("13:00", "ringing"), ("13:02", "missed")])
async def test_an_alarm_rings_up_to_an_hour_late(tree, set_clock, back, state):
    tree.put(f"{BASE}.source.old", source("DTSTART:20260301T080000Z" + alarm(), "Before"))
    async with running(Cal(), tree):
        assert states(tree) == ["pending"]
    set_clock(f"03-01T{back}")
    async with running(Cal(), tree):
        await sleep_until(5)
        assert states(tree) == [state]
        assert bool(tree.error("cal.house.family.alarm")) == (not tree.at("bell")) == (state == "missed")
        ack(tree)
        await sleep_until(10)
        assert tree.error("cal.house.family.alarm") is None
        set_clock("03-10T12:00")
        await sleep_until(80)
    assert [path[-1] for path in tree.entries if path[0] == "home" and "source" not in path] == ["next", "now"]


@pytest.mark.parametrize(("day", "hour"), [("03-29", 1), ("10-25", 0)])
async def test_half_past_two_rings_once_when_the_clocks_change(tree, set_clock, day, hour):
    tree.put(f"{BASE}.source.a", source("DTSTART;TZID=Europe/Berlin:20260301T023000 RRULE:FREQ=DAILY" + alarm()))
    set_clock(f"{day}T00:00")
    async with running(Cal(), tree):
        for utc in range(3):
            set_clock(f"{day}T0{utc}:29:20")
            await anyio.sleep(45)
            assert bool(tree.at("bell")) == (utc == hour)
            tree.put(f"{BASE}.ack.all", True)


async def test_matches_follow_overlapping_events_and_keep_a_manual_override(tree):
    tree.put(f"{ENTRY}.away", {"match": "holiday*", "dest": "mode", "value": "away", "else": "auto"})
    tree.put(f"{ENTRY}.party", {"match": "[Party]"})
    tree.put(f"{BASE}.source.a", source("DTSTART;VALUE=DATE:20260301", "[Party]"))
    tree.put(f"{BASE}.source.b", source("DTSTART:20260301T120010Z DURATION:PT20S", "Holidays"))
    tree.put(f"{BASE}.source.c", source("", "Broken"))
    async with running(Cal(), tree):
        assert tree.at(f"{BASE}.next")["summary"] == "Holidays"
        await sleep_until(11)
        assert (tree.at(f"{BASE}.now"), tree.at(f"{BASE}.party")) == (["[Party]", "Holidays"], True)
        assert tree.error("cal.house.family.event") == "skipped 'Broken': it has no DTSTART"
        tree.put("mode", "manual")
    async with running(Cal(), tree):
        await sleep_until(29)
        assert tree.at("mode") == "manual"
        await sleep_until(31)
    assert tree.written("mode") == ["auto", "away", "auto"]


@asynccontextmanager
async def running_by(clock, tree):
    with running_on(clock):
        async with running(Cal(), tree, wait_s=5, wall=SYSTEM.now):
            yield


@pytest.mark.slow
@pytest.mark.parametrize("days", [3, 3650, -3, -20_000])
async def test_a_wrong_clock_undoes_no_manual_change_and_withdraws_no_alarm(tree, days):
    tree.put(f"{ENTRY}.away", {"match": "holiday*", "dest": "mode", "value": "away", "else": "auto"})
    tree.put(f"{BASE}.source.b", source("DTSTART;VALUE=DATE:20260301", "Holidays"))
    step_s = 0
    async with running_by(Clock(lambda: wall().timestamp() + step_s), tree):
        tree.put("mode", "manual")
        step_s = days * 86_400
        await anyio.sleep(200)
        assert "clock" in tree.error("cal.house.family.clock")
        assert len(records(tree)) == 1
        step_s = 0
        await anyio.sleep(200)
        assert tree.error("cal.house.family.clock") is None
    assert (tree.written("mode"), tree.at("mode")) == (["away"], "manual")


@pytest.mark.slow
async def test_a_start_with_an_old_clock_waits_and_a_lasting_step_is_followed(tree):
    tree.put(f"{ENTRY}.away", {"match": "holiday*", "dest": "mode", "value": "away", "else": "auto"})
    tree.put(f"{BASE}.source.a", source("DTSTART;VALUE=DATE:20260301", "Holidays"))
    async with running(Cal(), tree):
        tree.put("mode", "manual")
    step_s = -86_400
    async with running_by(Clock(lambda: wall().timestamp() + step_s), tree):
        assert "behind" in tree.error("cal.house.family.clock")
        assert [row["quality"] for row in tree.at("@.status.agent.cal.house")["down"]] == ["unknown"]
        for step_s, seconds, mode in ((0, 100, "manual"), (86_400, 3_500, "manual"), (86_400, 200, "auto")):
            await anyio.sleep(seconds)
            assert tree.at("mode") == mode, step_s
            assert tree.at("@.status.agent.cal.house")["down"] == []


async def test_a_series_beyond_the_limit_does_not_displace_other_events(tree, monkeypatch):
    monkeypatch.setattr("kvagents.cal.runner.MAX_OCCURRENCES", 10)
    tree.put(f"{BASE}.source.A", source("DTSTART:20260301T080000Z RRULE:FREQ=DAILY", "Daily"))
    async with running(Cal(), tree):
        assert await outputs(tree, 61) == ["bell"]
        assert "reduce days" in tree.error("cal.house.family.event")


@pytest.mark.parametrize(
    ("name", "entry", "message"),
    [
        ("b", {"steps": [{"sett": "x"}]}, "step 1: unknown key"),
        ("b", {"steps": [{"set": 5}]}, "must be paths"),
        ("b", {"steps": [{"delay": 5}]}, "needs set or send"),
        ("b", {"dest": "home.cal.a"}, "another calendar"),
        ("b", {"zone": "Berlin"}, "no time zone"),
        ("a.next", {"match": "x"}, "the calendar itself"),
        ("a.x", {"mach": "x"}, "unknown key"),
        ("a.x", {"value": 1}, "match: missing"),
    ],
)
def test_a_mistake_is_named_and_other_calendars_go_on(name, entry, message):
    entries = {"r": {"zone": "UTC"}, "r.a": {}, f"r.{name}": entry}
    plan = Cal().plan(Config(Path(("r",)), {Path.parse(path): one for path, one in entries.items()}))
    assert message in str(plan.problems[0])
    assert list(map(str, plan.bindings)) == ["r.a"]
