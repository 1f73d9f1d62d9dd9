"""Each law of ill hosts catches a bug."""

from __future__ import annotations

import pytest

from kvhouse.testing import fitness_laws
from kvhouse.testing.search import breaches
from tests.houses.test_planted_bugs import Bug, plant, returns

ELECTION = "kvnode.building.election.election.Election"
SEEDS = range(6)
"""They decide which packets are lost. Only some losses lead a standby astray."""
HOUSE = """
hosts attic cellar
router
device bus knx on attic
contact home.motion on bus
relay home.lamp on bus
rule home.lamp follows home.motion
agent rules house on attic cellar
agent knx bus on cellar
run 16 s
expect attic leads
"""
LEAD_LOSES_GATEWAY = "cut attic from bus\nrun 100 s"
BUGS = {
    "a lead never resigns": (
        LEAD_LOSES_GATEWAY,
        Bug(0, "ill_leads_give_way", {f"{ELECTION}._should_resign": returns(False)}),
    ),
    "a standby takes its own lost packets for the lead's death": (
        "cellar loses 50 % of its packets\nrun 150 s",
        Bug(0, "leads_do_not_flap", {f"{ELECTION}._expects_silence": returns(False)}),
    ),
    "an ill host says nothing": (
        LEAD_LOSES_GATEWAY,
        Bug(0, "ill_hosts_are_reported", {"kvnode.building.election.reports.network_faults": returns([])}),
    ),
}


def test_each_law_has_a_bug() -> None:
    assert {bug.law for _, bug in BUGS.values()} == {law.__name__ for law in fitness_laws.LAWS}


@pytest.mark.proof
@pytest.mark.parametrize(("story", "bug"), BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(story: str, bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    text = f"{HOUSE}{story}\ncheck laws"
    assert not any(breaches(text, seed) for seed in SEEDS)
    plant(bug, monkeypatch)
    assert bug.law in (broken.law for seed in SEEDS for broken in breaches(text, seed))
