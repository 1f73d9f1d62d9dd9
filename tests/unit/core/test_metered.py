"""A metered link carries all news at once, and nothing else."""

from __future__ import annotations

import pytest

from kvnode.core.messages import METERED, Ack, Check
from kvnode.core.path import Path
from kvnode.core.system import flagged
from kvnode.core.view import SYSTEM_PATTERNS
from tests.support.replicas import Net, enc

VIEW = ("cabin.#", *SYSTEM_PATTERNS)


def settled(view: tuple[str, ...] | None = None) -> Net:
    net = Net("hub", "house")
    net.start("cabin", features=(METERED,), view=view)
    net.link("cabin", "hub", "house")
    net.run(150_000)
    net.log.clear()
    return net


def crossed(net: Net) -> list[type]:
    return [type(message) for source, target, message in net.log if "cabin" in (source, target)]


def test_at_rest_each_end_sends_one_check_in_ten_minutes() -> None:
    net = settled()
    net.run(600_000)
    assert crossed(net) == [Check, Check]
    assert net["cabin"].reachable() == {"hub", "house"}


@pytest.mark.parametrize("view", [None, VIEW])
def test_acknowledgements_are_as_prompt_as_elsewhere(view: tuple[str, ...] | None) -> None:
    net = settled(view)
    dot = net.write("cabin", "cabin.door", "shut")
    net["cabin"].acks.wanted.add([dot])
    net.run(1_000)
    assert net["cabin"].ackers(dot) == {"hub", "house"}


def test_deletes_are_forgotten_and_lost_members_are_reported_at_once() -> None:
    net = settled()
    net.write("house", "x", 1)
    net.run()
    net.delete("house", "x")
    net.run()
    assert not net.at("cabin", "x")
    net.crash("house")
    net.run()
    assert net["cabin"].reachable() == {"hub"}


def test_a_partial_replica_with_two_peers_hears_only_of_writes_in_its_view() -> None:
    net = settled(VIEW)
    net.link("cabin", "house")
    net.run(150_000)
    net.log.clear()
    for value in range(20):
        net.write("house", "house.power", value)
        net.run(5_000)
    assert Ack not in crossed(net)
    dot = net.write("house", "cabin.heating", True)
    net.run(11_000)
    assert net["cabin"].ackers(dot) == {"hub", "house"}


@pytest.mark.parametrize(("cloned", "peer"), [("cabin", "house"), ("house", "cabin")])
def test_a_clone_is_noticed_across_the_link(cloned: str, peer: str) -> None:
    net = settled()
    net.start("clone", name=cloned, store=net.nodes[cloned].store.copy(), features=net[cloned].features)
    net.link("clone", peer)
    for _ in range(4):
        net.run(30_000)
        assert all(cloned in net[label].acks.processes.duplicates for label in net.nodes)


def test_the_record_follows_the_setting() -> None:
    net = settled()
    assert flagged(net["house"].tree, "cabin", "metered")
    net.restart("cabin")
    net.link("cabin", "hub")
    net.run()
    assert not flagged(net["house"].tree, "cabin", "metered")


def test_an_agents_announcement_stays_on_its_node() -> None:
    net = settled()
    net["hub"].send_event(Path.parse("@.claims.rules.house.instance"), enc({"ready": True}), "rules/house", net.now)
    net.flow()
    assert net.log == []


def test_a_partial_replica_can_be_retired_and_its_values_stay() -> None:
    net = settled(VIEW)
    net.write("cabin", "cabin.door", "shut")
    net.run()
    assert net["hub"].retire("cabin", net.now).code == "still_linked"
    net.crash("cabin")
    assert net["hub"].retire("cabin", net.now) is None
    net.run()
    assert not net.at("house", "@.partial.cabin")
    assert net.at("house", "cabin.door")
    assert net["hub"].retire("cabin", net.now).code == "not_found"
