"""The addresses that a node on a wildcard address announces."""

from __future__ import annotations

from contextlib import asynccontextmanager

import anyio
import ifaddr
import pytest

from kvnode.node.errors import StartError
from kvnode.node.peers.mdns import MdnsUnavailable, is_neighbour, keep_announced, machine_hosts
from kvnode.transport.address import parse_address


@pytest.mark.parametrize(("listen", "hosts"), [("[::]:1", ["192.0.2.7", "fd00::7"]), ("0.0.0.0:1", ["192.0.2.7"])])
def test_a_node_without_links_announces_its_interfaces(monkeypatch, listen, hosts):
    ips = [ifaddr.IP(ip, 8, "eth0") for ip in ("127.0.0.1", ("fe80::1", 0, 2), ("fd00::7", 0, 0), "192.0.2.7")]
    monkeypatch.setattr(ifaddr, "get_adapters", lambda: [ifaddr.Adapter("eth0", "eth0", ips)])
    assert machine_hosts(parse_address(listen)) == hosts


def test_the_bridges_of_containers_come_last_and_lead_to_no_other_machine(monkeypatch):
    hosts = [*(f"172.{number}.0.1" for number in range(17, 27)), "192.168.1.2", ("fd00::7", 0, 0)]
    adapters = [ifaddr.Adapter("any", "any", [ifaddr.IP(host, 16, "any")]) for host in hosts]
    monkeypatch.setattr(ifaddr, "get_adapters", lambda: adapters)
    assert machine_hosts(parse_address("[::]:1")) == ["192.168.1.2", "fd00::7", *hosts[:6]]
    assert not is_neighbour(parse_address("172.17.0.1:1"))
    assert is_neighbour(parse_address("192.168.1.1:1"))


@pytest.mark.anyio
async def test_a_late_address_is_announced_even_after_a_failure():
    addresses, seen = iter(["old", "old", "old"]), []

    @asynccontextmanager
    async def announce(hosts):
        seen.extend(hosts)
        if seen.count("new") == 1:
            raise StartError("the interface is not ready")
        if seen.count("new") == 2:
            scope.cancel()
        yield

    with anyio.CancelScope() as scope:
        await keep_announced(announce, lambda: [next(addresses, "new")], lambda: seen.append("started"), 0)
    assert seen == ["old", "started", "new", "new"]


@pytest.mark.anyio
async def test_a_node_starts_without_mdns_and_announces_itself_once_it_can(caplog):
    seen = []

    @asynccontextmanager
    async def announce(hosts):
        seen.append("attempt")
        if seen.count("attempt") < 3:
            raise MdnsUnavailable("mDNS cannot be used here: Address already in use")
        scope.cancel()
        yield

    with anyio.CancelScope() as scope:
        await keep_announced(announce, lambda: ["host"], lambda: seen.append("started"), 0)
    assert seen == ["attempt", "started", "attempt", "attempt"]
    assert caplog.messages == ["cannot announce the node"]
