"""Each law for hosts that meet catches a bug, and only the decisions of a deposed instance are fenced."""

from __future__ import annotations

from pathlib import Path

import anyio
import pytest

from kvhouse.testing import merge_laws, play, run_house
from kvhouse.testing.generate_meetings import generate
from kvhouse.testing.search import breaches
from kvnode.client import Put, Refused
from tests.houses.test_planted_bugs import DRIVING, MACHINE, Bug, plant, returns

pytestmark = pytest.mark.slow
SCENARIOS = Path(__file__).with_name("scenarios")


def story(name: str, until: str, more: str = "") -> str:
    """Return the steps of a scenario up to a line, without its expectations, and then those in `more`."""
    lines = (SCENARIOS / f"{name}.txt").read_text().partition(f"\n{until}\n")[0].splitlines()
    return "\n".join([*(line for line in lines if "expect " not in line), until, more, "check laws"])


def writes_own_reading_again(original):
    async def merge_readings(kv, agent, points, feeds, hosts):
        for path, feed in list(feeds.items()):
            if feed._written is not None:
                await kv.set(path, feed._written.value)

    return merge_readings


def hides_readings_of_a_deposed_host(original):
    def dispatch(self, change):
        if change.path[0] == "@" or not self._fence.is_deposed(change.author, change.node):
            original(self, change)

    return dispatch


LEAK = story("leak-on-the-other-side-of-a-split", "heal")
BUGS = {
    "the lead writes its older reading again": (
        LEAK,
        Bug(0, "readings_survive", {"kvagents.framework.running.agent.merge_readings": writes_own_reading_again}),
    ),
    "the readings of a deposed instance are void": (
        LEAK,
        Bug(
            0,
            "rules_see_the_tree",
            {"kvagents.framework.tree.follower.Follower._dispatch_change": hides_readings_of_a_deposed_host},
        ),
    ),
    "a hold belongs to one instance": (
        story("hold-and-a-standby-that-starts-first", "power on attic", "recover\npress home.motion"),
        Bug(0, "holds_last", {f"{MACHINE}.merge": returns(None), f"{DRIVING}.manual.is_waiting_hold": returns(False)}),
    ),
    "data is not a sign of life": (
        story("standby-on-a-narrow-link", "run 120 s"),
        Bug(0, "slow_is_not_dead", {"kvnode.building.election.election.Election.note_traffic": returns(None)}),
    ),
}


def test_each_law_has_a_bug() -> None:
    assert {bug.law for _, bug in BUGS.values()} == {law.__name__ for law in merge_laws.LAWS}


def test_the_laws_hold() -> None:
    assert breaches(generate(1), 1) == []


@pytest.mark.proof
@pytest.mark.parametrize(("text", "bug"), BUGS.values(), ids=BUGS)
def test_a_law_catches_the_bug(text: str, bug: Bug, monkeypatch: pytest.MonkeyPatch) -> None:
    assert breaches(text) == []
    plant(bug, monkeypatch)
    assert bug.law in [broken.law for broken in breaches(text)]


async def two_hosts(house):
    """The device's agent is ``mqtt/house``. Return the lamp that a rule sets from a helper and from a topic."""
    for host in ("attic", "cellar"):
        await house.add_host(host)
    house.add_router()
    await house.add_device("house", "mqtt", "attic")
    await house.add_device("bus", "modbus", "cellar")
    lamp = await house.wire("setpoint", "home.lamp", "bus")
    await house.load(
        {
            "home.wanted": 0,
            "agent.mqtt.house.dial": {"topic": "dial", "dest": "home.wanted"},
            "agent.rules.house.lamp": {"when": "home.wanted", "do": {"home.lamp": {"expr": "value"}}},
        }
    )
    await house.add_agent("mqtt", "house", "cellar")
    for host in ("attic", "cellar"):
        await house.add_agent("rules", "house", host)
    await anyio.sleep(15)
    return lamp


def test_an_mqtt_login_with_the_name_of_the_agent_counts_on_a_standby_and_during_a_takeover() -> None:
    async def live(house):
        lamp = await two_hosts(house)
        async with house.client("cellar") as broker:
            await broker.set("home.wanted", 1, author="mqtt/house")
            await anyio.sleep(1)
            house.power_off("attic")
            await anyio.sleep(1)
            await broker.send("mqtt.dial", "2", author="mqtt/house")
        await anyio.sleep(9)
        return [move.value for move in lamp.writes]

    assert run_house(live) == [1, 2]


def test_a_standby_refuses_the_decisions_of_an_agent_that_is_active_elsewhere() -> None:
    async def live(house):
        await two_hosts(house)
        async with house.client("cellar") as kv:
            with pytest.raises(Refused, match="rules/house is active on another host"):
                await kv.set("home.lamp.set", 5, author="rules/house.lamp")

    run_house(live)


def test_a_reading_that_has_waited_in_a_hung_host_counts_unless_there_is_a_newer_one() -> None:
    async def story(house):
        house.add_router()
        for host in ("attic", "cellar"):
            await house.add_host(host)
        await house.add_device("bus", "knx", "attic")
        await house.add_agent("knx", "bus", "cellar")
        await anyio.sleep(16)
        async with house.client("attic") as hung, house.client("cellar") as successor:
            house.suspend("attic")
            await anyio.sleep(5)
            await successor.set("home.level", 2, author="knx/bus")
            house.wake("attic")
            with pytest.raises(Refused, match="has hung"):
                await hung.batch([Put("home.level", 1), Put("home.leak", True)], author="knx/bus")
            await anyio.sleep(5)
            return [(await successor.get(path)).value for path in ("home.level", "home.leak")]

    assert run_house(story) == [2, True]


SCENE_ON_THE_FAR_SIDE = """
    hosts attic cellar
    router
    device bus modbus on attic
    relay home.lamp on bus
    action home.chime on bus
    entry agent.rules.house.film {when: home.film, do: {home.lamp: true, home.chime: true}}
    agent rules house on attic
    agent modbus bus on cellar
    agent rules house on cellar
    run 60 s
    split off cellar, sharing router
    run 18 s
    send home.film true on cellar
"""


@pytest.mark.parametrize(
    ("meanwhile", "check", "writes"),
    [
        ("run 5 s", "expect no errors", [True]),
        ("run 90 s", "expect error missed at rules.house.film", []),
        ("set home.lamp true on attic\nset home.lamp false on attic", "expect no errors", [True, False]),
    ],
    ids=["soon", "too late", "replaced"],
)
def test_a_scene_that_the_other_lead_could_not_deliver(meanwhile: str, check: str, writes: list[bool]) -> None:
    channels = play(f"{SCENE_ON_THE_FAR_SIDE}{meanwhile}\nheal\nrun 40 s\n{check}").channels
    assert [write.value for write in channels["home.lamp"].writes] == writes
    assert channels["home.chime"].writes == []


@pytest.mark.parametrize("change", ["set home.lamp false on cellar", "turn home.lamp false"])
def test_a_scene_that_the_other_lead_has_delivered_is_not_repeated(change: str) -> None:
    scene = SCENE_ON_THE_FAR_SIDE.replace("sharing router", "sharing bus")
    lamp = play(f"{scene}run 10 s\n{change}\nrun 5 s\nheal\nrun 40 s\nexpect no errors").channels["home.lamp"]
    assert [write.value for write in lamp.writes].count(True) == 1
