"""Probes of real sockets. ``tests/failover/ill_hosts.py`` has those behind a firewall."""

from __future__ import annotations

import socket

import pytest

from kvnode.building.election import probes, witnesses

LOOPBACK = probes.Target(socket.AF_INET, "127.0.0.1", "127.0.0.1")


@pytest.mark.anyio
@pytest.mark.parametrize("listens", [True, False])
async def test_a_host_that_is_late_itself_does_not_blame_the_witness(listens: bool, monkeypatch: pytest.MonkeyPatch):
    with socket.socket() as witness:
        witness.bind(("127.0.0.1", 0))
        if listens:
            witness.listen()
        monkeypatch.setattr(probes, "DISCARD_PORT", witness.getsockname()[1])
        assert await probes.ask(LOOPBACK, [probes.Dial], 0) == [probes.Dial]


@pytest.mark.anyio
async def test_each_packet_of_a_burst_is_counted(monkeypatch: pytest.MonkeyPatch):
    with socket.socket() as witness:
        witness.bind(("127.0.0.1", 0))
        monkeypatch.setattr(probes, "DISCARD_PORT", witness.getsockname()[1])
        monkeypatch.setattr(witnesses, "_is_here", lambda local, remote: False)
        assert await witnesses.Lan(list).count_answers("127.0.0.1", 5) == 5


@pytest.mark.anyio
async def test_this_machine_is_not_its_own_witness():
    assert not await witnesses.Lan(list).answers("127.0.0.1")


def test_a_host_without_links_still_notices_that_its_route_is_gone(monkeypatch: pytest.MonkeyPatch):
    lan, known = witnesses.Lan(list), ["192.0.2.1", "gateway"]
    monkeypatch.setattr(witnesses, "default_gateways", lambda table: ["192.0.2.1"])
    assert lan.witnesses([], known) == known
    monkeypatch.setattr(witnesses, "default_gateways", lambda table: [])
    assert lan.witnesses([], known) == ["gateway"]
