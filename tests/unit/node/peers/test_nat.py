"""Members that cannot be dialled: how often they are tried, and whether that is reported."""

from __future__ import annotations

from contextlib import asynccontextmanager
from types import SimpleNamespace

import anyio
import pytest

from kvnode.node.diagnosis.findings import of_peers
from kvnode.node.peers.dial import DialLimits
from kvnode.node.peers.liveness import LivenessLimits
from kvnode.node.peers.nat import NatDetector, seen_at_feature
from kvnode.transport.address import Address
from kvnode.transport.connection import DialFailed
from kvnode.transport.memory import MemoryTransport
from tests.harness.inprocess import TestNode, running_node
from tests.support.virtual_node import anyio_backend

__all__ = ["anyio_backend"]


@pytest.mark.parametrize(
    ("advertised", "seen_at", "is_behind"),
    [
        ([], "192.168.8.2", False),
        ([], "::ffff:192.168.8.2", False),
        ([], "198.51.100.7", True),
        (["198.51.100.7:4000"], "198.51.100.7", False),
        (["10.0.0.2:27590"], "192.168.8.2", True),
        (["cabin.example:27590"], "198.51.100.7", False),
        ([], "nonsense", None),
    ],
)
def test_a_node_is_behind_nat_if_it_is_seen_at_an_address_that_it_does_not_announce(advertised, seen_at, is_behind):
    detector = NatDetector(advertised)
    detector.on_hello(SimpleNamespace(name="hub", features=(seen_at_feature(seen_at),)), "192.168.8.2")
    assert detector.is_behind is is_behind


class Network(MemoryTransport):
    """The cabin's announced address answers only while it `is_open`."""

    is_open = False
    attempts = 0

    def dial(self, address):
        if address.kind == "tcp":
            self.attempts += 1
            if not self.is_open:
                raise DialFailed(f"{address}: no answer")
            address = Address("memory", path="cabin")
        return super().dial(address)


@asynccontextmanager
async def barn_and_cabin(network, *, behind_nat):
    limits = {"dial": DialLimits(), "liveness": LivenessLimits()}
    async with (
        running_node(TestNode("hub"), network, **limits),
        running_node(TestNode("barn"), network, seeds=["hub"], discover=True, **limits) as barn,
        running_node(TestNode("cabin"), network, seeds=["hub"], **limits) as cabin,
    ):
        await cabin.driver.call(lambda replica, now: replica.set_addresses(["cabin:1"], now, behind_nat=behind_nat))
        await anyio.sleep(30)
        yield barn


def warnings_about_cabin(node):
    findings = of_peers(node.driver.status()["peers"])
    return [finding for finding in findings if finding.severity != "info" and "cabin" in finding.what]


@pytest.mark.anyio
async def test_a_relayed_member_behind_nat_is_dialled_rarely_until_the_relay_is_lost():
    network = Network()
    async with barn_and_cabin(network, behind_nat=True) as barn:
        await anyio.sleep(500)
        assert network.attempts == 3
        assert warnings_about_cabin(barn) == []
        assert [(row.name, row.state) for row in barn.peers.rows()] == [("hub", "linked"), ("cabin", "relayed")]

        network.refused.add("hub")
        network.cut("hub")
        await anyio.sleep(5)
        (warning,) = warnings_about_cabin(barn)
        assert "behind NAT" in warning.way_out
        assert "firewall" not in warning.way_out
        network.is_open = True
        await anyio.sleep(30)
        assert barn.linked() == {"cabin"}


@pytest.mark.anyio
async def test_a_member_behind_a_firewall_is_reported():
    async with barn_and_cabin(Network(), behind_nat=False) as barn:
        (warning,) = warnings_about_cabin(barn)
        assert "firewall" in warning.way_out


@pytest.mark.anyio
async def test_a_member_that_stops_answering_is_reported_in_spite_of_nat():
    network = Network()
    network.is_open = True
    async with barn_and_cabin(network, behind_nat=True) as barn:
        assert barn.linked() == {"hub", "cabin"}
        network.is_open = False
        network.cut("cabin")
        await anyio.sleep(30)
        (warning,) = warnings_about_cabin(barn)
        assert "no direct link" in warning.what
        assert network.attempts > 10
