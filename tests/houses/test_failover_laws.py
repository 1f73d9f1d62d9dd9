"""Each law of a house with standbys catches a bug."""

from __future__ import annotations

import anyio
import pytest

from kvhouse.testing import failover_laws
from kvhouse.testing.generate_standbys import generate
from kvhouse.testing.search import breaches
from tests.houses.test_planted_bugs import Bug, plant, returns

ELECTION = "kvnode.building.election.election.Election"
REACHABILITY = "kvnode.building.election.reachability.Reachability"
HOUSE = """
hosts attic cellar
router
device bus modbus on attic
device phone notify on attic
contact home.bell on bus
contact home.motion on bus
action home.door on bus
relay home.lamp on bus
inbox home.notify on phone
rule home.door fires at home.bell
rule home.lamp follows home.motion
agent rules house on attic cellar
agent modbus bus on cellar
agent notify phone on cellar
agent series house on attic cellar
run 20 s
turn home.motion true
run 20 s
"""
STANDBY_LOST = "unplug cellar\nrun 9 s\npress home.bell\nrun 60 s\nheal\nrun 9 s"
LEAD_LOST = "power off attic\nsend home.notify hello on cellar\nrun 20 s\npress home.bell\nrun 50 s\nnew card in attic"


async def idle(*_, **__):
    await anyio.sleep_forever()


BUGS = {
    "the lead rests while its standby is silent": (
        STANDBY_LOST,
        Bug(0, "idle_hosts_do_not_matter", {f"{REACHABILITY}.are_all_silent": returns(True)}),
    ),
    "no host takes over": (LEAD_LOST, Bug(0, "outages_are_bounded", {f"{ELECTION}._is_replaceable": returns(False)})),
    "events during a takeover are missed": (
        LEAD_LOST,
        Bug(
            0,
            "messages_go_once",
            {
                "kvagents.notify.agent._Sender._catch_up": lambda _: idle,
                "kvagents.notify.agent._Sender._take_missed": returns(None),
                "kvagents.framework.tree.replay.Replay.to_topics": returns(None),
                "kvagents.framework.tree.replay.Replay._replay_event": returns(None),
            },
        ),
    ),
    "a dead host is not an error": (
        LEAD_LOST,
        Bug(0, "dead_hosts_are_reported", {"kvnode.building.election.reports.HostReports.report_down": returns(None)}),
    ),
    "recorders exchange nothing": (
        LEAD_LOST,
        Bug(0, "history_is_kept", {"kvagents.series.peers.Peers.run": lambda _: idle}),
    ),
}


def test_each_law_has_a_bug() -> None:
    assert {bug.law for _, bug in BUGS.values()} == {law.__name__ for law in failover_laws.LAWS}


@pytest.mark.slow
def test_the_laws_hold() -> None:
    assert breaches(generate(1), 1) == []


@pytest.mark.proof
def test_two_leads_that_meet_between_two_beats_do_not_fight() -> None:
    assert breaches(generate(275), 275) == []


@pytest.mark.proof
@pytest.mark.parametrize(("story", "bug"), BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(story: str, bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    text = f"{HOUSE}{story}\ncheck laws"
    assert breaches(text) == []
    plant(bug, monkeypatch)
    assert bug.law in [broken.law for broken in breaches(text)]
