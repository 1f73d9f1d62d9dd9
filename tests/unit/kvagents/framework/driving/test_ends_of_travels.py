"""A blind is remembered where it has ended, although its last step is within the tolerance."""

from __future__ import annotations

import pytest

from tests.unit.kvagents.framework.driving.bench import Bench, traits
from tests.unit.kvagents.framework.driving.test_motors import travels, venetian

WAYS = [(20, 60, 98, 100), (20, 96, 98, 100), (20, 97, 98, 99, 100)]


def lowered():
    blind = venetian()
    blind.command(on=0)
    travels(blind, 50, 0)
    blind.run(300)
    return blind


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("by", ["eva", "device"])
def test_up_is_remembered_as_open(way, by):
    blind = lowered()
    if by == "eva":
        blind.command(move=False)
    travels(blind, *way)
    decision = blind.decision()
    assert (decision.by, decision.goal, decision.cause["value"]) == (by, 100, 100)
    blind.impose("on", 0)
    travels(blind, 50, 0)
    blind.impose("on", None)
    assert blind.written[-1] == 100


def test_on_its_way_up_names_the_end_as_what_was_asked_for():
    blind = lowered()
    blind.command(move=False)
    travels(blind, 20, 40)
    assert (blind.decision().cause["by"], blind.decision().cause["value"]) == ("eva", 100)
    blind.command(stop=True)
    travels(blind, 45)
    assert (blind.decision().goal, blind.decision().cause["value"]) == (45, 45)


@pytest.mark.parametrize("command", [{"move": False}, {"on": 100}])
def test_a_stop_explains_the_position_that_was_reported_just_before_it(command):
    blind = lowered()
    blind.command(**command)
    travels(blind, 20, 40)
    blind.command(stop=True)
    blind.run(10)
    assert (blind.decision().cause["value"], blind.decision().cause["via"]) == (40, ("stop",))


def test_a_stop_at_rest_explains_nothing():
    blind = lowered()
    blind.command(stop=True)
    assert "via" not in blind.decision().cause


def test_the_value_to_restore_follows_too():
    blind = Bench(traits("on", "cover", restore=True), on=0)
    blind.run(300)
    travels(blind, 60, 98, 100)
    blind.impose("on", 0)
    assert blind.decision().afterwards == 100


def test_a_position_that_was_asked_for_stays_the_one_to_go_back_to():
    blind = lowered()
    blind.command(on=17)
    travels(blind, 10, 17)
    travels(blind, 18, 19, 18, 16, 15, every_s=600)
    assert blind.decision().goal == 17


def test_up_counts_as_open_for_a_blind_that_stops_just_short():
    blind = lowered()
    blind.command(move=False)
    travels(blind, 60, 98)
    assert blind.decision().goal == 100


def test_nothing_moves_the_value_to_go_back_to_during_a_safety_hold():
    blind = lowered()
    travels(blind, 30, 60)
    blind.impose("tilt", 100)
    travels(blind, 61, 62, 60, 80, 98, 100)
    assert (blind.decision().goal, blind.decision().afterwards) == (60, 60)
