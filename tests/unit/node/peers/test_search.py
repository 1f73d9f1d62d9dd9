"""Members that have moved are found by their names, their former addresses and their announcements. In virtual time."""

from __future__ import annotations

import json
from collections import Counter
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from types import SimpleNamespace

import anyio
import pytest

from kvnode.cli.trust.admin import now_us
from kvnode.cli.trust.admission import issue_key, new_cluster
from kvnode.core.messages import METERED
from kvnode.core.replica import Replica
from kvnode.node.diagnosis.findings import of_peers
from kvnode.node.membership import Membership
from kvnode.node.peers.address_book import MOST_FORMER, AddressBook
from kvnode.node.peers.dial import DialLimits
from kvnode.node.peers.discovery import MAX_ADDRESSES, is_host_name
from kvnode.node.peers.liveness import LivenessLimits
from kvnode.node.peers.manager import Peers
from kvnode.security.codes import RECOVERY_BYTES
from kvnode.security.identity import Identity
from kvnode.security.statements import NODE, SETTING
from kvnode.transport.address import Address, parse_address
from kvnode.transport.connection import ConnectionClosed, DialFailed
from kvnode.transport.memory import MemoryTransport
from tests.harness import inprocess
from tests.harness.inprocess import TestNode, running_node
from tests.support.virtual_node import anyio_backend

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

SETTLED_S = 30


class Lan(MemoryTransport):
    """`places` has the node at each address or name. Nothing answers at the others."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__()
        self._patch = monkeypatch
        self.places: dict[str, str] = {}
        self.announcements: dict[str, list[str]] = {}
        self.dialled: Counter[str] = Counter()
        self.questions = 0
        self.announcers = 0

    @asynccontextmanager
    async def dial(self, address):
        self.dialled[address.host] += 1
        if address.host not in self.places:
            await anyio.sleep(3)
            raise DialFailed(f"{address}: no route to host")
        async with super().dial(Address("memory", path=self.places[address.host])) as connection:
            yield connection

    def own_hosts(self):
        return ()

    async def announce(self):
        self.announcers += 1
        try:
            await anyio.sleep_forever()
        finally:
            self.announcers -= 1

    async def find(self):
        self.questions += 1
        return {name: [Address("tcp", host, 1) for host in hosts] for name, hosts in self.announcements.items()}

    @asynccontextmanager
    async def hosts(self, *, metered: str = ""):
        """Run attic and shed, which has joined by attic's address. Only shed dials."""
        self._patch.setattr(inprocess, "Peers", partial(Peers, network=self))
        limits = {"dial": DialLimits(), "liveness": LivenessLimits(), "advertise": False}
        async with AsyncExitStack() as stack:
            nodes = []
            for name, seeds in (("attic", []), ("shed", ["10.0.0.1:1"])):
                self._patch.setattr(inprocess, "Replica", partial(Replica, features=[METERED] * (name == metered)))
                node = running_node(TestNode(name), self, seeds=seeds, discover=bool(seeds), **limits)
                nodes.append(await stack.enter_async_context(node))
                await self.move(nodes[-1], f"10.0.0.{len(nodes)}")
            await anyio.sleep(SETTLED_S)
            assert nodes[1].linked() == {"attic"}
            yield nodes

    async def move(self, node: TestNode, host: str) -> None:
        self.places = {place: name for place, name in self.places.items() if name != node.name} | {host: node.name}
        self.cut(node.name)
        await node.driver.call(lambda replica, now: replica.set_addresses([f"{host}:1"], now, host=f"{node.name}-pi"))


@pytest.fixture
def lan(monkeypatch: pytest.MonkeyPatch) -> Lan:
    return Lan(monkeypatch)


def findings_of(node: TestNode):
    return list(of_peers(node.driver.status()["peers"]))


@pytest.mark.parametrize("way", ["attic-pi", "attic-pi.local", "attic", "attic.local", "announcement"])
async def test_a_member_that_has_moved_is_found(lan: Lan, way: str):
    async with lan.hosts() as (attic, shed):
        await lan.move(attic, "10.9.0.1")
        if way == "announcement":
            lan.announcements["attic"] = ["10.9.0.1"]
        else:
            lan.places[way] = "attic"
        await anyio.sleep(SETTLED_S)
        assert shed.linked() == {"attic"}
        assert findings_of(shed) == []

        lan.dialled.clear()
        lan.questions = 0
        await anyio.sleep(600)
        assert (lan.dialled, lan.questions, lan.announcers) == ({}, 0, 0)


async def test_a_member_is_found_at_a_former_address(lan: Lan):
    async with lan.hosts() as (attic, shed):
        for host in ("10.9.0.1", "10.9.0.2"):
            await lan.move(attic, host)
            lan.announcements["attic"] = [host]
            await anyio.sleep(SETTLED_S)
        lan.announcements.clear()
        await lan.move(attic, "10.9.0.1")
        await anyio.sleep(2 * SETTLED_S)
        assert shed.linked() == {"attic"}


async def test_an_outdated_peer_does_not_delay_the_next_link(lan: Lan):
    async with lan.hosts() as (attic, shed):
        await lan.move(attic, "10.9.0.1")
        lan.announcements["attic"] = ["10.9.0.1"]
        await anyio.sleep(SETTLED_S)
        lan.cut("attic")
        await anyio.sleep(1)
        assert shed.linked() == {"attic"}


async def test_hosts_that_swap_addresses_are_found(lan: Lan):
    async with lan.hosts() as (attic, shed):
        await lan.move(attic, "10.0.0.2")
        await lan.move(shed, "10.0.0.1")
        lan.places["attic.local"] = "attic"
        await anyio.sleep(SETTLED_S)
        assert shed.linked() == {"attic"}
        assert findings_of(shed) == []


async def test_an_announcement_that_leads_to_another_node_makes_no_link(lan: Lan):
    async with lan.hosts() as (attic, shed), running_node(TestNode("barn"), lan):
        await lan.move(attic, "10.9.0.1")
        lan.places["10.9.0.7"] = "barn"
        lan.announcements["attic"] = ["10.9.0.7"]
        await anyio.sleep(SETTLED_S)
        assert lan.dialled["10.9.0.7"]
        assert (shed.linked(), shed.replica.members()) == (set(), {"attic", "shed"})


async def test_the_search_for_a_dead_member_is_bounded(lan: Lan):
    async with lan.hosts() as (attic, _):
        await lan.move(attic, "10.9.0.1")
        lan.announcements["attic"] = [f"10.8.0.{number}" for number in range(100)]
        await anyio.sleep(600)
        lan.dialled.clear()
        lan.questions = 0
        await anyio.sleep(600)
        assert lan.questions == lan.dialled["attic.local"] == 10
        assert sum(count for host, count in lan.dialled.items() if host.startswith("10.8.")) <= 10 * MAX_ADDRESSES


@pytest.mark.parametrize("metered", ["attic", "shed"])
async def test_nothing_is_sent_for_a_metered_link(lan: Lan, metered: str):
    async with lan.hosts(metered=metered) as (attic, _):
        await lan.move(attic, "10.9.0.1")
        await anyio.sleep(600)
        assert (set(lan.dialled), lan.questions, lan.announcers) == ({"10.0.0.1"}, 0, 0)


async def test_the_doctor_does_not_advise_removing_a_member_that_announces_itself(lan: Lan):
    async with lan.hosts() as (attic, shed):
        await lan.move(attic, "10.9.0.1")
        await anyio.sleep(SETTLED_S)
        (finding,) = findings_of(shed)
        assert finding.way_out.index("new address") < finding.way_out.index("gone for good")

        del lan.places["10.9.0.1"]
        lan.announcements["attic"] = ["10.9.0.1"]
        await anyio.sleep(120)
        (finding,) = findings_of(shed)
        assert "announces itself at a new address, 10.9.0.1:1" in finding.what
        assert "firewall" in finding.way_out
        assert "gone for good" not in finding.way_out


async def test_the_last_addresses_and_that_of_the_peer_outlast_a_restart(lan: Lan, tmp_path):
    identity = SimpleNamespace(folder=tmp_path, trust=SimpleNamespace(names=lambda kind: ["attic"]))
    async with lan.hosts() as (attic, shed), anyio.create_task_group() as tasks:
        membership = Membership(tmp_path, "shed", identity)
        new_book = partial(AddressBook, shed.driver, membership, loopback=False, seeds=[parse_address("10.0.0.1:1")])
        tasks.start_soon(new_book().keep_saved)
        for number in range(10):
            await anyio.sleep(1)
            await attic.driver.call(lambda replica, now, n=number: replica.set_addresses([f"10.9.0.{n}:1"], now))
        await anyio.sleep(1)
        former = [*(f"10.9.0.{number}:1" for number in range(8, 8 - MOST_FORMER, -1)), "10.0.0.1:1"]
        assert json.loads((tmp_path / "members").read_text()) == {"attic": ["10.9.0.9:1", *former]}
        assert list(map(str, new_book().former()["attic"])) == former
        tasks.cancel_scope.cancel()


async def test_a_host_with_an_outdated_invitation_searches_for_the_names_that_have_keys(tmp_path):
    identity = SimpleNamespace(folder=tmp_path, trust=SimpleNamespace(names=lambda kind: ["attic", "shed"]))
    membership = Membership(tmp_path, "shed", identity)
    book = AddressBook(TestNode("shed").driver, membership, loopback=False, seeds=[parse_address("10.0.0.1:1")])
    assert book.hints() == {"attic": (parse_address("attic:1"), parse_address("attic.local:1"))}


async def test_a_hint_is_never_dialled_without_encryption(tmp_path):
    admin, trust = new_cluster(bytes(RECOVERY_BYTES))
    key = issue_key(trust, admin, NODE, "shed", {})
    trust.sign(admin, SETTING, "plain", {"allowed": True}, now_us())
    membership = Membership(tmp_path, "shed", Identity.create(tmp_path, key, trust))
    network = MemoryTransport()
    listener = await network.listen(parse_address("memory:stranger"))

    async def hang_up(connection):
        await connection.receive()

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(listener.serve, hang_up)
        for must_encrypt in (False, True, True):  # the first failure allows one attempt without encryption
            async with network.dial(listener.address) as connection:
                with pytest.raises(ConnectionClosed):
                    await membership.dial(connection, listener.address, must_encrypt=must_encrypt)
        tasks.cancel_scope.cancel()


@pytest.mark.parametrize("name", ["", "localhost", "localhost.localdomain", "1", "10.0.0.1", "a b", "a..b", "a" * 254])
def test_a_name_that_cannot_lead_to_another_machine_is_not_dialled(name: str):
    assert not is_host_name(name)
