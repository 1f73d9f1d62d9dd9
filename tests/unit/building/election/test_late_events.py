"""Which events of a host that was silent still count."""

from __future__ import annotations

import pytest

from kvnode.building.election.late_events import FLUSH_S, LINK_S, LateEvents
from kvnode.core.messages import Event
from kvnode.core.path import Path


def event(host: str, path: str = "mqtt.window", author: str = "mqtt/zigbee") -> Event:
    return Event(host, 1, 1, Path.parse(path), b"\xc3", author, None)


def after_a_move(newer: Event) -> LateEvents:
    """Attic is silent from second 0, and another host sends an event at second 1."""
    late = LateEvents()
    late.note_unheard(["attic"], 0)
    assert not late.is_overtaken(newer, 1)
    return late


def test_an_overtaken_event_is_dropped_before_and_just_after_the_first_beat():
    late = after_a_move(event("cellar"))
    assert late.is_overtaken(event("attic"), 5)
    late.note_unheard([], 5)
    assert late.is_overtaken(event("attic"), 5 + FLUSH_S / 2)
    assert not late.is_overtaken(event("cellar"), 5 + FLUSH_S / 2)
    assert not late.is_overtaken(event("attic"), 5 + FLUSH_S)


@pytest.mark.parametrize("other", [event("cellar", path="mqtt.door"), event("cellar", author="mqtt/tasmota")])
def test_a_late_event_counts_if_nothing_has_replaced_it(other):
    assert not after_a_move(other).is_overtaken(event("attic"), 5)


def test_late_events_of_one_host_do_not_replace_one_another():
    assert not after_a_move(event("attic")).is_overtaken(event("attic"), 5)


def test_an_event_after_the_return_replaces_nothing():
    late = after_a_move(event("cellar", path="mqtt.door"))
    late.note_unheard([], 5)
    assert not late.is_overtaken(event("cellar"), 5.1)
    assert not late.is_overtaken(event("attic"), 5.2)


def test_beats_always_count():
    assert not after_a_move(event("cellar", "@.beat", "node")).is_overtaken(event("attic", "@.beat", "node"), 5)


def test_nothing_is_collected_for_a_host_that_stays_away():
    late = after_a_move(event("cellar"))
    for now in (LINK_S, LINK_S + 1):
        late.note_unheard(["attic"], now)
        assert not late.is_overtaken(event("cellar"), now)
    assert not late.is_overtaken(event("attic"), LINK_S + 2)
