"""The logbook stores each step of a travel with its cause, and merges the steps only for a reader."""

from __future__ import annotations

from contextlib import closing
from itertools import combinations
from pathlib import Path as FilePath

import pytest

from kvagents.framework.past.track import SECOND
from kvagents.series.logbook import LOGBOOK, MOST_PER_HOUR
from kvagents.series.logbook_lines import Line
from kvagents.series.logbook_reader import newest
from kvagents.series.meaning import LINES, About
from kvagents.series.store import Store
from kvagents.series.tables import NEVER
from kvnode.model.causes import Attribution, Reason
from tests.agents.series.support import T0
from tests.agents.series.test_logbook import BLIND, KEY, LAMP, LEVEL, Rig, at, by_eva, by_hand

STORM = "rules/house.storm"
A_GUST = [Line(17, "eva"), Line(100, STORM, cause="safety"), Line(17, "kvnode", cause="hold_ended")]


@pytest.fixture
def rig(tmp_path: FilePath):
    with closing(Store(tmp_path, T0)) as store:
        yield Rig(store)


def interleavings(readings: list, records: list):
    """Yield each order of arrival in which either list keeps its own order."""
    size = len(readings) + len(records)
    for places in combinations(range(size), len(records)):
        sources = {False: iter(readings), True: iter(records)}
        yield [next(sources[place in places]) for place in range(size)]


@pytest.mark.slow
@pytest.mark.parametrize("lag_s", [-0.01, 0.01], ids=["record first", "read-back first"])
def test_a_gust_has_its_line_in_each_order_of_arrival(tmp_path: FilePath, lag_s: float):
    readings = [(1, 17), (5, 60), (6, 100), (9, 50), (10, 17)]
    records = [
        (1 + lag_s, by_eva(0, 17)),
        (5 + lag_s, Attribution(Reason.SAFETY, 100, at(4), STORM)),
        (9 + lag_s, Attribution(Reason.HOLD_ENDED, 17, at(8))),
    ]
    for number, order in enumerate(interleavings(readings, records)):
        with closing(Store(tmp_path / str(number), T0)) as store:
            rig = Rig(store)
            for seconds, item in order:
                (rig.record if isinstance(item, Attribution) else rig.write)(seconds, BLIND, item)
            assert rig.lines() == A_GUST, order


def test_a_rule_that_dims_at_once_does_not_erase_the_persons_line(rig: Rig):
    rig.report(1, LEVEL, 80, by_eva(0, 80))
    rig.write(1.5, LEVEL, 20)
    rig.record(1.51, LEVEL, Attribution.of(STORM, None, 20, at(1.4)))
    assert rig.lines() == [Line(80, "eva"), Line(20, STORM)]


def test_a_wish_that_has_waited_does_not_take_over_an_earlier_travel(rig: Rig):
    rig.report(11, BLIND, 60, by_eva(10, 100))
    rig.write(12, BLIND, 100)
    rig.report(100, BLIND, 0, Attribution.of(STORM, None, 0, at(1)))
    assert rig.lines() == [Line(100, "eva"), Line(0, STORM)]


def stored(rig: Rig, texts: list[str]) -> list[Line]:
    rig.store.name([(LOGBOOK / BLIND, About(LINES))])
    rig.store.append(T0, [(LOGBOOK / BLIND, T0 + number * SECOND, text) for number, text in enumerate(texts)])
    return rig.lines()


def test_stored_steps_are_read(rig: Rig):
    texts = (FilePath(__file__).parent / "fixtures/logbook-steps.jsonl").read_text().splitlines()
    assert stored(rig, texts) == [Line(17, "eva"), Line(40, "eva"), A_GUST[1]]


def test_a_line_that_an_earlier_version_has_hidden_is_shown(rig: Rig):
    texts = [
        '[17,"eva","",[],"changed",""]',
        f'[100,"{STORM}","",[],"further","safety"]',
        '[17,"kvnode","",[],"further","hold_ended"]',
    ]
    assert stored(rig, texts) == A_GUST


def test_the_steps_of_travels_do_not_use_up_the_hour(rig: Rig):
    for number in range(4):
        steps = range(2, 101, 2) if number % 2 else range(98, -1, -2)
        rig.record(100 * number, BLIND, by_eva(100 * number, steps[-1]))
        for second, position in enumerate(steps, 100 * number + 1):
            rig.write(second, BLIND, position)
    assert rig.lines() == [Line(0, "eva"), Line(100, "eva")] * 2


def test_a_travel_without_an_end_is_bounded(rig: Rig):
    for second in range(3 * MOST_PER_HOUR):
        rig.report(second, BLIND, second % 2, by_hand(second, second % 2))
    assert [line.sort for line in rig.lines()] == ["changed", "busy"]


def test_a_travel_is_on_one_page_only_but_a_moment_may_lie_within_it(rig: Rig):
    rig.record(0, BLIND, by_eva(0, 0))
    for second, position in enumerate([60, 30, 0], 1):
        rig.write(second, BLIND, position)
    ((time, _, line),) = newest(rig.store, [BLIND], NEVER, 1)
    assert line.value == 0
    assert newest(rig.store, [BLIND], time, 1) == []
    assert newest(rig.store, [BLIND], time, 1, is_moment=True)[0][2].value == 30


def test_a_late_report_is_dated_by_when_it_happened(rig: Rig):
    rig.write(100, KEY, True, "bus/a [late 42.0 s]")
    assert newest(rig.store, [KEY], NEVER, 1)[0][0] == T0 + 58 * SECOND


def test_late_reports_keep_their_order_and_get_no_cause_from_another_time(rig: Rig):
    rig.report(1, LAMP, True, by_eva(0, True))
    rig.write(100, LAMP, False, "bus/a [late 50.0 s]")
    rig.write(100.1, LAMP, True, "bus/a [late 50.2 s]")
    rig.record(100.2, LAMP, by_hand(90, False))
    rig.write(100.3, LAMP, False, "bus/a [late 10.0 s]")
    assert rig.lines() == [Line(True, "eva"), Line(False), Line(True), Line(False, "device")]
