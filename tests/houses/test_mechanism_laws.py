"""Each law of doors, blinds, groups and pulses catches a bug in a random house that has them."""

from __future__ import annotations

import pytest

from kvhouse.testing import mechanism_laws
from kvhouse.testing.generate_mechanisms import generate
from kvhouse.testing.search import breaches
from tests.houses.test_planted_bugs import DRIVING, Bug, plant, returns

CLASSIFICATION = f"{DRIVING}.classification"
DEVICES = f"{DRIVING}.followed_devices.FollowedDevices"
OPENS_A_WAY = f"{DRIVING}.followed_devices.opens_a_way"
BUGS = {
    "dimming is a hand on the switch": Bug(
        40, "one_judge_of_hands", {f"{CLASSIFICATION}._follows_another_part": returns(False)}
    ),
    "the rules ignore the record of manual changes": Bug(
        66,
        "one_judge_of_hands",
        {"kvagents.rules.arbitration.device_agents.DeviceAgents.manual_change_at": returns(None)},
    ),
    "a blind's travel is a person": Bug(
        0, "own_effects_end_no_hold", {f"{CLASSIFICATION}._on_its_travel": returns(None)}
    ),
    "a group has no members": Bug(68, "own_effects_end_no_hold", {f"{DEVICES}.relatives": returns(None)}),
    "a door is a blind": Bug(31, "stopped_doors_stay", {OPENS_A_WAY: returns(False)}),
    "a silent gate has lost its command": Bug(18, "writes_have_causes", {OPENS_A_WAY: returns(False)}),
    "a tilt goes out at once": Bug(1, "tilts_wait", {f"{DRIVING}.slats._travel_ends": returns(0.0)}),
}


def test_each_law_has_a_bug() -> None:
    assert {bug.law for bug in BUGS.values()} >= {law.__name__ for law in mechanism_laws.LAWS}


@pytest.mark.slow
def test_the_laws_ask_no_more_than_one_contact_can_tell() -> None:
    house = generate(6)
    assert "{contacts: 1}" in house
    assert breaches(house, 6) == []


@pytest.mark.proof
@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    assert breaches(generate(bug.seed), bug.seed) == []
    plant(bug, monkeypatch)
    assert bug.law in [broken.law for broken in breaches(generate(bug.seed), bug.seed)]
