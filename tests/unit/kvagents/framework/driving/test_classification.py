"""Where a report comes from. Each write goes out at the time 100."""

import pytest

from kvagents.framework.driving.classification import classify, effect_of, expect, implied_by
from kvagents.framework.driving.part.reports import ExpectedChange
from kvnode.model.causes import UNKNOWN
from tests.unit.kvagents.framework.driving.bench import T0, traits
from tests.unit.kvagents.framework.driving.states import (
    BLIND,
    BRIGHTNESS,
    BUTTON,
    DOOR,
    GATE_RELAY,
    LIGHT,
    LOCK,
    MOVE,
    NUMBER,
    SWITCH,
    THERMOSTAT,
    TILT,
    delivery_of,
    device_of,
    part_of,
    shared,
    with_rules,
)


def origin(part, value, now, *, is_first=False, is_held=False):
    before, part.reports.value = part.reports.value, value
    return classify(part, before, now, is_first=is_first, is_held=is_held).name


def written(described, start, value):
    part = part_of(described, start)
    expect(part, value, UNKNOWN, 100)
    return part


def announced(described, start, end):
    """The end is reported a second after the write, before the motor can be there."""
    device, part = device_of(described)
    device.reported(part, start, 0.0)
    expect(part, end, UNKNOWN, 100)
    device.tick(101, T0)
    device.reported(part, end, 0.0)
    return part


def test_a_write_explains_any_value_soon_and_a_closer_number_for_longer():
    for described, start, value, reported, limit_s, explained in [
        (SWITCH, "a", "b", "c", 5, "ANSWER"),
        (LOCK, "a", "b", "c", 12, "ANSWER"),
        (NUMBER, 10, 50, 5, 5, "ANSWER"),
        (NUMBER, 10, 50, 90, 5, "ANSWER"),
        (NUMBER, 10, 50, 20, 120, "PROGRESS"),
        (THERMOSTAT, 18, 22, 19, 3600, "PROGRESS"),
        (BLIND, None, 50, 90, 120, "PROGRESS"),
        (BLIND, 80, 20, 90, 5, "PROGRESS"),
    ]:
        found = [origin(written(described, start, value), reported, 100 + s) for s in (limit_s - 0.1, limit_s)]
        assert found == [explained, "PERSON"], (described.profile, reported)


@pytest.mark.parametrize(("described", "turn"), [(BLIND, "PERSON"), (DOOR, "REVERSAL")])
def test_a_motor_may_come_closer_or_pause_but_not_turn_or_pass_its_end(described, turn):
    for reported, now, expected in [(40, 110, "PROGRESS"), (52, 110, "PROGRESS"), (70, 110, turn), (70, 225, "PERSON")]:
        part = written(described, 100, 20)
        part.reports.value = 50
        part.reports.travel.on_progress(50, 105)
        assert origin(part, reported, now) == expected
    part = written(described, 21 + 9, 20)
    assert origin(part, 0, 110) == "PERSON"


@pytest.mark.parametrize(("start", "end", "expected"), [(0, 100, "PERSON"), (100, 0, "REVERSAL")])
def test_a_contact_says_open_at_once_so_closing_afterwards_is_no_reversal(start, end, expected):
    assert origin(announced(DOOR, start, end), start, 130) == expected


def test_a_late_report_of_an_overtaken_write_and_the_search_of_a_thermostat_are_answers():
    part = written(SWITCH, True, True)
    part.delivery = delivery_of(True, overtakes=False)
    assert origin(part, False, 500) == "ANSWER"
    for described, error, now, expected in [
        (THERMOSTAT, "out_of_range", 129, "ANSWER"),
        (THERMOSTAT, "out_of_range", 130, "PERSON"),
        (THERMOSTAT, "read_back", 129, "PERSON"),
        (NUMBER, "out_of_range", 129, "PERSON"),
    ]:
        part = written(described, 18, 22)
        part.error, part.tried_at = error, 100
        assert origin(part, 16, now) == expected
    part = written(THERMOSTAT, 18, 22)
    part.writing = delivery_of(22)
    assert origin(part, 16, 500) == "ANSWER"


def test_a_group_explains_what_fits_its_value():
    for described, before, implied, reported, expected in [
        (SWITCH, False, True, True, "GROUP"),
        (SWITCH, True, True, False, "PERSON"),
        (SWITCH, True, None, False, "GROUP"),
        (NUMBER, 10, 50, 30, "GROUP"),
        (NUMBER, 10, 50, 5, "PERSON"),
        (NUMBER, None, 50, 30, "PERSON"),
        (BLIND, 10, 50, 5, "GROUP"),
    ]:
        for now in (114.9, 115):
            part = part_of(described, before)
            part.reports.on_group_write(ExpectedChange(115, implied))
            assert origin(part, reported, now) == (expected if now < 115 else "PERSON")


def test_a_brightness_explains_the_lamp_coming_on_for_five_seconds_or_while_it_is_awaited():
    _, lamp, level = device_of(LIGHT, BRIGHTNESS)
    expect(level, 40, UNKNOWN, 100)
    assert lamp.reports.part_effect.cause.via == BRIGHTNESS.src
    found = [origin(lamp, value, now) for value, now in [(True, 104.9), (False, 104.9), (True, 105)]]
    assert found == ["OTHER_PART", "PERSON", "PERSON"]
    level.delivery = delivery_of(40)
    assert origin(lamp, True, 200) == "PERSON"
    level.delivery.begin_attempt(100, None)
    assert origin(lamp, True, 200) == "OTHER_PART"
    _, lamp, level = device_of(LIGHT, BRIGHTNESS)
    expect(lamp, True, UNKNOWN, 100)
    assert [origin(level, 7, now) for now in (104.9, 105)] == ["OTHER_PART", "PERSON"]
    _, blind, tilt = device_of(BLIND, TILT)
    expect(blind, 0, UNKNOWN, 100)
    assert [origin(tilt, 7, now) for now in (224.9, 225)] == ["OTHER_PART", "PERSON"]


def test_a_first_reading_is_a_persons_only_if_no_outage_explains_it():
    for described, expected in [
        (SWITCH, "PERSON"),
        (with_rules(SWITCH, restore=True), "RETURN"),
        (GATE_RELAY, "RETURN"),
    ]:
        assert [origin(part_of(described), True, 0, is_first=first) for first in (True, False)] == [expected, "PERSON"]
    part = part_of(SWITCH)
    part.presence.on_start(0, must_read=False, may_be_outdated=True)
    cases = [(True, True), (True, False), (False, False)]
    assert [origin(part, True, 0, is_first=a, is_held=b) for a, b in cases] == ["RETURN", "LOST_HOST", "PERSON"]
    part.presence.on_power_cut(10, tells_absence=False)
    assert [origin(part, True, now) for now in (309, 310)] == ["RETURN", "PERSON"]


@pytest.mark.parametrize(
    ("position", "is_down", "travel"),
    [(50, True, (50, 0, 130)), (25, False, (25, 100, 145)), (96, False, (96, 100, 105)), (None, True, (None, 0, 160))],
)
def test_up_and_down_take_their_share_of_a_minute(position, is_down, travel):
    _, blind, move = device_of(BLIND, MOVE)
    blind.reports.value = position
    expect(move, is_down, UNKNOWN, 100)
    found = move.reports.travel
    assert (found.start, found.end, found.until, found.begun, found.nearest) == (*travel, 100, position)


def test_a_travel_begins_where_the_motor_is_known_to_be():
    assert written(BLIND, 51, 50).reports.travel is written(BLIND, 0, "up").reports.travel is None
    unread = part_of(traits("on", "cover", answers=False))
    unread.reports.on_accepted(30, None, is_read=False)
    expect(unread, 80, UNKNOWN, 100)
    assert (unread.reports.travel.start, unread.reports.travel.until) == (30, 130)
    for now, start in [(160, 0), (161, 100)]:
        blind = announced(BLIND, 0, 100)
        expect(blind, 50, UNKNOWN, now)
        assert blind.reports.travel.start == start


def test_a_write_to_a_group_implies_values_at_its_members():
    _, lamp, level = device_of(LIGHT, BRIGHTNESS)
    lamp.reports.value = False
    for write, values in [
        (shared(LIGHT, True), [True, None]),
        (shared(BRIGHTNESS, 0), [False, 0]),
        (shared(NUMBER, 3), [None, None]),
        (shared(BUTTON, True), [None, None]),
    ]:
        assert [implied_by(write, part) for part in (lamp, level)] == values
    assert effect_of(shared(LIGHT, True), True, 100) == (115, True, None, None)
    effect = effect_of(shared(BLIND, 0)._replace(cause=UNKNOWN), None, 100)
    assert effect == (225, None, UNKNOWN._replace(via=BLIND.src), 0)
