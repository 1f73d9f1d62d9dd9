"""What subscribers hear last after restarts, splits and delays, with the real broker in virtual time."""

import pytest

from kvagents.mqtt.codec import Connect, Disconnect, Property, Publish, Subscribe, Subscription, Will
from kvnode.client import Uptodate
from tests.agents.mqtt import test_wills
from tests.agents.mqtt.histories import World, conflicts
from tests.agents.mqtt.peer import Peer, memory_broker
from tests.agents.mqtt.sim_clients import Client
from tests.agents.mqtt.test_replay import begin_replay, change, heard, started

both_kinds_of_will = pytest.mark.parametrize("retain", [False, True])


class Listener(Client):
    def __init__(self, world: World, name: str) -> None:
        super().__init__(world, name)
        self.words: list[str] = []

    def heard(self, packet: Publish) -> None:
        self.words.append(packet.payload.decode())


class House(World):
    def __init__(self) -> None:
        super().__init__(1, hosts=3, devices=0)
        self.wait(40)
        self.watcher = self.client("C", "watcher")
        self.watcher.send(Subscribe(1, (Subscription("status"),)))

    def wait(self, seconds: float) -> None:
        self.run(self.now + seconds)

    def client(self, host: str, name: str, **more) -> Listener:
        client = Listener(self, name)
        client.open(self.hosts[host], Connect(4, name, **more))
        self.wait(1)
        return client

    def program(self, host: str, name: str, retain: bool, **more) -> Listener:
        client = self.client(host, name, will=Will("status", b"offline", 1, retain), **more)
        client.send(Publish("status", b"online", retain=retain))
        self.wait(1)
        return client

    def restart(self, host: str) -> None:
        self.hosts[host].kill()
        self.hosts[host].start()
        self.wait(2)

    def words(self) -> list[str]:
        self.wait(100)
        assert not conflicts(self)
        return self.watcher.words


@both_kinds_of_will
@pytest.mark.parametrize(("restarts", "host"), [(True, "A"), (True, "B"), (False, "B")])
@pytest.mark.parametrize("dies", [False, True])
def test_a_program_that_is_back_under_a_new_id_loses_its_old_will(retain, restarts, host, dies):
    house = House()
    house.program("A", "first", retain)
    house.hosts["A"].kill()
    if restarts:
        house.restart("A")
    second = house.program(host, "second", retain)
    if dies:
        second.leave()
    assert house.words() == ["online", "online"] + ["offline"] * dies


@both_kinds_of_will
@pytest.mark.parametrize("host", "AB")
def test_a_silent_connection_does_not_call_its_successor_dead(retain, host):
    house = House()
    house.program("A", "first", retain, keep_alive=20).leave(silent=True)
    house.program(host, "second", retain)
    assert house.words() == ["online", "online"]


@both_kinds_of_will
@pytest.mark.parametrize("restarts", [False, True])
def test_a_client_that_is_lost_with_its_broker_has_its_will_published_once(retain, restarts):
    house = House()
    house.program("A", "first", retain)
    for link in house.links:
        link.slow = 0.9
    house.hosts["A"].kill()
    if restarts:
        house.restart("A")
    assert house.words() == ["online", "offline"]


@both_kinds_of_will
@pytest.mark.parametrize("host", "AB")
@pytest.mark.parametrize("victim", [0, 1])
def test_another_client_with_the_same_will_does_not_undo_it(retain, host, victim):
    house = House()
    client = [house.program("A", "first", retain), house.program(host, "second", retain)][victim]
    house.wait(20)
    client.host.get("socket", lambda: client.connection.lost("closed", house.now, is_closed_by_client=True))
    assert house.words() == ["online", "online", "offline"]


@both_kinds_of_will
def test_an_old_will_precedes_a_newer_message_at_its_topic(retain):
    house = House()
    house.program("A", "first", retain)
    house.restart("A")
    house.client("A", "without a will").send(Publish("status", b"back", retain=retain))
    assert house.words() == ["online", "offline", "back"]


def test_clients_that_report_their_deaths_at_one_topic_are_all_named():
    house = House()
    for name in ("pump", "fan"):
        house.client("A", name, will=Will("status", name.encode()))
    house.hosts["A"].kill()
    assert sorted(house.words()) == ["fan", "pump"]


@both_kinds_of_will
@pytest.mark.parametrize("name", ["first", "second"])
@pytest.mark.parametrize(("moves_after_s", "keep_alive_s"), [(2, 10), (25, 10), (2, 60)])
def test_a_pulled_cable_leaves_no_conflict(retain, name, moves_after_s, keep_alive_s):
    house = House()
    house.program("A", "first", retain, keep_alive=keep_alive_s).leave(silent=True)
    for link in house.nodes["A"].links:
        link.cut()
        house.after(60, link.heal)
    house.wait(moves_after_s)
    house.program("B", name, retain)
    assert house.words()[-1] == "online"


@pytest.mark.parametrize("is_store_lost", [False, True])
def test_a_stored_session_gets_only_what_changed_while_its_broker_was_down(is_store_lost):
    house = House()
    gate = house.client("A", "gate", clean_start=False)
    gate.send(Subscribe(1, (Subscription("gate/#", 1),)))
    sender = house.client("B", "sender")

    def retain(**payloads):
        for name, payload in payloads.items():
            sender.send(Publish(f"gate/{name}", payload, 1, True, packet_id=1))
        house.wait(1)

    retain(kept=b"open", changed=b"day", cleared=b"alarm")
    gate.send(Disconnect())
    house.wait(1)
    house.hosts["A"].kill()
    retain(changed=b"night", cleared=b"")
    if is_store_lost:
        house.nodes["A"].tree.clear()
    house.restart("A")
    house.restart("A")
    assert sorted(house.client("A", "gate", clean_start=False).words) == ([] if is_store_lost else ["", "night"])


def test_a_live_message_does_not_overtake_a_replay():
    _, peer = started(change("door", "old"), Uptodate())
    begin_replay(peer, Subscription("#"))
    peer.publish("door", "new")
    assert heard(peer) == [("door", "old", True), ("door", "new", False)]


def test_a_retained_message_that_is_read_late_does_not_follow_a_live_one():
    upstream, peer = started()
    peer.subscribe("#")
    peer.publish("door", "new")
    upstream.apply([change("door", "old"), Uptodate()])
    assert heard(peer) == [("door", "new", False)]


@pytest.mark.parametrize("is_node_back", [False, True])
def test_a_live_message_does_not_overtake_a_held_one(is_node_back):
    host = test_wills.Host()
    host.upstream.node_lost()
    sensor = host.client("sensor")
    sensor.publish("door", "old", retain=True)
    if is_node_back:
        host.upstream.node_connected(host, "A", host.broker.now)
    sensor.publish("door", "new")
    host.wait()
    sensor.subscribe("door")
    host.upstream.node_connected(host, "A", host.broker.now)
    assert host.heard(60) == ["old", "new"]
    assert sensor.payloads() == ["old"]


@pytest.mark.parametrize("reconnects", [False, True])
def test_qos_0_waits_behind_its_topic_but_not_for_an_absent_client(reconnects):
    broker, _ = memory_broker()
    reader = Peer(broker, acks=False)
    reader.connect("slow", properties={Property.RECEIVE_MAXIMUM: 1, Property.SESSION_EXPIRY: 60})
    reader.subscribe("door", qos=1)
    for payload, qos in (("1", 1), ("2", 1), ("3", 0)):
        reader.publish("door", payload, qos)
    if reconnects:
        reader = Peer(broker)
        reader.connect("slow", clean=False)
    else:
        reader.acks = True
        reader.send(*reader.unanswered)
    assert reader.payloads() == (["1", "2"] if reconnects else ["1", "2", "3"])


def test_a_removed_user_loses_a_delayed_will():
    host = test_wills.Host()
    device = host.client("device", will=test_wills.will(True, 9), properties={Property.SESSION_EXPIRY: 60})
    device.connection.user = "anna"
    device.connection.end("lost", will=True)
    host.broker.review(lambda user: user == "anna")
    assert host.heard(60) == []
