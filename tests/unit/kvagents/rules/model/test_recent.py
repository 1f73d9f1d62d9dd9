"""The record of a value's past. A period of an hour has summaries of one minute."""

import pytest

from kvagents.rules.model.recent import Record
from kvagents.rules.parsing.recent import Recent
from tests.unit.kvagents.rules.bench import NOON, SECOND, home

START = NOON.timestamp()
FUNCTIONS = ("sum_over", "mean_over", "min_over", "max_over", "change_over")


def note(record, value, written_s, now_s=None, **more):
    record.note(value, NOON + written_s * SECOND, NOON + (written_s if now_s is None else now_s) * SECOND, **more)


def record_of(reports, until_s, *, period_s=3600, is_counter=False):
    """The value is looked at every 30 s."""
    record = Record(period_s, is_counter)
    for now_s in range(0, until_s + 1, 30):
        written_s = max(time for time in reports if time <= now_s)
        note(record, reports[written_s], written_s, now_s)
    return record


def test_each_function_covers_the_period_and_no_more():
    reports = {0: 90, 540: 10, 1500: 30, 3300: 20}
    # From 600 s on: a quarter of an hour at 10, half an hour at 30, and a quarter at 20
    assert [record_of(reports, 4200).result(how) for how in FUNCTIONS] == [50, 22.5, 10, 30, 10]
    assert record_of(reports, 4140).result("max_over") == 90
    assert len(record_of(reports, 9000).summaries) == 61


def test_a_report_within_a_summary_counts_from_its_own_time():
    assert record_of({0: 0, 1845: 80}, 3600).result("mean_over") == 39


def test_there_is_a_result_one_summary_before_the_period_is_full():
    assert [record_of({0: 0.25}, until_s).result("mean_over") for until_s in (3510, 3540)] == [None, 0.25]
    assert record_of({0: "text"}, 3600).result("mean_over") is None


@pytest.mark.parametrize(("is_counter", "reading", "change"), [(True, 89, 89), (True, 90, -10), (False, 89, -11)])
def test_a_counter_that_falls_by_more_than_a_tenth_has_started_again(is_counter, reading, change):
    assert record_of({0: 100, 600: reading}, 3600, is_counter=is_counter).result("change_over") == change


@pytest.mark.parametrize(("period_s", "gap_s"), [(600, 300), (3600, 360)])
def test_a_value_holds_through_a_gap_of_five_minutes_or_a_tenth_of_the_period(period_s, gap_s):
    for more_s, result in [(0, 5), (1, None)]:
        record = record_of({0: 5}, period_s, period_s=period_s)
        note(record, 5, 0, period_s + gap_s + more_s)
        assert record.result("min_over") == result


def test_a_repeated_report_adds_to_a_sum_and_is_a_change_only_of_an_event():
    assert record_of({0: 2, 600: 2, 1200: 2}, 3600).result("sum_over") == 4
    for is_event, since_s in [(False, 100), (True, 60)]:
        record = Record(0, False)
        for written_s, now_s in [(0, 10), (40, 50), (40, 100)]:
            note(record, True, written_s, now_s, is_event=is_event)
        assert record.result("since") == since_s


@pytest.mark.parametrize("written_s", [500, -START])
def test_a_change_with_an_impossible_date_counts_from_its_arrival(written_s):
    record = Record(0, False)
    note(record, 1, written_s, 10)
    assert record.result("since") == 0
    note(record, 1, written_s, 30)
    assert record.result("since") == 20


def test_the_stored_form_is_read_back():
    record = record_of({0: 4, 30: 6}, 30)
    note(record, 6, 40, 50)
    entry = record.entry()
    times = {"began": START, "time": START + 50, "reported": START + 40, "changed": START + 30}
    assert entry == {"value": 6, **times, "summaries": [[START // 60, 4, 6, 12, 2, 4 * 30 + 6 * 20, 50]]}
    recent = Recent("sum_over", home("x"), 3600, is_counter=True)
    copy = Record.from_entry(recent, entry)
    assert (copy.entry(), copy.period_s, copy.is_counter) == (entry, 3600, True)
    for damaged in (None, {}, entry | {"time": "noon"}, entry | {"summaries": 3}):
        assert Record.from_entry(recent, damaged) == Record(3600, True)


@pytest.mark.parametrize(
    ("period_s", "first", "second", "written_s", "now_s", "is_stored"),
    [
        (7200, 1, 2, 59, 59, False),
        (7200, 1, 2, 60, 60, True),
        (7200, 1, 1, 60, 60, True),
        (7200, 1, 1, 0, 119, False),
        (7200, 1, 1, 0, 120, True),
        (0, 1, 2, 59, 59, False),
        (0, 1, 2, 60, 60, True),
        (0, 1, 1, 500, 500, False),
        (0, False, True, 1, 1, True),
        (0, "a", "b", 1, 1, True),
    ],
)
def test_numbers_are_stored_once_a_minute_at_most(period_s, first, second, written_s, now_s, is_stored):
    record = Record(period_s, False)
    note(record, first, 0)
    before = record.entry()
    note(record, second, written_s, now_s)
    assert (record.entry() != before) is is_stored


def test_a_report_that_has_arrived_late_counts_from_when_it_was_written():
    for written_s, mean in [(1800, 40), (1740, 40 + 80 / 60), (1700, 39)]:
        record = record_of({0: 0}, 1740)
        for now_s in range(1845, 3601, 15):
            note(record, 80, written_s, now_s)
        assert record.result("mean_over") == pytest.approx(mean)
