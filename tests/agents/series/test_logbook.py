"""The logbook: who changed what and why, its bounds, its format, and its exchange between hosts."""

from __future__ import annotations

import shutil
from contextlib import closing
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path as FilePath
from types import SimpleNamespace

import pytest

from kvagents.framework.past import Past
from kvagents.framework.past.track import DAY, HOUR, SECOND
from kvagents.series import edits, tables
from kvagents.series.catalogue import Catalogue
from kvagents.series.commands.common import call
from kvagents.series.logbook import KEEP, LOGBOOK, MOST_PER_HOUR, Logbook
from kvagents.series.logbook_lines import Line
from kvagents.series.logbook_reader import newest
from kvagents.series.meaning import LINES, About
from kvagents.series.rule import Rule
from kvagents.series.store import Store
from kvagents.series.tables import NEVER
from kvagents.series.union import union
from kvnode.cli.commands.why_agents import logbook_of
from kvnode.core.path import ROOT, Path, Pattern
from kvnode.model.causes import Attribution, Reason
from kvnode.model.holds import Decision
from kvnode.model.outcomes import record_of
from kvnode.model.sources import PartOf, Source
from tests.agents.series.support import T0, running, served, track, until

LAMP, LEVEL, BELL, TEMP = map(Path.parse, ("home.lamp", "home.lamp.brightness", "home.bell", "home.temp"))
KEY = Path.parse("home.key")
ALL = Path.parse("home.all")
NIGHT = "rules/house.night"
DEVICE = PartOf(LAMP, "light")
COLOUR, WARMTH, BLIND = LAMP / "colour", LAMP / "colour_temp", Path.parse("home.blind")
MOVE, STATUS, COVER = BLIND / "move", BLIND / "status", PartOf(BLIND, "cover")
ACTION, ON = map(Path.parse, ("home.remote.action", "home.remote.action_on"))
BLUE = {"red": 0, "green": 0, "blue": 255}
SOURCES = {
    LAMP: Source("bus/a", LAMP, kind="light", set=LAMP / "set", accepts="level", device=DEVICE),
    LEVEL: Source("bus/a", LEVEL, kind="brightness", set=LEVEL / "set", accepts="level", device=DEVICE),
    BELL: Source("bus/a", BELL, kind="button", set=BELL / "set", accepts="action"),
    ALL: Source("bus/a", ALL, kind="light", set=ALL / "set", accepts="level", device=PartOf(ALL, members=(LAMP,))),
    COLOUR: Source("bus/a", COLOUR, set=COLOUR / "set", accepts="level", device=DEVICE),
    WARMTH: Source("bus/a", WARMTH, kind="colour_temp", set=WARMTH / "set", accepts="level", device=DEVICE),
    BLIND: Source("bus/a", BLIND, kind="cover", set=BLIND / "set", accepts="level", device=COVER),
    MOVE: Source("bus/a", MOVE, kind="move", set=MOVE / "set", accepts="action", device=COVER),
    STATUS: Source("bus/a", STATUS, device=COVER),
    ACTION: Source("bus/a", ACTION, event=True),
    ON: Source("bus/a", ON, kind="button", event=True),
    TEMP: Source("bus/a", TEMP, kind="temperature"),
    KEY: Source("bus/a", KEY, kind="button", event=True),
}


def at(seconds: float) -> datetime:
    return datetime.fromtimestamp(T0 / SECOND + seconds, UTC)


def state(*runs: tuple[datetime, str]) -> dict:
    inputs = {"motion": {"of": "home.motion", "value": True}, "eva": {"of": "home.people.eva", "value": "bed"}}
    return {"runs": [{"time": time, "did": "do", "why": why, "inputs": inputs} for time, why in runs]}


def by_eva(seconds: float, value: object, via: Path | None = None) -> Attribution:
    return Attribution(Reason.COMMAND, value, at(seconds), "web", "eva", via)


def by_hand(seconds: float, value: object) -> Attribution:
    return Attribution(Reason.DEVICE, value, at(seconds))


class Rig:
    """A logbook on a store, in a house whose `home.people` is not recorded."""

    def __init__(self, store: Store) -> None:
        self.store = store
        catalogue = Catalogue([Rule((Pattern("home.#"),)), Rule((Pattern("home.people.#"),), record=False)])

        def last(path):
            found = store.series.get(path)
            return found and SimpleNamespace(time=found.last)

        self.logbook = Logbook(catalogue, last)
        for path, source in SOURCES.items():
            catalogue.points.take(Path(("@", "sources", *path)), source.value())
            self.logbook.declared(path)

    def write(self, seconds: float, path: object, value: object, author: str = "bus/a", user: str | None = None):
        about = {"time": at(seconds), "stamp": seconds, "author": author, "principal": user, "deleted": False}
        about |= {"dot": f"pi:{seconds}", "lease": None}
        self.logbook.take(SimpleNamespace(path=Path.parse(str(path)), value=value, **about))
        named, points = self.logbook.batch()
        self.store.name(named.items())
        self.store.append(T0, points)

    def record(self, seconds: float, point: Path, cause: Attribution, **more: object) -> None:
        self.write(seconds, record_of(SOURCES[point]), Decision(cause=cause.entry()).value() | more)

    def report(self, seconds: float, point: Path, value: object, cause: Attribution) -> None:
        """Write a reading as a driver does: after the record with its cause."""
        self.record(seconds, point, cause)
        self.write(seconds, point, value)

    def lines(self, before: int = NEVER) -> list[Line]:
        paths = [Path(path[2:]) for path in self.store.series]
        return [line for _, _, line in reversed(newest(self.store, paths, before, 1_000))]


@pytest.fixture
def rig(tmp_path: FilePath):
    with closing(Store(tmp_path, T0)) as store:
        yield Rig(store)


def test_a_press_is_one_line(rig: Rig) -> None:
    rig.write(0, KEY, True)
    rig.write(2, KEY, False)
    assert rig.lines() == [Line(True, sort="asked")]


def test_a_command_for_a_group_is_the_cause_of_its_members(rig: Rig) -> None:
    rig.write(0, LAMP, False)
    rig.write(100, ALL / "set", True, "eva")
    rig.report(101, LAMP, True, by_eva(100, True, ALL / "set"))
    assert rig.lines()[-1] == Line(True, "eva")


def test_one_travel_of_a_blind_is_one_line(rig: Rig) -> None:
    rig.write(0, BLIND, 100)
    rig.write(100, MOVE / "set", True, "web", "eva")
    rig.write(100.5, STATUS, "closing")
    for number, position in enumerate([0, 80, 40, 0]):  # Zigbee2MQTT reports the target first
        rig.report(101 + number, BLIND, position, by_eva(100, position, MOVE / "set"))
    rig.write(105, STATUS, "stopped")
    rig.write(106, BLIND / "set", 50, "web", "eva")
    for number, position in enumerate([20, 50]):
        rig.report(107 + number, BLIND, position, by_eva(106, 50))
    for number, position in enumerate([70, 100]):
        rig.report(300 + 10 * number, BLIND, position, by_hand(300 + 10 * number, position))
    assert rig.lines() == [Line(100), Line(0, "eva"), Line(50, "eva"), Line(100, "device")]


def test_stored_travels_and_colours_are_read(rig: Rig) -> None:
    texts = (FilePath(__file__).parent / "fixtures/logbook-travels.jsonl").read_text().splitlines()
    rig.store.name([(LOGBOOK / BLIND, About(LINES))])
    rig.store.append(T0, [(LOGBOOK / BLIND, T0 + number * SECOND, text) for number, text in enumerate(texts)])
    assert rig.lines() == [Line(0, "eva"), Line(BLUE, "eva")]


def test_stored_causes_are_read(rig: Rig) -> None:
    texts = (FilePath(__file__).parent / "fixtures/logbook-causes.jsonl").read_text().splitlines()
    rig.store.name([(LOGBOOK / LAMP, About(LINES))])
    rig.store.append(T0, [(LOGBOOK / LAMP, T0 + number * SECOND, text) for number, text in enumerate(texts)])
    assert rig.lines() == [Line(True, "eva"), Line(False, "kvnode", cause="fail_safe_stop")]


def test_a_key_of_a_remote_is_one_line(rig: Rig) -> None:
    rig.write(0, ACTION, "on")
    rig.write(0, ON, True)
    rig.write(5, ACTION, "shake")
    assert rig.lines() == [Line(True, sort="asked"), Line("shake", sort="asked")]


def test_a_colour_is_logged_without_the_white_that_comes_with_it(rig: Rig) -> None:
    rig.write(0, COLOUR, {"red": 255, "green": 0, "blue": 0})
    for start in (100, 300):
        rig.write(start, COLOUR / "set", BLUE, "web", "eva")
        if start == 100:  # the second time, the lamp's last colour is blue already
            rig.report(start + 0.5, COLOUR, BLUE, by_eva(start, BLUE))
        rig.report(start + 0.6, WARMTH, 2000, by_eva(start, 2000, COLOUR / "set"))
        rig.write(start + 100, WARMTH / "set", 2700, "web", "eva")
        rig.report(start + 100.5, WARMTH, 2700, by_eva(start + 100, 2700))
    assert [line.value for line in rig.lines()[1:]] == [BLUE, 2700, BLUE, 2700]


def a_night(rig: Rig) -> None:
    rig.write(0, LAMP, False)
    rig.write(1, "@.rules.house.night", state((at(-500), "earlier")))
    rig.write(10, LAMP / "set", True, f"{NIGHT} [wish]", "rules-house")
    rig.report(11, LAMP, True, Attribution.of(NIGHT, "rules-house", True, at(10)))
    rig.write(12, "@.rules.house.night", state((at(11.5), "later"), (at(10), "while motion"), (at(-500), "earlier")))
    rig.report(13, LAMP, False, by_hand(13, False))
    rig.write(100, LEVEL / "set", 30, "web", "eva")
    rig.report(101, LAMP, True, by_eva(100, True, LEVEL / "set"))
    rig.write(102, LAMP, True)
    rig.write(200, BELL / "set", True, "job/backup [program]", "job-house")
    rig.write(201, TEMP, 21.5)
    rig.write(202, "home.scratch", True, NIGHT)
    rig.write(203, "home.people.eva", "bed", "web")


THE_NIGHT = [
    Line(False),
    Line(True, NIGHT, "while motion", (("home.motion", True),)),
    Line(False, "device"),
    Line(True, "eva"),
    Line(True, "job/backup", sort="asked"),
]


def test_each_change_has_its_cause(rig: Rig):
    a_night(rig)
    assert rig.lines() == THE_NIGHT
    rig.store.compress()
    assert rig.lines() == THE_NIGHT
    assert rig.lines(T0 + 13 * SECOND) == THE_NIGHT[:2]


def test_a_stored_logbook_opens(tmp_path: FilePath):
    shutil.unpack_archive(FilePath(__file__).parent / "fixtures/format-1-logbook.zip", tmp_path)
    with closing(Store(tmp_path, T0 + DAY)) as store:
        assert Rig(store).lines() == THE_NIGHT


@pytest.mark.parametrize(
    ("reason", "author", "line"),
    [
        (Reason.AGENT_STOPPED, "", Line(False, "kvnode", cause="fail_safe_stop")),
        (Reason.SAFETY, NIGHT, Line(False, NIGHT, cause="safety")),
        (Reason.HOLD_ENDED, "", Line(False, "kvnode", cause="hold_ended")),
        (Reason.OUTAGE, "", Line(False, cause="outage")),
        (Reason.UNKNOWN, "", Line(False)),
    ],
)
@pytest.mark.parametrize("record_at", [2, 2.01], ids=["record first", "read-back first"])
def test_the_recorded_cause_counts_however_recent_a_command_is(rig: Rig, reason, author, line, record_at):
    rig.write(0, LAMP / "set", True, "web", "eva")
    rig.report(1, LAMP, True, by_eva(0, True))
    if record_at > 2:
        rig.write(2, LAMP, False)
    rig.record(record_at, LAMP, Attribution(reason, False, at(2), author))
    rig.write(2.02, LAMP, False)
    assert rig.lines() == [Line(True, "eva"), line]


def test_a_later_command_for_the_same_value_leaves_the_line_as_it_is(rig: Rig):
    rig.write(0, LAMP, True)
    rig.record(60, LAMP, by_eva(60, True))
    assert rig.lines() == [Line(True)]


def test_a_limit_is_noted_when_the_outcome_shows_it(rig: Rig):
    rig.report(1, LEVEL, 80, by_eva(0, 100))
    rig.record(5, LEVEL, by_eva(0, 100), last={"dot": "pi:0", "outcome": "adjusted", "took": 80})
    assert rig.lines() == [Line(80, "eva", cause="limit")]


def test_a_driver_that_records_no_causes_is_read_as_far_as_its_record_is_conclusive(rig: Rig):
    record = record_of(SOURCES[LAMP])
    rig.write(0, LAMP / "set", True, "web", "eva")
    rig.write(1, record, Decision("1", "web", at(0), goal=True, sent=True).value())
    rig.write(1, LAMP, True)
    rig.write(2, record, Decision("1", "web", at(0), goal=False, sent=False, fail_safe=True).value())
    rig.write(2, LAMP, False)
    rig.write(3, record, Decision("2", "device", at(3), goal=True, sent=True).value())
    rig.write(3, LAMP, True)
    rig.write(4, record, Decision(safety=NIGHT, goal=True, sent=False).value())
    rig.write(4, LAMP, False)
    assert rig.lines() == [Line(True, "eva"), Line(False), Line(True, "device"), Line(False, NIGHT, cause="safety")]


def test_a_restart_neither_repeats_a_line_nor_loses_its_cause(rig: Rig):
    a_night(rig)
    Rig(rig.store).write(101, LAMP, True)
    Rig(rig.store).write(102, LAMP, True)
    assert rig.lines() == THE_NIGHT


def test_of_two_hosts_the_one_that_knows_the_cause_wins():
    known = '[true,"rules/house.night","while motion",[],"changed"]'
    for less in ('[true,"","",[],"changed"]', '[true,"rules/house.night","",[],"changed"]'):
        assert union(track({T0: less}), track({T0: known})).values == [known]


def test_a_flapping_value_is_bounded_and_says_so(rig: Rig):
    for second in range(0, 4_000, 10):
        rig.write(second, LAMP, second % 20 == 0)
    sorts = [line.sort for line in rig.lines(T0 + HOUR)]
    assert sorts == ["changed"] * (MOST_PER_HOUR - 1) + ["busy"]
    assert len(rig.lines()) == MOST_PER_HOUR + 40


def test_lines_expire_without_a_trace_in_the_hours(rig: Rig):
    for day in range(40):
        rig.write(day * 86_400 + 60, LAMP, day % 2 == 0)
    rig.store.compress()
    edits.expire(rig.store, rig.store.series[LOGBOOK / LAMP], T0 + 40 * DAY - KEEP)
    assert len(rig.lines()) == 32, "31 days, and the state before them"
    assert rig.store.db.execute("SELECT count(*) FROM hours").fetchone() == (0,)


@pytest.mark.slow
def test_a_page_reads_only_the_newest_blocks(rig: Rig, monkeypatch):
    paths = [Path(("home", number)) for number in range(30)]
    rig.store.name((LOGBOOK / path, About(LINES)) for path in paths)
    points = [(LOGBOOK / path, T0 + n * 100 * SECOND, f"[{n}]") for path in paths for n in range(0, 7 * 864, 2)]
    rig.store.append(T0, points)
    rig.store.compress()
    decoded, decode = [], tables.decode
    monkeypatch.setattr(tables, "decode", lambda data: decoded.append(data) or decode(data))
    first = newest(rig.store, paths, NEVER, 40)
    assert (len(first), len(decoded)) == (60, 30), "a millisecond is never split"
    assert newest(rig.store, paths, first[-1][0], 1)[0][2].value == first[-1][2].value - 2


async def logged(kv) -> list[tuple]:
    lines = await logbook_of(kv, ROOT, datetime.now(UTC) + timedelta(hours=1), 10, below=True)
    return [(line["path"], line["value"], line["by"], line["why"]) for line in lines]


@pytest.mark.integration
@pytest.mark.anyio
async def test_it_survives_its_host_and_follows_a_rename_and_a_deletion(tmp_path: FilePath):
    expected = [("home.lamp", False, "device", ""), ("home.lamp", True, NIGHT, "while motion")]
    async with served() as (dial, kv):
        await kv.set(Path(("@", "sources", *LAMP)), SOURCES[LAMP].value())
        async with running(dial, tmp_path, host="first"):
            await kv.set("@.rules.house.night", state((datetime.now(UTC) - timedelta(seconds=1), "while motion")))
            await kv.set(LAMP / "set", True, author=NIGHT)
            await kv.set(LAMP, True, raw=True)
            await kv.set(record_of(SOURCES[LAMP]), Decision(cause=by_hand(0, False).entry()).value())
            await kv.set(LAMP, False, raw=True)
            await until(partial(logged, kv), expected)
            async with running(dial, tmp_path, host="second") as second:
                asked = {"path": ":", "before": NEVER, "most": 10}

                async def causes() -> list[str]:
                    return [line["by"] for part in await call(kv, second, "logbook", asked) for line in part]

                await until(causes, ["device", NIGHT])
        async with running(dial, tmp_path, host="second") as second:
            assert await logged(kv) == expected
            end = datetime.now(UTC) + timedelta(hours=1)
            last = (await logbook_of(kv, ROOT, end, 1, below=True))[0]
            since = datetime.fromisoformat(last["time"])
            assert (await logbook_of(kv, ROOT, end, 10, below=True, since=since))[0] == last
            assert await logbook_of(kv, ROOT, end, 10, below=True, since=since + timedelta(milliseconds=1)) == []
            assert await Past(kv).paths("@.logbook.#") == []
            await call(kv, second, "rename", {"id": "a", "path": "home.lamp", "to": "home.light", "end": T0})
            assert await logged(kv) == [("home.light", *line[1:]) for line in expected]
            await call(kv, second, "delete", {"id": "b", "path": "home.light", "start": 0, "end": NEVER, "dry": False})
            assert await logged(kv) == []
