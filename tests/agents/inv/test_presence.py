"""Who is at home, in virtual time. The family's story "coming_home" has the real kernel."""

from __future__ import annotations

import json
from ipaddress import IPv4Network
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest

from kvagents.framework.planning.config import Config
from kvagents.inv.agent import Inv
from kvagents.inv.presence import lan
from kvagents.inv.presence.phones import Look, Neighbour
from kvagents.rules.agent import Rules
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.text.value_text import parse_json
from kvnode.model.points import Points
from tests.support.virtual_node import VirtualNode, anyio_backend, running, wall

__all__ = ["anyio_backend"]
pytestmark = [pytest.mark.anyio, pytest.mark.slow]

ROOT, ENTRY, EVA = "agent.inv.house", "agent.inv.house.eva", "home.people.eva"
MAC, ROUTER = "02:00:00:00:00:07", "192.0.2.1"
TOPIC = "mqtt.owntracks.eva.phone"
FIXTURE = FilePath(__file__).parents[2] / "fixtures/house-entries/presence.jsonl"


class Kernel:
    """A neighbour table: an answer counts for 30 s, and after that only a packet makes it ask again."""

    def __init__(self) -> None:
        self.devices = {ROUTER: "00:00:00:00:00:01", "192.0.2.7": MAC}
        self.probed: list[str] = []
        self._entries: dict[str, tuple[str, float]] = {}

    def probe(self, addresses: list[str]) -> None:
        now = anyio.current_time()
        self.probed += addresses
        for address in addresses:
            if address not in self._entries or now - self._entries[address][1] >= 30:
                self._entries.pop(address, None)
                if address in self.devices:
                    self._entries[address] = self.devices[address], now

    def look(self, now: float) -> Look:
        known = [Neighbour(address, mac, now - at < 30 or None, at) for address, (mac, at) in self._entries.items()]
        return Look(known, [IPv4Network("192.0.2.0/28")], [ROUTER])


@pytest.fixture(autouse=True)
def kernel(monkeypatch: pytest.MonkeyPatch) -> Kernel:
    made = Kernel()
    monkeypatch.setattr(lan, "look", made.look)
    monkeypatch.setattr(lan, "probe", made.probe)
    return made


def house(entries: dict[str, Any] | None = None, **sources: Any) -> VirtualNode:
    return VirtualNode({ROOT: {"neighbours": False}, ENTRY: {"dest": EVA, "grace": 120, **sources}, **(entries or {})})


async def after(seconds: float, tree: VirtualNode) -> Any:
    """Return the person's value, or its quality unless that is fresh."""
    await anyio.sleep(seconds)
    points = Points()
    for path, value in tree.entries.items():
        points.take(path, value)
    reading = None if tree.at(EVA) is None else await tree.get(EVA)
    verdict = points.judge(Path.parse(EVA), reading, wall())
    return reading.value if verdict.is_fresh else str(verdict.quality)


def transition(event: str, desc: str = "Home", ago_s: int = 0, acc: int = 10) -> bytes:
    fields = {"_type": "transition", "event": event, "desc": desc, "tst": int(wall().timestamp()) - ago_s}
    return json.dumps(fields | {"lat": 52.51234, "lon": 13.4, "acc": acc, "wtst": 1}).encode()


@pytest.mark.parametrize("phone", [MAC.replace(":", "-"), "192.0.2.7", "Evas-iPhone"])
async def test_a_phone_may_sleep_and_arrives_at_once(kernel: Kernel, phone: str):
    tree = house({"inv.seen." + MAC.replace(":", "::"): {"address": "192.0.2.7", "name": "evas-iphone"}}, phone=phone)
    async with running(Inv(), tree):
        assert await after(3, tree) is True
        for absent_s, state in ((110, True), (170, False)):
            del kernel.devices["192.0.2.7"]
            assert await after(absent_s, tree) is state
            kernel.devices["192.0.2.7"] = MAC
            assert await after(7, tree) is True
        assert (tree.written(EVA), tree.errors()) == ([True, False, True], [])


async def test_a_phone_with_a_new_address_is_found_again(kernel: Kernel):
    tree = house(phone=MAC, grace="3 min")
    async with running(Inv(), tree, wait_s=5):
        kernel.devices["192.0.2.9"] = kernel.devices.pop("192.0.2.7")
        assert await after(300, tree) is True
        assert tree.written(EVA) == [True]


@pytest.mark.parametrize("outage_at_s", [5, 25])
async def test_a_reboot_of_the_router_switches_nothing_off(kernel: Kernel, outage_at_s: int):
    rule = {"while": EVA, "do": {"home.lamp": True}, "else": {"home.lamp": False}}
    tree = house({"agent.rules.house.lamp": rule}, phone=MAC, grace=15)
    async with running(Inv(), tree), running(Rules(), tree, wait_s=outage_at_s):
        devices, kernel.devices = kernel.devices, {}
        assert await after(100, tree) == "unknown"
        assert tree.errors() == [f"phones cannot be found, because the router {ROUTER} does not answer"]
        kernel.devices = {ROUTER: devices[ROUTER]}
        await anyio.sleep(10)
        kernel.devices = devices
        assert await after(30, tree) is True
        assert (tree.written(EVA), tree.written("home.lamp"), tree.errors()) == ([True], [True], [])


async def test_the_next_instance_gives_a_sleeping_phone_its_grace_time(kernel: Kernel):
    tree = house({EVA: True}, phone=MAC)
    del kernel.devices["192.0.2.7"]
    async with running(Inv(), tree):
        assert await after(100, tree) is True
        assert await after(60, tree) is False


async def test_nothing_is_probed_without_a_phone(kernel: Kernel):
    tree = house({"home.switch": False}, value="home.switch")
    async with running(Inv(), tree):
        assert await after(60, tree) is False
        tree.put(ROOT, {"neighbours": False, "interval": 5})
        assert (await after(60, tree), kernel.probed) == (False, [])


async def test_one_source_is_enough_to_be_at_home_and_all_are_needed_to_leave():
    tree = house({"home.a": "on", "home.b": "not_home"}, value=["home.a", "home.b"])
    async with running(Inv(), tree):
        tree.put("home.b", ABSENT)
        assert await after(1, tree) is True
        tree.put("home.a", False)
        assert await after(600, tree) == "unknown"
        assert tree.errors() == ["home.people.eva: home.b is missing"]
        tree.put("home.b", 0)
        assert [await after(119, tree), await after(2, tree), tree.errors()] == [True, False, []]


async def test_owntracks_enters_and_leaves():
    tree = house(owntracks="eva")
    async with running(Inv(), tree):
        assert await after(1, tree) == "missing"
        await tree.send(f"{TOPIC}.event", transition("enter"))
        assert await after(1, tree) is True
        ignored = [transition("leave", "Work"), transition("leave", ago_s=60), b"{", b"[]", b'{"_type": "lwt"}']
        for payload in (*ignored, b'{"_type": "location", "lat": 1, "lon": 2, "tst": 1e400}'):
            await tree.send(TOPIC, payload)
        assert await after(600, tree) is True
        await tree.send(f"{TOPIC}.event", transition("leave"))
        assert [await after(119, tree), await after(2, tree)] == [True, False]
        tree.put(TOPIC, json.dumps({"_type": "location", "inregions": ["home"], "tst": wall().timestamp()}))
        assert await after(1, tree) is True
        assert "52.51234" not in str(tree.entries)
        assert tree.at("@.volatile.inv.house." + str(Path(("mqtt.owntracks.eva.#",)))) is not None


async def test_owntracks_is_heard_across_a_restart_and_is_lost_when_silent():
    tree = house(owntracks="eva/phone", grace=0, silence="10 min", positions=True)
    async with running(Inv(), tree, crash=True):
        await tree.send(f"{TOPIC}.event", transition("enter"))
        await anyio.sleep(1)
        assert tree.at(f"{EVA}.latitude") == 52.51234
    await tree.send(f"{TOPIC}.event", transition("leave"))
    async with running(Inv(), tree, wait_s=60):
        assert tree.written(EVA)[-1] is False
        assert await after(700, tree) == "unknown"
        assert "OwnTracks has been silent" in tree.errors()[0]


def location(*regions: str, acc: int = 10) -> bytes:
    """Like the older apps, this leaves out an empty list."""
    fields = {"_type": "location", "tst": int(wall().timestamp()), "lat": 52.5, "lon": 13.4, "acc": acc}
    return json.dumps(fields | ({"inregions": regions} if regions else {})).encode()


async def test_owntracks_lists_regions_with_a_suffix_or_not_at_all():
    tree = house(owntracks="eva", grace=0)
    async with running(Inv(), tree):
        for regions, state in ((["Home|1|2"], True), ([], False), (["Work"], False), (["Town", "home"], True)):
            await tree.send(TOPIC, location(*regions))
            assert await after(60, tree) is state
        assert tree.errors() == []


async def test_a_region_with_another_name_is_reported_and_is_not_away():
    tree = house(owntracks="eva", grace=0)
    async with running(Inv(), tree):
        await tree.send(TOPIC, location("Zuhause"))
        assert await after(60, tree) == "missing"
        assert "the region 'Zuhause', but never home" in tree.errors()[0]
        tree.put(ENTRY, tree.at(ENTRY) | {"region": "Zuhause"})
        await anyio.sleep(5)
        await tree.send(TOPIC, location("Zuhause"))
        assert (await after(60, tree), tree.written(EVA), tree.errors()) == (True, [True], [])


async def test_the_position_of_a_cell_tower_is_not_an_arrival():
    tree = house(owntracks="eva", grace=0, silence="10 min")
    async with running(Inv(), tree):
        for payload in (transition("leave", acc=2000), transition("enter", acc=2000), location("home", acc=2000)):
            await tree.send(TOPIC, payload)
            assert await after(10, tree) is False
        assert await after(700, tree) == "unknown"
        assert "uncertain by more than 500 m" in tree.errors()[0]
        await tree.send(TOPIC, location("home"))
        assert await after(1, tree) is True


@pytest.mark.parametrize(("fixture", "regions"), [("presence", ["Work"]), ("presence-regions", [])])
async def test_the_regions_of_the_app_are_known_after_a_restart(fixture: str, regions: list[str]):
    row = parse_json(FIXTURE.with_stem(fixture).read_text())
    tree = house({row["path"]: row["value"]}, owntracks="eva", grace=0)
    async with running(Inv(), tree):
        await tree.send(TOPIC, location(*regions))
        assert await after(2, tree) is False


async def test_the_stored_whereabouts_and_address_are_used(kernel: Kernel):
    row = parse_json(FIXTURE.read_text())
    tree = house({row["path"]: row["value"]}, owntracks="eva", phone=MAC)
    kernel.devices = {}
    async with running(Inv(), tree):
        assert await after(2, tree) is True
        assert tree.at(row["path"]) == row["value"]


@pytest.mark.parametrize(
    ("entry", "words"),
    [
        ({"dest": EVA}, "at least one of"),
        ({"phone": MAC}, "needs a path"),
        ({"dest": EVA, "phone": "02:00:00:00:07"}, "not a MAC address"),
        ({"dest": EVA, "phone": "192.0.2.300"}, "not a MAC address"),
        ({"dest": EVA, "owntracks": "eva/#"}, "the user in the app"),
        ({"dest": EVA, "value": EVA}, "is the person"),
        ({"dest": EVA, "phone": MAC, "grace": "long"}, "long"),
    ],
)
async def test_a_mistake_stops_only_its_person(entry: dict[str, Any], words: str):
    plan = Inv().plan(Config(Path.parse(ROOT), {Path.parse(ENTRY): entry}))
    (problem,) = plan.problems
    assert words in problem.message
    assert list(plan.bindings) == [Path.parse(ROOT)]
